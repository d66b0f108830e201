#!/bin/sh
# Usage, by "make cover": scripts/cover.sh DIR KIND...
# Runs the short form of some kinds of tests (unit, process, fault), and merges their coverage in DIR.
set -eu
dir=$1
shift
rm -rf "$dir/data"
mkdir -p "$dir/data"

module=github.com/skeindb/skein
cover="-cover -coverpkg=$module/cmd/skein"
for layer in ${LAYERS:-durable cluster tools server command}; do
	cover="$cover,$module/internal/$layer/..."
done

failed=
run() { # FOLDER ARGUMENT...; go test would otherwise give child processes a GOCOVERDIR of its own
	folder=$1
	shift
	$GO test -C "$folder" -exec "env 'GOCOVERDIR=$dir/data'" -vet=off -short -count=1 -timeout 60m -run "$T" "$@"
}
for kind; do
	case $kind in
	unit)
		run . $cover -p 4 ./... -args -test.gocoverdir="$dir/data" || failed=1
		run test $cover $LIBRARY_TESTS -args -test.gocoverdir="$dir/data" || failed=1
		;;
	process)
		$GO build $cover -tags cover -o "$dir/skein" ./cmd/skein
		ln -sf skein "$dir/skein-server"
		(export SKEIN_BIN="$dir/skein" && run test -p 1 -parallel 6 $PROCESS_TESTS) || failed=1
		;;
	fault) # it builds its own binary
		(export GOFLAGS="$GOFLAGS $cover" && run test ./fault) || failed=1
		;;
	*)
		echo "cover: $kind: want unit, process or fault" >&2
		exit 2
		;;
	esac
done

$GO tool covdata textfmt -i "$dir/data" -o "$dir/profile.txt"
$GO tool cover -html "$dir/profile.txt" -o "$dir/index.html"
scripts/uncovered.sh "$dir/profile.txt" >"$dir/uncovered.txt"
echo "$dir/uncovered.txt lists the blocks that never ran, and index.html shows them in the source."
if [ -n "$failed" ]; then
	echo "Some tests failed, so the list may be too long." >&2
	exit 1
fi
