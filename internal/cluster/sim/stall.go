package sim

// streamFault is why replication stands still at a node whose bus works.
type streamFault uint8

const (
	streamFlows    streamFault = iota
	streamUnsent               // its replicas get nothing, as behind a hanging disk or a blocked port
	streamBusy                 // it applies nothing, as during a long command
	streamStopping             // it applies nothing, because it is shutting down
)

// stall stops the replication from or to some nodes.
func (f *faults) stall() {
	fault := []streamFault{streamUnsent, streamUnsent, streamBusy}[f.w.rnd.IntN(3)]
	for _, n := range f.victims() {
		f.w.tracef(n, "replication stalls, busy: %v", fault == streamBusy)
		n.stream = fault
		f.lasting(func() { n.stream = streamFlows })
	}
}
