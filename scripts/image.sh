#!/bin/sh
# Makes skein_VERSION_image.tar.gz in dist/, or $DIST: one container image for amd64 and arm64, as a directory for skopeo.
# It compiles on this machine, so it needs neither a registry nor an emulator.
set -e
cd "$(dirname "$0")/.."
command -v podman >/dev/null 2>&1 || { echo "make image: install podman (Debian, Ubuntu)" >&2; exit 1; }
version=$(scripts/version.sh)
stamp=$(git log -1 --format=%ct 2>/dev/null || echo 0)
dist=${DIST:-dist}
name=skein_${version}_image
work=$(mktemp -d)
list=localhost/skein-release:$$
trap 'podman manifest rm "$list" >/dev/null 2>&1; rm -rf "$work"' EXIT

podman manifest create "$list" >/dev/null
for arch in ${ARCHES:-amd64 arm64}; do
	scripts/image-files.sh "$arch" "$work/$arch/files"
	sed -n '/^FROM scratch/,$p' deploy/Dockerfile | sed 's/--from=build //' >"$work/$arch/Dockerfile"
	# Docker's format keeps the health check.
	podman build --quiet --format docker --platform "linux/$arch" --timestamp "$stamp" --identity-label=false --manifest "$list" "$work/$arch" >/dev/null
done
podman manifest push --quiet --all --format v2s2 "$list" "dir:$work/$name"

mkdir -p "$dist"
${GO:-go} run ./scripts/pack archive "$stamp" "$work/$name" >"$dist/$name.tar.gz"
echo "$dist/$name.tar.gz"
