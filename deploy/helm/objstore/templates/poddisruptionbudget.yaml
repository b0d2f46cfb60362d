{{- if .Values.disruptionBudget.enabled }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "objstore.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "objstore.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.disruptionBudget.maxUnavailable }}
  selector:
    matchLabels:
      {{- include "objstore.selectorLabels" . | nindent 6 }}
{{- end }}
