package wire

import (
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/skeindb/skein/internal/cluster/model"
)

// The compact form, which Skein nodes send to each other. It is the same message with a shorter
// header: the first 16 bytes stay, with bits 15 and 14 of the type set, and the rest of the header is
// cut into runs. Each run begins with a varint of its length times four, plus its kind.
const (
	compactBit = 0x4000

	runOfZeros = 0
	runOfOnes  = 1 // bytes 0xff
	runOfBytes = 2 // which follow the varint

	minRun = 4 // a shorter run of equal bytes would save nothing
)

// EncodeCompact is Encode with the compact header. It is only for links on which
// model.FeatureCompact has arrived.
func EncodeCompact(dst []byte, m *model.Message) []byte {
	if m.Light {
		return Encode(dst, m)
	}
	var header [headerLen]byte
	encodeHeader(&header, m)
	binary.BigEndian.PutUint16(header[offType:], uint16(m.Type)|lightBit|compactBit)
	start := len(dst)
	dst = appendRuns(append(dst, header[:lightLen]...), header[lightLen:])
	return encodeData(dst, start, m)
}

func appendRuns(dst, b []byte) []byte {
	literal := 0 // where the bytes begin that are not yet appended
	flush := func(end int) {
		if end > literal {
			dst = append(binary.AppendUvarint(dst, uint64(end-literal)<<2|runOfBytes), b[literal:end]...)
		}
	}
	for i := 0; i < len(b); {
		c, end := b[i], i+1
		if c == 0 || c == 0xff {
			for word := uint64(c) * 0x0101010101010101; end+8 <= len(b) && binary.LittleEndian.Uint64(b[end:]) == word; {
				end += 8
			}
			for end < len(b) && b[end] == c {
				end++
			}
		}
		if end-i >= minRun {
			flush(i)
			dst = binary.AppendUvarint(dst, uint64(end-i)<<2|uint64(c&runOfOnes))
			literal = end
		}
		i = end
	}
	flush(len(b))
	return dst
}

// expandHeader restores the full header of a compact frame in header, which must be zero, and
// returns the data after it.
func expandHeader(header *[headerLen]byte, frame []byte) (data []byte, err error) {
	rest, data := header[copy(header[:], frame[:lightLen]):], frame[lightLen:]
	for len(rest) > 0 {
		run, n := binary.Uvarint(data)
		if n <= 0 || run>>2 == 0 || run>>2 > uint64(len(rest)) {
			return nil, discard("compact header with a bad run, %d bytes before its end", len(rest))
		}
		to := rest[:run>>2]
		data, rest = data[n:], rest[len(to):]
		switch kind := run & 3; {
		case kind == runOfZeros:
		case kind == runOfOnes:
			for i := range to {
				to[i] = 0xff
			}
		case kind == runOfBytes && len(data) >= len(to):
			data = data[copy(to, data):]
		default:
			return nil, discard("compact header with a run of kind %d and %d bytes", kind, len(to))
		}
	}
	return data, nil
}

// The ping extension with the digest of the members and the short gossip entries:
//
//	| digest u64 | newest time u32 | count u16 | count times: rank u16, varint of seconds before the newest
//	0            8                 12          14
const pongTimesHeader = 14

func newestPong(times []model.PongTime) (newest uint32) {
	for _, t := range times {
		newest = max(newest, t.Sec)
	}
	return newest
}

// pongTimesLen returns the length of that extension.
func pongTimesLen(times []model.PongTime) int {
	n, newest := extHeaderLen+pongTimesHeader+3*len(times), newestPong(times)
	for _, t := range times {
		for age := newest - t.Sec; age >= 0x80; age >>= 7 {
			n++
		}
	}
	return (n + 7) &^ 7
}

func appendPongTimes(dst []byte, m *model.Message) []byte {
	size, newest := pongTimesLen(m.PongTimes), newestPong(m.PongTimes)
	if size > maxExtLen {
		panic(fmt.Sprintf("cluster: encode: %d short gossip entries", len(m.PongTimes)))
	}
	end := len(dst) + size
	dst = binary.BigEndian.AppendUint64(extHeader(dst, extPongTimes, size), m.Digest)
	dst = be16(be32(dst, newest), uint16(len(m.PongTimes)))
	for _, t := range m.PongTimes {
		dst = binary.AppendUvarint(be16(dst, t.Rank), uint64(newest-t.Sec))
	}
	return append(dst, zeros[:end-len(dst)]...)
}

func decodePongTimes(m *model.Message, data []byte) error {
	if len(data) < pongTimesHeader || binary.BigEndian.Uint64(data) == 0 {
		return discard("short gossip without a digest")
	}
	m.Digest, m.PongTimes = binary.BigEndian.Uint64(data), m.PongTimes[:0]
	newest, count := binary.BigEndian.Uint32(data[8:]), int(binary.BigEndian.Uint16(data[12:]))
	data = data[pongTimesHeader:]
	if count > len(data)/3 {
		return discard("%d short gossip entries in %d bytes", count, len(data))
	}
	m.PongTimes = slices.Grow(m.PongTimes, count)
	for range count {
		age, n := binary.Uvarint(data[min(2, len(data)):])
		if n <= 0 || age > uint64(newest) {
			return discard("short gossip entry with a bad time")
		}
		m.PongTimes = append(m.PongTimes, model.PongTime{Rank: binary.BigEndian.Uint16(data), Sec: newest - uint32(age)})
		data = data[2+n:]
	}
	return nil
}
