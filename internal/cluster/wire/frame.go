package wire

import (
	"encoding/binary"
	"fmt"

	"github.com/skeindb/skein/internal/cluster/model"
)

// MaxFrame is the longest message accepted from a peer. Only PUBLISH and MODULE grow beyond
// a few hundred KB; their payload is at most 512 MB, the longest string there is.
const MaxFrame = 512<<20 + 1<<20

// FrameLen looks at the first bytes of a stream and returns the length of the message that
// they begin, 0 while there are fewer than FrameHead bytes. The error is ErrCloseLink: a
// wrong signature, or a length that no message can have.
func FrameLen(b []byte) (int, error) {
	if n := min(len(b), len(signature)); n == len(signature) && binary.BigEndian.Uint32(b) != signatureBits || n < len(signature) && string(b[:n]) != signature[:n] {
		return 0, fmt.Errorf("cluster: signature %q: %w", b[:n], ErrCloseLink)
	}
	if len(b) < FrameHead {
		return 0, nil
	}
	least := headerLen
	if binary.BigEndian.Uint16(b[offType:])&lightBit != 0 {
		least = lightLen
	}
	total := binary.BigEndian.Uint32(b[offTotlen:])
	if total < uint32(least) || total > MaxFrame {
		return 0, fmt.Errorf("cluster: message length %d: %w", total, ErrCloseLink)
	}
	return int(total), nil
}

// TypeOf returns the type of the message in a frame that a Framer has cut off.
func TypeOf(frame []byte) model.Type {
	kind := binary.BigEndian.Uint16(frame[offType:])
	if kind&lightBit != 0 {
		kind &^= lightBit | compactBit
	}
	return model.Type(kind)
}

// EncodedLen returns the number of bytes that Encode makes of m.
func EncodedLen(m *model.Message) int {
	n := headerLen
	if m.Light {
		n = lightLen
	}
	switch m.Type {
	case model.TypePing, model.TypePong, model.TypeMeet:
		_, size := measureExtensions(m)
		n += len(m.Gossip)*gossipLen + size
	case model.TypeFail:
		n += model.IDLen
	case model.TypePublish, model.TypePublishShard:
		n += publishHeader + len(m.Pub.Channel) + len(m.Pub.Payload)
	case model.TypeUpdate:
		n += updateLen
	case model.TypeModule:
		n += moduleHeader + len(m.Module.Payload)
	}
	return n
}

// measureExtensions returns the number of extensions of a PING, PONG or MEET, and their bytes.
func measureExtensions(m *model.Message) (count, size int) {
	if m.MFlags&model.MFlagExtData == 0 {
		return 0, 0
	}
	e := &m.Ext
	count, size = len(e.Forgotten), len(e.Forgotten)*(extHeaderLen+model.IDLen+8)
	add := func(present bool, data int) {
		if present {
			count, size = count+1, size+extHeaderLen+data
		}
	}
	for _, s := range [...]string{e.Hostname, e.Nodename, e.ClientIPv4, e.ClientIPv6, e.Zone} {
		add(s != "", (len(s)+1+7)&^7)
	}
	add(e.ClientPort != 0, 8)
	add(e.ClientTLSPort != 0, 8)
	add(!e.ShardID.IsZero(), model.IDLen)
	add(len(e.Secret) == model.IDLen, model.IDLen)
	add(m.Digest != 0, pongTimesLen(m.PongTimes)-extHeaderLen)
	return count, size
}

// A Framer cuts the byte stream of one link into messages. Its buffer grows
// with the data that arrived, not with the length a peer announced, and goes
// back to a small one after a large message. The zero value is ready; one
// goroutine owns it:
//
//	n, err := conn.Read(f.Space())
//	f.Filled(n)
//	for {
//		frame, err := f.Next() // nil, nil: read more
//		...
//	}
type Framer struct {
	buf        []byte
	head, tail int // the unread bytes are buf[head:tail]
	parts      joiner
}

// A node has two links to every other, and most carry one short message at a time. So a buffer begins
// with minBuffer bytes, and doubles up to busyBuffer whenever a read fills it.
const (
	minBuffer  = 1 << 10
	busyBuffer = 32 << 10
	keptBuffer = 256 << 10 // a larger one is released when it is empty
)

// Space returns free room for the next read, never empty. It invalidates all frames
// returned earlier.
func (f *Framer) Space() []byte {
	size, unread := len(f.buf), f.tail-f.head
	switch {
	case size == 0:
		size = minBuffer
	case unread == 0 && size > keptBuffer:
		size = busyBuffer
	case f.tail == size && (size < busyBuffer || unread > size/2):
		size *= 2
	case f.tail < size && unread > 0:
		return f.buf[f.tail:]
	}
	to := f.buf
	if size != len(to) {
		to = make([]byte, size)
	}
	f.buf, f.head, f.tail = to, 0, copy(to, f.buf[f.head:f.tail])
	return f.buf[f.tail:]
}

// Filled says that n bytes were written into what Space returned.
func (f *Framer) Filled(n int) { f.tail += n }

// Next returns the next complete message, valid until Space is called again, or nil when
// more bytes are needed. An error is ErrCloseLink, and final.
func (f *Framer) Next() ([]byte, error) {
	for {
		frame, err := f.cut()
		if frame == nil {
			return nil, err
		}
		message, err := f.parts.add(frame)
		if message != nil || err != nil {
			return message, err
		}
	}
}

// cut returns the next frame, which is a message or a part of one.
func (f *Framer) cut() ([]byte, error) {
	b := f.buf[f.head:f.tail]
	if len(b) == 0 {
		return nil, nil
	}
	n, err := FrameLen(b)
	if err != nil || n == 0 || n > len(b) {
		return nil, err
	}
	f.head += n
	return b[:n:n], nil
}
