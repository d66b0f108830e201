package health

import (
	"cmp"
	"fmt"

	"github.com/skeindb/skein/internal/tools/terminal"
)

const (
	compressionField     = "string_compression_enabled"
	idleCompressionField = "idle_compression_enabled"
)

// Compresses reports whether the node has string-compression switched on.
func (n *Node) Compresses() bool { return n.info[compressionField] == "1" }

// CanCompress reports whether the node has that setting.
func (n *Node) CanCompress() bool { return n.info[compressionField] != "" }

// StringsSaved returns the bytes that string-compression saves on the node.
func (n *Node) StringsSaved() int64 { return number(n.info["string_compression_saved_bytes"]) }

// CompressesIdle reports whether the node has compress-idle-after switched on.
func (n *Node) CompressesIdle() bool { return n.info[idleCompressionField] == "1" }

// CanCompressIdle reports whether the node has that setting.
func (n *Node) CanCompressIdle() bool { return n.info[idleCompressionField] != "" }

// IdleSaved returns the bytes that compress-idle-after saves on the node.
func (n *Node) IdleSaved() int64 { return number(n.info["idle_compression_saved_bytes"]) }

// Expansion returns how many more bytes the node's data takes when a node with the settings of other loads it.
func (n *Node) Expansion(other *Node) (bytes int64) {
	for _, s := range compressionSettings {
		if !s.on(other) {
			bytes += s.saved(n)
		}
	}
	return bytes
}

// compressionSetting is one of the settings that compress values in memory.
type compressionSetting struct {
	name       string
	on, exists func(*Node) bool
	saved      func(*Node) int64
	value      func(like *Node) string // that switches it on
}

var compressionSettings = []compressionSetting{
	{"string-compression", (*Node).Compresses, (*Node).CanCompress, (*Node).StringsSaved, func(*Node) string { return "yes" }},
	{"compress-idle-after", (*Node).CompressesIdle, (*Node).CanCompressIdle, (*Node).IdleSaved, idleAfter},
}

// idleAfter returns a node's compress-idle-after or, if that is off, the value that the guide begins with.
func idleAfter(n *Node) string {
	return fmt.Sprint(cmp.Or(number(n.info["idle_compression_after_seconds"]), 300))
}

// compression reports a replica that differs from its primary in a setting for compression.
func (e *examination) compression(replica *Node) {
	primary := e.p.ByID(replica.Primary)
	if primary == nil || primary.Memory == 0 || replica.Memory == 0 || !primary.Up || !replica.Up {
		return
	}
	for _, s := range compressionSettings {
		if s.on(primary) != s.on(replica) {
			e.unequalCompression(s, primary, replica)
		}
	}
}

func (e *examination) unequalCompression(s compressionSetting, primary, replica *Node) {
	with, without := primary, replica
	if s.on(replica) {
		with, without = replica, primary
	}
	text := fmt.Sprintf("%s has %s switched on, but %s in the same shard does not", with.Addr, s.name, without.Addr)
	level := remark
	if need, limit := with.CountedMemory()+with.Expansion(without), without.MemoryLimit(); limit > 0 && need > limit && without == replica {
		level = atRisk
		text += fmt.Sprintf(". Uncompressed, the data takes about %s, and that node's limit is %s", terminal.Size(need), terminal.Size(limit))
	}
	if !s.exists(without) {
		e.add(level, without, text, "That server cannot compress. Give it enough memory for the uncompressed data, or upgrade it.", "")
		return
	}
	e.add(level, without, text, "To make the data fit on both nodes", e.cli(without, "CONFIG SET "+s.name+" "+s.value(with)))
}

// switchedOff reports a node whose data fits only because it was compressed earlier.
func (e *examination) switchedOff(n *Node) {
	need, limit := n.CountedMemory()+n.Expansion(n), n.MemoryLimit()
	for _, s := range compressionSettings {
		if s.on(n) || limit == 0 || s.saved(n) < limit/100 || need <= limit {
			continue
		}
		e.add(atRisk, n, fmt.Sprintf("%s has %s switched off, so after a restart its data would take about %s, and its limit is %s",
			n.title(), s.name, terminal.Size(need), terminal.Size(limit)), "Raise the limit. To compress again instead", e.cli(n, "CONFIG SET "+s.name+" "+s.value(n)))
	}
}

// compressedInUse reports a node that has no room to keep the keys that are in use plain.
func (e *examination) compressedInUse(n *Node) {
	if n.info["idle_compression_short_of_memory"] != "1" {
		return
	}
	e.add(remark, n, fmt.Sprintf("%s is short of memory, so it keeps keys compressed that are not idle. Their reads and writes take several times the CPU time", n.title()),
		"Raise its memory limit until a tenth of it stays free, or add a shard.", "")
}
