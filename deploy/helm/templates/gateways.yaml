{{- if .Values.gateways }}
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-s3
  labels: {{- include "wmall.labels" . | nindent 4 }}
spec:
  type: {{ .Values.gatewayService.type }}
  selector: {{- include "wmall.labels" . | nindent 4 }}
    wmall/role: gateway
  ports:
    - { name: s3, port: 9000 }
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}-gateways
  labels: {{- include "wmall.labels" . | nindent 4 }}
spec:
  minAvailable: {{ sub (len .Values.gateways) 1 }}
  selector:
    matchLabels: {{- include "wmall.labels" . | nindent 6 }}
      wmall/role: gateway
{{- end }}
