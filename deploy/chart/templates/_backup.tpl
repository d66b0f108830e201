{{- define "skein.backupSelector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/component: backup
{{- end }}

{{/* What the pods that use the destination have in common. */}}
{{- define "skein.backupPod" -}}
{{- $pod := include "skein.toolPod" . | fromYaml }}
{{- $_ := set $pod "volumes" (append ($pod.volumes | default list) (dict "name" "tmp" "emptyDir" dict)) }}
{{- with .Values.backup.claim }}
{{- $_ := set $pod "volumes" (append ($pod.volumes | default list) (dict "name" "backup" "persistentVolumeClaim" (dict "claimName" .))) }}
{{- end }}
{{- with .Values.backup.serviceAccount }}
{{- $_ := set $pod "serviceAccountName" . }}
{{- end }}
{{- toYaml $pod }}
{{- end }}

{{- define "skein.backupDestination" -}}
{{ .Values.backup.s3 | default (printf "/backup/%s" (include "skein.name" .)) | quote }}
{{- end }}

{{/* Where the destination is. Commands that are run with kubectl exec inherit these variables. */}}
{{- define "skein.backupEnv" -}}
{{- $flag := regexFind "--s3-endpoint[= ][^ ]+" (join " " .Values.backup.flags) }}
{{- with regexReplaceAll "^--s3-endpoint." $flag "" | default .Values.backup.endpoint }}
- {name: AWS_ENDPOINT_URL_S3, value: {{ quote . }}}
{{- end }}
{{- with .Values.backup.region }}
- {name: AWS_REGION, value: {{ quote . }}}
{{- end }}
{{- end }}

{{/* What the containers of those pods have in common. It ends with the list of mounts. */}}
{{- define "skein.backupContainer" -}}
image: {{ include "skein.image" . }}
imagePullPolicy: {{ .Values.imagePullPolicy }}
securityContext:
  {{- include "skein.security" . | nindent 2 }}
{{- with .Values.backup.secret }}
envFrom:
  - secretRef: {name: {{ . }}}
{{- end }}
volumeMounts:
  - {name: tmp, mountPath: /tmp}
  {{- if .Values.tls.secret }}
  - {name: tls, mountPath: /tls, readOnly: true}
  {{- end }}
  {{- if .Values.backup.claim }}
  - {name: backup, mountPath: /backup}
  {{- end }}
{{- end }}

{{/* The pods that a tool asks while the first one is down: the rest of its shard, and one of the next. */}}
{{- define "skein.fallbacks" -}}
{{- range until (int .Values.replicas) }}
- --fallback={{ include "skein.name" $ }}-0-{{ add1 . }}.{{ include "skein.domain" $ }}:6379
{{- end }}
{{- if gt (int .Values.shards) 1 }}
- --fallback={{ include "skein.name" . }}-1-0.{{ include "skein.domain" . }}:6379
{{- end }}
{{- end }}

{{/* The container that runs "skein backup". It names one pod, because the Service would lead each connection to another node. */}}
{{- define "skein.backup" -}}
- name: backup
  {{- include "skein.backupContainer" . | nindent 2 }}
  command:
    - /usr/bin/skein
    - backup
    {{- if .Values.backup.continuous }}
    - --follow
    {{- end }}
    - --retain={{ .Values.backup.retain | default "7d" }}
    {{- range $name := list "keep" "snapshotEvery" "commitInterval" "idleInterval" "users" "allowPartial" }}
    {{- with get $.Values.backup $name }}
    - --{{ kebabcase $name }}={{ . }}
    {{- end }}
    {{- end }}
    {{- range .Values.backup.encryptTo }}
    - {{ printf "--encrypt-to=%s" . | quote }}
    {{- end }}
    {{- range .Values.backup.flags }}
    - {{ quote . }}
    {{- end }}
    {{- include "skein.login" . | nindent 4 }}
    - {{ printf "%s-0-0.%s:6379" (include "skein.name" .) (include "skein.domain" .) }}
    - {{ include "skein.backupDestination" . }}
    {{- include "skein.fallbacks" . | nindent 4 }}
  env:
    {{- include "skein.backupEnv" . | nindent 4 }}
    {{- include "skein.passwordEnv" . | nindent 4 }}
  {{- with .Values.backup.resources }}
  resources:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- end }}
