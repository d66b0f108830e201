package health

import (
	"fmt"

	"github.com/skeindb/skein/internal/tools/terminal"
)

// MaxDisk returns the node's maxdisk, or 0.
func (n *Node) MaxDisk() int64 { return number(n.info["maxdisk"]) }

// UsesDisk reports whether the node moves values to its disk when its memory is nearly full.
func (n *Node) UsesDisk() bool { return n.MaxDisk() > 0 && n.MemoryLimit() > 0 }

// DataSize returns CountedMemory with the values on the disk. MEMORY USAGE counts those too.
func (n *Node) DataSize() int64 { return n.CountedMemory() + number(n.info["disk_used_bytes"]) }

// DiskRoom returns by how much DataSize may exceed MemoryLimit. A sixteenth of the memory stays free when the file is full.
func (n *Node) DiskRoom() int64 {
	if !n.UsesDisk() {
		return 0
	}
	if n.info["disk_write_failing"] == "1" {
		return number(n.info["disk_used_bytes"])
	}
	capacity := number(n.info["disk_capacity_bytes"])
	return capacity - min(n.MemoryLimit()/16, capacity/2)
}

// KnowsMaxDisk reports whether the server has that directive, and with it MEMORY UNMOVABLE.
func (n *Node) KnowsMaxDisk() bool { return n.info["maxdisk"] != "" }

const (
	moreDiskAdvice    = "Delete keys, add a shard or, if the disks of its shard have the room, put this limit into their configuration files and"
	failingDiskAdvice = "Free space on the disk of its maxdisk-dir, or check that disk. Its log has the error."
)

func moreDisk(size int64) raise { return raise{"maxdisk", size * 3 / 2 &^ (megabyte - 1)} }

// diskNearlyFull reports a primary that will soon have no room on its disk.
func (e *examination) diskNearlyFull(n *Node) {
	used, limit := n.DataSize(), n.MemoryLimit()+n.DiskRoom()
	if !n.Replica && used > limit/10*9 && nothingToEvict(n.info) {
		e.add(atRisk, n, fmt.Sprintf("%s has used %d%% of its memory and maxdisk, and cannot evict keys", n.title(), 100*used/limit), moreDiskAdvice, e.raiseInShard(n, moreDisk(n.MaxDisk())))
	}
}

// valuesOnDisk reports what keeps maxdisk from working.
func (e *examination) valuesOnDisk(n *Node) {
	limit := n.MemoryLimit()
	switch {
	case n.info["disk_write_failing"] == "1":
		e.add(degraded, n, fmt.Sprintf("%s cannot write the file of maxdisk, so it will %s when its memory is full", n.title(), outcomeWhenFull(n)), failingDiskAdvice, "")
	case n.MaxDisk() > 0 && limit == 0:
		e.add(remark, n, n.title()+" has maxdisk but no memory limit, so no value moves to its disk", "Set its maxmemory.", "")
	case n.MaxDisk() == 0 && n.OnDisk > 0 && limit > 0 && n.DataSize() > limit:
		e.add(atRisk, n, fmt.Sprintf("%s has maxdisk switched off, so after a restart its data would take about %s, and its limit is %s",
			n.title(), terminal.Size(n.DataSize()), terminal.Size(limit)), "Raise the limit. To use the disk again instead", e.cli(n, moreDisk(2*n.OnDisk).command()))
	}
}

// lacksDisk reports a replica that has less room than a primary with maxdisk, and returns whether it has.
func (e *examination) lacksDisk(replica *Node) bool {
	primary := e.p.ByID(replica.Primary)
	if primary == nil || !primary.Up || !replica.Up || !primary.UsesDisk() || replica.Memory == 0 || replica.MaxDisk() >= primary.MaxDisk() {
		return false
	}

	level, text := remark, fmt.Sprintf("%s has a smaller maxdisk than its primary %s", replica.Addr, primary.Addr)
	if replica.MaxDisk() == 0 {
		text = fmt.Sprintf("%s has maxdisk, but its replica %s does not", primary.Addr, replica.Addr)
	}
	if limit := replica.MemoryLimit() + replica.DiskRoom(); limit > 0 && primary.DataSize() > limit {
		level = atRisk
		text += fmt.Sprintf(". The data takes about %s, and the replica has room for %s", terminal.Size(primary.DataSize()), terminal.Size(limit))
	}
	if !replica.KnowsMaxDisk() {
		e.add(level, replica, text, "That server cannot keep values on a disk. Give it enough memory for all the data, or upgrade it.", "")
	} else {
		e.add(level, replica, text, "To make the data fit on both nodes", e.cli(replica, fmt.Sprint("CONFIG SET maxdisk ", primary.MaxDisk())))
	}
	return level == atRisk
}
