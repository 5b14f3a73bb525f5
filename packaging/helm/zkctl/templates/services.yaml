apiVersion: v1
kind: Service
metadata:
  name: {{ include "zkctl.fullname" . }}
  {{- include "zkctl.metadata" . | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  {{- with .Values.service.clusterIP }}
  clusterIP: {{ quote . }}
  {{- end }}
  selector:
    {{- include "zkctl.selector" . | nindent 4 }}
  ports:
    {{- include "zkctl.clientPorts" . | trim | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "zkctl.fullname" . }}-headless
  {{- include "zkctl.metadata" . | nindent 2 }}
    app.kubernetes.io/component: headless
spec:
  clusterIP: None
  # Servers must find each other before they are ready.
  publishNotReadyAddresses: true
  selector:
    {{- include "zkctl.selector" . | nindent 4 }}
  ports:
    {{- include "zkctl.clientPorts" . | trim | nindent 4 }}
    - {name: tcp-quorum, port: 2888, targetPort: quorum}
    - {name: tcp-election, port: 3888, targetPort: election}
    {{- if include "zkctl.hasMetrics" . }}
    - {name: http-metrics, port: 7000, targetPort: metrics}
    {{- end }}
