# What test_undo.py deletes; it replaces SHOP with the name of a namespace.
apiVersion: v1
kind: Namespace
metadata: {name: SHOP}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: SHOP}
spec:
  capacity: {storage: 1Gi}
  accessModes: [ReadWriteOnce]
  persistentVolumeReclaimPolicy: Retain
  hostPath: {path: /srv/SHOP}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: data, namespace: SHOP}
spec:
  accessModes: [ReadWriteOnce]
  resources: {requests: {storage: 1Gi}}
  volumeName: SHOP
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web, namespace: SHOP}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers: [{name: web, image: web}]
      volumes: [{name: data, persistentVolumeClaim: {claimName: data}}]
---
apiVersion: v1
kind: Service
metadata: {name: web, namespace: SHOP}
spec:
  selector: {app: web}
  ports: [{port: 80}]
---
apiVersion: v1
kind: Secret
metadata: {name: login, namespace: SHOP}
stringData: {password: hush}
---
apiVersion: v1
kind: ConfigMap
metadata: {name: settings, namespace: SHOP}
data: {colour: blue}
