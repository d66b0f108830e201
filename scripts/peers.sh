#!/bin/sh
# Usage: scripts/peers.sh DIR
# Installs the servers that Skein is tested beside into DIR, unless they are there: Valkey 9 and
# Redis 8.0 from Debian's testing release, and Redis 6.2, Redis 8.8, Kvrocks and the S3 servers SeaweedFS and rclone from conda-forge.
# DIR/host-bin, for PEERS, gets launchers that run the first two outside of DIR, redis-server-6.2,
# redis-server-8.8, kvrocks, weed and rclone. Needs root, debootstrap, micromamba and 600 MB.
set -eu
mkdir -p "${1:?usage: scripts/peers.sh DIR}"
dir=$(cd "$1" && pwd)

if [ ! -x "$dir/host-bin/valkey-server" ]; then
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
fi

if [ ! -x "$dir/host-bin/redis-server-8.8" ]; then
	if ! command -v micromamba >/dev/null; then
		echo "scripts/peers.sh: Redis 8.8 is not installed, because micromamba is not on PATH" >&2
		exit 1
	fi
	micromamba create -q -y -p "$dir/opt/redis-8.8" -c conda-forge redis-server=8.8.0 >/dev/null
	ln -sf "$dir/opt/redis-8.8/bin/redis-server" "$dir/host-bin/redis-server-8.8"
fi

if [ ! -x "$dir/host-bin/redis-server-6.2" ]; then
	micromamba create -q -y -p "$dir/opt/redis-6.2" -c conda-forge redis-server=6.2 >/dev/null
	ln -sf "$dir/opt/redis-6.2/bin/redis-server" "$dir/host-bin/redis-server-6.2"
fi

if [ ! -x "$dir/host-bin/rclone" ]; then
	micromamba create -q -y -p "$dir/opt/rclone" -c conda-forge rclone >/dev/null
	ln -sf "$dir/opt/rclone/bin/rclone" "$dir/host-bin/rclone"
fi
if [ ! -x "$dir/host-bin/weed" ]; then
	micromamba create -q -y -p "$dir/opt/seaweedfs" -c conda-forge seaweedfs >/dev/null
	ln -sf "$dir/opt/seaweedfs/bin/weed" "$dir/host-bin/weed"
fi
if [ ! -x "$dir/host-bin/kvrocks" ]; then
	micromamba create -q -y -p "$dir/opt/kvrocks" -c conda-forge kvrocks >/dev/null
	ln -sf "$dir/opt/kvrocks/bin/kvrocks" "$dir/host-bin/kvrocks"
fi
