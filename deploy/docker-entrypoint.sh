#!/bin/sh
# The entry point of the image's variant compose. A server that would run as root gets the files in
# /data and runs as user 999. Any other command runs as it is.

case ${1--} in
-* | *.conf) set -- redis-server "$@" ;;
esac

case "$(id -u) ${1##*/} ${2-}" in
'0 redis-server '* | '0 valkey-server '* | '0 skein-server '* | '0 skein server') ;;
*) exec "$@" ;;
esac

as_user='setpriv --reuid 999 --regid 999 --clear-groups'
if ! $as_user true 2>/dev/null; then
	echo "skein: the container may not change its user, so the server runs as root" >&2
	exec "$@"
fi

# A file may be mounted read-only. The server says so if it cannot save.
find /data ! -uid 999 -exec chown --no-dereference 999 {} +
exec $as_user "$@"
