{{- range $node := (include "wmall.nodes" . | fromJson).nodes }}
{{- $isGateway := eq $node.role "gateway" }}
{{- $tls := and $isGateway $.Values.gatewayService.tlsSecret }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $node.name }}
  labels: {{- include "wmall.labels" $ | nindent 4 }}
    wmall/role: {{ $node.role }}
spec:
  clusterIP: None
  # A node becomes ready only after its peers can reach it.
  publishNotReadyAddresses: true
  selector: {{- include "wmall.labels" $ | nindent 4 }}
    wmall/node: {{ $node.name }}
  ports:
    - { name: calls, port: {{ $node.port }}, protocol: {{ ternary "TCP" "UDP" $isGateway }} }
    {{- if eq $node.role "metadata-node" }}
    - { name: join, port: 8400, protocol: UDP }
    {{- end }}
    - { name: ops, port: 7401 }
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $node.name }}
  labels: {{- include "wmall.labels" $ | nindent 4 }}
    wmall/role: {{ $node.role }}
spec:
  replicas: 1
  serviceName: {{ $node.name }}
  # Upgrade one node at a time: run `wmall node ok-to-stop`, then `kubectl delete pod`.
  updateStrategy: { type: OnDelete }
  selector:
    matchLabels: {{- include "wmall.labels" $ | nindent 6 }}
      wmall/node: {{ $node.name }}
  template:
    metadata:
      labels: {{- include "wmall.labels" $ | nindent 8 }}
        wmall/node: {{ $node.name }}
        wmall/role: {{ $node.role }}
    spec:
      terminationGracePeriodSeconds: 60
      automountServiceAccountToken: false
      securityContext: { runAsNonRoot: true, runAsUser: 7400, runAsGroup: 7400, fsGroup: 7400, fsGroupChangePolicy: OnRootMismatch, seccompProfile: { type: RuntimeDefault } }
      {{- with $.Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with $node.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "wmall.labels" $ | nindent 18 }}
                  wmall/role: {{ $node.role }}
      containers:
        - name: node
          image: "{{ $.Values.image.repository }}:{{ $.Values.image.tag | default $.Chart.AppVersion }}"
          imagePullPolicy: {{ $.Values.image.pullPolicy }}
          command:
            - sh
            - -c
            - |
              {{- include "wmall.start" $node | nindent 14 }}
          workingDir: /var/lib/wmall
          env:
            - { name: WMALL__OPS__LISTEN, value: "0.0.0.0:7401" }
            {{- if eq $node.role "data-node" }}
            # Use the whole volume, overriding `max_bytes` in the configuration file.
            - { name: WMALL__DISKS__0__MAX_BYTES, value: "{{ $node.size }}B" }
            {{- end }}
            {{- if $isGateway }}
            - { name: WMALL__LISTEN, value: "0.0.0.0:{{ $node.port }}" }
            {{- if $tls }}
            - { name: WMALL__TLS__CERTIFICATE, value: /tls/tls.crt }
            - { name: WMALL__TLS__KEY, value: /tls/tls.key }
            {{- else }}
            - { name: WMALL__ALLOW_PLAIN_HTTP, value: "true" }
            {{- end }}
            {{- end }}
          ports:
            - { name: calls, containerPort: {{ $node.port }}, protocol: {{ ternary "TCP" "UDP" $isGateway }} }
            - { name: ops, containerPort: 7401 }
          # /livez does not depend on other nodes. Log replay at startup can take a long time.
          startupProbe: { httpGet: { path: /livez, port: ops }, periodSeconds: 5, failureThreshold: 720 }
          livenessProbe: { httpGet: { path: /livez, port: ops }, periodSeconds: 10, timeoutSeconds: 5, failureThreshold: 6 }
          readinessProbe: { httpGet: { path: /readyz, port: ops }, periodSeconds: 5, timeoutSeconds: 5 }
          resources: {{- toYaml (get $.Values.resources $node.kind) | nindent 12 }}
          securityContext: { allowPrivilegeEscalation: false, readOnlyRootFilesystem: true, capabilities: { drop: [ALL] } }
          volumeMounts:
            - { name: store, mountPath: /var/lib/wmall }
            - { name: folder, mountPath: /secret, readOnly: true }
            {{- if $tls }}
            - { name: tls, mountPath: /tls, readOnly: true }
            {{- end }}
      volumes:
        {{- if $tls }}
        - name: tls
          secret: { secretName: {{ $tls }}, defaultMode: 0440 }
        {{- end }}
        - name: folder
          secret: { secretName: {{ $node.name }}, defaultMode: 0440 }
  volumeClaimTemplates:
    - metadata: { name: store }
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $.Values.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources: { requests: { storage: {{ $node.size }} } }
{{- end }}
