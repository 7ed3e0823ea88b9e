# Objects with each form that JSON gives a field: times, quantities, int-or-string, inlined
# structs, maps, bytes, embedded JSON.
apiVersion: v1
kind: Namespace
metadata: {name: shop}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  namespace: shop
  labels: {app: web, "on": "yes", version: "1.10", size: "1e3"}
  annotations: {note: "two\nlines, größer\n"}
spec:
  replicas: 0
  selector: {matchLabels: {app: web}}
  strategy: {rollingUpdate: {maxSurge: 25%, maxUnavailable: 0}}
  template:
    metadata: {labels: {app: web}}
    spec:
      securityContext: {supplementalGroups: [1, 4000], runAsNonRoot: false}
      containers:
      - name: web
        image: web:1
        ports: [{name: http, containerPort: 8080}]
        resources: {limits: {cpu: 500m, memory: 1Gi}}
        livenessProbe: {httpGet: {path: /, port: http}}
        env: [{name: KEY, valueFrom: {secretKeyRef: {name: login, key: password}}}]
      volumes: [{name: scratch, emptyDir: {}}, {name: settings, configMap: {name: settings}}]
---
apiVersion: v1
kind: Pod
metadata:
  name: web-1
  namespace: shop
  finalizers: [example.com/keep]
  ownerReferences: [{apiVersion: apps/v1, kind: ReplicaSet, name: web, uid: "7", controller: true}]
spec:
  priority: 0
  containers: [{name: web, image: "web:1"}]
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: shop}
spec:
  type: NodePort
  selector: {app: web}
  ports: [{port: 80, targetPort: http}]
---
apiVersion: v1
kind: Secret
metadata: {name: login, namespace: shop}
stringData: {password: hunter2}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: shop}
data: {empty: ""}
binaryData: {image: /wD+}
---
apiVersion: v1
kind: LimitRange
metadata: {name: encrypted, namespace: shop}
spec: {limits: [{type: Container, max: {cpu: "2"}}]}
---
apiVersion: coordination.k8s.io/v1
kind: Lease
metadata: {name: leader, namespace: shop}
spec: {holderIdentity: a, renewTime: "2026-01-02T03:04:05.000006Z"}
---
apiVersion: apps/v1
kind: ControllerRevision
metadata: {name: web-1, namespace: shop}
revision: 0
data: {spec: {replicas: 3}}
---
apiVersion: v1
kind: Node
metadata: {name: one}
spec: {taints: [{key: a, effect: NoExecute, timeAdded: "2026-01-02T03:04:05Z"}]}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: widgets.example.com}
spec:
  group: example.com
  scope: Namespaced
  names: {plural: widgets, kind: Widget}
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
