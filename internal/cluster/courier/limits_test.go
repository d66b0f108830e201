package courier

import (
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command/pubsub"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

// The messages add up to several pieces.
func TestBatchKeepsMessagesOfEveryLength(t *testing.T) {
	var sent batch
	var want, got []string
	for _, n := range testvalues.Lengths() {
		channel, text := testvalues.Letters(n), testvalues.Letters(n+1)
		sent.messages = appendMessage(sent.messages, &pubsub.Message{Channel: []byte(channel), Text: []byte(text)})
		want = append(want, channel, text)
	}
	var args [][]byte
	for _, arg := range encode(model.NodeID{}, header{}, sent)[2:] {
		args = append(args, []byte(arg))
	}

	_, _, b, err := decode(args)
	if err == nil {
		err = eachMessage(b.messages, func(_ bool, channel, text []byte) { got = append(got, string(channel), string(text)) })
	}
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%d of %d texts arrived, or some have changed (%v)", len(got), len(want), err)
	}
}
