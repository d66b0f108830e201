package rdb_test

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/types"
)

// salvageSample returns a file with strings and sets in two databases, and the end of each key in it.
func salvageSample(keys int) (file []byte, ends []int) {
	var out bytes.Buffer
	w := rdb.NewWriter(&out, rdb.WriterOptions{Checksum: true})
	w.Info(&rdb.Info{Repl: &rdb.ReplInfo{ID: "history"}})
	for i := range keys {
		if i%(keys/2) == 0 {
			w.SelectDB(i/(keys/2), uint64(keys/2), 0)
		}
		k := rdb.Key{Name: fmt.Appendf(nil, "key:%d", i), IdleSec: rdb.NoIdle, Freq: rdb.NoFreq}
		t, body := rdb.TypeString, rdb.AppendString(nil, bytes.Repeat(fmt.Append(nil, "value", i), 1+i%9), true)
		if i%3 == 0 {
			k.ExpireAtMs = 4e12 + int64(i)
		} else if i%5 == 0 {
			t, body = rdb.TypeSet, rdb.AppendString(append(rdb.AppendLen(nil, 2), body...), []byte("member"), false)
		}
		w.Key(&k, t, body)
		w.Flush()
		ends = append(ends, out.Len())
	}
	w.Close()
	return out.Bytes(), ends
}

// recordsOf returns the keys of a valid file, each with its expiry and value.
func recordsOf(t *testing.T, file []byte) map[string]bool {
	records := map[string]bool{}
	for r := rdb.NewTypedReader(bytes.NewReader(file), types.Table()); ; {
		switch event, err := r.Next(); {
		case err != nil:
			t.Fatal(err)
		case event == rdb.EventEnd:
			return records
		case event == rdb.EventKey:
			body, _ := r.Body()
			records[fmt.Sprintf("%d %q %d %q", r.DB(), r.Key().Name, r.Key().ExpireAtMs, body)] = true
		}
	}
}

func TestSalvage(t *testing.T) {
	const keys = 400
	file, ends := salvageSample(keys)
	all := recordsOf(t, file)
	check := func(what string, damaged []byte, least int) {
		t.Helper()
		var out, report bytes.Buffer
		n, _, err := rdb.Salvage(&out, damaged, types.Table(), &report)
		got := recordsOf(t, out.Bytes())
		if err != nil || n != len(got) || n < least || bytes.Contains(out.Bytes(), []byte("history")) {
			t.Errorf("%s: %d keys, reported as %d, want at least %d; %v\n%s", what, len(got), n, least, err, &report)
		}
		for record := range got {
			if !all[record] {
				t.Errorf("%s: the file never had %s\n%s", what, record, &report)
			}
		}
	}
	overwritten := func(at int, with []byte) []byte {
		damaged := bytes.Clone(file)
		copy(damaged[at:], with)
		return damaged
	}
	check("sound", file, keys)
	check("checksum", overwritten(len(file)-4, []byte("oops")), keys)
	check("header", overwritten(0, []byte("oops")), keys)
	check("cut between keys", file[:ends[99]], 100)
	check("cut inside a key", file[:ends[99]+5], 100)
	check("type", overwritten(ends[99], []byte{99}), keys-3)
	check("end mark", overwritten(ends[99], []byte{0xff}), keys-3)
	rnd := rand.New(rand.NewPCG(1, 1))
	for i := range 40 {
		block := make([]byte, 100+rnd.IntN(200))
		for j := range block {
			block[j] = byte(rnd.Uint32()) * byte(i%2)
		}
		at := ends[i%2*keys/2] + rnd.IntN(ends[keys/2-30]-ends[0])
		check(fmt.Sprintf("%d bytes at %d", len(block), at), overwritten(at, block), keys-25)
	}
}

// FuzzSalvage checks that whatever is written is a valid file.
func FuzzSalvage(f *testing.F) {
	file, ends := salvageSample(30)
	f.Add(file)
	f.Add(append(file[:ends[5]+3:ends[5]+3], file[ends[8]:]...))
	f.Fuzz(func(t *testing.T, data []byte) {
		var out bytes.Buffer
		keys, _, err := rdb.Salvage(&out, data, types.Table(), io.Discard)
		if err != nil {
			return
		}
		if report, err := rdb.Check(&out, types.Table(), "", 0, io.Discard); err != nil || report.Keys != keys {
			t.Errorf("%d keys of %d, %v", report.Keys, keys, err)
		}
	})
}
