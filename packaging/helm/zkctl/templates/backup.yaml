{{- with .Values.backup }}
{{- if .enabled }}
{{- $args := printf "backup, --to=/backups, --keep=%d" (int .keep) -}}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "zkctl.fullname" $ | trunc 45 | trimSuffix "-" }}-backup
  {{- include "zkctl.metadata" $ | nindent 2 }}
spec:
  schedule: {{ quote .schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        {{- include "zkctl.jobPod" (dict "root" $ "component" "backup" "account" "jobs" "args" $args "backups" true) | nindent 8 }}
{{- if not .existingClaim }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ include "zkctl.backupClaim" $ }}
  {{- include "zkctl.metadata" $ | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  {{- include "zkctl.backupClaimSpec" $ | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
