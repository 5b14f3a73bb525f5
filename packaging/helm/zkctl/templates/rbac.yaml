{{- /* The hooks have an account of their own, since some run before the release's objects exist. */ -}}
{{- $name := include "zkctl.fullname" . -}}
{{- $pods := list -}}
{{- $claims := list -}}
{{- range until 15 -}}
  {{- $pods = append $pods (printf "%s-%d" $name .) -}}
  {{- $claims = append $claims (printf "%s-%s-%d" $.Values.persistence.claimName $name .) -}}
{{- end -}}
{{- range $account := list "jobs" "hooks" }}
{{- range $kind := list "ServiceAccount" "Role" "RoleBinding" }}
---
apiVersion: {{ ternary "v1" "rbac.authorization.k8s.io/v1" (eq $kind "ServiceAccount") }}
kind: {{ $kind }}
metadata:
  name: {{ $name }}-{{ $account }}
  {{- include "zkctl.metadata" $ | nindent 2 }}
  {{- if eq $account "hooks" }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback,post-install,post-upgrade,post-rollback
    helm.sh/hook-weight: {{ ternary "-1" "-2" (eq $kind "RoleBinding") | quote }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
  {{- end }}
{{- if eq $kind "Role" }}
rules:
  - {apiGroups: [""], resources: [pods/exec], verbs: [get, create], resourceNames: {{ toJson $pods }}}
  - {apiGroups: [""], resources: [persistentvolumeclaims], verbs: [get], resourceNames: {{ toJson $claims }}}
  - {apiGroups: [""], resources: [configmaps], verbs: [get, create, patch, update], resourceNames: [{{ $name }}-ensemble]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ quote $name }}]}
{{- else if eq $kind "RoleBinding" }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-{{ $account }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}-{{ $account }}, namespace: {{ quote $.Release.Namespace }}}]
{{- end }}
{{- end }}
{{- end }}
