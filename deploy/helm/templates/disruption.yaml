{{- /*
Evictions must leave a Raft majority, a BFT quorum, and all data nodes but one. The budgets use minAvailable, because
Kubernetes computes maxUnavailable from the StatefulSets that still have a pod, and overlooks one scaled to zero.
*/}}
{{- $metadata := len .Values.metadata }}
{{- $validators := len .Values.validators }}
{{- range $role, $least := dict "metadata-node" (add (div $metadata 2) 1) "data-node" (max 0 (sub (len .Values.data) 1)) "validator" (sub $validators (div (sub $validators 1) 3)) }}
{{- if or (ne $role "validator") $.Values.validators }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $.Release.Name }}-{{ $role }}s
  labels: {{- include "wmall.labels" $ | nindent 4 }}
spec:
  minAvailable: {{ $least }}
  selector:
    matchLabels: {{- include "wmall.labels" $ | nindent 6 }}
      wmall/role: {{ $role }}
{{- end }}
{{- end }}
