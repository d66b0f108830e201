package changelog

// Origin names the shard whose data the node has, or is "". Data files record it, so that a
// restarted replica can tell whether they are its shard's. The text means nothing to this layer.
func (l *Log) Origin() string {
	if o := l.origin.Load(); o != nil {
		return *o
	}
	return ""
}

// SetOrigin names the shard that the node belongs to. That becomes the Origin as soon as the node has
// the complete data of that shard.
func (l *Log) SetOrigin(origin string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.nextOrigin = origin
	l.takeOrigin()
}

// RestoreOrigin takes the origin that the loaded files record. A primary has set its own by then.
func (l *Log) RestoreOrigin(origin string) { l.origin.CompareAndSwap(nil, &origin) }

// takeOrigin is called when the data may have become complete. The caller holds mu.
func (l *Log) takeOrigin() {
	if next := l.nextOrigin; l.synced && l.whole && next != "" {
		l.origin.Store(&next)
	}
}
