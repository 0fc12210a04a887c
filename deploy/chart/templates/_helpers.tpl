{{- define "vlog-dr.name" -}}
{{- ternary .Release.Name (printf "%s-vlog-dr" .Release.Name) (contains "vlog-dr" .Release.Name) | trunc 63 | trimSuffix "-" }}
{{- end }}

{{- define "vlog-dr.labels" -}}
app.kubernetes.io/name: vlog-dr
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The name of an object in Restate's namespace, which releases in several namespaces may share. */}}
{{- define "vlog-dr.qualifiedName" -}}
{{ include "vlog-dr.name" . }}.{{ .Release.Namespace }}
{{- end }}

{{- define "vlog-dr.restateNamespace" -}}
{{- .Values.restate.namespace | default (dig "processControl" "namespace" .Release.Namespace (fromYaml .Values.config)) }}
{{- end }}

{{/* Non-empty if the follower needs the Kubernetes API. */}}
{{- define "vlog-dr.usesApi" -}}
{{- if or .Values.rbac.recovery (dig "processControl" "portForward" false (fromYaml .Values.config)) }}true{{ end }}
{{- end }}
