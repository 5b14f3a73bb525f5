{{- /* The manual renders this file alone, to replace the StatefulSet. */ -}}
{{- $name := include "zkctl.fullname" . -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "zkctl.metadata" . | nindent 2 }}
spec:
  {{- if include "zkctl.hasHooks" . }}
  replicas: {{ int .Values.replicas }}
  {{- end }}
  {{- include "zkctl.servers" . }}
