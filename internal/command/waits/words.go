package waits

import (
	"fmt"
	"strings"
	"time"
)

// Words explain a Delay to an operator.
type Words struct {
	Text    string // a sentence without its full stop
	Advice  string // whole sentences. If there is a Command, the last leads to it and has no end.
	Command string // for the node itself
}

// String returns the words as one paragraph.
func (w Words) String() string {
	if w.Command == "" {
		return w.Text + ". " + w.Advice
	}
	return w.Text + ". " + w.Advice + ", run: " + w.Command
}

// Explain puts the delay into words. node is the subject of a sentence, such as "This node".
func (d Delay) Explain(node string) Words {
	if d.Cause == CPU {
		return d.explainCPU(node)
	}

	w := d.explainCause()
	switch {
	case d.Waiting > 0:
		w.Text = fmt.Sprintf("%s has kept %s waiting for %s so far. The wait is for %s", node, count(d.Waiting, "client"), round(d.Mean), w.Text)
	case 2*d.Longest > 3*d.Mean:
		w.Text = fmt.Sprintf("%s made %s wait %s (at most %s) for %s", node, count(d.Calls, "command"), round(d.Mean), round(d.Longest), w.Text)
	default:
		w.Text = fmt.Sprintf("%s made %s wait %s for %s", node, count(d.Calls, "command"), round(d.Mean), w.Text)
	}
	return w
}

// explainCause returns words whose Text names what is awaited.
func (d Delay) explainCause() Words {
	by := d.By.Name
	switch d.Cause {
	case Lock:
		return d.explainLock()
	case AOF:
		return Words{"its disk to write the append-only file", "Look for other users of that disk, or move the node's dir to a faster one. To see the state of the file", "INFO persistence"}
	case Replica:
		return d.explainReplicas()
	case Throttle:
		if by == "" {
			return Words{"the target of a slot move, which cannot keep up with the writes", "The wait ends with the move. To see its progress", "CLUSTER GETSLOTMIGRATIONS"}
		}
		return Words{"replica " + by + ", which cannot keep up with the writes", "Check its processor and its link. If they are fine, spread the writes over more shards.", ""}
	case Memory:
		return explainMemory(by)
	case Disk:
		return explainDisk(by)
	case Pause:
		return explainPause(by)
	}
	return explainNode(d.By)
}

// explainReplicas sends the operator to a replica only if that has trailed the others.
func (d Delay) explainReplicas() Words {
	const users = "To see who uses the node"
	text, advice := "its replicas to confirm writes", "No replica clearly trails the others. "
	if by := d.By.Name; by != "" {
		text, advice = "replica "+by+" to confirm writes", "No other replica shows on which side the cause lies. "
		if !d.By.Only {
			return Words{text, "It trails the other replicas. Check the processor, the disk and the link of that replica. To see how far it is", "INFO replication"}
		}
	}

	switch {
	case d.Load.busy():
		return Words{text + d.Load.describe(), advice + "A node with busy cores is late to read confirmations, so reduce or move that work. " + users, "INFO userstats"}
	case d.Load.heavy():
		return Words{text + d.Load.describe(), advice + "Check whether that traffic and its copies for the replicas fill this node's link, and look for large values. " + users, "INFO userstats"}
	}
	return Words{text, advice + "The cause is not known. Check this node's link for lost packets, and then the network, processors and disks on the other side. To see how far replication is", "INFO replication"}
}

// ExplainReplication is Explain for the reason that a replica is slow to apply writes.
func (d Delay) ExplainReplication(node string) Words {
	if d.Cause == CPU {
		return d.explainCPU(node)
	}
	w := d.explainCause()
	w.Text = node + " has had to wait for " + w.Text
	return w
}

func explainNode(who Culprit) Words {
	by := who.Name
	if who.Paused {
		return Words{"the end of CLIENT PAUSE at node " + by, "Find out which tool pauses that node. CLIENT UNPAUSE there ends a pause.", ""}
	}

	switch by {
	case "":
		return Words{"other nodes", "Check that all nodes are up, and look for slow commands that go to all shards, such as KEYS.", ""}
	case Primary:
		return Words{"its primary to confirm recent writes", "With safe writes, a replica's reads without keys, such as SCAN, wait for that. Send them to the primary.", ""}
	}
	return Words{"node " + by, "Look for slow commands in the SLOWLOG of that node, and check the network between the two.", ""}
}

func (d Delay) explainLock() Words {
	const slowLog = "A command keeps its locks until it ends. Split it up, or use SCAN and its relatives. To see its arguments"
	h := d.Holder
	sent := strings.ToUpper(strings.ReplaceAll(h.Command, "|", " ")) + " from client " + h.Client
	if h.User != "" {
		sent += " (user " + h.User + ")"
	}
	command := sent + ", which ran for " + round(h.Ran)
	switch {
	case d.By.Name == Script:
		text := "a script that is still running"
		if h.Command != "" {
			text = sent + ", " + text
		}
		return Words{text, "The slow log will have its arguments when it ends. To end it, unless it has written or is a function", "SCRIPT KILL"}
	case d.Waiting > 0 && h.Command != "":
		return Words{sent + ", which is still running", slowLog + " once it has ended", "SLOWLOG GET"}
	case d.Waiting > 0:
		return Words{"the locks of a command that is still running", "To see the command once it has ended", "SLOWLOG GET"}
	case h.Command != "" && 2*h.Ran >= d.Longest:
		return Words{command, slowLog, "SLOWLOG GET"}
	case h.Command != "" && (h.Ran >= long || d.Slot == AnySlot):
		return Words{"slow commands such as " + command, slowLog, "SLOWLOG GET"}
	case d.Slot != AnySlot:
		return Words{fmt.Sprintf("the lock of slot %d", d.Slot),
			"The commands of one slot run one at a time. If a key is hot, split it, cache it in the clients, or use cheaper commands on it. To see the busiest keys", "LATENCY HOTKEYS"}
	}
	return Words{"the locks of other commands", "Look for transactions, scripts and commands with many keys. To see which commands take the time", "INFO commandstats"}
}

// HotSlot reports whether the wait is for one slot, and no slow command explains it.
func (d Delay) HotSlot() bool {
	return d.Cause == Lock && d.Slot != AnySlot && d.Holder.Ran < long && 2*d.Holder.Ran < d.Longest
}

func explainMemory(by string) Words {
	switch by {
	case Defragmentation:
		return Words{"the defragmenter to free memory", "Raise the memory limit, or lower maxmemory so that there is room for fragmentation. To see the figures", "INFO memory"}
	case Snapshot:
		return Words{"a snapshot whose buffer has used up the free memory", "Check the disk or the replica that takes the snapshot, or raise the container's memory limit.", ""}
	}
	return Words{"the eviction of keys", "Raise maxmemory or add a shard. If keys are big, set lazyfree-lazy-eviction yes. To see the figures", "INFO memory"}
}

func explainDisk(by string) Words {
	if by == DiskWrites {
		return Words{"its disk to take values that memory has no room for", "Move maxdisk-dir to a faster disk, or spread the writes over more shards. To see the figures", "INFO memory"}
	}
	return Words{"its disk to read values that are not in memory", "Give the node more memory, or move maxdisk-dir to a faster disk. To see the figures", "INFO memory"}
}

// pauses explains the culprits of pauses.
var pauses = map[string]Words{
	ClientPause: {"the end of CLIENT PAUSE", "Find out which tool pauses the node. To end a pause", "CLIENT UNPAUSE"},
	Failover:    {"a planned failover", "The wait ends with the failover.", ""},
	Shutdown:    {"its shutdown", "To cancel a shutdown", "SHUTDOWN ABORT"},
	SlotMove:    {"a slot move", "The wait ends with the move. Big keys prolong it.", ""},
	Handover:    {"watched transactions to end before a failover or a slot move", "The wait ends by itself.", ""},
	Start:       {"the end of its start", "The wait ends by itself.", ""},
}

func explainPause(by string) Words {
	if w, known := pauses[by]; known {
		return w
	}
	return Words{"the end of a pause or an outage", "To see what has happened", "CLUSTER EVENTS COUNT 10"}
}

func (d Delay) explainCPU(node string) Words {
	share := fmt.Sprintf("%s of the last %d s", round(d.Covered), Window/time.Second)
	if d.By.Name == Quota {
		return Words{node + " is short of CPU time: its CPU quota has stopped it for " + share + ", " + round(d.Mean) + " at a time",
			"Raise or remove the CPU limit of its container or service.", ""}
	}
	return Words{node + " is short of CPU time: it stood still for at least " + share + ", once for " + round(d.Longest) + " or more" + d.Load.describe(),
		"Look for other busy processes on its machine, for swapping, and for an overloaded hypervisor. If the node itself uses all cores, add cores or shards.", ""}
}

// round returns a duration as "180 ms" or "1.2 s".
func round(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}

func count(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}
