package health

import (
	"fmt"
	"net"
	"strings"

	"github.com/skeindb/skein/internal/base/reasons"
)

// syncError is why a replica's last attempt to sync has failed.
type syncError struct {
	at   *Node // that reports it; nil: no error is known
	text string
	code reasons.Code
}

// syncErrorOf returns the error of the side that knows the cause. If the primary has ended the link, the
// replica has only seen it end. But the primary's error is outdated if the replica no longer gets that far.
func syncErrorOf(replica, primary *Node) syncError {
	read := func(n *Node, prefix string) syncError {
		if n.info[prefix+"error"] == "" {
			return syncError{}
		}
		return syncError{n, n.info[prefix+"error"], reasons.Parse(n.info[prefix+"error_code"])}
	}
	own := read(replica, "master_sync_")
	if own.code != reasons.None || primary == nil || !primary.Up {
		return own
	}

	host, port, _ := net.SplitHostPort(replica.Addr)
	for prefix, name := range primary.droppedReplicas {
		if theirs := read(primary, prefix); theirs.at != nil && (name == replica.ID || name == host+":"+port) {
			return theirs
		}
	}
	return own
}

// droppedReplicas yields the prefix of the fields and the name of each replica that n lists as dropped.
func (n *Node) droppedReplicas(yield func(prefix, name string) bool) {
	for i := 0; ; i++ {
		prefix := fmt.Sprintf("dropped_replica%d_", i)
		if name := n.info[prefix+"name"]; name == "" || !yield(prefix, name) {
			return
		}
	}
}

// failedSync reports a replica that is not in sync because of an error.
func (e *examination) failedSync(n *Node, failure syncError) {
	primary := e.p.name(n.Primary)
	if failure.code == reasons.LinkFailed {
		e.add(degraded, n, n.title()+" has no link to primary "+primary+": "+failure.text,
			"Check that the replica can reach its primary and log in. To see its attempts", e.cli(n, n.diagnosis()))
		return
	}

	text := n.title() + " has failed to sync with primary " + primary
	if attempts := number(n.info["master_sync_failures"]); attempts > 1 {
		text += fmt.Sprintf(" %d times", attempts)
	}
	if n.Syncing {
		text += ", and is trying again"
	}
	side := "replica"
	if failure.at != n {
		side = "primary"
	}
	text += ". The " + side + " reports: " + failure.text

	advice := "The replica tries again by itself. If it fails again, remove that cause. To see the " + side + "'s events"
	if failure.code == reasons.DiskFull {
		advice = failure.at.diskAdvice("Free space on the disk of " + failure.at.Addr + ". The replica tries again by itself. To see the " + side + "'s events")
	}
	e.add(degraded, n, text, advice, e.cli(failure.at, failure.at.diagnosis()))
}

// absentReplicas reports the replicas that cannot sync with a server outside a cluster, and have no link at present.
// It does not ask them, because another server may have their address by now, and must not get the password.
func (e *examination) absentReplicas(primary *Node) {
	for prefix, name := range primary.droppedReplicas {
		colon := strings.LastIndexByte(name, ':') // an IPv6 address has no brackets
		addr := net.JoinHostPort(name[:max(colon, 0)], name[colon+1:])
		if e.p.Cluster || colon < 0 || primary.info[prefix+"failing"] == "" || e.p.ByID(addr) != nil {
			continue
		}

		text := fmt.Sprintf("Replica %s has failed to sync with %s, and has no link", addr, primary.Addr)
		if data := newerData[number(primary.info[prefix+"lacks_rdb_version"])]; data != "" {
			text = fmt.Sprintf("Replica %s has no link to %s, and seems too old for what that server has sent, such as %s", addr, primary.Addr, data)
		}
		e.add(atRisk, primary, text, "If you have removed that replica, this finding ends within three minutes. Otherwise, to see its attempts",
			e.cli(&Node{Addr: addr}, "INFO replication"))
	}
}
