#!/bin/sh
# Usage: scripts/kernel.sh DIR
# Unpacks Debian's qemu-system-x86 and cloud kernel into DIR for `make kernel`, unless they are there.
# It installs nothing. Needs Debian on amd64 with current package lists, and 300 MB.
set -eu
mkdir -p "${1:?usage: scripts/kernel.sh DIR}"
dir=$(cd "$1" && pwd)
[ -x "$dir/qemu" ] && exit

missing=$(apt-get install -s --no-install-recommends qemu-system-x86 | awk '/^Inst/ {print $2}')
kernel=$(apt-cache depends linux-image-cloud-amd64 | awk '/Depends: linux-image/ {print $2; exit}')
mkdir -p "$dir/debs"
cd "$dir/debs"
# shellcheck disable=SC2086
apt-get download -qq "$kernel" qemu-system-x86 qemu-system-common qemu-system-data seabios $missing
for deb in *.deb; do dpkg-deb -x "$deb" "$dir/files"; done
cd "$dir"
rm -r debs
ln -sf files/boot/vmlinuz-* vmlinuz
cat >qemu <<END
#!/bin/sh
export LD_LIBRARY_PATH='$dir/files/usr/lib/x86_64-linux-gnu:$dir/files/lib/x86_64-linux-gnu' QEMU_MODULE_DIR='$dir/files/usr/lib/x86_64-linux-gnu/qemu'
exec '$dir/files/usr/bin/qemu-system-x86_64' -L '$dir/files/usr/share/qemu' -L '$dir/files/usr/share/seabios' "\$@"
END
chmod +x qemu
