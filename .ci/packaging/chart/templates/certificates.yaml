{{- $given := values .Values.tls | compact | len }}
{{- if eq $given 0 }}
{{- $name := include "trine.name" . }}
{{- $service := printf "%s.%s.svc" $name .Release.Namespace }}
{{- $pods := print "*." (include "trine.domain" .) }}
{{- /* Two authorities, so that no client can pass for a member. Their keys are not kept. */}}
{{- $clients := genCAWithKey "trine clients" 3650 (genPrivateKey "ecdsa") }}
{{- $members := genCAWithKey "trine members" 3650 (genPrivateKey "ecdsa") }}
{{- $hosts := dict "server" (list $pods $name $service (print $service "." .Values.clusterDomain) "localhost") "peer" (list $pods) "client" (list) }}
{{- $old := dict }}
{{- range $kind, $_ := $hosts }}
{{- with (lookup "v1" "Secret" $.Release.Namespace (print $name "-" $kind)).data }}{{ $_ := set $old $kind . }}{{ end }}
{{- end }}
{{- if not (has (len $old) (list 0 3)) }}
{{- fail (printf "one of the Secrets %s-server, -peer and -client is missing: put it back, or delete all three for new certificates" $name) }}
{{- end }}
{{- range $kind, $names := $hosts }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}-{{ $kind }}
  labels: {{- include "trine.labels" $ | nindent 4 }}
{{- if $old }}
data: {{ get $old $kind | toJson }}
{{- else }}
{{- $authority := eq $kind "peer" | ternary $members $clients }}
{{- $pair := genSignedCertWithKey (eq $kind "client" | ternary "root" $name) nil $names 3650 $authority (genPrivateKey "ecdsa") }}
data:
  ca.crt: {{ b64enc $authority.Cert }}
  tls.crt: {{ b64enc $pair.Cert }}
  tls.key: {{ b64enc $pair.Key }}
{{- end }}
{{- end }}
{{- else if ne $given 3 }}
{{- fail "give tls.serverSecret, tls.peerSecret and tls.clientSecret, or none of them" }}
{{- end }}
