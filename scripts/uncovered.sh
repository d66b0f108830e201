#!/bin/sh
# Usage: scripts/uncovered.sh PROFILE
# Prints the first two lines of each block of a coverage profile that never ran: usually a condition and its effect.
set -e
awk 'NR > 1 && $2 > 0 { runs[$1] += $3 } END { for (block in runs) if (!runs[block]) print block }' "$1" |
	sed 's|^github.com/skeindb/skein/||; s|\.[0-9]*,.*||' | sort -u -t: -k1,1 -k2,2n |
	awk -F: -v root="$(dirname "$0")/../" '$1 != file {
		close(root file); file = $1
		for (n = 1; (getline text < (root file)) > 0; n++) { sub(/^\t+/, "", text); lines[n] = text }
	}
	{ print $0 ": " lines[$2] " " lines[$2 + 1] }'
