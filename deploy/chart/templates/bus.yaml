{{- $wanted := or (not (.Values.bus).secret) (eq ((.Values.bus).previous | default "") (include "skein.ownBusSecret" .)) }}
{{- /* Without lookup, each rendering would make another secret, and restarted pods could not join. */}}
{{- if and $wanted (include "skein.connected" .) }}
{{- $old := lookup "v1" "Secret" .Release.Namespace (include "skein.ownBusSecret" .) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "skein.ownBusSecret" . }}
  labels:
    {{- include "skein.labels" . | nindent 4 }}
  annotations:
    # Pods still need it if bus.secret takes over its name.
    helm.sh/resource-policy: keep
data:
  secret: {{ ($old.data).secret | default (randAlphaNum 48 | b64enc) }}
{{- end }}
