#!/bin/sh
# Makes dist/, or $DIST: an archive for each system, with the binary and what belongs to it, the Helm
# chart, and the checksums. The same commit and Go give the same bytes.
set -e
export LC_ALL=C
cd "$(dirname "$0")/.."
version=$(scripts/version.sh)
stamp=$(git log -1 --format=%ct 2>/dev/null || echo 0)
dist=${DIST:-dist}
mkdir -p "$dist"
rm -f "$dist"/skein_*_linux_*.tar.gz "$dist"/skein_*_darwin_*.tar.gz "$dist"/skein-*.tgz "$dist/SHA256SUMS"
pack() { # folder below $work, archive
	${GO:-go} run ./scripts/pack archive "$stamp" "$work/$1" >"$2"
	echo "$2"
}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
scripts/manuals.sh "$work/manuals"
for target in ${TARGETS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64}; do
	name=skein_${version}_${target%/*}_${target#*/}
	mkdir "$work/$name"
	scripts/binary.sh "${target%/*}" "${target#*/}" "$work/$name/skein"
	scripts/notices.sh "${target%/*}" "${target#*/}" "$work/$name/THIRD-PARTY-NOTICES"
	cp LICENSE README.md deploy/package/skein.conf deploy/package/cluster.conf "$work/$name"
	cp -R "$work/manuals/man" "$work/manuals/completions" "$work/$name"
	pack "$name" "$dist/$name.tar.gz"
done
cp -RL deploy/chart "$work/skein" # with what its links lead to
sed -E "s/^(version|appVersion): .*/\1: $version/" deploy/chart/Chart.yaml >"$work/skein/Chart.yaml"
pack skein "$dist/skein-$version.tgz"
# With the Debian packages and the image of this version, if they were made before.
${GO:-go} run ./scripts/pack sums "$dist"/skein_$(echo "$version" | tr - '?')_* "$dist/skein-$version.tgz" >"$dist/SHA256SUMS"
echo "$dist/SHA256SUMS"
