apiVersion: v1
kind: Service
metadata:
  name: {{ include "objstore.fullname" . }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "objstore.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector:
    {{- include "objstore.selectorLabels" . | nindent 4 }}
  ports:
    - name: api
      port: {{ .Values.ports.api }}
      targetPort: api
    - name: console
      port: {{ .Values.ports.console }}
      targetPort: console
