{{- if not (include "zkctl.hasHooks" .) }}
{{- /* Helm would remove `replicas` from the StatefulSet, and Kubernetes would then set it to 1. */}}
{{- $name := include "zkctl.fullname" . }}
{{- $pods := ((lookup "apps/v1" "StatefulSet" .Release.Namespace $name).spec).replicas }}
{{- if and (gt (int $pods) 1) (not (lookup "apps/v1" "Deployment" .Release.Namespace (print $name "-controller"))) }}
  {{- fail "hooks=false: with it, Helm would reset this running StatefulSet to one pod. Keep the hooks, or apply the output of `helm template` from now on, or uninstall and install again, which keeps the data" }}
{{- end }}
{{- $args := printf "control, %s" (include "zkctl.goal" .) }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "zkctl.fullname" . }}-controller
  {{- include "zkctl.metadata" . | nindent 2 }}
spec:
  replicas: 1
  # The pod with the earlier values is gone before the next one starts.
  strategy: {type: Recreate}
  selector:
    matchLabels:
      {{- include "zkctl.instance" . | nindent 6 }}
      app.kubernetes.io/component: controller
  template:
    {{- include "zkctl.jobPod" (dict "root" . "component" "controller" "account" "jobs" "args" $args "isController" true) | nindent 4 }}
{{- end }}
