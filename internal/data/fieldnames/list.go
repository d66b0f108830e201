package fieldnames

import "encoding/binary"

// Limits of a List.
const (
	MaxNames     = 1<<countBits - 1
	MaxNameBytes = 255
)

// List is a sequence of names.
type List struct {
	Lens []byte // the length of each name
	Text []byte // the names, one after the other
}

// Index returns the number of a name and its offset in Text. The number is -1 if the name is absent.
func (l List) Index(name []byte) (i, off int) {
	n := len(name)
	for i, size := range l.Lens {
		if int(size) == n && (n == 0 || (l.Text[off+n-1] == name[n-1] && string(l.Text[off:off+n]) == string(name))) {
			return i, off
		}
		off += int(size)
	}
	return -1, off
}

// Place returns the number and the offset at which a new name belongs in a list that is sorted by length, then by bytes.
func (l List) Place(name []byte) (i, off int) {
	for i, off = len(l.Lens), len(l.Text); i > 0; i-- {
		size := int(l.Lens[i-1])
		if size < len(name) || (size == len(name) && string(l.Text[off-size:off]) < string(name)) {
			break
		}
		off -= size
	}
	return i, off
}

func (l List) equal(other List) bool {
	return string(l.Lens) == string(other.Lens) && string(l.Text) == string(other.Text)
}

// sum adds up bytes, eight at a time.
func sum(b []byte) (total int) {
	const everyOther, eachLane = 0x00ff00ff00ff00ff, 0x0001000100010001
	for ; len(b) >= 8; b = b[8:] {
		word := binary.LittleEndian.Uint64(b)
		total += int((word&everyOther + word>>8&everyOther) * eachLane >> 48)
	}
	for _, n := range b {
		total += int(n)
	}
	return total
}
