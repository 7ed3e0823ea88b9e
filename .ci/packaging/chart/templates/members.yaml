{{- $name := include "trine.name" . }}
{{- $domain := include "trine.domain" . }}
{{- $backup := .Values.backup }}
{{- $listed := list }}
{{- range until (int .Values.replicas) }}
{{- $listed = append $listed (printf "%s-%d=https://%s-%d.%s:2380" $name . $name . $domain) }}
{{- end }}
{{- $secrets := dict "server" (include "trine.secret" (list . "server")) "peer" (include "trine.secret" (list . "peer")) }}
{{- if .Values.restore }}
{{- if not $backup.url }}{{ fail "restore needs backup.url" }}{{ end }}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- $has := dig "metadata" "annotations" "trine/restore" "" $running }}
{{- if and (dig "status" "replicas" 0 $running) (ne $has .Values.restore) }}
{{- fail "a restore needs all members stopped: upgrade with stopped=true, wait until the pods are gone, then set restore and stopped=false" }}
{{- end }}
{{- end }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{- include "trine.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
---
# Outside the pods' template, so that a change of replicas restarts no member.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "trine.labels" . | nindent 4 }}
  annotations:
    trine/replicas: {{ quote .Values.replicas }}
data:
  ETCD_INITIAL_CLUSTER: {{ join "," $listed | quote }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{- include "trine.labels" . | nindent 4 }}
spec:
  selector: {{- include "trine.members" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-peers
  labels: {{- include "trine.members" . | nindent 4 }}
spec:
  clusterIP: None
  # No member is ready before it has found the others.
  publishNotReadyAddresses: true
  selector: {{- include "trine.members" . | nindent 4 }}
  ports:
    - {name: client, port: 2379, targetPort: client}
    - {name: peer, port: 2380, targetPort: peer}
    - {name: metrics, port: 2381, targetPort: metrics}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "trine.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "trine.members" . | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "trine.labels" . | nindent 4 }}
  annotations:
    trine/restore: {{ quote .Values.restore }}
spec:
  replicas: {{ .Values.stopped | ternary 0 .Values.replicas }}
  serviceName: {{ $name }}-peers
  # No member is ready without a majority.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "trine.members" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "trine.members" . | nindent 8 }}
      annotations: {{ toJson .Values.podAnnotations }}
    spec:
      {{- include "trine.pod" . | nindent 6 }}
      {{- $selector := dict "matchLabels" (include "trine.members" . | fromYaml) }}
      {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.spreading.nodes "required" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $apart }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $apart }}}]
          {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {{ toJson $selector }}
      containers:
        - name: trine
          {{- include "trine.container" . | nindent 10 }}
          args:
            - serve
            - --name=$(POD_NAME)
            - --listen-client-urls=https://0.0.0.0:2379
            - --advertise-client-urls=https://$(POD_NAME).{{ $domain }}:2379
            - --listen-peer-urls=https://0.0.0.0:2380
            - --initial-advertise-peer-urls=https://$(POD_NAME).{{ $domain }}:2380
            - --listen-metrics-urls=http://0.0.0.0:2381
            - --cert-file=/etc/trine/server/tls.crt
            - --key-file=/etc/trine/server/tls.key
            - --trusted-ca-file=/etc/trine/server/ca.crt
            - --client-cert-auth
            - --peer-cert-file=/etc/trine/peer/tls.crt
            - --peer-key-file=/etc/trine/peer/tls.key
            - --peer-trusted-ca-file=/etc/trine/peer/ca.crt
            {{- if $backup.url }}
            - {{ print "--backup-dir=" $backup.url | quote }}
            - {{ print "--backup-schedule=" $backup.schedule | quote }}
            - {{ print "--backup-retention=" $backup.retention | quote }}
            - {{ print "--backup-changes=" $backup.changes | quote }}
            - --backup-s3-endpoint={{ required "backup.url needs backup.endpoint" $backup.endpoint }}
            {{- with $backup.region }}
            - --backup-s3-region={{ . }}
            {{- end }}
            {{- with $backup.stsEndpoint }}
            - --backup-s3-sts-endpoint={{ . }}
            {{- end }}
            {{- with $backup.credentialsSecret }}{{ $_ := set $secrets "s3" . }}
            - --backup-s3-credentials-file=/etc/trine/s3/credentials
            {{- end }}
            {{- with $backup.caSecret }}{{ $_ := set $secrets "s3-ca" . }}
            - --backup-s3-ca-file=/etc/trine/s3-ca/ca.crt
            {{- end }}
            {{- end }}
            {{- if .Values.monitoring.tenants }}
            - --metrics-prefixes
            {{- end }}
            {{- with .Values.restore }}
            - {{ print "--restore=" . | quote }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ quote . }}
            {{- end }}
          envFrom:
            - configMapRef: {name: {{ $name }}}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - {name: ETCD_DATA_DIR, value: /var/lib/trine/data}
            {{- if and $backup.url $backup.proxySecret }}
            - name: TRINE_BACKUP_S3_PROXY
              valueFrom: {secretKeyRef: {name: {{ $backup.proxySecret }}, key: url}}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: client, containerPort: 2379}
            - {name: peer, containerPort: 2380}
            - {name: metrics, containerPort: 2381}
          # A restore runs before any port is open.
          startupProbe:
            tcpSocket: {port: metrics}
            periodSeconds: 2
            failureThreshold: 1800
          # A member answers nothing while it loads its data, and a restart mends no hanging disk.
          livenessProbe:
            httpGet: {path: /livez, port: metrics}
            periodSeconds: 15
            timeoutSeconds: 10
            failureThreshold: 20
          readinessProbe:
            httpGet: {path: /readyz, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 5
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/trine}
            - {name: tmp, mountPath: /tmp}
            {{- range $volume, $_ := $secrets }}
            - {name: {{ $volume }}, mountPath: /etc/trine/{{ $volume }}, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- range $volume, $secret := $secrets }}
        - {name: {{ $volume }}, secret: {secretName: {{ $secret }}}}
        {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
