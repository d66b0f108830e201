package json

import (
	"bytes"
	"encoding/binary"
	"math"
	"strconv"
)

// In a chunk, a run of floating-point array elements is stored in binary if that saves a quarter, and
// if the same text comes back:
//
//	| form u8 | count u16 | count numbers |
//
// It stands for the numbers with commas between them. Canonical text has no bytes as low as the forms.
const (
	packedDouble  = 1 + iota // 8 bytes
	packedWidened            // 4 bytes, printed as a double; most libraries send their embeddings so
	packedSingle             // 4 bytes, printed as a single
)

const (
	minPacked = 8
	maxPacked = 1024
)

// pack appends the stored form of a chunk's text.
func pack(dst, text []byte) []byte {
	from := 0
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			i = stringEnd(text, i) - 1
		case (c == '-' || c-'0' <= 9) && (i == 0 || text[i-1] == ',' || text[i-1] == '['):
			end, count := floatRun(text, i)
			if count >= minPacked && end-i > 6*count {
				dst, from = packRun(append(dst, text[from:i]...), text[i:end]), end
			}
			i = max(i, end-1)
		}
	}
	return append(dst, text[from:]...)
}

// floatRun returns the end and the count of the floating-point numbers that follow each other from i.
func floatRun(text []byte, i int) (end, count int) {
	for end = i; i < len(text) && count < maxPacked; i++ {
		float := false
		for ; i < len(text) && (text[i]-'0' <= 9 || text[i] == '-' || text[i] == '.' || text[i] == 'e'); i++ {
			float = float || text[i] > '9' || text[i] == '.'
		}
		if !float || i == len(text) || text[i] != ',' && text[i] != ']' {
			break
		}
		if end, count = i, count+1; text[i] == ']' {
			break
		}
	}
	return end, count
}

func packRun(dst, run []byte) []byte {
	var scratch [32]byte
	numbers := make([]float64, 0, maxPacked)
	widened, single := true, true
	for text := range bytes.SplitSeq(run, []byte{','}) {
		f, _ := strconv.ParseFloat(string(text), 64)
		if !bytes.Equal(appendFloat(scratch[:0], f, 64), text) {
			return append(dst, run...)
		}
		widened = widened && float64(float32(f)) == f
		single = single && math.Abs(f) < math.MaxFloat32 && bytes.Equal(appendFloat(scratch[:0], float64(float32(f)), 32), text)
		numbers = append(numbers, f)
	}
	form, width := byte(packedDouble), 8
	if widened {
		form, width = packedWidened, 4
	} else if single {
		form, width = packedSingle, 4
	}
	if 3+width*len(numbers) > len(run)*3/4 {
		return append(dst, run...)
	}
	dst = binary.LittleEndian.AppendUint16(append(dst, form), uint16(len(numbers)))
	for _, f := range numbers {
		if width == 8 {
			dst = binary.LittleEndian.AppendUint64(dst, math.Float64bits(f))
		} else {
			dst = binary.LittleEndian.AppendUint32(dst, math.Float32bits(float32(f)))
		}
	}
	return dst
}

// unpack is the reverse of pack.
func unpack(dst, stored []byte) []byte {
	for i := 0; i < len(stored); {
		form := stored[i]
		if i++; form > packedSingle {
			dst = append(dst, form)
			continue
		}
		count := int(binary.LittleEndian.Uint16(stored[i:]))
		for i += 2; count > 0; count-- {
			if form == packedDouble {
				dst, i = appendFloat(dst, math.Float64frombits(binary.LittleEndian.Uint64(stored[i:])), 64), i+8
			} else {
				f, bits := math.Float32frombits(binary.LittleEndian.Uint32(stored[i:])), 64
				if form == packedSingle {
					bits = 32
				}
				dst, i = appendFloat(dst, float64(f), bits), i+4
			}
			if count > 1 {
				dst = append(dst, ',')
			}
		}
	}
	return dst
}
