package memlimit

// The stream that replicas have yet to receive takes memory, by default up to 256 MB. In a container it
// counts against the room for data, and so it needs lower limits when that room is used.

// SetReplicaBuffers records the bytes of the stream that are kept only for replicas that lag.
func (l *Limiter) SetReplicaBuffers(bytes int64) { l.forReplicas.Store(bytes) }

// ReplicaLimits returns the lag at which a replica is cut off, given the configured one, and a lower lag
// within which writers are slowed to keep it. 0 means none.
func (l *Limiter) ReplicaLimits(configured, backlog int64) (hard, paced int64) {
	hard = l.OutputLimit(configured)
	limit, room := l.Cgroup()
	if limit == 0 {
		return hard, 0
	}
	free := room - l.heap.Booked()
	return lowerLimit(hard, backlog+max(free, room/4)), backlog + max(free, room/16)
}

// SyncBufferLimit lowers how much of the stream a replica may buffer while it loads a snapshot, which
// may need all the room.
func (l *Limiter) SyncBufferLimit(configured int64) int64 {
	_, room := l.Cgroup()
	return lowerLimit(configured, room/16)
}
