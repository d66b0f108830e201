package proxy_test

import (
	"fmt"
	"testing"

	"github.com/skeindb/skein/skeintest"
)

func TestMessagesAreCountedAndKeepTheirOrder(t *testing.T) {
	t.Parallel()
	cluster := skeintest.Cluster(t, 3, 1, skeintest.Settings{"notify-keyspace-events": "K$"})
	var subscribers, pool []*conn
	for _, n := range cluster.Nodes() {
		s := dial(t, n.ProxyAddr())
		s.do("SUBSCRIBE news; SUBSCRIBE __keyspace@0__:a; SSUBSCRIBE a")
		subscribers, pool = append(subscribers, s), append(pool, dial(t, n.ProxyAddr()))
	}
	const script = `EVAL "return redis.call('PUBLISH', 'news', %d)" 1 %s`
	for round := range 2 {
		for _, c := range pool {
			c.want(fmt.Sprintf("PUBLISH news 0; "+script+"; "+script+"; MULTI; GET c; PUBLISH news 3; PUBSUB NUMSUB news; EXEC; PUBLISH news 4; SPUBLISH a 5", 1, "a", 2, "b"),
				"6; 6; 6; OK; ...; [nil 6 [news 6]]; 6; 6")
			c.want("SET a 1", "OK")
		}
		for _, s := range subscribers {
			for range pool {
				for _, text := range []any{0, 1, 2, 3, 4, 5, "set"} {
					s.hears(fmt.Sprintf("[...message ... %v]", text))
				}
			}
		}
		if round == 0 {
			cluster.Owner("a").Replicas()[0].Failover()
		}
	}
	removed := cluster.Owner("b").Replicas()[0]
	s := dial(t, removed.ProxyAddr())
	s.do("SUBSCRIBE news")
	dial(t, removed.Addr()).want("CLUSTER RESET", "OK")
	s.hears("closed")
}

func TestMessagesBetweenNodesMayExceedTheQueryLimit(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 1, 1, skeintest.Settings{"client-query-buffer-limit": "1mb"}).Nodes()
	s := dial(t, nodes[1].ProxyAddr())
	s.do("SUBSCRIBE news")
	dial(t, nodes[0].ProxyAddr()).want(`EVAL "return redis.call('PUBLISH', 'news', string.rep('x', 3e6))" 0`, "1")
	if got := s.next(); len(got) < 3e6 {
		t.Errorf("the subscriber got %.40q", got)
	}
}
