package rdb

import (
	"fmt"

	"github.com/skeindb/skein/internal/data/store"
)

// Survey reads a whole RDB from r, skipping the contents of values, and returns the error
// for which Load would refuse to put it into st: an unknown version, type or database, module data, a
// wrong checksum, or a missing end. Call it before giving up data for that of the file.
// It returns the number of keys that it has seen.
func Survey(r *Reader, st *store.Store, o *LoadOptions) (keys int, err error) {
	r.AnyVersion, r.DropKeyMeta, r.s.types = o.AnyVersion, o.SkipModules, st.Types
	dbs := st.MaxDBs()
	for n := 0; ; n++ {
		event, err := r.Next()
		if err != nil {
			return keys, err
		}
		switch event {
		case EventEnd:
			return keys, nil
		case EventDB:
			if r.DB() >= dbs {
				return keys, tooManyDBs(r, dbs)
			}
		case EventAux, EventModuleAux:
			if _, err := o.takeAux(r, event); err != nil {
				return keys, err
			}
		case EventKey:
			keys++
			if v := r.Value(); v.Kind() == KindModule && !o.SkipModules && v.codec(st.Types) == nil {
				if v.skip(); v.Err() != nil { // the data begins with the module's id
					return keys, v.Err()
				}
				return keys, valueRefused(v, r.Key())
			}
		}
		if n%betweenKeys == 0 && o.Between != nil {
			if err := o.Between(&LoadStats{Bytes: r.Offset()}); err != nil {
				return keys, err
			}
		}
	}
}

func tooManyDBs(r *Reader, dbs int) error {
	return fmt.Errorf("rdb: offset %d: the file uses database %d, but only %d are configured", r.Offset(), r.DB(), dbs)
}
