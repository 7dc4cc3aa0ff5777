{{/* The fields that the pods of servers and Jobs share. */}}
{{- define "tarn.pod" -}}
automountServiceAccountToken: false
{{- /* Service variables such as TARN_PORT could collide with those of the entrypoint. */}}
enableServiceLinks: false
{{- if .Values.podSecurityContext.enabled }}
securityContext: {{- omit .Values.podSecurityContext "enabled" | toYaml | nindent 2 }}
{{- end }}
{{- with concat ((.Values.global).imagePullSecrets | default list) .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - {{ kindIs "string" . | ternary (dict "name" .) . | toJson }}
  {{- end }}
{{- end }}
{{- range $field := list "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" }}
{{- with index $.Values $field }}
{{ dict $field . | toYaml }}
{{- end }}
{{- end }}
{{- end }}

{{/* The fields that all containers share. */}}
{{- define "tarn.container" -}}
{{- $image := .Values.image }}
{{- $name := list ((.Values.global).imageRegistry | default $image.registry) $image.repository | compact | join "/" }}
{{- $tag := $image.tag | default .Chart.AppVersion | toJson | trimAll "\"" -}}
image: {{ empty $image.digest | ternary (print $name ":" $tag) (print $name "@" $image.digest) | quote }}
imagePullPolicy: {{ $image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
{{- if .Values.containerSecurityContext.enabled }}
securityContext: {{- omit .Values.containerSecurityContext "enabled" | toYaml | nindent 2 }}
{{- end }}
{{- end }}

{{/* The environment variables of tarn-scale. */}}
{{- define "tarn.scaleEnv" -}}
- {name: TARN_POD_ADDRESS, value: "{{ include "tarn.fullname" . }}-%d.{{ include "tarn.domain" . }}"}
{{- if .Values.tls.enabled }}
- {name: TARN_TLS_CACERT, value: /tls/ca.crt}
- {name: TARN_TLS_CERT, value: /tls/tls.crt}
- {name: TARN_TLS_KEY, value: /tls/tls.key}
{{- end }}
{{- end }}

{{- define "tarn.tlsVolumeSource" -}}
secretName: {{ include "tarn.tlsSecretName" . | quote }}
items:
  - {key: {{ quote .Values.tls.certCAFilename }}, path: ca.crt}
  - {key: {{ quote .Values.tls.certFilename }}, path: tls.crt}
  - {key: {{ quote .Values.tls.certKeyFilename }}, path: tls.key}
{{- end }}

{{/* The spec of a volume claim. Takes a list: the root context and the persistence values. */}}
{{- define "tarn.claim" -}}
{{- $global := (first .).Values.global | default dict }}
{{- $values := last . -}}
accessModes: {{ toJson $values.accessModes }}
resources:
  requests: {storage: {{ quote $values.size }}}
{{- with coalesce $values.storageClass $global.defaultStorageClass $global.storageClass }}
storageClassName: {{ eq . "-" | ternary "" . | quote }}
{{- end }}
{{- end }}

{{/* The pod template of a Job. Takes a dict: root, name and args, and optionally env, envSecret, resources, claim
     and isHook.
     A hook runs before the release's Secrets are created, so it must be able to start without them. */}}
{{- define "tarn.jobPod" -}}
{{- $values := .root.Values }}
{{- $labels := set (include "tarn.releaseSelector" .root | fromYaml) "app.kubernetes.io/component" .name }}
{{- $password := (include "tarn.secretFiles" .root | fromYaml).password -}}
metadata:
  labels: {{- merge $labels $values.commonLabels | toYaml | nindent 4 }}
  {{- with $values.jobPodAnnotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  restartPolicy: Never
  {{- include "tarn.pod" .root | nindent 2 }}
  containers:
    - name: {{ .name }}
      {{- include "tarn.container" .root | nindent 6 }}
      {{- if and $password .isHook }}
      args: {{ concat (list "sh" "-c" `[ ! -s /secret/password ] || export TARN_PASSWORD_FILE=/secret/password; exec tarn-entrypoint "$@"` "-") .args | toJson }}
      {{- else }}
      args: {{ toJson .args }}
      {{- end }}
      env:
        {{- include "tarn.scaleEnv" .root | nindent 8 }}
        {{- if and $password (not .isHook) }}
        - {name: TARN_PASSWORD_FILE, value: /secret/password}
        {{- end }}
        {{- with .env }}{{ nindent 8 . }}{{ end }}
      {{- with .envSecret }}
      envFrom: [{secretRef: {name: {{ quote . }}}}]
      {{- end }}
      resources: {{ .resources | default $values.jobResources | default dict | toJson }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        {{- if $password }}
        - {name: secret, mountPath: /secret, readOnly: true}
        {{- end }}
        {{- if $values.tls.enabled }}
        - {name: tls, mountPath: /tls, readOnly: true}
        {{- end }}
        {{- if .claim }}
        - {name: backup, mountPath: /backup}
        {{- end }}
  volumes:
    - {name: tmp, emptyDir: {}}
    {{- if $password }}
    - name: secret
      secret:
        secretName: {{ quote $password.name }}
        items: [{key: {{ quote $password.key }}, path: password}]
        optional: {{ .isHook | default false }}
    {{- end }}
    {{- if $values.tls.enabled }}
    - name: tls
      secret:
        {{- include "tarn.tlsVolumeSource" .root | nindent 8 }}
        optional: {{ .isHook | default false }}
    {{- end }}
    {{- if .claim }}
    - {name: backup, persistentVolumeClaim: {claimName: {{ quote .claim }}}}
    {{- end }}
{{- end }}

{{/* A Job that is part of the release, because "helm --wait" would run a hook too late. A Job's pod template is
     immutable, so its hash is part of the name. Takes the dict of tarn.jobPod. */}}
{{- define "tarn.job" -}}
{{- $pod := include "tarn.jobPod" . -}}
apiVersion: batch/v1
kind: Job
metadata:
  {{- include "tarn.metadata" (list .root (printf "-%s-%s" .name (sha256sum $pod | trunc 8))) | nindent 2 }}
spec:
  template: {{- $pod | nindent 4 }}
{{- end }}
