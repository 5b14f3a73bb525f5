{{- /*
This Job is no hook: with --wait, a post-install hook would wait for the pods, and they for it.
A Job cannot be changed or run again, so each revision and each template gets another name.
*/ -}}
{{- $name := include "zkctl.fullname" . -}}
{{- $job := dict "root" . "component" "found" "account" "jobs" "labels" (dict "zkctl/founds" $name) -}}
{{- $_ := set $job "args" (printf "found, %s" (include "zkctl.goal" .)) -}}
{{- with .Values.restoreFrom -}}
  {{- $_ = set $job "args" (printf "%s, --restore-from=/backups/%s" $job.args .) -}}
{{- end -}}
{{- /* A new claim may stay unbound until a pod mounts it, and --wait would wait for the first backup. */ -}}
{{- $_ = set $job "backups" (or .Values.restoreFrom (and .Values.backup.enabled (not .Values.backup.existingClaim))) -}}
{{- $pod := include "zkctl.jobPod" $job -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ trunc 48 $name | trimSuffix "-" }}-found-{{ print $name .Release.Revision $pod | sha256sum | trunc 8 }}
  {{- include "zkctl.metadata" . | nindent 2 }}
spec:
  template:
    {{- $pod | nindent 4 }}
