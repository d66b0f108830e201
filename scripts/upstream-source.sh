#!/bin/sh
# Usage: scripts/upstream-source.sh DIR PACKAGE VERSION CODENAME
# Unpacks the source of a Debian package as DIR/PACKAGE-VERSION, unless it is there. VERSION is the
# upstream version. The machine's apt configuration is not changed. Needs apt, dpkg-dev and
# debian-archive-keyring.
set -eu
dir=$1 package=$2 version=$3 codename=$4
[ ! -d "$dir/$package-$version/tests" ] || exit 0
mirror=$("$(dirname "$0")/debian-mirror.sh")
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$dir" "$work/lists/partial" "$work/cache/archives/partial"
echo "deb-src [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $codename main" >"$work/sources.list"
cat >"$work/apt.conf" <<END
Dir::Etc::SourceList "$work/sources.list";
Dir::Etc::SourceParts "$work/none";
Dir::State::Lists "$work/lists";
Dir::Cache "$work/cache";
APT::Sandbox::User "$(id -un)";
END
apt-get -c "$work/apt.conf" update -qq
exact=$(apt-cache -c "$work/apt.conf" showsrc "$package" | sed -n 's/^Version: //p' | grep -E "^([0-9]+:)?$version-" | sort -V | tail -n 1)
if [ -z "$exact" ]; then
	echo "Debian $codename no longer has $package $version. Unpack that release as $dir/$package-$version, or move test/upstream to a newer one." >&2
	exit 1
fi
(cd "$work" && apt-get -c apt.conf source -qq "$package=$exact" >/dev/null)
mv "$work/$package-$version" "$dir/"
