{{- if not .Values.auth.existingSecret }}
{{- $name := include "objstore.fullname" . }}
{{- $installed := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- if not (and .Values.auth.accessKey .Values.auth.secretKey .Values.auth.clusterSecret) }}
{{- /* A cluster responds to this listing even if it has no Secret. Without a cluster, every lookup is empty. */}}
{{- if not (or $installed (lookup "v1" "Secret" .Release.Namespace "")) }}
{{- fail "without access to the cluster, each rendering would generate new secrets; set auth.existingSecret, or all of auth.accessKey, auth.secretKey and auth.clusterSecret, or use --dry-run=server" }}
{{- end }}
{{- end }}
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
