package bus

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/wire"
	"github.com/skeindb/skein/internal/command/pubsub"
)

// Random messages go through an outbox and a framer. All arrive whole and in the order of their queue,
// and a peer that reads parts gets a ping with the next write.
func TestOutboxLetsPingsPass(t *testing.T) {
	for _, peerJoins := range []bool{true, false} {
		rnd := rand.New(rand.NewPCG(1, 2))
		var box outbox
		var framer wire.Framer
		sent, got := map[model.Type][][]byte{}, map[model.Type][][]byte{}
		queued := 0
		add := func(queue *[][]byte, msg *model.Message) {
			frame := wire.Encode(nil, msg)
			*queue = append(*queue, frame)
			sent[msg.Type] = append(sent[msg.Type], frame)
			queued += len(frame)
		}

		for i := 0; i < 300 || box.len() > 0; i++ {
			if i < 300 {
				text := bytes.Repeat([]byte{byte(i)}, rnd.IntN(1<<rnd.IntN(18)))
				add(&box.published, &model.Message{Type: model.TypePublish, Light: true, Pub: &model.Publish{Payload: text}})
				add(&box.urgent, &model.Message{Type: model.TypePing, Offset: uint64(i)})
			}

			write, taken := box.take(nil, writeBytes<<rnd.IntN(3), peerJoins)
			queued -= taken
			for _, frame := range cutFrames(t, &framer, write) {
				got[wire.TypeOf(frame)] = append(got[wire.TypeOf(frame)], frame)
			}
			if peerJoins && len(got[model.TypePing]) != len(sent[model.TypePing]) {
				t.Fatalf("ping %d waits behind published messages", i)
			}
			if !peerJoins && len(write) != taken {
				t.Fatal("a peer that reads no parts is sent one")
			}
		}

		for kind := range sent {
			if !slices.EqualFunc(got[kind], sent[kind], bytes.Equal) || queued != 0 {
				t.Errorf("parts %v: the %v messages have changed, or %d bytes are still counted", peerJoins, kind, queued)
			}
		}
	}
}

// cutFrames feeds bytes to a framer, and returns copies of the messages that they complete.
func cutFrames(t *testing.T, framer *wire.Framer, stream []byte) (frames [][]byte) {
	for {
		frame, err := framer.Next()
		switch {
		case err != nil:
			t.Fatal(err)
		case frame != nil:
			frames = append(frames, bytes.Clone(frame))
		case len(stream) == 0:
			return frames
		default:
			n := copy(framer.Space(), stream)
			framer.Filled(n)
			stream = stream[n:]
		}
	}
}

// awaitRoom waits as a publisher's session does.
func awaitRoom(b *Bus, reach pubsub.Reach) {
	for b.Full(reach) {
		time.Sleep(roomPoll)
	}
}

// A publisher waits while a full link moves, and goes on once that link hangs.
func TestPublisherWaitsOnlyForALinkThatMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := &Bus{opt: Options{Config: config.New()}}
		b.links.init()
		began := time.Now()
		l := &link{id: 1, bus: b, wroteAt: began}
		b.links.add(l)
		b.view.Store(&model.View{Nodes: []*model.NodeView{{ID: model.NodeID{1}}, {ID: model.NodeID{2}, Link: l.id}}})

		l.resize(fullLink)
		awaitRoom(b, pubsub.AllNodes)
		l.resize(1)
		awaitRoom(b, pubsub.OwnShard)
		if waited := time.Since(began); waited != 0 {
			t.Errorf("waited %v for a link with room, or for one to another shard", waited)
		}

		flushed := b.Flush(began.Add(movingFor / 2))
		if waited := time.Since(began); flushed || waited < movingFor/2 {
			t.Errorf("Flush returned %v after %v, although the link is still sending", flushed, waited)
		}

		awaitRoom(b, pubsub.AllNodes)
		if waited := time.Since(began); waited != movingFor {
			t.Errorf("waited %v for a full link, want %v", waited, movingFor)
		}
	})
}
