package feed

import (
	"slices"

	"github.com/skeindb/skein/internal/base/compat"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/rdb"
)

// dialect is the form in which a replica needs a snapshot.
type dialect struct {
	valkey   bool // hashes with fields that expire, and slots that are being imported, as Valkey 9 has them
	backlens ds.Backlens
}

// product is what a handshake has shown about a replica that its version does not.
type product uint8

const (
	_ product = iota // unknown
	// Skein sends a version of Valkey too. But only Skein sends it beside Redis's capability or one of its own, or
	// as a command by itself on the second connection of a full sync.
	skeinProduct
	// Redis sends no version. Since 8.8 it asks for a snapshot without a checksum, if it loads without a disk.
	redis88Product
)

// skeinCapaPrefix begins the capabilities that only Skein has.
const skeinCapaPrefix = "skein-"

// dialectLocked returns what p reads. The caller holds r.mu.
func (p *peer) dialectLocked() dialect {
	d := dialect{valkey: p.version >= readsValkey9}
	isValkey := p.product != skeinProduct && p.offers&redisWay == 0
	if p.product == redis88Product || (isValkey && p.version >= compat.ShortBacklensValkey) {
		d.backlens = ds.ShortBacklens
	}
	return d
}

// readsLocked returns the newest version of Redis's format whose data p is sure to hold, as compat.RDBVersionOf does
// from INFO. The caller holds r.mu.
func (p *peer) readsLocked() int {
	switch {
	case p.readsRDB17:
		return rdb.NoEvictVersion
	case p.product == skeinProduct, p.product == redis88Product:
		return 14
	case p.offers&redisWay != 0, p.version >= readsValkey9:
		return rdb.TypeHashTTL.MinVersion()
	}
	return rdb.DefaultVersion
}

// hasShortBacklensReader reports whether a replica needs short backlens, or is a Redis 8 that has not shown its release.
func (r *Replicas) hasShortBacklensReader() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.peers, func(p *peer) bool {
		isRedis8 := p.offers&redisWay != 0 && p.version == 0
		return isRedis8 || p.dialectLocked().backlens == ds.ShortBacklens
	})
}

// dialect returns the dialect of the next snapshot, which is decided by the replica that has waited
// longest. all reports that those of Redis and Valkey do not differ now, since no hash has fields that
// expire and no slots are on their way here. The caller holds the global lock.
func (r *Replicas) dialect(imports []rdb.SlotImport) (d dialect, all bool) {
	all = len(imports) == 0
	for i := range r.e.Store.DBs() {
		all = all && r.e.Store.DB(i).HashesWithTTL() == 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var first *peer
	for _, p := range r.peers {
		if p.state == peerWaitStart && (first == nil || p.asked.Before(first.asked)) {
			first = p
		}
	}
	if first != nil {
		d = first.dialectLocked()
	}
	return d, all
}
