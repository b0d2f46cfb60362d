{{/* The name of the release's objects. It leaves room for the suffixes that a StatefulSet adds to labels. */}}
{{- define "objstore.fullname" -}}
{{- $name := ternary .Release.Name (printf "%s-%s" .Release.Name .Chart.Name) (contains .Chart.Name .Release.Name) -}}
{{- $name | replace "." "-" | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "objstore.selectorLabels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "objstore.labels" -}}
{{ include "objstore.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end -}}

{{- define "objstore.secretName" -}}
{{- .Values.auth.existingSecret | default (include "objstore.fullname" .) -}}
{{- end -}}

{{/* The DNS names of all pods. The rings store them, so they must never change. */}}
{{- define "objstore.peers" -}}
{{- $name := include "objstore.fullname" . -}}
{{- $peers := list -}}
{{- range until (int .Values.nodes) -}}
{{- $peers = append $peers (printf "%s-%d.%s-peers.%s.svc.%s" $name . $name $.Release.Namespace $.Values.clusterDomain) -}}
{{- end -}}
{{- join "," $peers -}}
{{- end -}}

{{- define "objstore.scheme" -}}
{{- ternary "https" "http" (not (empty .Values.tls.existingSecret)) -}}
{{- end -}}
