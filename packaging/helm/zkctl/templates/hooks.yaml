{{- range $verb, $events := dict "shrink" "pre-upgrade,pre-rollback" "grow" "post-install,post-upgrade,post-rollback" }}
{{- $args := printf "%s, %s, --timeout=%d" $verb (include "zkctl.goal" $) (int $.Values.jobs.timeoutSeconds) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "zkctl.fullname" $ }}-{{ $verb }}
  {{- include "zkctl.metadata" $ | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # A second attempt could start after helm was run again, and pursue the old goal.
  backoffLimit: 0
  template:
    {{- include "zkctl.jobPod" (dict "root" $ "component" $verb "account" "hooks" "args" $args) | nindent 4 }}
{{- end }}
