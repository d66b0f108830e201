{{- if (.Values.restore).enabled }}
{{- if eq (empty (.Values.backup).s3) (empty (.Values.backup).claim) }}
{{- fail "restore: set either backup.s3 or backup.claim" }}
{{- end }}
{{- $restore := .Values.restore }}
{{- $pod := include "skein.backupPod" . | fromYaml }}
{{- with $restore.identitySecret }}
{{- $_ := set $pod "volumes" (append $pod.volumes (dict "name" "identity" "secret" (dict "secretName" . "defaultMode" 0440))) }}
{{- end }}
# A template for "kubectl create job --from". It never runs by itself, so that no upgrade or
# rollback can repeat a restore.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "skein.name" . }}-restore
  labels:
    {{- include "skein.labels" . | nindent 4 }}
spec:
  suspend: true
  schedule: "0 0 31 2 *" # 31 February
  jobTemplate:
    spec:
      backoffLimit: 0
      template:
        metadata:
          labels:
            {{- include "skein.labels" . | nindent 12 }}
            app.kubernetes.io/component: restore
        spec:
          restartPolicy: Never
          {{- toYaml $pod | nindent 10 }}
          containers:
            - name: restore
              {{- include "skein.backupContainer" . | nindent 14 }}
                {{- if $restore.identitySecret }}
                - {name: identity, mountPath: /identity, readOnly: true}
                {{- end }}
              command:
                - /usr/bin/skein
                - restore
                - --yes
                - --require-keys
                {{- if $restore.identitySecret }}
                - --identity=/identity/identity
                {{- end }}
                {{- range $restore.flags }}
                - {{ quote . }}
                {{- end }}
                {{- include "skein.login" . | nindent 16 }}
                - {{ with $restore.source }}{{ quote . }}{{ else }}{{ include "skein.backupDestination" . }}{{ end }}
                - {{ printf "%s-0-0.%s:6379" (include "skein.name" .) (include "skein.domain" .) }}
                {{- include "skein.fallbacks" . | nindent 16 }}
              env:
                {{- include "skein.backupEnv" . | nindent 16 }}
                {{- include "skein.passwordEnv" . | nindent 16 }}
              {{- with .Values.backup.resources }}
              resources:
                {{- toYaml . | nindent 16 }}
              {{- end }}
{{- else if or (.Values.restore).flags (.Values.restore).source }}
{{- fail "restore.flags or restore.source is set without restore.enabled, and the next restore would use it. Clear both: --set restore.source= --set-json 'restore.flags=[]'" }}
{{- end }}
