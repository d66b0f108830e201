package aside

import (
	"context"

	"github.com/skeindb/skein/internal/base/disk"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
)

// keys returns the number of keys in memory. It takes no locks.
func (k *Keeper) keys() (n int) {
	st := k.o.Data.Engine.Store
	for i := range st.DBs() {
		n += st.DB(i).Keys()
	}
	return n
}

// allExpired reports whether every key in memory has expired. A replica keeps such keys until its primary
// deletes them. The caller holds no slot locks.
func (k *Keeper) allExpired(ctx context.Context) bool {
	const keysPerStep = 100
	st, now, live := k.o.Data.Engine.Store, k.o.Data.Engine.Now(), false
	visit := func(o *store.Obj) { live = live || !o.Expired(now) }
	giveUp := func() bool { return ctx.Err() != nil }
	for i := range st.DBs() {
		db := st.DB(i)
		if db.Keys() > db.Expiring() {
			return false
		}
		for cursor, more := uint64(0), db.Keys() > 0; more; more = cursor != 0 {
			var ok bool
			if cursor, ok = db.ScanUnless(cursor, keysPerStep, false, giveUp, visit); !ok || live {
				return false
			}
		}
	}
	return true
}

// surveyRDB reads the RDB file. The result's Keys leaves out those that have expired.
func (k *Keeper) surveyRDB() (file rdb.LoadStats, readable bool) {
	f, err := disk.Open(k.o.FS, k.rdbPath())
	if err != nil {
		return file, false
	}
	defer f.Close()
	e := k.o.Data.Engine
	file, err = rdb.Survey(rdb.NewReader(f), e.Store, &rdb.LoadOptions{Indexes: k.o.Data.Indexes.Check, DropExpired: true, NowMs: e.Now()})
	return file, err == nil
}
