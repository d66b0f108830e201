{{- if (.Values.bus).create }}
{{- $secret := required "bus.create: name the Secret to create in bus.secret" .Values.bus.secret }}
{{- $rules := list (dict "apiGroups" (list "") "resources" (list "secrets") "verbs" (list "create")) }}
{{- $pod := include "skein.apiPod" (dict "top" . "account" "bus") }}
{{- $container := include "skein.apiTool" (dict "top" . "task" "create-secret" "arg" $secret) }}
{{ include "skein.account" (dict "top" . "account" "bus" "rules" $rules) }}
---
# Creates the Secret for which the nodes wait. A Job cannot be changed, so its name depends on its pod.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "skein.name" . }}-bus-{{ print $pod $container | sha256sum | trunc 8 }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  template:
    spec:
      restartPolicy: Never
      {{- $pod | nindent 6 }}
      containers:
        {{- $container | nindent 8 }}
{{- end }}
