package inspect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/types"
)

// readFiles counts the keys of a backup or of plain files. It measures each by building it in a
// store that is otherwise empty.
func (t *tally) readFiles(ctx context.Context, paths []string, to archive.Time, o archive.Options, pattern string) error {
	src, err := dataset.Open(ctx, paths, to, o)
	if err != nil {
		return err
	}
	defer src.Close()
	heap, err := mem.New(mem.Options{Shards: 1, SmallPages: true, Unwatched: true})
	if err != nil {
		return err
	}
	defer heap.Close()
	s := &scale{store: store.New(heap, types.Table(), 1)}
	defer s.store.Close()
	s.store.LockGlobal()
	defer s.store.UnlockGlobal()

	t.source = src.Name
	t.warn(src.Warnings...)
	now := archive.TimeOf(time.Now())
	for _, p := range src.Parts {
		s.values.Limits = store.DefaultLimits()
		s.values.Limits.Valkey = p.Dialect == archive.Valkey
		err := p.Scan(ctx, pattern, func(k *dataset.Key) error {
			e := entry{name: k.Name, db: k.DB, expires: k.ExpireAtMs != 0, ttlMs: k.ExpireAtMs - int64(cmp.Or(p.Time, now))/int64(time.Millisecond)}
			switch err := s.measure(k, &e); {
			case errors.Is(err, rdb.ErrEmpty): // a server leaves it out too
				return nil
			case errors.Is(err, rdb.ErrModule):
				e.kind, e.bytes = "module", int64(len(k.Name)+len(k.Body))
				t.warn("values of modules that Skein lacks are counted with their size in the file")
			case err != nil:
				return fmt.Errorf("key %.100q: %w", k.Name, err)
			}
			t.add(e)
			return nil
		})
		if err != nil {
			return err
		}
		t.warn(p.Warnings...)
	}
	return nil
}

// scale measures one key at a time.
type scale struct {
	store   *store.Store
	values  rdb.Payloads
	payload []byte
	obj     store.Obj
}

// measure fills in the type and the size of a key.
func (s *scale) measure(k *dataset.Key, e *entry) error {
	s.payload = rdb.AppendPayload(s.payload[:0], k.Type, k.Body)
	v, err := s.values.Open(s.payload, s.store.Types)
	if err == nil {
		err = s.values.Build(v, s.store, store.StripeOf(0))
	}
	if err != nil {
		return err
	}
	db := s.store.DB(0)
	s.values.Create(db, 0, store.Hash(k.Name), k.Name, k.ExpireAtMs, 0, &s.obj)
	e.kind, e.bytes = s.obj.TypeInfo().Name, int64(s.obj.MemUsed())
	db.DeleteIn(&s.obj, false)
	return nil
}
