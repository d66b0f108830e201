{{- define "skein.name" -}}
{{- if contains .Chart.Name .Release.Name }}{{ .Release.Name | trunc 40 | trimSuffix "-" }}{{ else }}{{ printf "%s-%s" .Release.Name .Chart.Name | trunc 40 | trimSuffix "-" }}{{ end }}
{{- end }}

{{- define "skein.selector" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/component: node
{{- end }}

{{- define "skein.labels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version | replace "+" "_" }}
{{- end }}

{{- define "skein.image" -}}
{{- required "image: want the image built from deploy/Dockerfile, as --set image=REGISTRY/NAME:TAG" .Values.image -}}
{{- end }}

{{/* The domain in which every pod has its name. */}}
{{- define "skein.domain" -}}
{{ include "skein.name" . }}-nodes.{{ .Release.Namespace }}.svc
{{- end }}

{{/* Not empty if there are two data nodes, which need a third voter. */}}
{{- define "skein.hasWitness" -}}
{{- if eq (mul .Values.shards (add1 .Values.replicas)) 2 }}yes{{ end }}
{{- end }}

{{/*
Not empty if Skein replaces outdated pods, and not Kubernetes. That is the default for a new release
whose replicas vote. An existing release stays as it is.
*/}}
{{- define "skein.rolls" -}}
{{- $default := and (lt (int .Values.shards) 3) (gt (int .Values.replicas) 0) }}
{{- if lookup "v1" "Service" .Release.Namespace (printf "%s-nodes" (include "skein.name" .)) }}
{{- $default = not (empty (lookup "apps/v1" "Deployment" .Release.Namespace (printf "%s-roll" (include "skein.name" .)))) }}
{{- end }}
{{- if eq (.Values.roll | default (ternary "skein" "kubernetes" $default)) "skein" }}yes{{ end }}
{{- end }}

{{/* The TLS flags with which tools connect to a node. */}}
{{- define "skein.reach" -}}
{{- if .Values.tls.secret }}
- --tls
- --cacert=/tls/ca.crt
- --cert=/tls/tls.crt
- --key=/tls/tls.key
{{- end }}
{{- end }}

{{/* Naming the user lets a tool with a password log in to a node that has none yet. */}}
{{- define "skein.login" -}}
{{- include "skein.reach" . }}
{{- if .Values.password.secret }}
- --user=default
{{- end }}
{{- end }}

{{- define "skein.passwordEnv" -}}
{{- if .Values.password.secret }}
- name: REDISCLI_AUTH
  valueFrom:
    secretKeyRef:
      name: {{ .Values.password.secret }}
      key: {{ .Values.password.key }}
{{- end }}
{{- end }}

{{- define "skein.security" -}}
allowPrivilegeEscalation: false
readOnlyRootFilesystem: true
capabilities: {drop: [ALL]}
{{- end }}

{{- define "skein.podSecurity" -}}
runAsNonRoot: true
runAsUser: 999
runAsGroup: 999
fsGroup: 999
fsGroupChangePolicy: OnRootMismatch
seccompProfile: {type: RuntimeDefault}
{{- end }}

{{/* One line of skein.conf, from a list of a name and a value. */}}
{{- define "skein.directive" -}}
{{- $value := index . 1 -}}
{{ index . 0 }}{{ " " }}
{{- if kindIs "bool" $value }}{{ ternary "yes" "no" $value }}
{{- else if and (kindIs "float64" $value) (eq (floor $value) $value) }}{{ int64 $value }}
{{- else }}{{ toString $value | trim | default `""` }}
{{- end }}
{{- end }}

{{/* A container that runs "skein cluster" with .args and the nodes of each shard. */}}
{{- define "skein.tool" -}}
{{- $top := .top -}}
- name: {{ .name }}
  image: {{ include "skein.image" $top }}
  imagePullPolicy: {{ $top.Values.imagePullPolicy }}
  command:
    - /usr/bin/skein
    - cluster
    {{- range .args }}
    - {{ . }}
    {{- end }}
    - --yes
    {{- if and (eq (first .args) "fit") (include "skein.hasWitness" $top) }}
    - --witness={{ include "skein.name" $top }}-witness-0.{{ include "skein.domain" $top }}:6379
    {{- end }}
    {{- include "skein.login" $top | nindent 4 }}
    {{- range $i := until (int $top.Values.shards) }}
    {{- $nodes := list }}
    {{- range $k := until (int (add1 $top.Values.replicas)) }}
    {{- $nodes = append $nodes (printf "%s-%d-%d.%s:6379" (include "skein.name" $top) $i $k (include "skein.domain" $top)) }}
    {{- end }}
    - {{ join "," $nodes }}
    {{- end }}
  env:
    {{- include "skein.passwordEnv" $top | nindent 4 }}
    {{- if and (eq .name "password") ($top.Values.password.previous).secret }}
    - name: SKEIN_OLD_AUTH
      valueFrom:
        secretKeyRef:
          name: {{ ($top.Values.password.previous).secret }}
          key: {{ $top.Values.password.previous.key | default "password" }}
          optional: true
    {{- end }}
  securityContext:
    {{- include "skein.security" $top | nindent 4 }}
  resources:
    requests: {cpu: 50m, memory: 64Mi}
    limits: {memory: 256Mi}
  {{- if $top.Values.tls.secret }}
  volumeMounts:
    - {name: tls, mountPath: /tls, readOnly: true}
  {{- end }}
{{- end }}

{{/* What the pods of such containers have in common. */}}
{{- define "skein.toolPod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext:
  {{- include "skein.podSecurity" . | nindent 2 }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- if .Values.tls.secret }}
volumes:
  - name: tls
    secret: {secretName: {{ .Values.tls.secret }}, defaultMode: 0440}
{{- end }}
{{- end }}

{{/* A hook that runs "skein cluster fit" with the flags in .flag and .override. It first prepares the nodes for a
new password (.password), or waits until Skein has replaced the pods (.afterRoll). */}}
{{- define "skein.fit" -}}
{{- $top := .top -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "skein.name" $top }}-{{ .name }}
  labels:
    {{- include "skein.labels" $top | nindent 4 }}
  annotations:
    helm.sh/hook: {{ .hooks }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  backoffLimit: {{ .tries }}
  template:
    metadata:
      labels:
        {{- include "skein.labels" $top | nindent 8 }}
        app.kubernetes.io/component: fit
    spec:
      restartPolicy: Never
      {{- if and .afterRoll (include "skein.rolls" $top) }}
      {{- include "skein.apiPod" (dict "top" $top "account" "roll") | nindent 6 }}
      initContainers:
        {{- include "skein.apiTool" (dict "top" $top "task" "wait" "arg" (include "skein.releaseSelector" $top)) | nindent 8 }}
      {{- else }}
      {{- include "skein.toolPod" $top | nindent 6 }}
      {{- end }}
      {{- if and .password (or $top.Values.password.secret ($top.Values.password.previous).secret) }}
      initContainers:
        {{- $args := ternary (list "add-password" "--none") (list "add-password") (empty $top.Values.password.secret) }}
        {{- include "skein.tool" (dict "top" $top "name" "password" "args" $args) | nindent 8 }}
      {{- end }}
      containers:
        {{- include "skein.tool" (dict "top" $top "name" "fit" "args" (concat (list "fit") (splitList " " .flag) (.override | default list))) | nindent 8 }}
{{- end }}
