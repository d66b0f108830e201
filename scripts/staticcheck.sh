#!/bin/sh
# scripts/staticcheck.sh PACKAGES: runs staticcheck in the current directory's module. Its version
# is in a module of its own, so that programs which import Skein do not require it.
set -e
program=$(${GO:-go} tool -C "$(dirname "$0")/staticcheck" -n staticcheck)
exec "$program" "$@"
