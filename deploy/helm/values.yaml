# Value of the `cluster` label in metrics and alerts.
cluster: wmall

image:
  repository: wmall-store
  # Defaults to the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Each node gets a volume, and needs a Secret of the same name with its directory from `wmall cluster init`.
# See the chart's README.md for the commands. Use `nodeSelector` to pin each node to its zone.
metadata:
  - name: metadata-1
    size: 20Gi
  - name: metadata-2
    size: 20Gi
  - name: metadata-3
    size: 20Gi
data:
  - name: data-1
    size: 100Gi
    nodeSelector: {}
  - name: data-2
    size: 100Gi
    nodeSelector: {}
  - name: data-3
    size: 100Gi
    nodeSelector: {}
validators: []
# For example: [{ name: gateway-1 }, { name: gateway-2 }]
gateways: []

# The Service that balances port 9000 over the gateways.
gatewayService:
  type: ClusterIP
  # A Secret of type kubernetes.io/tls. If empty, the gateways serve plain HTTP, for an ingress that terminates TLS.
  tlsSecret: ""

# Storage class of the volumes; empty selects the Kubernetes default. Prefer local disks, because the nodes
# already replicate the data.
storageClass: ""

resources:
  metadata: { requests: { cpu: 500m, memory: 1Gi }, limits: { memory: 4Gi } }
  data: { requests: { cpu: 500m, memory: 1Gi }, limits: { memory: 4Gi } }
  validator: { requests: { cpu: "1", memory: 1Gi }, limits: { memory: 4Gi } }
  gateway: { requests: { cpu: 500m, memory: 1Gi }, limits: { memory: 3Gi } }

# Resources for the Prometheus Operator.
monitoring:
  serviceMonitor: false
  rules: false
  interval: 15s
  # Extra labels, to match the Prometheus Operator's selectors.
  labels: {}
