{{- define "trine.name" -}}
{{- $name := contains "trine" .Release.Name | ternary .Release.Name (print .Release.Name "-trine") -}}
{{- if gt (len $name) 48 }}{{ fail "the release's name is too long for the names of its pods and jobs: give at most 42 characters" }}{{ end -}}
{{- $name -}}
{{- end }}

{{- define "trine.labels" -}}
app.kubernetes.io/name: trine
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "trine.members" -}}
{{ include "trine.labels" . }}
app.kubernetes.io/component: member
{{- end }}

{{/* A member's host is POD.DOMAIN. */}}
{{- define "trine.domain" -}}
{{ include "trine.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The rules expect one job for each cluster. */}}
{{- define "trine.job" -}}
{{ .Release.Namespace }}/{{ include "trine.name" . }}
{{- end }}

{{/* Takes the root, and server, peer or client. */}}
{{- define "trine.secret" -}}
{{- $root := first . -}}
{{ get $root.Values.tls (print (last .) "Secret") | default (print (include "trine.name" $root) "-" (last .)) }}
{{- end }}

{{/* The replicas before this upgrade; 0 if there are none, or if Helm cannot ask. */}}
{{- define "trine.before" -}}
{{ lookup "v1" "ConfigMap" .Release.Namespace (include "trine.name" .) | dig "metadata" "annotations" "trine/replicas" "0" }}
{{- end }}

{{- define "trine.pod" -}}
serviceAccountName: {{ include "trine.name" . }}
automountServiceAccountToken: false
# A Service named etcd or trine would set variables that look like settings.
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
  fsGroupChangePolicy: OnRootMismatch
  {{- range $key, $id := .Values.podSecurityContext }}{{ if $id }}
  {{ $key }}: {{ int64 $id }}
  {{- end }}{{ end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- range $key, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}{{ if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}{{ end }}
{{- end }}

{{- define "trine.container" -}}
image: {{ print .Values.image.repository ":" (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The spec of a Job that runs resize.sh. Takes the root, and add or remove. */}}
{{- define "trine.resize" -}}
{{- $ := first . -}}
{{- $name := include "trine.name" $ -}}
template:
  metadata:
    labels: {{- include "trine.labels" $ | nindent 6 }}
  spec:
    {{- include "trine.pod" $ | nindent 4 }}
    restartPolicy: Never
    containers:
      - name: resize
        {{- include "trine.container" $ | nindent 8 }}
        command:
          - sh
          - -c
          - {{ $.Files.Get "resize.sh" | quote }}
          - resize
          - {{ last . }}
          - {{ $name | quote }}
          - {{ include "trine.domain" $ }}
          - {{ quote $.Values.replicas }}
        env:
          - {name: ETCDCTL_CACERT, value: /etc/trine/client/ca.crt}
          - {name: ETCDCTL_CERT, value: /etc/trine/client/tls.crt}
          - {name: ETCDCTL_KEY, value: /etc/trine/client/tls.key}
        resources:
          requests: {cpu: 100m, memory: 128Mi}
          limits: {memory: 256Mi}
        volumeMounts:
          - {name: client, mountPath: /etc/trine/client, readOnly: true}
    volumes:
      - name: client
        secret: {secretName: {{ include "trine.secret" (list $ "client") }}}
{{- end }}
