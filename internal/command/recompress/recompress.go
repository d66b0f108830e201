// Package recompress compresses existing strings in the background: all of them when string-compression is
// switched on, and later those that were written before their database had a dictionary that suits them.
// It has useless dictionaries retired, and moves their values to others. It also reports on compression in INFO.
// With or without compression, it repacks the keys that commands have left larger than a load would, and the same walk
// compresses the records of idle keys.
//
// Read walk.go and recompress.go, then squeeze.go for data that does not fit, load.go for how a load waits, repack.go and idle.go.
package recompress

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/data/compress"
	"github.com/skeindb/skein/internal/data/store"
)

// Converter walks the databases whose strings can be made smaller.
type Converter struct {
	walker
	memory  func() Memory
	squeeze squeeze
	wake    chan struct{}
	idle    chan bool // between walks, Run offers whether it has no more work

	switchedOn atomic.Bool // since the last walk began
	walking    atomic.Bool
}

// New returns a Converter. Its owner calls Run once and Tick regularly. Converting leaves holes in the heap,
// so it waits while holey reports that they endanger a memory limit.
func New(e *engine.Engine, memory func() Memory, holey func() bool) *Converter {
	return &Converter{walker: walker{engine: e, holey: holey}, memory: memory, wake: make(chan struct{}, 1), idle: make(chan bool)}
}

// SetEnabled applies the setting. One goroutine at a time may call it.
func (v *Converter) SetEnabled(on bool) {
	st := v.engine.Store
	was := st.CompressesStrings()
	st.SetCompression(on)
	if on != was {
		v.switchedOn.Store(on)
		v.rouse()
	}
}

// Tick makes the converter check whether it has work. It does not block.
func (v *Converter) Tick() {
	v.engine.Store.UpdateDictionaries()
	if v.engine.Store.Strings.Enabled() {
		v.measure()
		v.rouse()
	}
}

func (v *Converter) rouse() {
	if !v.engine.Store.Strings.Enabled() {
		return
	}
	select {
	case v.wake <- struct{}{}:
	default:
	}
}

// Run converts until ctx ends.
func (v *Converter) Run(ctx context.Context) {
	const tidyEvery = 5 * time.Second // long enough for a new dictionary to get values
	revisits := v.engine.Store.Strings.Revisits()
	for tidied := time.Now(); ; {
		select {
		case <-ctx.Done():
			return
		case <-v.wake:
		case <-revisits:
		case v.idle <- len(v.wake)+len(revisits) == 0:
			continue
		}

		if time.Since(tidied) >= tidyEvery && !v.arriving() {
			v.tidy()
			tidied = time.Now()
		}
		v.convert(ctx)
		v.squeezeIfDue(ctx)
	}
}

// tidy retires the dictionaries that are not worth their memory, or their place.
func (v *Converter) tidy() {
	st := v.engine.Store
	for _, db := range st.AllDBs() {
		db.Compressor().Tidy()
	}
	if !v.engine.Gates.Closed(gate.OOM) {
		st.Strings.MakeRoom()
	}
}

func (v *Converter) convert(ctx context.Context) {
	all := v.switchedOn.Load()
	v.walking.Store(all)
	defer v.walking.Store(false)
	if all {
		v.switchedOn.Store(false)
	}
	for _, db := range v.engine.Store.AllDBs() {
		if db.Empty() && !v.arriving() {
			db.Compressor().Reset() // the last key is gone, and so should be the pieces of its value
			continue
		}

		which := db.Compressor().TakeRevisit()
		if all {
			which = compress.AllValues
		}
		if which != compress.NoValues {
			v.walking.Store(true)
			v.walk(ctx, db, which)
		}
	}
}

// walk converts the strings and compressed records of a database.
func (v *Converter) walk(ctx context.Context, db *store.DB, which compress.Revisit) {
	st := v.engine.Store
	defer v.restedAt.Store(nil)
	var storedBytes, freedBytes int64
	dictionaryBytes := st.Strings.Stats().Memory
	visit := func(o *store.Obj) (work int) {
		before := o.StoredLen()
		work = o.Recompress(which)
		if o.CompressedForm() != nil {
			storedBytes += int64(before)
			freedBytes += int64(before - o.StoredLen())
		}
		return work
	}
	v.visitAll(ctx, db, job{visit: visit, wanted: st.Strings.Enabled, urgent: v.urgent})

	if which == compress.AllValues {
		db.Compressor().Walked(storedBytes, freedBytes-max(st.Strings.Stats().Memory-dictionaryBytes, 0))
	}
}

// urgent reports whether the memory that a walk frees is needed now, or will be when the data has arrived.
func (v *Converter) urgent() bool {
	return v.engine.Gates.Closed(gate.OOM) || v.arriving()
}

// arriving reports whether dictionaries may be here ahead of their values.
func (v *Converter) arriving() bool {
	return v.engine.Gates.Closed(gate.Loading) || v.engine.Store.SlotsMoving()
}

// Collect implements stats.Source.
func (v *Converter) Collect(s *stats.Set) {
	if !s.Begin(stats.Memory) {
		return
	}
	st, set := v.engine.Store, v.engine.Store.Strings
	converting := v.switchedOn.Load() || v.walking.Load() || v.squeeze.pending() || len(set.Revisits()) > 0
	now, records := set.Stats(), st.IdleStats()
	now.Values, now.Saved = max(now.Values-records.Values, 0), max(now.Saved-records.Saved, 0)
	s.Gauge("string_compression_enabled", stats.Flag(st.CompressesStrings()), "Whether new string values are compressed.")
	s.Gauge("string_compression_converting", stats.Flag(converting), "Whether existing string values are being compressed in the background.")
	s.Gauge("string_compression_values", stats.Int(now.Values), "String values that are compressed.")
	s.Gauge("string_compression_saved_bytes", stats.Bytes(now.Saved), "How much more memory the compressed values would take without compression.")
	s.Gauge("string_compression_dictionaries", stats.Int(now.Dictionaries), "Compression dictionaries of all databases.")
	s.Gauge("string_compression_dictionary_bytes", stats.Bytes(now.Memory), "Memory of compression dictionaries, their indexes and samples.")
}
