#!/bin/sh
# Installs what `make package-test` needs: on Debian or Ubuntu as root, and with micromamba for
# Kubernetes. A test is skipped if it lacks a program.
packages="debhelper lintian mmdebstrap systemd-container iproute2 podman runc haproxy logrotate openssl redis-server"
if [ "$(id -u)" = 0 ] && command -v apt-get >/dev/null 2>&1 && ! dpkg -s $packages >/dev/null 2>&1; then
	export DEBIAN_FRONTEND=noninteractive
	apt-get install -y -q $packages >/dev/null || { apt-get update -q && apt-get install -y -q $packages; } >/dev/null
fi
kubernetes=$HOME/.cache/skein-kubernetes
if ! command -v kube-apiserver >/dev/null 2>&1 && [ ! -x "$kubernetes/bin/kube-apiserver" ] && command -v micromamba >/dev/null 2>&1; then
	micromamba create -y -q -p "$kubernetes" -c conda-forge kubernetes-server etcd
fi
exit 0
