apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "vlog-dr.name" . }}
  labels: {{- include "vlog-dr.labels" . | nindent 4 }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
{{- if and .Values.rbac.create (include "vlog-dr.usesApi" .) }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "vlog-dr.qualifiedName" . }}
  namespace: {{ include "vlog-dr.restateNamespace" . | quote }}
  labels: {{- include "vlog-dr.labels" . | nindent 4 }}
rules:
  - { apiGroups: [""], resources: [pods], verbs: [get, list] }
  - { apiGroups: [""], resources: [pods/portforward], verbs: [get, create] }
  {{- if .Values.rbac.recovery }}
  - { apiGroups: [""], resources: [pods], verbs: [create, patch, delete] }
  - { apiGroups: [""], resources: [pods/exec], verbs: [get, create] }
  - { apiGroups: [apps], resources: [statefulsets], verbs: [list] }
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "vlog-dr.qualifiedName" . }}
  namespace: {{ include "vlog-dr.restateNamespace" . | quote }}
  labels: {{- include "vlog-dr.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "vlog-dr.qualifiedName" . }}
subjects:
  - kind: ServiceAccount
    name: {{ include "vlog-dr.name" . }}
    namespace: {{ .Release.Namespace | quote }}
{{- end }}
