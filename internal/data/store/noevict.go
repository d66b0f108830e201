package store

// A key that BLESS has marked is never evicted. The mark belongs to the record, so it outlasts a new value and follows MoveTo.
const flagNoEvict = 1 << 3

// NoEvictRDBVersion is the oldest version of Redis's format that can hold the mark.
const NoEvictRDBVersion = 17

// NoEvict reports whether the key has the mark.
func (o *Obj) NoEvict() bool { return o.rec[offFlags]&flagNoEvict != 0 }

// SetNoEvict sets or clears the mark. The caller has created the key, or has called DB.WriteKey.
func (o *Obj) SetNoEvict(on bool) {
	if on == o.NoEvict() {
		return
	}
	o.countNoEvict(-1)
	o.rec[offFlags] ^= flagNoEvict
	o.countNoEvict(1)
}

func (o *Obj) countNoEvict(n int64) {
	if o.NoEvict() {
		o.db.noEvict.Add(n)
	}
}

// NoEvictKeys returns the number of keys with the mark, without locks.
func (db *DB) NoEvictKeys() int { return int(db.noEvict.Load()) }

// NoEvictKeys returns that number for all databases.
func (st *Store) NoEvictKeys() (n int) {
	for i := range st.DBs() {
		n += st.DB(i).NoEvictKeys()
	}
	return n
}
