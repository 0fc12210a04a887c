{{- $namespace := include "vlog-dr.restateNamespace" . }}
{{- $enabled := toString .Values.networkPolicy.enabled }}
{{- if or (eq $enabled "true") (and (eq $enabled "auto") (lookup "networking.k8s.io/v1" "NetworkPolicy" $namespace "deny-all")) }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "vlog-dr.qualifiedName" . }}
  namespace: {{ $namespace | quote }}
  labels: {{- include "vlog-dr.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{ .Values.restate.podLabels | default (dict "app.kubernetes.io/name" "restate" "app.kubernetes.io/instance" $namespace) | toJson }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - namespaceSelector:
            matchLabels: { kubernetes.io/metadata.name: {{ .Release.Namespace | quote }} }
          podSelector:
            matchLabels: {{- include "vlog-dr.labels" . | nindent 14 }}
      ports:
        {{- range .Values.restate.ports }}
        - { protocol: TCP, port: {{ . }} }
        {{- end }}
{{- end }}
