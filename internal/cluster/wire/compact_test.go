package wire

import (
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

func TestCompactRoundTrip(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 6))
	var d Decoder
	for i := range 3000 {
		m := randomMessage(r)
		if !m.Light && i%4 == 0 { // slots without any pattern
			m.Slots = new(model.SlotSet)
			for k := range m.Slots {
				m.Slots[k] = []byte{0, 0xff, byte(r.Uint32())}[r.IntN(3)]
			}
		}
		b := EncodeCompact([]byte("x"), m)[1:]
		if back, err := d.Decode(b); err != nil || !sameMessage(m, back) || TypeOf(b) != m.Type {
			t.Fatalf("decoded %+v, %v, want %+v", back, err, m)
		}
		if len(b) > EncodedLen(m)+2 {
			t.Fatalf("%d bytes, and %d in the classic form", len(b), EncodedLen(m))
		}
	}
}

func TestCompactPingIsShort(t *testing.T) {
	m := &model.Message{Type: model.TypePing, Sender: testID('a'), Slots: ranges(100, 5000), CurrentEpoch: 500, MFlags: model.MFlagExtData, Digest: 1}
	for i := range uint16(100) {
		m.PongTimes = append(m.PongTimes, model.PongTime{Rank: i * 10, Sec: 1_800_000_000 - uint32(i%8)})
	}
	if n := len(EncodeCompact(nil, m)); n > 420 {
		t.Errorf("a ping about 100 nodes has %d bytes", n)
	}
}

func TestCutCompactMessageIsDropped(t *testing.T) {
	m := &model.Message{Type: model.TypePing, Sender: testID('a'), MFlags: model.MFlagExtData, Digest: 1, PongTimes: []model.PongTime{{Sec: 9}}}
	b := EncodeCompact(nil, m)
	for n := lightLen; n < len(b); n++ {
		binary.BigEndian.PutUint32(b[offTotlen:], uint32(n))
		if _, err := Decode(b[:n]); !errors.Is(err, ErrDiscard) {
			t.Fatalf("%d of %d bytes: %v", n, len(b), err)
		}
	}
}
