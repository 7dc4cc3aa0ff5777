{{- if and .Values.pdb.create (include "tarn.isCluster" .) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "tarn.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "tarn.serverSelector" . | nindent 6 }}
{{- end }}
