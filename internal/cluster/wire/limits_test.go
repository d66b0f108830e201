package wire

import (
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func TestBothFormsKeepEveryEpochAndRunOfSlots(t *testing.T) {
	var messages []*model.Message
	for _, n := range testvalues.Integers() {
		messages = append(messages, &model.Message{Type: model.TypePing, Sender: testID('a'), Slots: ranges(0, 0), CurrentEpoch: uint64(n), ConfigEpoch: uint64(n)})
	}
	for _, n := range testvalues.Lengths() {
		if n < model.SlotCount {
			messages = append(messages, &model.Message{Type: model.TypePing, Sender: testID('a'), Slots: ranges(0, n)},
				&model.Message{Type: model.TypePing, Sender: testID('a'), Slots: ranges(n, model.SlotCount-1)})
		}
	}
	var d Decoder
	for _, m := range messages {
		for _, b := range [][]byte{Encode(nil, m), EncodeCompact(nil, m)} {
			if back, err := d.Decode(b); err != nil || !sameMessage(m, back) {
				t.Fatalf("decoded %+v, %v, want %+v", back, err, m)
			}
		}
	}
}
