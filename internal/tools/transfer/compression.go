package transfer

import (
	"slices"

	"github.com/skeindb/skein/internal/tools/saving"
)

const (
	compressionName     = "string-compression"
	idleCompressionName = "compress-idle-after"
)

// compressible is some keys of a database that a server may compress.
type compressible struct {
	sample saving.Sample
	bytes  map[int]int64 // of the keys that were offered to sample, by slot
	saving int64         // the part of their memory that compression would save
}

// AddCompressible records that a key which is counted in Bytes holds a value that a server may compress. It stands for
// weight keys, the others of which are spread over all slots.
func (d *Database) AddCompressible(slot int, name, value []byte, isString bool, memory int64, weight float64) {
	c := &d.records
	if isString {
		c = &d.strings
	}
	if c.bytes == nil {
		c.bytes = map[int]int64{}
	}
	if c.sample.Add(name, value, memory, weight) {
		c.bytes[slot] += memory
	}
}

func compressesStrings(d Definition) bool { return d.sets(compressionName) && d.Text == "yes" }
func compressesIdle(d Definition) bool    { return d.sets(idleCompressionName) && d.Text != "0" }

// switchesCompressionOn reports whether a definition must come before the data, so that the data fits.
func switchesCompressionOn(d Definition) bool { return compressesStrings(d) || compressesIdle(d) }

// compression returns the settings with which a primary will compress the values that it gets.
func (p *Plan) compression(primary Primary) saving.Settings {
	n := primary.node()
	return saving.Settings{
		Strings: n.Compresses() || (n.CanCompress() && slices.ContainsFunc(p.early, compressesStrings)),
		Idle:    n.CompressesIdle() || (n.CanCompressIdle() && slices.ContainsFunc(p.early, compressesIdle)),
	}
}

// Compresses reports whether some primary will compress the values that it gets.
func (p *Plan) Compresses() bool {
	return slices.ContainsFunc(p.t.Primaries, func(primary Primary) bool { return p.compression(primary).Any() })
}

// estimateCompression sets compressible.saving.
func (p *Plan) estimateCompression() error {
	for _, d := range p.from.Databases {
		for _, c := range []*compressible{&d.strings, &d.records} {
			share, err := c.sample.Share()
			if err != nil {
				return err
			}
			c.saving = int64(share * c.sample.Memory())
		}
		d.strings.saving = max(d.strings.saving, d.KnownSaving) // a sample cannot show many kinds of values
	}
	return nil
}

// savings is what compression would save on some keys.
type savings struct{ strings, shortStrings, records int64 }

func (s savings) plus(o savings) savings {
	return savings{s.strings + o.strings, s.shortStrings + o.shortStrings, s.records + o.records}
}

// with returns the bytes that a node with some settings saves.
func (s savings) with(set saving.Settings) int64 {
	switch {
	case set.Strings && set.Idle:
		return s.strings + s.records
	case set.Idle:
		return s.shortStrings + s.records
	case set.Strings:
		return s.strings
	}
	return 0
}

func (d *Database) savingsOf(strings, records int64) savings {
	return savings{strings, int64(float64(strings) * d.strings.sample.ShortShare()), records}
}

// savings returns those on all keys.
func (d *Database) savings() savings { return d.savingsOf(d.strings.saving, d.records.saving) }

// savingsAt returns those on the keys of some slots.
func (d *Database) savingsAt(owns func(slot int) bool) savings {
	return d.savingsOf(d.strings.savingAt(d, owns), d.records.savingAt(d, owns))
}

func (c *compressible) savingAt(d *Database, owns func(slot int) bool) int64 {
	var own, placed int64
	slots := 0
	for slot := range d.Bytes {
		placed += c.bytes[slot]
		if owns(slot) {
			own += c.bytes[slot]
			slots++
		}
	}
	all := max(c.sample.Memory(), 1)
	spread := (all - float64(placed)) * float64(slots) / float64(max(len(d.Bytes), 1))
	return int64(float64(c.saving) * (float64(own) + spread) / all)
}

// sizeAt is size at a primary with some settings.
func (d *Database) sizeAt(set saving.Settings) int64 { return max(d.size()-d.savings().with(set), 0) }

// compressionAdvice names the setting that would save so many more bytes at a primary, or returns "".
func (r *room) compressionAdvice(needed int64) (setting string, saved int64) {
	now := r.compression
	if more := r.savings.with(saving.Settings{Strings: true, Idle: now.Idle}) - r.savings.with(now); r.Node.CanCompress() && more >= needed {
		return compressionName, more
	}
	if more := r.savings.with(saving.Settings{Strings: now.Strings, Idle: true}) - r.savings.with(now); r.Node.CanCompressIdle() && more >= needed {
		return idleCompressionName, more
	}
	return "", 0
}
