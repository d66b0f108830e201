#!/bin/sh
# Usage: scripts/peers.sh DIR
# Installs Valkey 9 and Redis 8 from Debian's testing release into DIR, unless they are there.
# DIR/host-bin gets launchers that run them outside of DIR, for PEERS. Needs root, debootstrap
# and 250 MB.
set -eu
mkdir -p "${1:?usage: scripts/peers.sh DIR}"
dir=$(cd "$1" && pwd)
[ ! -x "$dir/host-bin/valkey-server" ] || exit 0
# An older debootstrap does not know the release by name, but the script for sid fits.
debootstrap --variant=minbase --include=valkey-server,valkey-tools,redis-server,redis-tools \
	forky "$dir" "$("$(dirname "$0")/debian-mirror.sh")" sid >/dev/null
libs=$dir/usr/lib/$(uname -m)-linux-gnu
loader=$(find "$libs" -maxdepth 1 -name 'ld-linux*.so.*' | head -n 1)
mkdir -p "$dir/host-bin"
for program in "$dir"/usr/bin/redis-* "$dir"/usr/bin/valkey-*; do
	name=${program##*/} # the server and the file checkers are one binary, which looks at its name
	cat >"$dir/host-bin/$name" <<END
#!/bin/sh
exec '$loader' --argv0 $name --library-path '$libs' '$program' "\$@"
END
	chmod +x "$dir/host-bin/$name"
done
