package observe

import "github.com/skeindb/skein/internal/data/mem"

// usage says where the node's memory is used. data is exactly what mem has allocated. used
// is data and the buffers of clients, replicas and logs, which are on Go's heap.
type usage struct {
	used, peak, startup int64
	data                int64 // part of used
	held, retained      int64 // of the off-heap region
	index               int64 // part of data
	overhead, dataset   int64
	processMemory
	buffers Buffers
	clients clientMemory
}

func (ob *Observer) usage() (u usage) {
	s := ob.o.Heap.Stats()
	u.buffers = ob.buffers()
	u.used, u.data, u.held, u.retained = ob.used(u.buffers), s.Used, s.Held, s.Retained
	u.peak = ob.notePeak(u.used)
	u.startup = min(ob.baseline, u.used)
	u.processMemory = ob.processMemory.get(readProcessMemory)
	u.index = s.ByPurpose[mem.Index]
	u.overhead = min(u.startup+u.index+u.used-u.data, u.used)
	u.dataset = u.used - u.overhead
	if u.clients = ob.clientMemory(); u.clients.Replicas > 0 { // else it is the rest of a block
		u.clients.replicaBytes += u.buffers.Replicas
	}
	return u
}
