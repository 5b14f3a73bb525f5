{{/* The spec of the StatefulSet, without replicas. */}}
{{- define "zkctl.servers" }}
{{- $name := include "zkctl.fullname" . }}
  serviceName: {{ $name }}-headless
  # A pod is ready only with a quorum, so none may wait for another.
  podManagementPolicy: Parallel
  minReadySeconds: {{ int .Values.minReadySeconds }}
  selector:
    matchLabels:
      {{- include "zkctl.selector" . | nindent 6 }}
    {{- if not (include "zkctl.hasHooks" .) }}
    # It selects the same pods, but Kubernetes refuses to add or remove it. A switch of `hooks` would reset replicas to 1.
    matchExpressions: [{key: zkctl/hooks, operator: DoesNotExist}]
    {{- end }}
  # Nothing in it depends on replicas, generation or restoreFrom: changing these restarts no server.
  template:
    metadata:
      labels:
        {{- merge (include "zkctl.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- merge (dict "checksum/config" (include "zkctl.zooCfg" . | sha256sum)) .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      automountServiceAccountToken: false
      {{- include "zkctl.pod" . | nindent 6 }}
      topologySpreadConstraints: {{ toJson .Values.topologySpreadConstraints }}
      affinity:
        {{- with .Values.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels:
                    {{- include "zkctl.selector" . | nindent 20 }}
        {{- end }}
      containers:
        - name: zookeeper
          command: [zkctl, kubernetes, pod]
          {{- include "zkctl.container" . | nindent 10 }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            {{- if include "zkctl.hasPlaintext" . }}
            - {name: client, containerPort: 2181}
            {{- end }}
            {{- if .Values.tls.secretName }}
            - {name: client-tls, containerPort: 2281}
            {{- end }}
            - {name: quorum, containerPort: 2888}
            - {name: election, containerPort: 3888}
            {{- if include "zkctl.hasMetrics" . }}
            - {name: metrics, containerPort: 7000}
            {{- end }}
          livenessProbe:
            exec: {command: [zkctl, health, --live]}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          readinessProbe:
            exec: {command: [zkctl, health, --ready]}
            periodSeconds: 3
            timeoutSeconds: 10
            failureThreshold: 2
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: {{ .Values.persistence.claimName }}, mountPath: /var/lib/zkctl}
            {{- with .Values.persistence.logClaimName }}
            - {name: {{ . }}, mountPath: /var/lib/zkctl-log}
            {{- end }}
            - {name: zkctl-ensemble, mountPath: /etc/zkctl/ensemble, readOnly: true}
            {{- include "zkctl.mounts" . | nindent 12 }}
      volumes:
        - {name: zkctl-ensemble, secret: {secretName: {{ $name }}-ensemble, optional: true, defaultMode: 288}}
        {{- include "zkctl.volumes" . | nindent 8 }}
  volumeClaimTemplates:
    {{- range list .Values.persistence.claimName .Values.persistence.logClaimName | compact }}
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: {{ . }}}
      spec:
        {{- include "zkctl.dataClaim" $ | nindent 8 }}
    {{- end }}
{{- end }}
