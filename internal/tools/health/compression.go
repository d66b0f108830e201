package health

import (
	"fmt"

	"github.com/skeindb/skein/internal/tools/terminal"
)

const compressionField = "string_compression_enabled"

// Compresses reports whether the node has string-compression switched on.
func (n *Node) Compresses() bool { return n.info[compressionField] == "1" }

// CanCompress reports whether the node has that setting.
func (n *Node) CanCompress() bool { return n.info[compressionField] != "" }

// compression reports a replica that differs from its primary in string-compression.
func (e *examination) compression(replica *Node) {
	primary := e.p.ByID(replica.Primary)
	if primary == nil || primary.Memory == 0 || replica.Memory == 0 || !primary.Up || !replica.Up || primary.Compresses() == replica.Compresses() {
		return
	}
	with, without := primary, replica
	if replica.Compresses() {
		with, without = replica, primary
	}
	text := fmt.Sprintf("%s has string-compression switched on, but %s in the same shard does not", with.Addr, without.Addr)
	level := remark
	if need, limit := with.CountedMemory()+with.Saved, without.MemoryLimit(); limit > 0 && need > limit && without == replica {
		level = atRisk
		text += fmt.Sprintf(". Uncompressed, the data takes about %s, and that node's limit is %s", terminal.Size(need), terminal.Size(limit))
	}
	if !without.CanCompress() {
		e.add(level, without, text, "That server cannot compress. Give it enough memory for the uncompressed data, or upgrade it.", "")
		return
	}
	e.add(level, without, text, "To make the data fit on both nodes", e.cli(without, "CONFIG SET string-compression yes"))
}

// switchedOff reports a node whose data fits only because it was compressed earlier.
func (e *examination) switchedOff(n *Node) {
	need, limit := n.CountedMemory()+n.Saved, n.MemoryLimit()
	if n.Compresses() || limit == 0 || n.Saved < limit/100 || need <= limit {
		return
	}
	e.add(atRisk, n, fmt.Sprintf("%s has string-compression switched off, so after a restart its data would take about %s, and its limit is %s",
		n.title(), terminal.Size(need), terminal.Size(limit)), "Raise the limit. To compress again instead", e.cli(n, "CONFIG SET string-compression yes"))
}
