#!/bin/sh
# Makes dist/skein_VERSION_ARCH.deb with debhelper. ARCH is this machine's unless it is set;
# MAINTAINER="Name <address>" is who answers for the package.
set -e
cd "$(dirname "$0")/.."
command -v dh >/dev/null 2>&1 || { echo "make deb: install debhelper (Debian, Ubuntu)" >&2; exit 1; }
version=$(scripts/version.sh | tr - '~') # 1.3.0~rc.1 comes before 1.3.0
arch=${ARCH:-$(dpkg --print-architecture)}
maintainer=${MAINTAINER:-"${DEBFULLNAME:-Skein} <${DEBEMAIL:-root@localhost}>"}
stamp=$(git log -1 --format=%ct 2>/dev/null || date +%s)
mkdir -p dist
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir "$work/skein"
scripts/binary.sh linux "$arch" "$work/skein/skein"
scripts/notices.sh linux "$arch" "$work/skein/THIRD-PARTY-NOTICES"
cp -R deploy/debian "$work/skein/debian"
cp deploy/package/* "$work/skein"
scripts/manuals.sh "$work/skein"
cd "$work/skein"
# Where debhelper looks for them.
mv skein.service skein.logrotate debian
for unit in skein-backup*.service skein-backup.timer; do mv "$unit" "debian/skein.$unit"; done
mv skein-backup.default skein-backup
sed -i "s/@MAINTAINER@/$maintainer/" debian/control
cat >debian/changelog <<EOT
skein ($version) unstable; urgency=medium

  * Release $version.

 -- $maintainer  $(date -uR -d "@$stamp")
EOT
mv completions/skein.bash completions/skein
SOURCE_DATE_EPOCH=$stamp DEB_BUILD_OPTIONS=nocheck dpkg-buildpackage -b -uc -us -d --host-arch "$arch" >../log 2>&1 || { cat ../log >&2; exit 1; }
cp ../skein_*.deb "$OLDPWD/dist/"
cd "$OLDPWD"
ls "dist/skein_${version}_$arch.deb"
