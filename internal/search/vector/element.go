package vector

import (
	"encoding/binary"
	"fmt"
	"math"

	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/types/module"
)

// AppendElements appends numbers as elements of type e, rounded to the nearest.
func AppendElements(dst []byte, e schema.Element, numbers []float64) ([]byte, error) {
	le := binary.LittleEndian
	for _, x := range numbers {
		switch e {
		case schema.Float32:
			dst = le.AppendUint32(dst, math.Float32bits(float32(x)))
		case schema.Float64:
			dst = le.AppendUint64(dst, math.Float64bits(x))
		case schema.BFloat16:
			b := math.Float32bits(float32(x))
			dst = le.AppendUint16(dst, uint16((b+0x7fff+b>>16&1)>>16))
		case schema.Float16:
			b := math.Float32bits(float32(math.Abs(x) / halfScale))
			sign := uint16(math.Float64bits(x)>>48) & 0x8000
			dst = le.AppendUint16(dst, sign|uint16(min((b+0xfff+b>>13&1)>>13, halfInfinity)))
		default:
			if e == schema.Int8 && x != float64(int8(x)) || e == schema.Uint8 && x != float64(uint8(x)) {
				return dst, fmt.Errorf("vector element %v is not of type %v", x, e)
			}
			dst = append(dst, byte(int(x)))
		}
	}
	return dst, nil
}

const (
	halfScale    = 0x1p112 // the difference between the exponent biases of float32 and float16
	halfInfinity = 0x7c00
)

// widen converts elements of one or two bytes to float32, which holds them exactly.
func widen(dst []float32, e schema.Element, src []byte) []byte {
	dst = dst[:len(src)/e.Size()]
	switch e {
	case schema.BFloat16:
		for i, h := range module.AsSlice[uint16](src) {
			dst[i] = math.Float32frombits(uint32(h) << 16)
		}
	case schema.Float16:
		for i, h := range module.AsSlice[uint16](src) {
			b := uint32(h&0x8000)<<16 | uint32(h&0x7fff)<<13
			if h&halfInfinity == halfInfinity {
				b |= 0xff << 23
			}
			dst[i] = math.Float32frombits(b) * halfScale
		}
	case schema.Int8:
		for i, b := range src {
			dst[i] = float32(int8(b))
		}
	default:
		for i, b := range src {
			dst[i] = float32(b)
		}
	}
	return module.BytesOf(dst)
}
