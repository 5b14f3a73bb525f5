{{- $name := include "zkctl.fullname" . -}}
{{- $cluster := printf "%s-%s" .Release.Namespace $name -}}
{{- with .Values.metrics.serviceMonitor }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  {{- mustMergeOverwrite (include "zkctl.metadata" $ | fromYaml) (dict "labels" .labels) | toYaml | nindent 2 }}
spec:
  # The headless service also has the pods that are not ready.
  selector:
    matchLabels:
      {{- include "zkctl.instance" $ | nindent 6 }}
      app.kubernetes.io/component: headless
  endpoints:
    - port: http-metrics
      interval: {{ quote .interval }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: zookeeper-{{ $cluster }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- if .alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  {{- mustMergeOverwrite (include "zkctl.metadata" $ | fromYaml) (dict "labels" .labels) | toYaml | nindent 2 }}
spec:
  {{- /* Advice that needs an inventory is replaced. */}}
  {{- print ($.Files.Get "files/prometheus-alerts.yaml") ($.Files.Get "files/chart-alerts.yaml")
    | replace "@CLUSTER@" $cluster | replace "@CERTIFICATE_DAYS@" "7"
    | replace " -i @INVENTORY@" ""
    | replace " If the members have changed, `zkctl render --monitoring` has the new targets." ""
    | replace " `zkctl status` has a command that deletes old snapshots and logs." ""
    | replace ", `zkctl start` starts what is stopped" ""
    | replace "; start it, or replace it with `zkctl replace NODE --host HOST`" ""
    | replace "`zkctl deploy` renews those that zkctl makes" "Renew the Secret in tls.secretName"
    | replace "`zkctl check` says whether the others can be reached, `zkctl logs` what" "`kubectl logs` says what"
    | replace "`zkctl status`" "`kubectl get pods`"
    | replace "`zkctl check`" "`kubectl logs`"
    | replace "`zkctl logs`" "`kubectl logs`"
    | fromYaml | toYaml | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
{{- with .Values.metrics.dashboard }}
{{- if .enabled }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  {{- mustMergeOverwrite (include "zkctl.metadata" $ | fromYaml) (dict "labels" .labels) | toYaml | nindent 2 }}
data:
  zookeeper-{{ $cluster }}.json: |
    {{- $.Files.Get "files/grafana-dashboard.json" | replace "@CLUSTER@" $cluster
      | replace "@UID@" (printf "zookeeper-%s" (sha256sum $cluster | trunc 16)) | trim | nindent 4 }}
{{- end }}
{{- end }}
