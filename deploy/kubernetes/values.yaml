# Number of nodes. A three-node cluster tolerates the loss of one node. If you lower this value,
# `helm upgrade` first drains the highest-numbered nodes.
replicaCount: 3

image:
  repository: sluice
  tag: ""              # default: the chart's appVersion. Quote it, or YAML turns 1.10 into 1.1
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Node settings, as listed in settings.md. Example: {replicas: 3, log-format: json}
settings: {}

persistence:
  size: 20Gi
  storageClass: ""     # default: the Kubernetes cluster's default class

store:
  # Name of a ReadWriteMany volume claim for a directory store. All nodes mount it at /store, which
  # becomes their store-directory. S3 needs no volume.
  existingClaim: ""

serviceAccount:
  # Annotations of the nodes' service account, for access to S3 with a web identity. Example:
  # {eks.amazonaws.com/role-arn: "arn:aws:iam::111122223333:role/sluice"}
  annotations: {}

# The memory limit is the node's memory budget, from which it sizes its buffers and caches. A new
# node starts at most one lane per 256 MiB. Without a limit, set memory-budget in `settings`.
resources:
  requests: {cpu: 500m, memory: 2Gi}
  limits: {memory: 2Gi}

tls:
  enabled: true        # false disables TLS, authentication and authorization
  # Name of a secret that contains ca.pem, ca.key, clients-ca.pem and clients-ca.key from
  # `sluice cert authority`. If empty, the chart creates the secret.
  existingSecret: ""
  certManager:
    enabled: false     # if true, cert-manager creates the CAs
    issuerRef: {}      # issuer that signs the CAs. If empty, the chart creates a self-signed one
  hosts: []            # additional host names and addresses that clients use to reach the nodes

# Spreads each shard's replicas across zones, and makes workers read in their own zone.
# Requires permission to read Kubernetes node labels.
rackAwareness:
  enabled: true
  nodeLabel: topology.kubernetes.io/zone

# Workers run deliveries and continuous queries.
worker:
  replicaCount: 1
  # Creates a HorizontalPodAutoscaler, which replaces replicaCount. It requires Prometheus and
  # prometheus-adapter, with the rule in the manual's Kubernetes page.
  autoscaling:
    enabled: false
    minReplicas: 1
    maxReplicas: 8
    # A worker is removed once it has not been needed for this long, and at most one in this time.
    scaleDownSeconds: 600
  image: {repository: sluice-worker, tag: ""}
  # Whether the workers run functions, which need the image sluice-functions. "protected" runs them
  # in a sandbox, but makes the worker a privileged container. With "unprotected", a function can do
  # all that the worker can. Read "Functions" in the manual's Kubernetes page first.
  functions: "off"
  # Worker settings, as listed by `sluice-worker --help`. These values require 2.7 GiB of memory,
  # including 1 GiB for each concurrent statement.
  settings: {memory: 512MiB, query-memory: 1GiB, statements: 1}
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 3Gi}
  serviceAccount: {annotations: {}}
  nodeSelector: {}
  # All other pod values at the end of this file are valid here, too.

# The Jobs that run before and after an installation, upgrade or rollback. They take `resources`,
# `serviceAccount` and the pod values at the end of this file. By default they have the nodes'
# nodeSelector, request 50m CPU and 64Mi of memory, and are limited to 500m and 256Mi.
# `resources` also applies to the container that renews a node's certificates (50m and 64Mi).
hooks: {}

service:
  type: ClusterIP
  annotations: {}
  # The following values apply to all of the chart's Services, including those for Kafka.
  ipFamilyPolicy: ""   # PreferDualStack serves both IPv4 and IPv6
  ipFamilies: []
  loadBalancerClass: ""
  loadBalancerSourceRanges: []

# Serves Kafka's protocol on port 9092.
kafka:
  enabled: false
  # Address at which clients reach each node. {pod} is the pod's number, from 0, as in
  # "kafka-{pod}.example.com:9092". The host is added to the node's certificate.
  advertise: ""        # default: the pod's DNS name, which works within the Kubernetes cluster
  # Creates a Service for each node, for clients outside the cluster. Annotations can use {pod}.
  nodeServices: {enabled: false, type: LoadBalancer, annotations: {}}

metrics:
  serviceMonitor: {enabled: false, labels: {}}   # requires the Prometheus Operator
  prometheusRule: {enabled: false, labels: {}}   # alerts; requires the Prometheus Operator
  # Creates a ConfigMap with the label that Grafana's sidecar selects.
  dashboard: {enabled: false, labels: {grafana_dashboard: "1"}}

networkPolicy:
  enabled: false       # if true, only this release's pods and the peers in `from` have access
  from: []             # for example [{podSelector: {matchLabels: {sluice-client: "true"}}}]

clusterDomain: cluster.local
nameOverride: ""       # app.kubernetes.io/name, to distinguish aliases; cannot change later
fullnameOverride: ""   # replaces the release's name in object names; cannot change later
commonLabels: {}       # labels of all objects and pods
assignedUser: false    # if true, the platform chooses the user and group IDs, as OpenShift does

# Pod values of all pods. The same key under `worker` or `hooks` replaces the value for those pods.
tolerations: []
priorityClassName: ""
podSecurityContext: {} # merged into the default: runAsUser, runAsGroup and fsGroup 570, and seccomp
securityContext: {}    # merged into the containers' default: read-only root, and no capabilities
dnsConfig: {}
hostAliases: []

# Pod values of the nodes. For the other pods, set the same keys under `worker` or `hooks`.
podLabels: {}
podAnnotations: {}
nodeSelector: {}
affinity: {}
topologySpreadConstraints: []   # default: prefer different zones and machines
extraEnv: []
extraEnvFrom: []
extraVolumes: []       # for example, the credentials of the vault's key management service
extraVolumeMounts: []
