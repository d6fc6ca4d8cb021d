{{- if .Values.monitoring.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{- merge (include "wmall.labels" . | fromYaml) .Values.monitoring.labels | toYaml | nindent 4 }}
spec:
  selector:
    matchLabels: {{- include "wmall.labels" . | nindent 6 }}
  endpoints:
    - port: ops
      interval: {{ .Values.monitoring.interval }}
      relabelings:
        # The alert rules and dashboards select on these labels.
        - { targetLabel: job, replacement: wmall }
        - { targetLabel: cluster, replacement: {{ .Values.cluster | quote }} }
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels: {{- merge (include "wmall.labels" . | fromYaml) .Values.monitoring.labels | toYaml | nindent 4 }}
spec: {{- .Files.Get "files/wmall.rules.yml" | nindent 2 }}
{{- end }}
