{{- $name := include "trine.name" . }}
{{- $labels := merge (include "trine.labels" . | fromYaml) .Values.monitoring.labels }}
{{- $unbuilt := "rules and dashboard are only in the chart that .ci/package chart builds" }}
{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{- include "trine.members" . | nindent 6 }}
  endpoints:
    - port: metrics
      relabelings:
        - {action: replace, targetLabel: job, replacement: {{ include "trine.job" . }}}
        # A pod's address changes with each restart.
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
spec: {{- .Files.Get "alerts.yaml" | required $unbuilt | replace `job="trine"` (printf "job=%q" (include "trine.job" .)) | nindent 2 }}
{{- end }}
{{- if .Values.monitoring.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  labels:
    {{- include "trine.labels" . | nindent 4 }}
    grafana_dashboard: "1"
data:
  trine.json: {{ .Files.Get "dashboard.json" | required $unbuilt | quote }}
{{- end }}
