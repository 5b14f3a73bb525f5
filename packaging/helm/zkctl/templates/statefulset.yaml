{{- $name := include "zkctl.fullname" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-config
  {{- include "zkctl.metadata" . | nindent 2 }}
data:
  zoo.cfg: |
    {{- include "zkctl.zooCfg" . | trim | nindent 4 }}
---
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
{{- if .Values.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  {{- include "zkctl.metadata" . | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "zkctl.selector" . | nindent 6 }}
{{- end }}
