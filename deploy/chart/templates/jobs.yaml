{{- /* Nodes that are about to be deleted give their slots away and leave the cluster. */ -}}
{{ include "skein.fit" (dict "top" . "name" "shrink" "hooks" "pre-upgrade,pre-rollback" "tries" 3 "flag" "--shrink" "password" true) }}
---
{{- /* New shards get their share of the slots. */}}
{{ include "skein.fit" (dict "top" . "name" "fit" "hooks" "post-install,post-upgrade,post-rollback" "tries" 20 "flag" "--no-join") }}
