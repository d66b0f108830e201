{{- $backup := .Values.backup | default dict }}
{{- if or $backup.continuous $backup.schedule }}
{{- if and $backup.continuous $backup.schedule }}
{{- fail "backup: set continuous or schedule, not both" }}
{{- end }}
{{- if eq (empty $backup.s3) (empty $backup.claim) }}
{{- fail "backup: set either s3 or claim as the destination" }}
{{- end }}
{{- if or $backup.continuous .Values.metrics.enabled }}
# Runs the continuous backup, and reports what the destination can restore.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ include "skein.name" . }}-backup
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  replicas: 1
  strategy: {type: Recreate} # a backup has one writer
  selector:
    matchLabels:
      {{- include "skein.backupSelector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "skein.backupSelector" . | nindent 8 }}
    spec:
      {{- include "skein.backupPod" . | nindent 6 }}
      containers:
        {{- if $backup.continuous }}
        {{- include "skein.backup" . | nindent 8 }}
        {{- end }}
        {{- if .Values.metrics.enabled }}
        - name: metrics
          {{- include "skein.backupContainer" . | nindent 10 }}
          command:
            - /usr/bin/skein
            - backup
            - metrics
            - --listen=:9122
            {{- /* Without the flag, the limit follows the backup's intervals. */}}
            {{- if or $backup.maxAge $backup.schedule (not (or $backup.idleInterval $backup.commitInterval)) }}
            - --max-age={{ $backup.maxAge | default (ternary "1m" "26h" (empty $backup.schedule)) }}
            {{- end }}
            - {{ include "skein.backupDestination" . }}
          env:
            {{- include "skein.backupEnv" . | nindent 12 }}
          ports:
            - {name: metrics, containerPort: 9122}
          resources:
            requests: {cpu: 10m, memory: 32Mi}
            limits: {memory: 128Mi}
        {{- end }}
{{- end }}
{{- with $backup.schedule }}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "skein.name" $ }}-backup
  labels:
    {{- include "skein.labels" $ | nindent 4 }}
spec:
  schedule: {{ quote . }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 6
      template:
        metadata:
          labels:
            {{- include "skein.labels" $ | nindent 12 }}
            app.kubernetes.io/component: backup-job
        spec:
          restartPolicy: Never
          {{- include "skein.backupPod" $ | nindent 10 }}
          {{- if and $backup.claim $.Values.metrics.enabled }}
          # Most volumes can be mounted on only one host, and the pod with the metrics has this one.
          affinity:
            podAffinity:
              requiredDuringSchedulingIgnoredDuringExecution:
                - topologyKey: kubernetes.io/hostname
                  labelSelector:
                    matchLabels:
                      {{- include "skein.backupSelector" $ | nindent 22 }}
          {{- end }}
          containers:
            {{- include "skein.backup" $ | nindent 12 }}
{{- end }}
{{- if .Values.metrics.enabled }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ include "skein.name" . }}-backup
  labels:
    {{- include "skein.labels" . | nindent 4 }}
    app.kubernetes.io/component: backup
spec:
  clusterIP: None
  publishNotReadyAddresses: true # the metrics matter most while the backup fails
  selector:
    {{- include "skein.backupSelector" . | nindent 4 }}
  ports:
    - {name: metrics, port: 9122, targetPort: metrics}
{{- if and .Values.networkPolicy .Values.metrics.from }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "skein.name" . }}-backup
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels:
      {{- include "skein.backupSelector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: metrics
      from:
        {{- toYaml .Values.metrics.from | nindent 8 }}
{{- end }}
{{- if .Values.metrics.monitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "skein.name" . }}-backup
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  selector:
    matchLabels:
      {{- include "skein.backupSelector" . | nindent 6 }}
  endpoints:
    - port: metrics
      relabelings:
        - {targetLabel: job, replacement: skein-backup}
{{- end }}
{{- end }}
{{- end }}
