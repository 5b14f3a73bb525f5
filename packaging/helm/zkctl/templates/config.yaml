{{- $name := include "zkctl.fullname" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-config
  {{- include "zkctl.metadata" . | nindent 2 }}
data:
  {{- /* Pods stop requiring the password when this key goes, so that those of an earlier release can join them. */}}
  {{- if not (regexMatch "^0\\.[0-6]\\." (toString .Values.image.tag)) }}
  ensembleSecret: {{ ne (toString .Values.ensembleSecret) "false" | quote }}
  {{- end }}
  zoo.cfg: |
    {{- include "zkctl.zooCfg" . | trim | nindent 4 }}
