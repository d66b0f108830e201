package wire

import (
	"encoding/binary"
	"fmt"
	"slices"
)

// A long message can travel in parts, so that other messages pass it. Each part is a light header of its
// own type, and the next bytes of the message. Only one message of a link is in parts at a time.
const partType = lightBit | 0x1350

// AppendPart appends one part. It is only for links on which model.FeatureParts has arrived.
func AppendPart(dst, piece []byte) []byte {
	var header [lightLen]byte
	copy(header[:], signature)
	binary.BigEndian.PutUint32(header[offTotlen:], uint32(lightLen+len(piece)))
	binary.BigEndian.PutUint16(header[offVersion:], busVersion)
	binary.BigEndian.PutUint16(header[offType:], partType)
	return append(append(dst, header[:]...), piece...)
}

// joiner puts the parts of messages together.
type joiner struct{ message []byte }

// add takes any frame. It returns a whole message, or nil if more parts are needed.
func (j *joiner) add(frame []byte) ([]byte, error) {
	if binary.BigEndian.Uint16(frame[offType:]) != partType {
		return frame, nil
	}

	if len(frame)-lightLen > cap(j.message)-len(j.message) {
		announced, _ := FrameLen(j.message)
		j.message = slices.Grow(j.message, max(min(announced-len(j.message), 7*len(j.message)), 0)) // in proportion to what has arrived
	}
	j.message = append(j.message, frame[lightLen:]...)
	size, err := FrameLen(j.message)
	switch {
	case err != nil || size == 0 || size > len(j.message):
		return nil, err
	case size < len(j.message):
		return nil, fmt.Errorf("cluster: %d bytes in the parts of a message of %d: %w", len(j.message), size, ErrCloseLink)
	}

	message := j.message
	j.message = nil
	return message, nil
}
