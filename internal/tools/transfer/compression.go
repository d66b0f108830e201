package transfer

import (
	"slices"
)

const compressionName = "string-compression"

// AddString records that a key which is counted in Bytes holds a string. It stands for weight keys, the others of
// which are spread over all slots.
func (d *Database) AddString(slot int, name, value []byte, memory int64, weight float64) {
	if d.strings.Add(name, value, memory, weight) {
		d.stringBytes[slot] += memory
	}
}

// switchesCompressionOn reports whether a definition must come before the data, so that the data fits.
func switchesCompressionOn(d Definition) bool { return d.sets(compressionName) && d.Text == "yes" }

// compresses reports whether a primary will compress the strings that it gets.
func (p *Plan) compresses(primary Primary) bool {
	n := primary.node()
	return n.Compresses() || n.CanCompress() && slices.ContainsFunc(p.early, switchesCompressionOn)
}

// Compresses reports whether some primary will compress the strings that it gets.
func (p *Plan) Compresses() bool { return slices.ContainsFunc(p.t.Primaries, p.compresses) }

// estimateCompression sets Database.saving.
func (p *Plan) estimateCompression() error {
	for _, d := range p.from.Databases {
		share, err := d.strings.Share()
		if err != nil {
			return err
		}
		d.saving = max(int64(share*d.strings.Memory()), d.KnownSaving) // a sample cannot show many kinds of values
	}
	return nil
}

// savingAt returns the part of saving that belongs to some slots.
func (d *Database) savingAt(owns func(slot int) bool) int64 {
	var own, placed int64
	slots := 0
	for slot := range d.Bytes {
		placed += d.stringBytes[slot]
		if owns(slot) {
			own += d.stringBytes[slot]
			slots++
		}
	}
	all := max(d.strings.Memory(), 1)
	spread := (all - float64(placed)) * float64(slots) / float64(max(len(d.Bytes), 1))
	return int64(float64(d.saving) * (float64(own) + spread) / all)
}

// sizeAt is size at a primary that compresses, or does not.
func (d *Database) sizeAt(compresses bool) int64 {
	if compresses {
		return max(d.size()-d.saving, 0)
	}
	return d.size()
}
