{{/* The StatefulSet's name. A longer one would not leave room for the label controller-revision-hash. */}}
{{- define "zkctl.fullname" -}}
{{- $name := default .Chart.Name .Values.nameOverride -}}
{{- $full := ternary .Release.Name (printf "%s-%s" .Release.Name $name) (contains $name .Release.Name) -}}
{{- default $full .Values.fullnameOverride | trunc 52 | trimSuffix "-" -}}
{{- end }}

{{/* HOST:PORT of the client service, for a parent chart: include "zkctl.connectString" .Subcharts.zkctl */}}
{{- define "zkctl.connectString" -}}
{{ include "zkctl.fullname" . }}.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}:{{ if .Values.tls.secretName }}2281{{ else }}2181{{ end }}
{{- end }}

{{- define "zkctl.instance" -}}
app.kubernetes.io/name: {{ default .Chart.Name .Values.nameOverride | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "zkctl.selector" -}}
{{ include "zkctl.instance" . }}
app.kubernetes.io/component: server
{{- end }}

{{- define "zkctl.metadata" -}}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "zkctl.instance" . | nindent 2 }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
  helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "zkctl.hasPlaintext" -}}
{{ if or (not .Values.tls.secretName) .Values.tls.plaintext }}true{{ end }}
{{- end }}

{{- define "zkctl.hasMetrics" -}}
{{ with .Values.metrics }}{{ if or .enabled .serviceMonitor.enabled .dashboard.enabled }}true{{ end }}{{ end }}
{{- end }}

{{/* With --reuse-values, a release of an earlier chart has none of the newer values. */}}
{{- define "zkctl.hasHooks" -}}
{{ if ne (toString .Values.hooks) "false" }}true{{ end }}
{{- end }}

{{/* The image. The first part of a repository is a registry if it looks like a host. */}}
{{- define "zkctl.image" -}}
{{- $repository := .Values.image.repository -}}
{{- with (.Values.global).imageRegistry -}}
  {{- $repository = printf "%s/%s" (trimSuffix "/" .) (regexReplaceAll "^(localhost|[^/]*[.:][^/]*)/" $repository "") -}}
{{- end -}}
{{ $repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/*
The spec of a claim. Takes root, `values` with size and storageClass, and `live`: the spec that exists already, if any.
A class cannot be changed, so a global one does not apply to what was made without it.
*/}}
{{- define "zkctl.claim" -}}
{{- $global := default dict .root.Values.global -}}
{{- $class := coalesce $global.storageClass .values.storageClass $global.defaultStorageClass -}}
{{- if and .live (ne (toString .live.storageClassName) (trimPrefix "-" (toString $class))) -}}
  {{- $class = .values.storageClass -}}
{{- end -}}
accessModes: [ReadWriteOnce]
resources: {requests: {storage: {{ quote .values.size }}}}
{{- with $class }}
storageClassName: {{ trimPrefix "-" . | quote }}
{{- end }}
{{- end }}

{{- define "zkctl.dataClaim" -}}
{{- $live := (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "zkctl.fullname" .)).spec -}}
{{- $live = (first (default list ($live).volumeClaimTemplates)).spec -}}
{{ include "zkctl.claim" (dict "root" . "values" .Values.persistence "live" $live) }}
{{- end }}

{{- define "zkctl.backupClaimSpec" -}}
{{- $live := (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (include "zkctl.backupClaim" .)).spec -}}
{{ include "zkctl.claim" (dict "root" . "values" .Values.backup "live" $live) }}
{{- end }}

{{- define "zkctl.backupClaim" -}}
{{ default (printf "%s-backups" (include "zkctl.fullname" .)) .Values.backup.existingClaim }}
{{- end }}

{{- define "zkctl.clientPorts" -}}
{{- if include "zkctl.hasPlaintext" . }}
- {name: tcp-client, port: 2181, targetPort: client}
{{- end }}
{{- if .Values.tls.secretName }}
- {name: tcp-client-tls, port: 2281, targetPort: client-tls}
{{- end }}
{{- end }}

{{/* What all pods share. It meets the restricted pod security profile. */}}
{{- define "zkctl.pod" -}}
enableServiceLinks: false
securityContext:
  runAsNonRoot: true
  seccompProfile: {type: RuntimeDefault}
  {{- with .Values.uid }}
  runAsUser: {{ int64 . }}
  runAsGroup: {{ int64 . }}
  fsGroup: {{ int64 . }}
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
{{- $secrets := default list .Values.imagePullSecrets }}
{{- range (.Values.global).imagePullSecrets }}
  {{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}
{{- end }}
imagePullSecrets: {{ toJson $secrets }}
{{- with pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{ toYaml . }}
{{- end }}
{{- end }}

{{/* What all containers share. It ends with the list `env`. src/kubernetes/release.rs reads the variable. */}}
{{- define "zkctl.container" -}}
{{- $name := include "zkctl.fullname" . -}}
{{- $data := printf "/var/lib/zkctl/%s" .Values.persistence.dataPath | clean -}}
image: {{ include "zkctl.image" . | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
env:
  - {name: ZKCTL_RUN_DIR, value: /run/zkctl}
  - name: ZKCTL_HELM_RELEASE
    value: {{ dict
      "name" $name
      "namespace" .Release.Namespace
      "domain" (printf "%s-headless.%s.svc.%s" $name .Release.Namespace .Values.clusterDomain)
      "firstId" (int .Values.firstId)
      "claim" .Values.persistence.claimName
      "volume" "/var/lib/zkctl"
      "dataDir" $data
      "logDir" (ternary $data "/var/lib/zkctl-log" (empty .Values.persistence.logClaimName))
      "mounts" "/etc/zkctl"
      "holdsMembers" true
      "hasSecret" true
      "runDir" "/run/zkctl" | toJson | quote }}
{{- end }}

{{/* The settings and Secrets of a server, and of `helm test`. */}}
{{- define "zkctl.mounts" -}}
- {name: zkctl-run, mountPath: /run/zkctl}
- {name: zkctl-tmp, mountPath: /tmp}
- {name: zkctl-config, mountPath: /etc/zkctl/config, readOnly: true}
- {name: zkctl-compared, mountPath: /etc/zkctl/compared, readOnly: true}
{{- range $kind := list "tls" "sasl" "kerberos" }}
{{- if (get $.Values $kind).secretName }}
- {name: zkctl-{{ $kind }}, mountPath: /etc/zkctl/{{ $kind }}, readOnly: true}
{{- end }}
{{- end }}
{{- end }}

{{- define "zkctl.volumes" -}}
- {name: zkctl-run, emptyDir: {medium: Memory}}
- {name: zkctl-tmp, emptyDir: {}}
- {name: zkctl-config, configMap: {name: {{ include "zkctl.fullname" . }}-config}}
- {name: zkctl-compared, configMap: {name: {{ include "zkctl.fullname" . }}-compared, optional: true}}
{{- range $kind := list "tls" "sasl" "kerberos" }}
{{- with (get $.Values $kind).secretName }}
- {name: zkctl-{{ $kind }}, secret: {secretName: {{ quote . }}, defaultMode: 288}}
{{- end }}
{{- end }}
{{- end }}

{{/* What a takeover would drop without the user's word. */}}
{{- define "zkctl.unconfirmed" -}}
{{- $tls := .Values.tls -}}
{{- $lacking := list -}}
{{- if not $tls.secretName }}{{ $lacking = append $lacking "tls" }}{{ end -}}
{{- if not (or .Values.sasl.secretName .Values.kerberos.secretName (and $tls.secretName (ne $tls.clientAuth "none"))) -}}
  {{- $lacking = append $lacking "authentication" -}}
{{- end -}}
{{- range .Values.takeOverWithout }}{{ $lacking = without $lacking . }}{{ end -}}
{{ join "," $lacking }}
{{- end }}

{{- define "zkctl.goal" -}}
--replicas={{ int .Values.replicas }}, --generation={{ int .Values.generation }}
{{- end }}

{{/* The pod template of a Job. Takes root, component, account and args, and optionally labels, backups, fixed and isController. */}}
{{- define "zkctl.jobPod" -}}
metadata:
  labels:
    {{- include "zkctl.instance" .root | nindent 4 }}
    {{- merge (dict "app.kubernetes.io/component" .component) (default dict .labels) | toYaml | nindent 4 }}
  annotations: {{ toJson .root.Values.jobs.podAnnotations }}
spec:
  restartPolicy: {{ if .isController }}Always{{ else }}Never{{ end }}
  serviceAccountName: {{ include "zkctl.fullname" .root }}-{{ .account }}
  {{- include "zkctl.pod" .root | nindent 2 }}
  containers:
    - name: {{ .component }}
      command: [zkctl, kubernetes, {{ .args }}]
      {{- include "zkctl.container" .root | nindent 6 }}
        {{- with .root.Values.takeOverFrom }}
        - {name: ZKCTL_HELM_TAKE_OVER_FROM, value: {{ quote . }}}
        {{- end }}
        {{- with include "zkctl.unconfirmed" .root }}
        - {name: ZKCTL_HELM_UNCONFIRMED, value: {{ quote . }}}
        {{- end }}
        {{- with .fixed }}
        - {name: ZKCTL_HELM_FIXED, value: {{ toJson . | quote }}}
        {{- end }}
      {{- if .isController }}
      readinessProbe: {tcpSocket: {port: 8081}, periodSeconds: 2, failureThreshold: 1}
      {{- end }}
      resources: {{ toJson .root.Values.jobs.resources }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        {{- if .backups }}
        - {name: backups, mountPath: /backups}
        {{- end }}
  volumes:
    - {name: tmp, emptyDir: {}}
    {{- if .backups }}
    - {name: backups, persistentVolumeClaim: {claimName: {{ include "zkctl.backupClaim" .root | quote }}}}
    {{- end }}
{{- end }}

{{/* zoo.cfg without members and directories, which the pod adds. */}}
{{- define "zkctl.zooCfg" -}}
{{- $own := dict "standaloneEnabled" false "reconfigEnabled" false "quorumListenOnAllIPs" false "electionPortBindRetry" 0 "zkctl.admitUnlistedServers" true -}}
{{- if include "zkctl.hasPlaintext" . }}{{ $_ := set $own "clientPort" 2181 }}{{ end -}}
{{- with .Values.tls }}{{ if .secretName -}}
  {{- $_ := set $own "secureClientPort" 2281 -}}
  {{- $_ = set $own "ssl.clientAuth" .clientAuth -}}
  {{- $_ = set $own "sslQuorum" (has .quorum (list "used" "required")) -}}
  {{- $_ = set $own "portUnification" (has .quorum (list "accepted" "used")) -}}
  {{- range $prefix := ternary (list "ssl") (list "ssl" "ssl.quorum") (eq .quorum "disabled") -}}
    {{- $_ = set $own (printf "%s.keyStore.location" $prefix) "/run/zkctl/keystore.pem" -}}
    {{- $_ = set $own (printf "%s.trustStore.location" $prefix) "/etc/zkctl/tls/ca.crt" -}}
    {{- $_ = set $own (printf "%s.trustStore.type" $prefix) "PEM" -}}
  {{- end -}}
{{- end }}{{ end -}}
{{- if .Values.sasl.secretName -}}
  {{- $_ := set $own "authProvider.sasl" "org.apache.zookeeper.server.auth.SASLAuthenticationProvider" -}}
  {{- $_ = set $own "sessionRequireClientSASLAuth" .Values.sasl.required -}}
{{- end -}}
{{- if .Values.kerberos.secretName -}}
  {{- if .Values.sasl.secretName -}}
    {{- fail "sasl.secretName and kerberos.secretName each bring a JAAS file; put the DIGEST-MD5 users into that of kerberos" -}}
  {{- end -}}
  {{- $_ := set $own "authProvider.sasl" "org.apache.zookeeper.server.auth.SASLAuthenticationProvider" -}}
  {{- $_ = set $own "sessionRequireClientSASLAuth" .Values.kerberos.required -}}
  {{- $_ = set $own "java.security.auth.login.config" "/etc/zkctl/kerberos/jaas.conf" -}}
  {{- $_ = set $own "java.security.krb5.conf" "/etc/zkctl/kerberos/krb5.conf" -}}
{{- end -}}
{{- if include "zkctl.hasMetrics" . -}}
  {{- $_ := set $own "metricsProvider.className" "org.apache.zookeeper.metrics.prometheus.PrometheusMetricsProvider" -}}
  {{- $_ = set $own "metricsProvider.httpPort" 7000 -}}
{{- end -}}
{{- $reserved := "(?i)^((server|group|weight)\\..*|dynamicConfigFile|peerType|oraclePath|data(Log)?Dir|db\\.autocreate|skipACL|leaderServes|(secure)?clientPort(Address)?)$" -}}
{{- $lines := dict "zkctl.admin.webUi" false -}}
{{- range $key, $value := .Values.config -}}
  {{- $plain := trimPrefix "zookeeper." $key -}}
  {{- if or (hasKey $own $plain) (regexMatch $reserved $plain) -}}
    {{- fail (printf "config: %s belongs to the chart, which keeps the ensemble safe with it; remove it" $key) -}}
  {{- else if not (kindIs "invalid" $value) -}}
    {{- $_ := set $lines $key $value -}}
  {{- end -}}
{{- end -}}
{{- $words := get $lines "4lw.commands.whitelist" | toString | nospace | splitList "," | concat (list "srvr" "conf") -}}
{{- $_ := set $lines "4lw.commands.whitelist" (compact $words | uniq | join ",") -}}
{{- range $source := list $own $lines }}{{ range $key, $value := $source }}
{{ $key }}={{ if kindIs "string" $value }}{{ replace "\\" "\\\\" $value }}{{ else }}{{ toJson $value }}{{ end }}
{{- end }}{{ end }}
{{- end }}
