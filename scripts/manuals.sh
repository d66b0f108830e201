#!/bin/sh
# scripts/manuals.sh DIR: writes the manual pages to DIR/man, and the completions for bash, zsh and
# fish to DIR/completions. A binary for this machine generates them from its own commands.
set -e
mkdir -p "$1/man" "$1/completions"
dir=$(cd "$1" && pwd)
cd "$(dirname "$0")/.."
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
scripts/binary.sh "$(${GO:-go} env GOHOSTOS)" "$(${GO:-go} env GOHOSTARCH)" "$work/skein"
"$work/skein" man "$dir/man"
"$work/skein" completion bash >"$dir/completions/skein.bash"
"$work/skein" completion zsh >"$dir/completions/_skein"
"$work/skein" completion fish >"$dir/completions/skein.fish"
