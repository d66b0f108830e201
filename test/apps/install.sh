#!/bin/sh
# Installs the pinned libraries of the Java and Python programs, below this folder and in Maven's cache.
#
#   install.sh java          compiles java/, and writes java/target/classpath
#   install.sh NAME          makes the environment pip/.venv/NAME from pip/NAME.txt
#   install.sh check         lints both languages; the compiler's warnings are errors in any case
#   install.sh format        formats both
set -eu
cd "$(dirname "$0")"

maven() { MAVEN_OPTS="${MAVEN_OPTS:-} -XX:TieredStopAtLevel=1" mvn -B -q -f java/pom.xml "$@"; }

environment() {
	dir=pip/.venv/$1
	cmp -s "pip/$1.txt" "$dir/installed.txt" && return
	python3 -m venv --clear "$dir"
	"$dir/bin/pip" install -q --disable-pip-version-check --no-compile -r "pip/$1.txt"
	cp "pip/$1.txt" "$dir/installed.txt"
}

case $1 in
java)
	maven compile dependency:build-classpath -Dmdep.outputFile=target/classpath
	;;
check)
	environment lint
	pip/.venv/lint/bin/ruff check --no-cache pip
	pip/.venv/lint/bin/ruff format --no-cache --check pip
	maven fmt:check compile
	;;
format)
	environment lint
	pip/.venv/lint/bin/ruff format --no-cache pip
	maven fmt:format
	;;
*)
	environment "$1"
	;;
esac
