package bus

import (
	"sync/atomic"

	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/wire"
)

// tally counts the messages of one direction by type, for CLUSTER INFO.
type tally [model.TypeCount]struct{ messages, bytes atomic.Uint64 }

// add counts a frame, also one that cannot be decoded.
func (t *tally) add(frame []byte) {
	if len(frame) < wire.FrameHead {
		return
	}
	if i := int(wire.TypeOf(frame)); i < len(t) {
		t[i].messages.Add(1)
		t[i].bytes.Add(uint64(len(frame)))
	}
}

func (t *tally) collectMessages(s *stats.Set, dir string) {
	total := uint64(0)
	for i := range t {
		n := t[i].messages.Load()
		if n > 0 {
			s.Counter("cluster_stats_messages_"+model.Type(i).String()+"_"+dir, stats.Uint(n), "Messages "+dir+" on the bus.")
		}
		total += n
	}
	s.Counter("cluster_stats_messages_"+dir, stats.Uint(total), "Messages "+dir+" on the bus.")
}

func (t *tally) collectBytes(s *stats.Set, dir string) {
	total := uint64(0)
	for i := range t {
		total += t[i].bytes.Load()
	}
	s.Counter("cluster_stats_bytes_"+dir, stats.Uint(total).In(stats.UnitBytes), "Bytes "+dir+" on the bus.")
	s.Counter("cluster_stats_pubsub_bytes_"+dir, stats.Uint(t[model.TypePublish].bytes.Load()+t[model.TypePublishShard].bytes.Load()).In(stats.UnitBytes), "Bytes "+dir+" on the bus.")
	s.Counter("cluster_stats_module_bytes_"+dir, stats.Uint(t[model.TypeModule].bytes.Load()).In(stats.UnitBytes), "Bytes "+dir+" on the bus.")
}

// ResetStat zeroes the counters of CLUSTER INFO.
func (b *Bus) ResetStat() {
	b.limitHits.Store(0)
	for _, t := range []*tally{&b.sent, &b.received} {
		for i := range t {
			t[i].messages.Store(0)
			t[i].bytes.Store(0)
		}
	}
}

// CollectCounters adds the state of nodes.conf and the counters of the links to CLUSTER INFO.
func (b *Bus) CollectCounters(s *stats.Set) {
	s.Gauge("cluster_config_save_status", stats.State(b.unsaved.Load() == nil, "ok", "err"), "Whether the last attempt to save nodes.conf succeeded.")
	b.sent.collectMessages(s, "sent")
	b.received.collectMessages(s, "received")
	s.Counter("total_cluster_links_buffer_limit_exceeded", stats.Int(b.limitHits.Load()), "Links closed because of cluster-link-sendbuf-limit.")
}

// CollectBytes adds the byte counters that Valkey has in CLUSTER INFO.
func (b *Bus) CollectBytes(s *stats.Set) {
	b.sent.collectBytes(s, "sent")
	b.received.collectBytes(s, "received")
}
