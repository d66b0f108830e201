#!/bin/sh
# scripts/image-files.sh ARCH DIR: the files of the container image in DIR/image, and its volume in DIR/volume.
set -e
export LC_ALL=C
umask 022
root=$2/image
mkdir -p "$root/usr/local/bin" "$root/usr/share/doc/skein" "$root/etc/ssl/certs" "$2/volume"
mkdir -m 1777 "$root/tmp"
mkdir -m 750 "$2/volume/data"
root=$(cd "$root" && pwd)
cd "$(dirname "$0")/.."

scripts/binary.sh linux "$1" "$root/usr/bin/skein"
ln -s skein "$root/usr/bin/skein-server"
ln -s skein "$root/usr/bin/skein-entrypoint"
for name in redis valkey; do
	for program in server cli check-rdb check-aof; do
		ln -s ../../bin/skein "$root/usr/local/bin/$name-$program"
	done
done

scripts/notices.sh linux "$1" "$root/usr/share/doc/skein/THIRD-PARTY-NOTICES"
install -m 644 LICENSE "$root/usr/share/doc/skein"
# Only the public authorities: the machine's own bundle may have private ones too.
awk 1 /usr/share/ca-certificates/mozilla/*.crt >"$root/etc/ssl/certs/ca-certificates.crt"
install -m 644 /usr/share/doc/ca-certificates/copyright "$root/usr/share/doc/skein/ca-certificates.copyright"
