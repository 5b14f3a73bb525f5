{{- $name := include "zkctl.fullname" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-config
  {{- include "zkctl.metadata" . | nindent 2 }}
data:
  zoo.cfg: |
    {{- include "zkctl.zooCfg" . | trim | nindent 4 }}
