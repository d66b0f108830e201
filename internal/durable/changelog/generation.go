package changelog

import (
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"time"
)

// A replication ID that Skein makes contains a generation, by which two histories of a shard can
// be ordered even if neither continues the other directly. It consists of the primary's
// configEpoch, so that the histories of a deposed primary rank below those of its successor, and of the Unix
// time in milliseconds at which the history began. Neither part falls from one history to the
// next. To other programs the ID is 40 random hexadecimal digits, so it passes unchanged through
// their files and replicas. The checksum tells it from IDs that they have made.
//
//	| epoch (20 bits), time (44 bits) | random | CRC-32 (IEEE) of bytes 0 to 15 |   big endian
//	0                                 8        16                               20

const (
	timeBits = 44
	maxTime  = 1<<timeBits - 1
	maxEpoch = 1<<(64-timeBits) - 1 // beyond it, the time alone decides
)

func generationTime(t time.Time) uint64 { return uint64(min(max(t.UnixMilli(), 0), maxTime)) }

// idOfGeneration returns a new replication ID; generation 0 stands for an unknown one.
func idOfGeneration(generation uint64) string {
	id := NewID()
	if generation == 0 {
		return id
	}
	b, _ := hex.DecodeString(id)
	binary.BigEndian.PutUint64(b, generation)
	binary.BigEndian.PutUint32(b[16:], crc32.ChecksumIEEE(b[:16]))
	return hex.EncodeToString(b)
}

// Generation returns the generation in a replication ID, or 0 if it has none.
func Generation(id string) uint64 {
	b, err := hex.DecodeString(id)
	if err != nil || len(b) != 20 || binary.BigEndian.Uint32(b[16:]) != crc32.ChecksumIEEE(b[:16]) {
		return 0
	}
	return binary.BigEndian.Uint64(b)
}

// nextID returns the ID for a history that follows the present one. The caller holds mu.
func (l *Log) nextID() string {
	generation := Generation(l.id)
	if !l.recovering {
		epoch := max(generation>>timeBits, min(l.epoch, maxEpoch))
		generation = epoch<<timeBits | min(max(generation&maxTime+1, generationTime(l.now())), maxTime)
	}
	return idOfGeneration(generation)
}

// SetEpoch sets the configEpoch for the histories that this node begins as a primary.
func (l *Log) SetEpoch(epoch uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epoch = epoch
}

// BeginRecovery refuses replicas until EndRecovery. New histories keep the generation of the
// loaded data meanwhile, so that files written in that time do not pass for newer than they are.
// Call it before the data is loaded.
func (l *Log) BeginRecovery() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.id, l.recovering = idOfGeneration(0), true
}

// SetDataTime gives loaded data that has no position the generation of the time at which it was
// saved. Call it between BeginRecovery and EndRecovery.
func (l *Log) SetDataTime(saved time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.id = idOfGeneration(generationTime(saved))
}

// RaiseGeneration makes the loaded data count as no older than a generation. Call it between BeginRecovery and EndRecovery.
func (l *Log) RaiseGeneration(generation uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if Generation(l.id) >= generation {
		return
	}

	id := idOfGeneration(generation)
	if l.idle.to.ID == l.id {
		l.idle.to.ID = id
	}
	l.id = id
}

// EndRecovery lets replicas synchronize. A primary starts a new generation: no replica knows its
// ID yet, so the ID is simply replaced. Later calls do nothing.
func (l *Log) EndRecovery() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.recovering {
		return
	}
	if l.recovering = false; !l.following {
		l.id = l.nextID()
		l.moved()
	}
}

// InRecovery reports whether the node is between BeginRecovery and EndRecovery.
func (l *Log) InRecovery() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.recovering
}

// LastChange returns the present history, and the offset at which the data last changed.
func (l *Log) LastChange() (h History, changed int64) {
	h = l.History()
	return h, max(h.Next-1-l.quiet.Load(), 0)
}

// KeepAliveBytes returns how many bytes at the end of a replica's stream change no data.
func (l *Log) KeepAliveBytes() int64 { return l.quiet.Load() }

// SetKeepAliveBytes sets what KeepAliveBytes returns.
func (l *Log) SetKeepAliveBytes(n int64) { l.quiet.Store(n) }
