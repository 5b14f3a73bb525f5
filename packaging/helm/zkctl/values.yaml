# The number of servers, all of them voters: 1 to 15. Change it with `helm upgrade`, not with `kubectl scale`.
replicas: 3

# An ensemble is founded once for each generation. After all its volumes are lost, raise this to start anew.
# It never deletes data.
generation: 1
# The file name of a backup in the backup claim. It is used only when an ensemble is founded.
restoreFrom: ""
# POD:ZXID of the volume whose data a takeover keeps. It is needed only if the Job cannot tell which is the newest, and lists them.
takeOverFrom: ""
# Another chart's volumes are taken over only with TLS and with authentication of clients, except for what is listed here:
# tls, authentication.
takeOverWithout: []

# A password between the servers, and a key for session passwords. A Job makes both, in the Secret NAME-ensemble.
ensembleSecret: true

# false: only for `helm template` and GitOps. The chart then has no hooks and no `helm test`. A Deployment changes the members, and
# sets the StatefulSet's replicas. To change this value on a running ensemble, replace the StatefulSet as the manual says.
hooks: true

# `make image` builds the image. Push it to a registry that your nodes reach. The minimal image works too.
# global.imageRegistry replaces the registry in `repository`, and global.imagePullSecrets are added.
image:
  repository: localhost/zkctl
  # Empty means the chart's version. Any other tag stays through `helm upgrade --reuse-values`.
  tag: latest
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Names are RELEASE-zkctl unless one of these is set. The volumes belong to the name, namespace and domain of their founding.
nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local

# The server id of pod 0; `minServerId` in Bitnami's chart.
firstId: 1
# The user and group of all containers, and the group of the volumes. "" leaves them to the platform, as on OpenShift.
uid: 1000

persistence:
  # The claims are CLAIMNAME-NAME-0, CLAIMNAME-NAME-1 and so on. They stay after a scale-down or an uninstall.
  claimName: data
  # The data directory, relative to the volume's root.
  dataPath: data
  # If set, the transaction log has claims of its own; `data-log` in Bitnami's chart with `dataLogDir`.
  logClaimName: ""
  # It applies to new claims. To enlarge a volume, edit its claim.
  size: 8Gi
  # Empty: global.defaultStorageClass, or the cluster's default. "-": no class. global.storageClass overrides it.
  storageClass: ""

# Lines of zoo.cfg. Members, directories, ports, skipACL and reconfigEnabled belong to the chart.
config:
  tickTime: 2000
  initLimit: 10
  syncLimit: 5
  # Behind a service mesh, all clients have one address.
  maxClientCnxns: 0
  autopurge.purgeInterval: 1
  autopurge.snapRetainCount: 3
  # srvr and conf are always added: an empty pod finds the ensemble with them.
  4lw.commands.whitelist: ruok,mntr

service:
  type: ClusterIP
  # Empty: Kubernetes chooses one.
  clusterIP: ""
  annotations: {}

tls:
  # A Secret with tls.crt, tls.key and ca.crt, as cert-manager writes it. Clients then use port 2281.
  secretName: ""
  # Whether clients must present a certificate: none, want or need.
  clientAuth: none
  # Whether port 2181 stays open without TLS.
  plaintext: false
  # TLS between the servers. A running ensemble takes one stage for each upgrade: disabled, accepted, used, required.
  quorum: required

sasl:
  # A Secret whose keys are user names, and whose values are their passwords (DIGEST-MD5).
  secretName: ""
  # Whether clients that do not authenticate are rejected.
  required: true

kerberos:
  # A Secret with jaas.conf, krb5.conf and the keytab, for the authentication of clients. It is mounted at /etc/zkctl/kerberos.
  secretName: ""
  # Whether clients that do not authenticate are rejected.
  required: true

backup:
  # A CronJob that writes backups into the claim NAME-backups, which stays after an uninstall.
  enabled: false
  schedule: "0 4 * * *"
  keep: 14
  size: 8Gi
  storageClass: ""
  # Use this claim instead, also for restoreFrom.
  existingClaim: ""

metrics:
  # Port 7000 of each pod. The objects below open it too.
  enabled: false
  # A ServiceMonitor, and a PrometheusRule with zkctl's alerts. They need the Prometheus Operator.
  serviceMonitor:
    enabled: false
    interval: 30s
    alerts: true
    labels: {}
  # A ConfigMap with the Grafana dashboard.
  dashboard:
    enabled: false
    labels:
      grafana_dashboard: "1"

networkPolicy:
  # A NetworkPolicy that lets only the servers reach the ports 2888 and 3888.
  # auto: it leaves all other ports as they are. true: it opens the client ports and the metrics port, and closes the rest.
  enabled: auto
  # Who may reach the client ports, and the metrics port, as the `from` of a NetworkPolicy. Empty: everyone.
  # With either list, auto means true.
  clientsFrom: []
  metricsFrom: []

podDisruptionBudget:
  enabled: true

# How long a restarted pod must be ready before a rolling upgrade takes the next one.
minReadySeconds: 0

# The hooks or the Deployment in their place, the founding, backups and `helm test`.
jobs:
  # How long a hook waits for pods. Keep it below helm's --timeout.
  timeoutSeconds: 240
  # A service mesh's sidecar would keep a Job from completing.
  podAnnotations:
    sidecar.istio.io/inject: "false"
    linkerd.io/inject: disabled
  resources:
    requests: {cpu: 10m, memory: 32Mi}

# A backup in a pod takes as much memory again as its server, and is refused if the limit leaves too little.
resources:
  requests: {cpu: 100m, memory: 128Mi}
# For example ZKCTL_LOG or ZKCTL_LOG_FORMAT.
env: []
podLabels: {}
podAnnotations: {}
# Empty: servers prefer different nodes.
affinity: {}
topologySpreadConstraints: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
