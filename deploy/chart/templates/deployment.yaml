{{- $test := .Values.testRestore }}
{{- $args := list "backup" "--follow" "--metrics-port=9464" "--metrics-host=0.0.0.0" "--json" }}
{{- $resources := ternary .Values.resources $test.resources (empty $test.interval) }}
{{- if (.Values.standby).enabled }}
{{- if $test.interval }}{{ fail "testRestore does not apply to a standby" }}{{ end }}
{{- $args = concat (list "standby" "follow" (printf "--trim-every=%v" .Values.standby.trimEvery)) (slice $args 2) }}
{{- $resources = .Values.standby.resources }}
{{- else if not .Values.data }}
{{- $args = append $args "--no-data" }}
{{- end }}
{{- if $test.interval }}{{ $args = append $args (printf "--test-restore=%v" $test.interval) }}{{ end }}
{{- if $test.check }}
{{- if not $test.interval }}{{ fail "testRestore.check requires testRestore.interval" }}{{ end }}
{{- $args = append $args (printf "--test-restore-check=%s" $test.check | replace "$" "$$") }}
{{- end }}
{{- $copiesRestate := and $test.interval $test.restateImage }}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "vlog-dr.name" . }}
  labels: {{- include "vlog-dr.labels" . | nindent 4 }}
spec:
  replicas: 1
  {{- if .Values.persistence.existingClaim }}
  # Two followers at once are harmless, but they may be unable to share the volume.
  strategy: { type: Recreate }
  {{- else }}
  # No follower becomes ready during a disaster, so the old pod must not wait for the new one.
  strategy: { type: RollingUpdate, rollingUpdate: { maxSurge: 0, maxUnavailable: 1 } }
  {{- end }}
  selector:
    matchLabels: {{- include "vlog-dr.labels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "vlog-dr.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        checksum/config: {{ .Values.config | sha256sum | quote }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      serviceAccountName: {{ include "vlog-dr.name" . }}
      automountServiceAccountToken: {{ include "vlog-dr.usesApi" . | default "false" }}
      # The follower finishes its current snapshot before it exits.
      terminationGracePeriodSeconds: 90
      # Nodes advertise POD.restate-cluster, which otherwise resolves only in their own namespace.
      dnsConfig:
        searches: [{{ printf "%s.svc.%s" (include "vlog-dr.restateNamespace" .) .Values.clusterDomain | quote }}]
      securityContext:
        runAsNonRoot: true
        runAsUser: 65534
        runAsGroup: 65534
        fsGroup: 65534
        seccompProfile: { type: RuntimeDefault }
      imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      {{- if $copiesRestate }}
      initContainers:
        - name: restate-server
          image: {{ quote $test.restateImage }}
          command: [cp, /usr/local/bin/restate-server, /opt/restate/]
          resources: {{ toJson $test.resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: restate, mountPath: /opt/restate }
      {{- end }}
      containers:
        - name: follow
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion | toString) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: {{ concat $args .Values.extraArgs | toJson }}
          env:
            - { name: VLOG_DR_CONFIG, value: /etc/vlog-dr/vlog-dr.yaml }
            - { name: VLOG_DR_STATE_DIR, value: /var/lib/vlog-dr }
            {{- if $copiesRestate }}
            - { name: VLOG_DR_RESTATE_SERVER, value: /opt/restate/restate-server }
            {{- end }}
          {{- with .Values.credentialsSecret }}
          envFrom:
            - secretRef: { name: {{ quote . }} }
          {{- end }}
          ports:
            - { name: metrics, containerPort: 9464 }
          # There is no liveness probe, because the follower must keep running while the metadata store is down.
          readinessProbe:
            httpGet: { path: /health, port: metrics }
          resources: {{ toJson $resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: { drop: [ALL] }
          volumeMounts:
            - { name: config, mountPath: /etc/vlog-dr, readOnly: true }
            - { name: state, mountPath: /var/lib/vlog-dr }
            - { name: tmp, mountPath: /tmp }
            {{- if $copiesRestate }}
            - { name: restate, mountPath: /opt/restate, readOnly: true }
            {{- end }}
      volumes:
        - name: config
          projected:
            # 0440, because vlog-dr refuses a key that every user can read.
            defaultMode: 288
            sources:
              - configMap: { name: {{ include "vlog-dr.name" . }} }
              {{- with .Values.filesSecret }}
              - secret: { name: {{ quote . }} }
              {{- end }}
        - name: state
          {{- with .Values.persistence.existingClaim }}
          persistentVolumeClaim: { claimName: {{ quote . }} }
          {{- else }}
          emptyDir: {}
          {{- end }}
        - name: tmp
          {{- toYaml ($test.volume | default (dict "emptyDir" dict)) | nindent 10 }}
        {{- if $copiesRestate }}
        - name: restate
          emptyDir: {}
        {{- end }}
