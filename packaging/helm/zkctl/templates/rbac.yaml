{{- /* The hooks have an account of their own, since some run before the release's objects exist. */ -}}
{{- $name := include "zkctl.fullname" . -}}
{{- $pods := list -}}
{{- $claims := list (include "zkctl.backupClaim" .) -}}
{{- range until 15 -}}
  {{- $pods = append $pods (printf "%s-%d" $name .) -}}
  {{- $claims = append $claims (printf "%s-%s-%d" $.Values.persistence.claimName $name .) -}}
{{- end -}}
{{- range $account := include "zkctl.hasHooks" . | empty | ternary (list "jobs") (list "jobs" "hooks") }}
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
  - {apiGroups: [""], resources: [configmaps, secrets], verbs: [get, create, patch, update], resourceNames: [{{ $name }}-ensemble]}
  - {apiGroups: [apps], resources: [statefulsets], verbs: [get], resourceNames: [{{ quote $name }}]}
  {{- if eq $account "hooks" }}
  - {apiGroups: [""], resources: [services], verbs: [get], resourceNames: [{{ quote $name }}]}
  {{- else }}
  - {apiGroups: [""], resources: [pods], verbs: [get, delete], resourceNames: {{ toJson $pods }}}
  - {apiGroups: [""], resources: [configmaps], verbs: [get], resourceNames: [{{ $name }}-config]}
  # OpenShift lets only those set an object's owner who may delete it.
  - {apiGroups: [""], resources: [configmaps], verbs: [create, patch, delete], resourceNames: [{{ $name }}-compared]}
  {{- end }}
  {{- if not (include "zkctl.hasHooks" $) }}
  - {apiGroups: [apps], resources: [statefulsets/scale], verbs: [update], resourceNames: [{{ quote $name }}]}
  {{- end }}
{{- else if eq $kind "RoleBinding" }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}-{{ $account }}}
subjects: [{kind: ServiceAccount, name: {{ $name }}-{{ $account }}, namespace: {{ quote $.Release.Namespace }}}]
{{- end }}
{{- end }}
{{- end }}
