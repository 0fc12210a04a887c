apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "vlog-dr.name" . }}
  labels: {{- include "vlog-dr.labels" . | nindent 4 }}
data:
  vlog-dr.yaml: {{ required "Pass the configuration with --set-file config=vlog-dr.yaml" .Values.config | quote }}
