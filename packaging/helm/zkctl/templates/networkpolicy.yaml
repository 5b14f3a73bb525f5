{{- if (.Values.networkPolicy).enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "zkctl.fullname" . }}
  {{- include "zkctl.metadata" . | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "zkctl.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2888}, {port: 3888}]
      from: [{podSelector: {matchLabels: {{ include "zkctl.selector" . | fromYaml | toJson }}}}]
    - ports: [{port: 2181}, {port: 2281}]
      {{- with .Values.networkPolicy.clientsFrom }}
      {{- /* An empty pod finds the leader at these ports, and `helm test` writes there. */}}
      from: {{ append . (dict "podSelector" (dict "matchLabels" (include "zkctl.instance" $ | fromYaml))) | toJson }}
      {{- end }}
    {{- if include "zkctl.hasMetrics" . }}
    - ports: [{port: 7000}]
      {{- with .Values.networkPolicy.metricsFrom }}
      from: {{ toJson . }}
      {{- end }}
    {{- end }}
{{- end }}
