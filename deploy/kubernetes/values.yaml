# Number of nodes. Three tolerate the loss of one. `helm upgrade` with a lower number first drains
# the last nodes.
replicaCount: 3

image:
  repository: sluice
  tag: ""              # default: the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Node settings, by their names in settings.md, for example {replicas: 3, log-format: json}.
settings: {}

persistence:
  size: 20Gi
  storageClass: ""     # default: the Kubernetes cluster's default class

# The node's own limits (the settings memory, cache and fetch-memory) add up to 1.25 GiB.
resources:
  requests: {cpu: 500m, memory: 2Gi}
  limits: {memory: 2Gi}

tls:
  enabled: true        # false: no encryption, authentication or authorization
  # A secret with ca.pem, ca.key, clients-ca.pem and clients-ca.key from `sluice cert authority`. If
  # empty, the chart creates one.
  existingSecret: ""
  certManager:
    enabled: false     # true: cert-manager creates the CAs
    issuerRef: {}      # issuer that signs the CAs. If empty, the chart creates a self-signed one
  hosts: []            # additional names and addresses by which clients reach the nodes

# Spreads each shard's replicas over zones. Requires permission to read Kubernetes node labels.
rackAwareness:
  enabled: true
  nodeLabel: topology.kubernetes.io/zone

# Workers run deliveries and continuous queries.
worker:
  replicaCount: 1
  image: {repository: sluice-worker, tag: ""}
  # Worker settings, by their names in `sluice-worker --help`. These values need 2.7 GiB, of which
  # each statement takes 1 GiB.
  settings: {memory: 512MiB, query-memory: 1GiB, statements: 1}
  resources:
    requests: {cpu: 250m, memory: 1Gi}
    limits: {memory: 3Gi}

service:
  type: ClusterIP
  annotations: {}

metrics:
  serviceMonitor: {enabled: false, labels: {}}   # requires the Prometheus operator
  prometheusRule: {enabled: false, labels: {}}   # alerts; requires the Prometheus operator
  # Creates a ConfigMap with the label that Grafana's sidecar selects.
  dashboard: {enabled: false, labels: {grafana_dashboard: "1"}}

networkPolicy:
  enabled: false       # true: only this release's pods and the peers in `from` reach the nodes
  from: []             # for example [{podSelector: {matchLabels: {sluice-client: "true"}}}]

clusterDomain: cluster.local
podAnnotations: {}
nodeSelector: {}
tolerations: []
affinity: {}
extraEnv: []
extraVolumes: []       # for example the secret of a vault
extraVolumeMounts: []
