{{- with .Values.networkPolicy }}
{{- if .enabled }}
{{- $name := include "zkctl.fullname" $ }}
{{- $selector := include "zkctl.selector" $ | fromYaml }}
{{- /* An empty pod finds the leader at the client ports, and `helm test` writes there. */}}
{{- $own := dict "podSelector" (dict "matchLabels" (include "zkctl.instance" $ | fromYaml)) -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  {{- include "zkctl.metadata" $ | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "zkctl.selector" $ | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 2888}, {port: 3888}]
      from: [{podSelector: {matchLabels: {{ toJson $selector }}}}]
    - ports: [{port: 2181}, {port: 2281}]
    {{- if or (ne (toString .enabled) "auto") .clientsFrom .metricsFrom }}
      {{- with .clientsFrom }}
      from: {{ append . $own | toJson }}
      {{- end }}
      {{- if include "zkctl.hasMetrics" $ }}
    - ports: [{port: 7000}]
        {{- with .metricsFrom }}
      from: {{ toJson . }}
        {{- end }}
      {{- end }}
    {{- else if include "zkctl.isIsolated" $ }}
      from: {{ list $own | toJson }}
    {{- else }}
    {{- /* A service mesh or a sidecar may listen anywhere. A network plugin that lacks endPort opens only the first port of a range. */}}
    - ports: [{port: 7000}, {port: 1, endPort: 2887}, {port: 2889, endPort: 3887}, {port: 3889, endPort: 65535}]
    {{- end }}
{{- end }}
{{- end }}

{{- /* Whether another policy limits who reaches the servers. Policies add up, so a rule for everyone would undo it. */}}
{{- define "zkctl.isIsolated" -}}
{{- $labels := merge (include "zkctl.selector" . | fromYaml) .Values.podLabels -}}
{{- range (lookup "networking.k8s.io/v1" "NetworkPolicy" .Release.Namespace "").items -}}
  {{- $selects := and (ne .metadata.name (include "zkctl.fullname" $)) (has "Ingress" .spec.policyTypes) -}}
  {{- range $key, $value := .spec.podSelector.matchLabels -}}
    {{- $selects = and $selects (eq (get $labels $key) $value) -}}
  {{- end -}}
  {{- range .spec.podSelector.matchExpressions -}}
    {{- $found := and (hasKey $labels .key) (or (not .values) (has (get $labels .key) .values)) -}}
    {{- $selects = and $selects (eq $found (has .operator (list "In" "Exists"))) -}}
  {{- end -}}
  {{- if $selects }}true{{ end -}}
{{- end -}}
{{- end }}
