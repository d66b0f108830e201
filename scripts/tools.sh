#!/bin/sh
# Sees to the programs that the tests run beside Skein. Installs them where that is possible without
# asking (Debian or Ubuntu, as root); otherwise says what to install and goes on,
# and the tests that need them are skipped with a line that says so.
missing=
for p in redis-server redis-cli:redis-tools redis-benchmark:redis-tools redis-check-rdb:redis-tools lua5.1 chromium \
	haproxy openssl javac:default-jdk-headless mvn:maven node:nodejs npm; do # program:package
	command -v "${p%:*}" >/dev/null 2>&1 || missing="$missing ${p#*:}"
done
python3 -c 'import ensurepip' 2>/dev/null || missing="$missing python3-venv"
command -v promtool >/dev/null 2>&1 || missing="$missing prometheus"
[ -z "$missing" ] && exit 0
if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null 2>&1; then
	echo "tools: installing$missing"
	export DEBIAN_FRONTEND=noninteractive
	# Some packages would start a server: policy-rc.d forbids it.
	policy=/usr/sbin/policy-rc.d
	made=
	if [ ! -e $policy ]; then printf '#!/bin/sh\nexit 101\n' >$policy && chmod +x $policy && made=1; fi
	# Prometheus comes without the packages that it recommends, which would watch this machine.
	install() {
		apt-get install -y -q ${missing% prometheus} &&
			{ [ "$missing" = "${missing% prometheus}" ] || apt-get install -y -q --no-install-recommends prometheus; }
	}
	{ install || { apt-get update -q && install; }; } >/tmp/tools.$$ 2>&1
	rc=$?
	[ -n "$made" ] && rm -f $policy
	[ $rc -eq 0 ] || { tail -5 /tmp/tools.$$; echo "tools: apt-get failed; tests that need$missing will be skipped"; }
	rm -f /tmp/tools.$$
else
	echo "tools: missing$missing (as Debian and Ubuntu name the packages); tests that need them will be skipped"
fi
exit 0
