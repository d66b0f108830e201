#!/bin/sh
# scripts/notices.sh OS ARCH FILE: the licences and notices of all other code in that system's binary.
# It fails if a linked package has no licence that go-licenses knows.
set -e
cd "$(dirname "$0")/.."
go=${GO:-go}
work=$(mktemp -d)
trap 'chmod -R u+w "$work"; rm -rf "$work"' EXIT
program=$($go tool -C scripts/licenses -n go-licenses)
goroot=$($go env GOROOT)
GOROOT=$goroot GOOS=$1 GOARCH=$2 CGO_ENABLED=0 "$program" save ./cmd/skein --ignore github.com/skeindb/skein \
	--save_path "$work/found" 2>"$work/log" || { cat "$work/log" >&2; exit 1; }

# These are not modules. Homebrew keeps Go's licence beside GOROOT.
mkdir "$work/found/Go" "$work/found/uPlot" "$work/found/fdlibm"
cp internal/base/libm/fdlibm-notice.txt "$work/found/fdlibm/NOTICE"
cp "$goroot/LICENSE" "$work/found/Go" 2>/dev/null || cp "$goroot/../LICENSE" "$work/found/Go"
cp internal/tools/dashboard/static/uplot-license.txt "$work/found/uPlot/LICENSE"

{
	echo "Skein contains the following software of others, under these terms."
	cd "$work/found"
	find . -type f | LC_ALL=C sort | while read -r file; do
		printf '\n======== %s\n\n' "${file#./}"
		cat "$file"
	done
} >"$3"
