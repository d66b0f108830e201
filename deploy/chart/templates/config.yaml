apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "skein.name" . }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
data:
  skein.conf: |
    dir /data
    {{- if .Values.maxdiskVolume }}
    maxdisk-dir /values
    {{- end }}
    # The network policy and the password say who may connect.
    protected-mode no
    cluster-enabled yes
    # Pods come back with other addresses, and keep their names.
    cluster-connect-by-hostname yes
    # A replica stays with its shard, whose pods are in different zones.
    cluster-allow-replica-migration no
    # A primary that is stopped hands over first.
    shutdown-on-sigterm failover
    {{- if (include "skein.defaults" . | fromJson).safeWrites }}
    # A failover loses no acknowledged write.
    cluster-safe-writes yes
    {{- end }}
    {{- if include "skein.safeAlone" . }}
    # A shard takes writes while it has only one working pod.
    cluster-safe-alone yes
    {{- end }}
    {{- $bus := include "skein.bus" . | fromJson }}
    {{- if and (has "none" (list $bus.sends $bus.also)) (not .Values.tls.secret) }}
    # The bus needs no secret yet, so only the network policy protects it.
    cluster-bus-port-protected-mode no
    {{- end }}
    {{- if .Values.tls.secret }}
    port 0
    tls-port 6379
    tls-cluster yes
    tls-replication yes
    tls-cert-file /tls/tls.crt
    tls-key-file /tls/tls.key
    tls-ca-cert-file /tls/ca.crt
    tls-auth-clients {{ .Values.tls.clients }}
    tls-auto-reload-interval 60
    # Certificates name hosts, not addresses.
    cluster-preferred-endpoint-type hostname
    {{- end }}
    {{- if (.Values.proxy).enabled }}
    {{ if .Values.tls.secret }}tls-{{ end }}proxy-port 6380
    {{- end }}
    {{- if (.Values.proxy).hideClusterErrors }}
    hide-cluster-errors yes
    {{- end }}
    {{- if .Values.metrics.enabled }}
    metrics-port 9121
    {{- end }}
    {{- if include "skein.passwordSecret" . }}
    # Lets a node log in to one that has no password yet.
    masteruser default
    {{- end }}
    {{- range $name, $value := .Values.config }}
    {{- if kindIs "slice" $value }}
    {{- range $value }}
    {{ include "skein.directive" (list $name .) }}
    {{- end }}
    {{- else if not (kindIs "invalid" $value) }}
    {{ include "skein.directive" (list $name $value) }}
    {{- end }}
    {{- end }}
