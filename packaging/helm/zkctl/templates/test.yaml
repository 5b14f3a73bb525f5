{{- if include "zkctl.hasHooks" . -}}
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "zkctl.fullname" . }}-test
  {{- include "zkctl.metadata" . | nindent 2 }}
    app.kubernetes.io/component: test
  annotations:
    {{- merge (dict "helm.sh/hook" "test" "helm.sh/hook-delete-policy" "before-hook-creation") .Values.jobs.podAnnotations | toYaml | nindent 4 }}
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- include "zkctl.pod" . | nindent 2 }}
  containers:
    - name: test
      command: [zkctl, kubernetes, test, {{ include "zkctl.goal" . }}]
      {{- include "zkctl.container" . | nindent 6 }}
      resources: {{ toJson .Values.jobs.resources }}
      volumeMounts:
        {{- include "zkctl.mounts" . | nindent 8 }}
  volumes:
    {{- include "zkctl.volumes" . | nindent 4 }}
{{- end }}
