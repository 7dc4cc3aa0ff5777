{{- include "tarn.validateValues" . }}
{{- include "tarn.validateUpgrade" . }}
{{- $name := include "tarn.fullname" . }}
{{- $isCluster := include "tarn.isCluster" . }}
{{- $selector := include "tarn.serverSelector" . | fromYaml }}
{{- $secretFiles := include "tarn.secretFiles" . | fromYaml }}
{{- $checksum := list (include "tarn.config" .) .Values.auth (include "tarn.salt" .) (.Files.Get "files/start.sh") | toJson | sha256sum -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "tarn.metadata" (list . "") | nindent 2 }}
spec:
  serviceName: {{ $name }}-headless
  replicas: {{ include "tarn.pods" . }}
  # No pod becomes ready alone, so all must start together.
  podManagementPolicy: Parallel
  # With an explicit partition, a broken pod that is deleted during an update gets the new revision.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  minReadySeconds: {{ int .Values.minReadySeconds }}
  selector:
    matchLabels: {{- toYaml $selector | nindent 6 }}
  template:
    metadata:
      labels: {{- merge (dict) $selector .Values.podLabels .Values.commonLabels | toYaml | nindent 8 }}
      annotations: {{- merge (dict "checksum/config" $checksum) .Values.podAnnotations | toYaml | nindent 8 }}
    spec:
      {{- include "tarn.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ int .Values.terminationGracePeriodSeconds }}
      {{- with .Values.affinity }}
      affinity: {{- toYaml . | nindent 8 }}
      {{- end }}
      topologySpreadConstraints:
        {{- with .Values.topologySpreadConstraints }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        {{- $spread := dict "kubernetes.io/hostname" "ScheduleAnyway" }}
        {{- if .Values.zones.enabled }}{{ $_ := set $spread .Values.zones.topologyKey .Values.zones.whenUnsatisfiable }}{{ end }}
        {{- range $key, $policy := $spread }}
        - maxSkew: 1
          topologyKey: {{ quote $key }}
          whenUnsatisfiable: {{ $policy }}
          labelSelector:
            matchLabels: {{- toYaml $selector | nindent 14 }}
        {{- end }}
        {{- end }}
      containers:
        - name: tarn
          {{- include "tarn.container" . | nindent 10 }}
          command: [sh, /config/start.sh]
          {{- $announce := empty $isCluster | ternary list (list "--cluster-announce-hostname" (print "$(POD)." (include "tarn.domain" .))) }}
          {{- with concat $announce .Values.extraFlags }}
          args: {{ toJson . }}
          {{- end }}
          env:
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: MACHINE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
            {{- if .Values.zones.enabled }}
            - {name: ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ .Values.zones.topologyKey }}']"}}}
            {{- end }}
            {{- if .Values.auth.enabled }}
            - {name: TARN_PASSWORD_FILE, value: /secret/password}
            {{- end }}
            {{- if $isCluster }}
            - {name: TARN_CLUSTER_SECRET_FILE, value: /secret/cluster-secret}
            {{- include "tarn.scaleEnv" . | nindent 12 }}
            {{- end }}
            {{- with .Values.extraEnvVars }}{{ toYaml . | nindent 12 }}{{ end }}
          ports:
            - {name: clients, containerPort: 6379}
            - {name: metrics, containerPort: 9121}
            {{- if $isCluster }}
            - {name: standalone, containerPort: 6380}
            - {name: bus, containerPort: 16379}
            {{- end }}
            {{- if .Values.sentinel.enabled }}
            - {name: sentinel, containerPort: 26379}
            - {name: replica, containerPort: 6381}
            {{- end }}
          {{- if $isCluster }}
          # With Parallel, a rolling update deletes a pod even if one with a lower number is down.
          # This hook keeps the server running until the cluster can do without it.
          lifecycle:
            preStop:
              exec: {command: [tarn-prestop, {{ $name }}-headless]}
          {{- end }}
          readinessProbe:
            httpGet: {path: /health/ready, port: metrics}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          # This probe succeeds while data is loading, so a slow startup does not cause a restart.
          livenessProbe:
            httpGet: {path: /health/alive, port: metrics}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 120
          resources: {{ .Values.resources | default dict | toJson }}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /config, readOnly: true}
            {{- if $secretFiles }}
            - {name: secret, mountPath: /secret, readOnly: true}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /tls, readOnly: true}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
      volumes:
        - {name: config, configMap: {name: {{ quote $name }}}}
        {{- if $secretFiles }}
        - name: secret
          projected:
            sources:
              {{- range $path, $source := $secretFiles }}
              - secret: {name: {{ quote $source.name }}, items: [{key: {{ quote $source.key }}, path: {{ $path }}}]{{ if $source.optional }}, optional: true{{ end }}}
              {{- end }}
        {{- end }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret: {{- include "tarn.tlsVolumeSource" . | nindent 12 }}
        {{- end }}
        {{- if not .Values.persistence.enabled }}
        - {name: data, emptyDir: {}}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        {{- with .Values.persistence.annotations }}
        annotations: {{ toJson . }}
        {{- end }}
      spec: {{- include "tarn.claim" (list . .Values.persistence) | nindent 8 }}
  {{- end }}
