#!/bin/sh
# Makes dist/, or $DIST: an archive for each system, with the binary and what belongs to it, the Helm
# chart, and the checksums. The same commit and Go give the same bytes.
set -e
cd "$(dirname "$0")/.."
version=$(scripts/version.sh)
stamp=$(git log -1 --format=%ct 2>/dev/null || echo 0)
dist=${DIST:-dist}
mkdir -p "$dist"
rm -f "$dist"/skein_*.tar.gz "$dist"/skein-*.tgz "$dist/SHA256SUMS"
pack() { # folder below $work, archive
	tar -C "$work" --sort=name --mtime="@$stamp" --owner=0 --group=0 --numeric-owner --mode=u+rwX,go+rX,go-w -cf - "$1" | gzip -9n >"$2"
	echo "$2"
}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
scripts/manuals.sh "$work/manuals"
for target in ${TARGETS:-linux/amd64 linux/arm64 darwin/amd64 darwin/arm64}; do
	name=skein_${version}_${target%/*}_${target#*/}
	mkdir "$work/$name"
	scripts/binary.sh "${target%/*}" "${target#*/}" "$work/$name/skein"
	cp LICENSE README.md deploy/package/skein.conf deploy/package/cluster.conf "$work/$name"
	cp -R "$work/manuals/man" "$work/manuals/completions" "$work/$name"
	pack "$name" "$dist/$name.tar.gz"
done
cp -RL deploy/chart "$work/skein" # with what its links lead to
sed -i "s/^\(version\|appVersion\): .*/\1: $version/" "$work/skein/Chart.yaml"
pack skein "$dist/skein-$version.tgz"
(cd "$dist" && sha256sum skein_*.tar.gz skein-*.tgz >SHA256SUMS)
echo "$dist/SHA256SUMS"
