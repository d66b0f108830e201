{{- if .Values.metrics.enabled }}
{{- if .Values.metrics.monitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "skein.name" . }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "skein.selector" . | nindent 6 }}
  endpoints:
    - port: metrics
      {{- with .Values.metrics.secret }}
      basicAuth:
        username: {name: {{ . }}, key: username}
        password: {name: {{ . }}, key: password}
      {{- end }}
{{- end }}
{{- if .Values.metrics.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "skein.name" . }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  {{- $groups := (.Files.Get "files/alerts.yml" | fromYaml).groups }}
  {{- $backup := .Values.backup | default dict }}
  {{- $scraped := .Values.metrics.monitor }}
  {{- $wanted := dict "skein-pods" true "skein-nodes" $scraped "skein-backup" (and $scraped (or $backup.continuous $backup.schedule)) }}
  {{- $own := .Files.Get "files/release-alerts.yml" | replace "NAMESPACE" .Release.Namespace | replace "RELEASE" (include "skein.name" .) | fromYaml }}
  {{- range $own.groups }}
  {{- if get $wanted .name }}
  {{- $groups = append $groups . }}
  {{- end }}
  {{- end }}
  groups:
    {{- toYaml $groups | nindent 4 }}
{{- end }}
{{- if .Values.metrics.dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "skein.name" . }}-dashboard
  labels:
    {{- include "skein.labels" . | nindent 4 }}
    grafana_dashboard: "1"
data:
  skein.json: |
    {{- .Files.Get "files/grafana.json" | nindent 4 }}
{{- end }}
{{- end }}
