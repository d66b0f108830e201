{{- define "skein.releaseSelector" -}}
app.kubernetes.io/name={{ .Chart.Name }},app.kubernetes.io/instance={{ .Release.Name }}
{{- end }}

{{/* The metadata of an object that is named after .account. With .hook and .weight, it exists only during that hook. */}}
{{- define "skein.metadata" -}}
name: {{ include "skein.name" .top }}-{{ .account }}
labels:
  {{- include "skein.labels" .top | nindent 2 }}
{{- if .hook }}
annotations:
  helm.sh/hook: {{ .hook }}
  helm.sh/hook-weight: {{ quote .weight }}
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- end }}

{{/* The service account .account, with a Role that has .rules. */}}
{{- define "skein.account" -}}
apiVersion: v1
kind: ServiceAccount
metadata:{{ include "skein.metadata" . | nindent 2 }}
---
{{ include "skein.role" . }}
{{- end }}

{{- define "skein.role" -}}
{{- $name := printf "%s-%s" (include "skein.name" .top) .account }}
{{- $metadata := include "skein.metadata" . | nindent 2 -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:{{ $metadata }}
rules:
  {{- toYaml .rules | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:{{ $metadata }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: {{ $name }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .top.Release.Namespace }}}
{{- end }}

{{/* A pod that uses the Kubernetes API as .account. */}}
{{- define "skein.apiPod" -}}
{{- $pod := include "skein.toolPod" .top | fromYaml }}
{{- $_ := set $pod "automountServiceAccountToken" true }}
{{- $_ := set $pod "serviceAccountName" (printf "%s-%s" (include "skein.name" .top) .account) }}
{{- toYaml $pod }}
{{- end }}

{{/* A container that runs "skein kubernetes" with .task and the words of .arg. With .login it can reach the nodes. */}}
{{- define "skein.apiTool" -}}
- name: {{ .task }}
  image: {{ include "skein.image" .top }}
  imagePullPolicy: {{ .top.Values.imagePullPolicy }}
  securityContext:
    {{- include "skein.security" .top | nindent 4 }}
  resources:
    requests: {cpu: 10m, memory: 64Mi}
    limits: {memory: 256Mi}
  command:
    - /usr/bin/skein
    - kubernetes
    - {{ .task }}
    {{- range splitList " " .arg }}
    - {{ . }}
    {{- end }}
  {{- if .login }}
    {{- include "skein.login" .top | nindent 4 }}
  env:
    {{- include "skein.passwordEnv" .top | nindent 4 }}
  {{- if .top.Values.tls.secret }}
  volumeMounts:
    - {name: tls, mountPath: /tls, readOnly: true}
  {{- end }}
  {{- end }}
{{- end }}
