package proxy_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/skeindb/skein/skeintest"
)

func TestCachingClientOfOneShardOutlivesAPlannedFailover(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 1, 1).Nodes()
	var clients []*conn
	for _, n := range nodes {
		c := dial(t, n.ProxyAddr())
		c.want("HELLO 3; CLIENT TRACKING ON; GET a", "...; OK; nil")
		clients = append(clients, c)
	}

	nodes[1].Failover()
	for _, c := range clients {
		c.send("STRLEN a")
		if got := c.untilReplies(1); !matches(got, "[invalidate nil]...0") {
			t.Errorf("after the failover: got %q, want a flush and 0", got)
		}
	}
}

// A producer changes an item and then queues a job. Whichever way the worker learns of the job, it has been told
// of the item by then.
func TestNoReplyOvertakesAnEarlierInvalidation(t *testing.T) {
	t.Parallel()
	for _, safe := range []string{"yes", "no"} {
		nodes := skeintest.Cluster(t, 1, 2, skeintest.Settings{"cluster-safe-writes": safe}).Nodes()
		producer := dial(t, nodes[0].Addr())
		producer.await("SET item 0", "OK")

		for port, addr := range map[string]string{"ordinary": nodes[0].Addr(), "primary's proxy": nodes[0].ProxyAddr(), "replica's proxy": nodes[1].ProxyAddr()} {
			for _, take := range []string{"BLPOP jobs 0", "LPOP jobs", "MULTI; LPOP jobs; EXEC", "WATCH x; MULTI; LPOP jobs; EXEC", `EVAL "return redis.call('LPOP', KEYS[1])" 1 jobs`} {
				worker := dial(t, addr)
				worker.want("HELLO 3; CLIENT TRACKING ON", "...; OK")
				for round := range 20 {
					item := fmt.Sprintf("item:%d:", round)
					worker.send("GET " + item)
					worker.untilReplies(1)

					worker.send(take)
					producer.send("SET " + item + " 1; RPUSH jobs work")
					heard := worker.untilReplies(strings.Count(take, ";") + 1)
					for !strings.Contains(heard, "work") {
						worker.send(take)
						heard += worker.untilReplies(strings.Count(take, ";") + 1)
					}
					if !strings.Contains(heard, item) && !strings.Contains(heard, "[invalidate nil]") {
						t.Fatalf("safe writes %s, %s port, %s: the job came before the invalidation", safe, port, take)
					}
					producer.untilReplies(2)
				}
				worker.Close()
			}
		}
	}
}

func TestPipelineRepeatsAnInvalidationAtMostOnce(t *testing.T) {
	t.Parallel()
	const keys = 100
	c := dial(t, skeintest.Cluster(t, 1, 0).Nodes()[0].ProxyAddr())
	c.want("HELLO 3; CLIENT TRACKING ON BCAST", "...; OK")

	for _, write := range []string{"INCR key:%d:", `EVAL "return redis.call('INCR', KEYS[1])" 1 key:%d:`} {
		var pipeline []string
		for i := range keys {
			pipeline = append(pipeline, fmt.Sprintf(write, i))
		}
		c.send(strings.Join(pipeline, "; "))
		heard := c.untilReplies(keys)
		c.send("PING")
		heard += c.untilReplies(1)

		for i := range keys {
			if n := strings.Count(heard, fmt.Sprintf("key:%d:", i)); n < 1 || n > 2 {
				t.Fatalf("%s: key %d is invalidated %d times", write, i, n)
			}
		}
	}
}

// untilReplies returns the next n replies, with the invalidations before them.
func (c *conn) untilReplies(n int) (heard string) {
	c.t.Helper()
	for n > 0 {
		got := c.next()
		if got == "closed" || got == "timeout" {
			c.t.Fatalf("%s after %q", got, heard)
		}
		if !strings.HasPrefix(got, "[invalidate ") {
			n--
		}
		heard += got
	}
	return heard
}

func TestInvalidationFollowsTheReplyThatItIsAbout(t *testing.T) {
	t.Parallel()
	for _, n := range skeintest.Cluster(t, 1, 1).Nodes() {
		c := dial(t, n.ProxyAddr())
		c.want("SET a old; HELLO 3; CLIENT TRACKING ON", "OK; ...; OK")
		c.send("GET b; GET a; SET a new; GET c")
		if got := c.untilReplies(4); got != "niloldOK[invalidate [a]]nil" {
			t.Errorf("got %q", got)
		}
	}
}
