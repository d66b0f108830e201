package rdb

import (
	"fmt"

	"github.com/skeindb/skein/internal/data/store"
)

// Survey reads a whole RDB from r, skipping the contents of values, and returns the error
// for which Load would refuse to put it into st: an unknown version, type or database, module data, a
// wrong checksum, or a missing end. Call it before giving up data for that of the file.
// It sets Keys, Expired and Info in its result. Info.Repl has no ID if the file records no position.
func Survey(r *Reader, st *store.Store, o *LoadOptions) (s LoadStats, err error) {
	s.Info.Repl = &ReplInfo{DB: -1, Offset: -1}
	r.AnyVersion, r.DropKeyMeta, r.s.types = o.AnyVersion, o.SkipModules, st.Types
	dbs := st.MaxDBs()
	for n := 0; ; n++ {
		event, err := r.Next()
		if err != nil {
			return s, err
		}
		switch event {
		case EventEnd:
			return s, nil
		case EventDB:
			if r.DB() >= dbs {
				return s, tooManyDBs(r, dbs)
			}
		case EventAux, EventModuleAux:
			if event == EventAux {
				s.Info.set(r.Aux())
			}
			if _, err := o.takeAux(r, event); err != nil {
				return s, err
			}
		case EventKey:
			if o.drops(r.Key().ExpireAtMs) {
				s.Expired++
			} else {
				s.Keys++
			}
			if v := r.Value(); v.Kind() == KindModule && !o.SkipModules && v.codec(st.Types) == nil {
				if v.skip(); v.Err() != nil { // the data begins with the module's id
					return s, v.Err()
				}
				return s, valueRefused(v, r.Key())
			}
		}
		if n%betweenKeys == 0 && o.Between != nil {
			if err := o.Between(&LoadStats{Bytes: r.Offset()}); err != nil {
				return s, err
			}
		}
	}
}

func tooManyDBs(r *Reader, dbs int) error {
	return fmt.Errorf("rdb: offset %d: the file uses database %d, but only %d are configured", r.Offset(), r.DB(), dbs)
}
