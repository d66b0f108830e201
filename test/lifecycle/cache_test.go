package lifecycle

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

const (
	cacheClients = 3
	shortTTL     = 50 * time.Millisecond
	clockSlack   = 5 * time.Millisecond // servers round times to milliseconds
)

// cache sets, reads and deletes keys with TTLs, in all shards. Invariant: a read returns the last
// value that was written, unless it has expired or may have been evicted.
type cache struct {
	entries [cacheClients][16]entry // each client has its own keys
}

type entry struct {
	key      string
	possible []version // the last acknowledged write, and the uncertain ones since
}

// A version is a value, which exists at least until kept and at most until gone. The zero version is
// a missing key.
type version struct {
	value      string
	kept, gone time.Time
}

func newCache(tag string) application {
	w := &cache{}
	for c := range w.entries {
		for i := range w.entries[c] {
			w.entries[c][i] = entry{fmt.Sprintf("%scache:%d:%d", []string{tag, ""}[i%2], c, i), []version{{}}}
		}
	}
	return w
}

func (w *cache) step(c *client) error {
	own := &w.entries[c.index]
	e := &own[c.rand.IntN(len(own))]
	switch c.rand.IntN(8) {
	case 0:
		e.record(c.do(e.key, command{"DEL", e.key}), version{})
	case 1:
		e.set(c, shortTTL)
	case 2, 3:
		e.set(c, time.Hour)
	default:
		// Only primaries answer GETEX. A node that has just become a replica may answer GET with an old value.
		if r := c.do(e.key, command{"GETEX", e.key}); r.failure == "" {
			return e.judge(string(r.Str), r.sent, r.answered)
		}
	}
	return nil
}

func (e *entry) set(c *client, ttl time.Duration) {
	v := version{value: strings.Repeat(fmt.Sprintf("%016x", c.rand.Uint64()), 1+c.rand.IntN(100))}
	end := time.Now().Add(ttl)
	if v.gone = end.Add(clockSlack); !c.traffic.evicts {
		v.kept = end.Add(-clockSlack)
	}
	e.record(c.do(e.key, command{"SET", e.key, v.value, "PXAT", fmt.Sprint(end.UnixMilli())}), v)
}

func (e *entry) record(r result, v version) {
	switch r.outcome {
	case acknowledged:
		e.possible = []version{v}
	case uncertain:
		e.possible = append(e.possible, v)
	}
}

func (e *entry) judge(got string, sent, answered time.Time) error {
	if slices.ContainsFunc(e.possible, func(v version) bool {
		return got == "" && answered.After(v.kept) || got == v.value && sent.Before(v.gone)
	}) {
		return nil
	}
	v := e.possible[0]
	return fmt.Errorf("%s is %.16q at %s, want %.16q until %s, or one of %d uncertain writes",
		e.key, got, sent.Format(time.StampMilli), v.value, v.gone.Format(time.StampMilli), len(e.possible)-1)
}

func (w *cache) check(read reader) error {
	for _, own := range w.entries {
		for _, e := range own {
			sent := time.Now()
			got := read("GET", e.key)
			if err := e.judge(string(got.Str), sent, time.Now()); err != nil {
				return err
			}
		}
	}
	return nil
}
