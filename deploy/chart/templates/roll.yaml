{{- if include "skein.rolls" . }}
{{- $pods := list (printf "%s-witness-0" (include "skein.name" .)) }}
{{- range $i := until (int .Values.shards) }}
{{- range $k := until (int (add1 $.Values.replicas)) }}
{{- $pods = append $pods (printf "%s-%d-%d" (include "skein.name" $) $i $k) }}
{{- end }}
{{- end }}
{{- $rules := list
  (dict "apiGroups" (list "apps") "resources" (list "statefulsets") "verbs" (list "list"))
  (dict "apiGroups" (list "") "resources" (list "pods") "verbs" (list "list"))
  (dict "apiGroups" (list "") "resources" (list "pods/eviction") "verbs" (list "create") "resourceNames" $pods)
  (dict "apiGroups" (list "") "resources" (list "pods") "verbs" (list "delete") "resourceNames" $pods) }}
{{ include "skein.account" (dict "top" . "account" "roll" "rules" $rules) }}
---
# Replaces outdated pods one at a time. Kubernetes would restart a pod of each StatefulSet at
# once, even if the cluster needs their votes.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "skein.name" . }}-roll
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  replicas: 1
  strategy: {type: Recreate}
  selector:
    matchLabels:
      app.kubernetes.io/name: {{ .Chart.Name }}
      app.kubernetes.io/instance: {{ .Release.Name }}
      app.kubernetes.io/component: roll
  template:
    metadata:
      labels:
        {{- include "skein.labels" . | nindent 8 }}
        app.kubernetes.io/component: roll
    spec:
      {{- include "skein.apiPod" (dict "top" . "account" "roll") | nindent 6 }}
      containers:
        {{- include "skein.apiTool" (dict "top" . "task" "roll" "arg" (include "skein.releaseSelector" .) "login" true) | nindent 8 }}
{{- end }}
