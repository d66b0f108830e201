package health

import (
	"fmt"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/compat"
)

// release returns the node's release of Skein as compat.VersionNumber does. It is 0 for other servers.
func (n *Node) release() int {
	version, _, _ := strings.Cut(n.info["skein_version"], "-") // as in 0.10.0-rc.1
	return compat.VersionNumber(version)
}

// releases reports the members that are too old for a rolling upgrade. They are a risk once the upgrade has begun.
func (e *examination) releases() {
	if !e.p.Cluster || len(e.p.Nodes) == 1 {
		return
	}
	oldest := compat.VersionNumber(compat.OldestPeer)
	const patchBits = 0xff
	isTooOld := func(n *Node) bool { return n.release() != 0 && n.release() < oldest }
	isNewer := func(n *Node) bool { return n.release() > oldest|patchBits }

	level := remark
	advice := "Upgrade the cluster one release at a time, or stop all nodes and upgrade them together."
	if slices.ContainsFunc(e.p.Nodes, isNewer) {
		level = atRisk
		advice = "Upgrade that node now. Until then, it may miss changes of users and functions, and forwarded commands may fail."
	}

	for _, n := range e.p.Nodes {
		if isTooOld(n) {
			e.add(level, n, fmt.Sprintf("%s runs Skein %s, which is too old to work beside a release after %s",
				n.Addr, n.info["skein_version"], compat.OldestPeer), advice, "")
		}
	}
}

// newerData says what makes a primary need a version of the RDB format that not all servers read.
var newerData = map[int64]string{
	12: "hash fields that expire",
	13: "streams with idempotent producers",
	14: "arrays, or streams that use XNACK",
	17: "set members that expire, keys that BLESS protects, or count-min sketches with a CELL_SIZE",
}

// formats reports the replicas that cannot hold the data of their primaries.
func (e *examination) formats() {
	for _, n := range e.p.Nodes {
		i := slices.IndexFunc(e.p.Nodes, func(other *Node) bool { return other.ID == n.Primary })
		if !n.Replica || !n.Up || i < 0 {
			continue
		}
		primary := e.p.Nodes[i]
		needed, reads := number(primary.info["rdb_version_needed"]), int64(compat.RDBVersionOf(n.info))
		if reads != 0 && reads < needed {
			e.add(atRisk, n, fmt.Sprintf("%s runs %s, which cannot hold all data of primary %s: that has %s", n.title(), n.Kind, primary.Addr, newerData[needed]),
				"Upgrade the replica, or remove that data. Until then, the replica cannot sync.", "")
		}
	}
}
