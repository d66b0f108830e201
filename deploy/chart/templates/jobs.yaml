{{- /* Skein's own roll checks before each pod, and must be able to repair a shard. */ -}}
{{- $override := ternary list (list "--check-restart=false") (empty (include "skein.rolls" .)) -}}
{{- /* Nodes that are about to be deleted give their slots away and leave the cluster. */ -}}
{{ include "skein.fit" (dict "top" . "name" "shrink" "hooks" (ternary "pre-upgrade,pre-rollback" "pre-rollback" (empty (include "skein.onlyRepairs" .))) "tries" 3 "flag" "--shrink --check-restart" "override" $override "password" true) }}
---
{{- /* New shards get their share of the slots. */}}
{{ include "skein.fit" (dict "top" . "name" "fit" "hooks" "post-install,post-upgrade,post-rollback" "tries" 20 "flag" "--no-join" "override" (ternary list (list "--keep-shares") (empty .Values.keepShares)) "afterRoll" true) }}
