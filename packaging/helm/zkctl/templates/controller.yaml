{{- if not (include "zkctl.hasHooks" .) }}
{{- /* Only `helm template` gets no list from lookup, not even an empty one. */}}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}
  {{- fail "hooks=false is only for `helm template`: under helm install and upgrade, the hooks change the members. Remove the value" }}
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
