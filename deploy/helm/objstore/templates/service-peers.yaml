apiVersion: v1
kind: Service
metadata:
  name: {{ include "objstore.fullname" . }}-peers
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "objstore.labels" . | nindent 4 }}
spec:
  clusterIP: None
  # A pod becomes ready only after it has reached the others, so their names must resolve before that.
  publishNotReadyAddresses: true
  selector:
    {{- include "objstore.selectorLabels" . | nindent 4 }}
  ports:
    - {name: agent, port: 6199}
    - {name: object, port: 6200}
    - {name: container, port: 6201}
    - {name: account, port: 6202}
