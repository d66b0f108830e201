// Package cuckoo is the cuckoo filter of Redis 8: layers of buckets with one-byte fingerprints. Nothing in
// it depends on chance, so replicas stay equal. filter.go has its structure, and commands.go the commands.
package cuckoo

import (
	"bytes"
	"math"
	"math/bits"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
	"github.com/skeindb/skein/internal/types/prob"
)

// TypeID is the number of the type.
const TypeID store.TypeID = 10

const typeName = "MBbloomCF"

// Type implements command.DataType.
type Type struct{}

// Info implements store.Type.
func (Type) Info() store.TypeInfo {
	return prob.Info(TypeID, typeName, module.Layout[layer, Type]{}, 4)
}

// filter is the inline value.
type filter struct {
	module.Blocks[layer]
	params
}

// params is also the first chunk of SCANDUMP.
type params struct {
	Items, Buckets, Deletes           uint64 // Buckets is that of the first layer
	Layers                            uint64 // only in dumps
	BucketSize, Iterations, Expansion uint16
}

type layer struct {
	ref     mem.Ref
	buckets uint64 // a power of two
}

func (p *params) valid() bool {
	return p.Layers > 0 && p.Layers <= math.MaxUint16 && p.BucketSize > 0 && p.BucketSize <= math.MaxUint8 && p.Iterations > 0 &&
		p.Expansion&(p.Expansion-1) == 0 && p.fits(p.Buckets)
}

// fits reports whether a layer may have that many buckets.
func (p *params) fits(buckets uint64) bool {
	return bits.OnesCount64(buckets) == 1 && buckets <= prob.MaxBytes/uint64(p.BucketSize)
}

func (f *filter) addLayer(a ds.Arena, buckets uint64) {
	f.Append(a, layer{f.AllocZero(a, int(buckets)*int(f.BucketSize)), buckets})
}

// handle is a filter in use.
type handle struct {
	*filter
	a  ds.Arena
	rd *module.Reader
}

func (f *handle) bytes(l layer) []byte { return f.a.At(l.ref, int(l.buckets)*int(f.BucketSize)) }

func fingerprint(item []byte) (fp byte, hash uint64) {
	hash = prob.Hash64(item, 0)
	return byte(hash%255 + 1), hash
}

// other returns the hash of a fingerprint's other bucket.
func other(fp byte, hash uint64) uint64 { return hash ^ uint64(fp)*0x5bd1e995 }

// bucket returns the bucket for a hash, and its offset in the layer.
func (f *handle) bucket(l layer, hash uint64) ([]byte, int) {
	at := int(hash&(l.buckets-1)) * int(f.BucketSize)
	return f.bytes(l)[at : at+int(f.BucketSize)], at
}

// swap puts fp at an offset, and returns what was there.
func (f *handle) swap(l layer, at int, fp byte) (old byte) {
	f.rd.Changing(f.a, l.ref, at, 1)
	old, f.bytes(l)[at] = f.bytes(l)[at], fp
	return old
}

// replaceIn replaces the first old in one bucket.
func (f *handle) replaceIn(l layer, hash uint64, old, fp byte) bool {
	b, at := f.bucket(l, hash)
	i := bytes.IndexByte(b, old)
	if i >= 0 {
		f.swap(l, at+i, fp)
	}
	return i >= 0
}

// replace replaces the first old in the buckets of the fingerprint fp, newest layer first.
func (f *handle) replace(fp byte, hash uint64, old, with byte) bool {
	for i := f.Len() - 1; i >= 0; i-- {
		if l := f.All(f.a)[i]; f.replaceIn(l, hash, old, with) || f.replaceIn(l, other(fp, hash), old, with) {
			return true
		}
	}
	return false
}

func (f *handle) count(fp byte, hash uint64) (n int) {
	for _, l := range f.All(f.a) {
		first, _ := f.bucket(l, hash)
		second, _ := f.bucket(l, other(fp, hash))
		n += bytes.Count(first, []byte{fp}) + bytes.Count(second, []byte{fp})
	}
	return n
}

// insert finds room in the present layers, or changes nothing.
func (f *handle) insert(fp byte, hash uint64) bool {
	if f.replace(fp, hash, 0, fp) {
		return true
	}
	l, size := f.All(f.a)[f.Len()-1], int(f.BucketSize)
	for i := range int(f.Iterations) {
		_, at := f.bucket(l, hash)
		fp = f.swap(l, at+i%size, fp)
		if hash = other(fp, hash); f.replaceIn(l, hash, 0, fp) {
			return true
		}
	}
	for i := int(f.Iterations) - 1; i >= 0; i-- {
		hash = other(fp, hash)
		_, at := f.bucket(l, hash)
		fp = f.swap(l, at+i%size, fp)
	}
	return false
}

// compact moves fingerprints to older layers, and drops the last layer if that empties it. Unless all is
// set, it stops after the first layer that does not become empty.
func (f *handle) compact(all bool) {
	for i := f.Len() - 1; i > 0; i-- {
		layers, emptied := f.All(f.a), true
		for at, fp := range f.bytes(layers[i]) {
			hash, moved := uint64(at/int(f.BucketSize)), fp == 0
			for j := 0; j < i && !moved; j++ {
				if moved = f.replaceIn(layers[j], hash, 0, fp) || f.replaceIn(layers[j], other(fp, hash), 0, fp); moved {
					f.swap(layers[i], at, 0)
				}
			}
			emptied = emptied && moved
		}
		if emptied && i == f.Len()-1 {
			f.Splice(f.a, f.rd, i, 1)
		} else if !emptied && !all {
			break
		}
	}
	f.Deletes = 0
}

// Write implements module.Format.
func (Type) Write(w *module.Writer, v []byte) {
	f := module.As[filter](v)
	w.ID(typeName, 4)
	w.Uint(uint64(f.Len()), f.Buckets, f.Items, f.Deletes, uint64(f.BucketSize), uint64(f.Iterations), uint64(f.Expansion))
	for _, l := range f.All(w.Arena) {
		w.Uint(l.buckets)
		w.Block(l.ref, int(l.buckets)*int(f.BucketSize))
	}
}

func read(v *rdb.Value, add func(buckets uint64, content []byte)) params {
	small := func() uint16 { return uint16(min(v.ItemUint(), math.MaxUint16)) }
	p := params{Layers: v.ItemUint(), Buckets: v.ItemUint(), Items: v.ItemUint(), Deletes: v.ItemUint(), BucketSize: small(), Iterations: small(), Expansion: small()}
	if !p.valid() {
		v.Corrupt("cuckoo filter with %+v", p)
	}
	for i := uint64(0); i < p.Layers && v.Err() == nil; i++ {
		buckets, content := v.ItemUint(), v.ItemString()
		if !p.fits(buckets) || buckets*uint64(p.BucketSize) != uint64(len(content)) {
			v.Corrupt("cuckoo filter with %d buckets in %d bytes", buckets, len(content))
		}
		add(buckets, content)
	}
	return p
}

// Decode implements rdb.Codec.
func (Type) Decode(b *rdb.Builder, v *rdb.Value) error {
	f := module.Begin[filter](b, TypeID)
	f.params = read(v, func(buckets uint64, content []byte) { f.Append(b.Arena(), layer{f.Load(b, v, content), buckets}) })
	return nil
}

// Check implements rdb.Codec.
func (Type) Check(v *rdb.Value) { read(v, func(uint64, []byte) {}) }

// Rewrite implements rdb.Codec.
func (Type) Rewrite(w *rdb.CommandWriter, key []byte, v *rdb.Value) { w.Restore(key, v) }
