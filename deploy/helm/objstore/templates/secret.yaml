{{- if not .Values.auth.existingSecret }}
{{- $name := include "objstore.fullname" . }}
{{- $installed := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ .Release.Namespace | quote }}
  labels:
    {{- include "objstore.labels" . | nindent 4 }}
  annotations:
    # The volumes outlive the release, so their keys do too.
    helm.sh/resource-policy: keep
type: Opaque
data:
  access-key: {{ .Values.auth.accessKey | b64enc | default (get $installed "access-key") | default (randAlphaNum 20 | upper | b64enc) | quote }}
  secret-key: {{ .Values.auth.secretKey | b64enc | default (get $installed "secret-key") | default (randAlphaNum 40 | b64enc) | quote }}
  cluster-secret: {{ .Values.auth.clusterSecret | b64enc | default (get $installed "cluster-secret") | default (randAlphaNum 40 | b64enc) | quote }}
{{- end }}
