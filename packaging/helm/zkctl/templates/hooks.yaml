{{- if include "zkctl.hasHooks" . }}
{{- $name := include "zkctl.fullname" . }}
{{- /* What Kubernetes lets no upgrade change: the value, the object, its field, and what that will be. */}}
{{- $claim := include "zkctl.dataClaim" . | fromYaml }}
{{- $claims := "/spec/volumeClaimTemplates" }}
{{- $rows := list
  (list "nameOverride" "statefulsets" $name "/spec/selector/matchLabels" (include "zkctl.selector" . | fromYaml))
  (list "persistence.claimName" "statefulsets" $name (print $claims "/0/metadata/name") .Values.persistence.claimName)
  (list "persistence.logClaimName" "statefulsets" $name (print $claims "/1/metadata/name") (coalesce .Values.persistence.logClaimName))
  (list "persistence.size" "statefulsets" $name (print $claims "/0/spec/resources/requests/storage") .Values.persistence.size)
  (list "persistence.storageClass" "statefulsets" $name (print $claims "/0/spec/storageClassName") $claim.storageClassName) }}
{{- with .Values.service.clusterIP }}
  {{- $rows = append $rows (list "service.clusterIP" "services" $name "/spec/clusterIP" .) }}
{{- end }}
{{- if and .Values.backup.enabled (not .Values.backup.existingClaim) }}
  {{- $backups := include "zkctl.backupClaim" . }}
  {{- $rows = append $rows (list "backup.size" "persistentvolumeclaims" $backups "/spec/resources/requests/storage" .Values.backup.size) }}
  {{- range pick (include "zkctl.backupClaimSpec" . | fromYaml) "storageClassName" }}
    {{- $rows = append $rows (list "backup.storageClass" "persistentvolumeclaims" $backups "/spec/storageClassName" .) }}
  {{- end }}
{{- end }}
{{- $fixed := list }}
{{- range $rows }}
  {{- $fixed = append $fixed (dict "value" (index . 0) "kind" (index . 1) "name" (index . 2) "field" (index . 3) "wanted" (index . 4)) }}
{{- end }}
{{- if .Release.IsUpgrade }}
---
# A copy without pods, so that Kubernetes refuses an invalid pod template before members are removed.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ trunc 46 $name | trimSuffix "-" }}-check
  {{- include "zkctl.metadata" . | nindent 2 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-3"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  replicas: 0
  {{- include "zkctl.servers" . | replace "app.kubernetes.io/component: server" "app.kubernetes.io/component: check" }}
{{- end }}
{{- range $verb, $events := dict "shrink" "pre-upgrade,pre-rollback" "grow" "post-install,post-upgrade,post-rollback" }}
{{- $args := printf "%s, %s, --timeout=%d" $verb (include "zkctl.goal" $) (int $.Values.jobs.timeoutSeconds) }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $verb }}
  {{- include "zkctl.metadata" $ | nindent 2 }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  # A second attempt could start after helm was run again, and pursue the old goal.
  backoffLimit: 0
  template:
    {{- include "zkctl.jobPod" (dict "root" $ "component" $verb "account" "hooks" "args" $args "fixed" (and (eq $verb "shrink") $fixed)) | nindent 4 }}
{{- end }}
{{- end }}
