package guides

import (
	"strings"
	"testing"
)

// The scripts with which a scenario on nodes starts and stops node N, which is 10.0.0.N.
const (
	startScript = `#!/bin/sh
mkdir -p node$1
skein server /etc/skein/skein.conf --bind 10.0.0.$1 --bind-source-addr 10.0.0.$1 \
	--dir "$PWD/node$1" --logfile "$PWD/node$1/skein.log" --pidfile "$PWD/node$1/skein.pid" &
until grep -qsx $! node$1/skein.pid; do kill -0 $! || exit 1; sleep 0.1; done
`
	stopScript = `#!/bin/sh
kill $(cat node$1/skein.pid) || exit 1
while [ -e node$1/skein.pid ]; do sleep 0.1; done
`
)

// machinesOnLoopback returns pairs of what a page says about the three machines, and what stands
// for it in a directory of this host. The data directory and the log are those of 10.0.0.1.
func machinesOnLoopback(dir string) []string {
	return []string{
		"10.0.0.", "127.0.0.",
		"/etc/skein", dir + "/etc",
		"/var/backups/skein", dir + "/backups",
		"/var/lib/skein", dir + "/node1",
		"/var/log/skein", dir + "/node1",
	}
}

// createNodes returns the steps that start the cluster of three-machines.md without root: with the
// package's configuration files, and that guide's settings, certificate and "skein cluster create".
func createNodes(t *testing.T) []step {
	const page = root + "/docs/guides/three-machines.md"
	guide := parseGuide(t, page)[0].steps
	block := func(text string) step {
		for _, st := range guide {
			if strings.Contains(st.script, text) {
				return st
			}
		}
		t.Fatalf("%s has no block with %q", page, text)
		return step{}
	}
	const each = "for n in 1 2 3; do "
	return []step{
		{page: page, script: "mkdir /etc/skein"},
		{page: page, file: "/etc/skein/skein.conf", script: readFile(t, root+"/deploy/package/skein.conf")},
		{page: page, file: "/etc/skein/cluster.conf", script: readFile(t, root+"/deploy/package/cluster.conf")},
		{page: page, file: "start-node", script: startScript},
		{page: page, file: "stop-node", script: stopScript},
		block("cat > settings.conf"),
		block("openssl req"),
		{page: page, script: "cp ca.crt tls.crt tls.key /etc/skein; cat settings.conf >> /etc/skein/skein.conf; chmod +x *-node"},
		{page: page, script: each + "./start-node $n; done"},
		{page: page, wait: true, script: each + "skein cli -a my-password -u rediss://10.0.0.$n:6379 --cacert ca.crt DBSIZE; done"},
		block("skein cluster create"),
		{page: page, wait: true, script: "skein cli -u rediss://10.0.0.1:6379 --cacert ca.crt CLUSTER INFO | grep cluster_safe_members:2"},
		{page: page, wait: true, script: "skein status --strict --cacert ca.crt rediss://10.0.0.1:6379; unset REDISCLI_AUTH"},
	}
}
