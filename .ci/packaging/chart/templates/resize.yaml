{{- $name := include "trine.name" . }}
{{- $before := include "trine.before" . | int }}
{{- $replicas := int .Values.replicas }}
{{- if and $before (ne $before $replicas) }}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name }}
{{- if or .Values.stopped (eq (dig "spec" "replicas" 1 $set | int) 0) }}
{{- fail (printf "only a running cluster can change its members: keep replicas=%d, and change it once the pods run" $before) }}
{{- end }}
{{- range untilStep $before $replicas 1 }}
{{- $claim := printf "data-%s-%d" $name . }}
{{- if lookup "v1" "PersistentVolumeClaim" $.Release.Namespace $claim }}
{{- fail (printf "the claim %s is left from a removed member, which cannot start again: kubectl --namespace %s delete pvc %s" $claim $.Release.Namespace $claim) }}
{{- end }}
{{- end }}
---
# Members leave before their pods end: else 3 to 1 would lose the quorum.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-remove
  labels: {{- include "trine.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  # Below Helm's timeout, so that it does not go on after a failed upgrade.
  activeDeadlineSeconds: 240
  {{- include "trine.resize" (list . "remove") | nindent 2 }}
{{- end }}
{{- if and .Release.IsUpgrade (not .Values.stopped) (gt $replicas 1) }}
---
# No hook: helm --wait runs those once the pods are ready, and they are not before they are added.
# Each upgrade has it, since it replaces the Job of the last one, which may not be done.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-add-{{ .Release.Revision }}
  labels: {{- include "trine.labels" . | nindent 4 }}
spec:
  {{- include "trine.resize" (list . "add") | nindent 2 }}
{{- end }}
