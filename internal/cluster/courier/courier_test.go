package courier

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/pubsub"
)

const nodeTimeout = 5 * time.Second

// network has three nodes in virtual time.
type network struct {
	mu      sync.Mutex
	nodes   [3]*Courier // nil: crashed
	views   [3]atomic.Pointer[model.View]
	cut     [3][3]bool       // from, to
	deaf    [3][3]bool       // requests arrive, but answers do not
	hang    [3]time.Duration // of the sender, during its next request
	slow    [3]time.Duration // of each request from that node, while its bytes move
	largest int              // the most arguments of a request
	rand    *rand.Rand
	calls   int
}

func inNetwork(t *testing.T, f func(*testing.T, *network)) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{rand: rand.New(rand.NewPCG(1, 2))}
		for i := range n.nodes {
			n.start(i).Start()
			defer n.crash(i)
		}
		f(t, n)
	})
}

func (n *network) do(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

func (n *network) start(i int) *Courier {
	v := &model.View{Me: i, Mine: &model.SlotSet{1}}
	for j := range n.nodes {
		id, _ := model.ParseID(strings.Repeat(fmt.Sprint(j+1), model.IDLen))
		v.Nodes = append(v.Nodes, &model.NodeView{ID: id, Catalog: true, Answers: true, Slots: v.Mine})
	}
	n.views[i].Store(v)
	c := New(Options{Broker: &pubsub.Broker{Forward: func(bool, []byte, []byte) {}}, Log: slog.New(slog.DiscardHandler),
		View: n.views[i].Load, NodeTimeout: func() time.Duration { return nodeTimeout },
		Ask: func(_ context.Context, to model.NodeID, _ peers.Request, args ...string) (resp.Reply, error) {
			return n.ask(i, int(to[0]-'1'), args)
		}})
	c.o.Broker.Cluster = c
	n.do(func() { n.nodes[i] = c })
	return c
}

func (n *network) crash(i int) {
	var c *Courier
	if n.do(func() { c, n.nodes[i] = n.nodes[i], nil }); c != nil {
		c.mu.Lock()
		c.stop()
		c.mu.Unlock()
		c.wg.Wait()
	}
}

func (n *network) ask(from, to int, args []string) (resp.Reply, error) {
	var delay time.Duration
	if n.do(func() { delay, n.hang[from] = n.hang[from], 0 }); delay > 0 {
		time.Sleep(delay)
		return resp.Reply{}, context.DeadlineExceeded
	}
	n.do(func() { delay, n.calls = time.Duration(n.rand.Int64N(1e7)), n.calls+1 })
	n.do(func() { delay, n.largest = delay+n.slow[from], max(n.largest, len(args)) })
	time.Sleep(delay)
	var c *Courier
	var cut, deaf bool
	if n.do(func() { c, cut, deaf = n.nodes[to], n.cut[from][to], n.deaf[from][to] }); cut {
		return resp.Reply{}, errors.New("cut")
	} else if c == nil {
		return resp.Reply{}, syscall.ECONNREFUSED
	}
	var argv [][]byte
	for _, arg := range args[2:] {
		argv = append(argv, []byte(arg))
	}
	answer, err := c.receive(argv, func() bool { return false })
	if time.Sleep(delay); deaf {
		err = errors.New("no answer")
	}
	return resp.Reply{Str: []byte(answer.String())}, err
}

func (n *network) publish(i int, channel string, text any) {
	n.nodes[i].o.Broker.Send(pubsub.Message{Channel: []byte(channel), Text: fmt.Append(nil, text), Forward: true})
	n.nodes[i].Await(false)
}

// listener is a subscriber at a proxy port.
type listener struct {
	pubsub.Conn
	n    *network
	got  []string
	dead bool
}

func (l *listener) RESP3() bool       { return false }
func (l *listener) BeforeChange(bool) {}
func (l *listener) AfterChange()      {}
func (l *listener) Kill()             { l.n.do(func() { l.dead = true }) }
func (l *listener) Push(b []byte) {
	l.n.do(func() { l.got = append(l.got, strings.Fields(string(b))[6]) })
}

func (l *listener) state() (got []string, dead bool) {
	l.n.do(func() { got, dead = l.got, l.dead })
	return got, dead
}

func (l *listener) want(t *testing.T, state string) {
	if t.Helper(); fmt.Sprint(l.state()) != state {
		t.Errorf("messages and disconnection: %s, want %s", fmt.Sprint(l.state()), state)
	}
}

func (n *network) subscribe(i int, channel string) *listener {
	l, s := &listener{n: n}, new(pubsub.Subscriber)
	s.Init(n.nodes[i].o.Broker, l)
	s.SetRole(pubsub.Proxied)
	spec := pubsub.Specs(func(*command.Ctx) *pubsub.Subscriber { return s })[0]
	c := &command.Ctx{Writer: new(resp.Writer)}
	c.Spec, c.Argv = spec, [][]byte{nil, []byte(channel)}
	spec.Run(c)
	n.nodes[i].Await(false)
	s.Confirm()
	return l
}

// Under random faults, a subscriber that stays connected has all later messages, once and in order.
func TestEveryMessageOrADisconnection(t *testing.T) {
	survivors := 0
	for seed := range uint64(100) {
		inNetwork(t, func(t *testing.T, n *network) {
			type subscription struct {
				*listener
				node, channel, from int
			}
			var all []subscription
			var sent [3][]string
			rnd := rand.New(rand.NewPCG(seed, 1))
			for step := range 40 {
				switch i, j, action := rnd.IntN(3), rnd.IntN(3), rnd.IntN(20); {
				case action < 4:
					all = append(all, subscription{n.subscribe(i, fmt.Sprint(j)), i, j, len(sent[j])})
				case action < 6:
					fault := []*bool{&n.cut[i][j], &n.deaf[i][j]}[action%2]
					n.do(func() { *fault = true })
					time.AfterFunc(time.Duration(rnd.Int64N(int64(3*patience))), func() { n.do(func() { *fault = false }) })
				case action == 6:
					time.Sleep(2 * nodeTimeout) // a crash would take an untold gap with it
					if j > 0 {
						n.nodes[i].Close()
					}
					n.crash(i)
					n.start(i).Start()
					all = slices.DeleteFunc(all, func(s subscription) bool { return s.node == i })
				default:
					n.publish(i, fmt.Sprint(j), step)
					sent[j] = append(sent[j], fmt.Sprint(step))
				}
			}
			time.Sleep(3 * nodeTimeout)
			for _, s := range all {
				if got, dead := s.state(); !dead && !slices.Equal(got, sent[s.channel][s.from:]) {
					t.Errorf("seed %d: a subscriber has %v, want %v", seed, got, sent[s.channel][s.from:])
				} else if !dead {
					survivors++
				}
			}
		})
	}
	if survivors < 100 {
		t.Errorf("only %d subscribers stayed connected", survivors)
	}
}

func TestCleanRestartOfAnotherNodeEndsOnlySubscriptionsToEvents(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		l, events := n.subscribe(0, "c"), n.subscribe(0, "__keyevent@0__:expired")
		time.Sleep(time.Second)
		n.publish(1, "other", 0)
		n.nodes[1].Close()
		n.crash(1)
		time.Sleep(3 * nodeTimeout)
		n.start(1).Start()
		n.publish(1, "c", 1)
		n.nodes[2].Close()
		n.do(func() { n.cut[0][2] = true })
		time.Sleep(3 * nodeTimeout)
		l.want(t, "[1] false")
		events.want(t, "[] true")
	})
}

// The primary's last writes may have reached a replica, while their messages were still queued.
func TestCrashOfAPrimaryEndsEarlierSubscriptions(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		inNetwork(t, func(t *testing.T, n *network) {
			plain, events := n.subscribe(0, "c"), n.subscribe(0, "__keyevent@0__:expired")
			n.crash(1)
			if restarts {
				n.start(1).Start()
			}
			later := n.subscribe(0, "c") // finds that out before the first tick
			time.Sleep(3 * nodeTimeout)
			plain.want(t, "[] true")
			events.want(t, "[] true")
			later.want(t, "[] false")
		})
	}
}

// emptyIn lets node i see that node j has no slots.
func (n *network) emptyIn(i, j int) {
	old := n.views[i].Load()
	v := &model.View{Me: i, Mine: old.Mine, Nodes: slices.Clone(old.Nodes)}
	v.Nodes[j] = &model.NodeView{ID: old.Nodes[j].ID, Catalog: true, Answers: true, Slots: new(model.SlotSet)}
	n.views[i].Store(v)
}

func TestPrimaryThatHasGivenAwayItsSlotsMayStop(t *testing.T) {
	for _, order := range [][]int{{0, 1}, {1, 0}, {1}} { // in which the nodes learn of it
		inNetwork(t, func(t *testing.T, n *network) {
			events := n.subscribe(0, "__keyevent@0__:expired")
			for _, i := range order {
				time.Sleep(2 * tick)
				n.emptyIn(i, 1)
			}
			n.nodes[1].Await(true) // as before CLUSTER RESET
			n.crash(1)
			time.Sleep(nodeTimeout)
			events.want(t, "[] false")
		})
	}
}

func TestLateAnswerDoesNotReplaceANewerBatch(t *testing.T) {
	c, p := New(Options{}), &peer{told: header{session: "s", batch: 2}, outbox: outbox{informed: true}}
	if c.hear(p, header{session: "s", batch: 1, serves: true}); p.told.serves {
		t.Error("the node counts as a primary again")
	}
}

func TestNodeWithoutAProxyPortTellsWhatItHasNotSent(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		l := n.subscribe(0, "c")
		n.nodes[1].Close()
		n.start(1)
		n.publish(1, "c", 1)
		time.Sleep(nodeTimeout)
		l.want(t, "[] true")
	})
}

func TestPartitionDelaysOnceAndDisconnects(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		far, near := n.subscribe(0, "c"), n.subscribe(2, "c")
		n.do(func() { n.cut[0][1], n.cut[1][0] = true, true })
		began := time.Now()
		for i := range 3 {
			n.publish(1, "c", i)
		}
		if all, _ := n.nodes[1].Listeners(pubsub.Message{Channel: []byte("c")}); all != 1 || time.Since(began) > patience*3/2 {
			t.Errorf("%d subscribers are counted after %v", all, time.Since(began))
		}
		time.Sleep(2 * nodeTimeout)
		far.want(t, "[] true")
		near.want(t, "[0 1 2] false")
	})
}

func TestNodeThatHangsDisconnectsOnlyNewSubscribersElsewhere(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		old := n.subscribe(0, "c")
		n.nodes[1].Learn()
		time.Sleep(tick)
		n.do(func() { n.hang[1] = 2 * patience })
		n.publish(1, "c", 1)

		n.do(func() { n.cut[0][1] = true })
		recent := n.subscribe(0, "d")
		n.publish(1, "d", 2)
		n.do(func() { n.cut[0][1] = false })
		time.Sleep(nodeTimeout)
		old.want(t, "[1] false")
		recent.want(t, "[] true")
	})
}

// burst queues messages of 1 MB each, without waiting for them.
func (n *network) burst(i, count int) {
	for number := range count {
		text := fmt.Appendf(nil, "%d %s", number, strings.Repeat("x", 1<<20))
		n.nodes[i].Send(pubsub.Message{Channel: []byte("c"), Text: text, Paced: true})
	}
}

func TestBurstOnASlowLinkSlowsPublishersAndArrivesWhole(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		l := n.subscribe(0, "c")
		n.nodes[1].Learn()
		n.do(func() { n.slow[0], n.slow[1] = nodeTimeout, nodeTimeout })
		const count = (congestedAt + 2*fullBatch) >> 20
		n.burst(1, count)
		if !n.nodes[1].Congested() {
			t.Error("publishers at ordinary ports need not wait")
		}

		n.nodes[1].Await(false)
		var want []int
		for number := range count {
			want = append(want, number)
		}
		l.want(t, fmt.Sprint(want, false))
		congested := n.nodes[1].Congested()
		n.do(func() {
			if congested || n.largest > 2*fullBatch/pieceSize {
				t.Errorf("still congested: %v; the largest batch had %d pieces", congested, n.largest)
			}
		})
	})
}

func TestPrimaryThatStopsWithABacklogCountsAsCrashed(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		l := n.subscribe(0, "c")
		n.nodes[1].Learn()
		n.do(func() { n.slow[1] = tick })
		n.burst(1, 5*fullBatch>>20)
		n.nodes[1].Close()
		n.crash(1)
		time.Sleep(nodeTimeout)
		if got, dead := l.state(); !dead {
			t.Errorf("the subscriber is still connected, with the messages %v", got)
		}
	})
}

// inject gives node 0 a message as the next batch of node 1.
func (n *network) inject(t *testing.T, abandoned bool) {
	from := n.nodes[1]
	from.lock()
	p := from.peers[0]
	p.own.batch++
	args := encode(from.view.Myself().ID, p.own, batch{messages: appendMessage(nil, &pubsub.Message{Channel: []byte("c"), Text: []byte("1")})})
	from.mu.Unlock()

	if _, err := n.nodes[0].receive([][]byte{[]byte(args[2]), []byte(args[3]), []byte(args[4] + args[5])}, func() bool { return abandoned }); err != nil {
		t.Fatal(err)
	}
}

func TestStallDisconnectsOnlyIfTheSenderHasGivenUp(t *testing.T) {
	for _, gaveUp := range []bool{false, true} {
		inNetwork(t, func(t *testing.T, n *network) {
			l, c := n.subscribe(0, "c"), n.nodes[0]
			c.mu.Lock()
			c.ticked = c.ticked.Add(-2 * patience)
			c.mu.Unlock()
			n.inject(t, gaveUp)
			if _, dead := l.state(); dead != gaveUp {
				t.Errorf("the sender has given up: %v; disconnected: %v", gaveUp, dead)
			}
		})
	}
}

func TestMessagesGoOnlyWhereTheyAreWanted(t *testing.T) {
	inNetwork(t, func(t *testing.T, n *network) {
		n.nodes[0].Learn()
		time.Sleep(time.Second)
		n.do(func() { n.calls = 0 })
		n.publish(0, "c", 1)
		if time.Sleep(time.Minute); n.calls != 0 {
			t.Errorf("%d batches were sent", n.calls)
		}
	})
}

func FuzzDecode(f *testing.F) {
	args := encode(model.NodeID{}, header{session: "s", batch: 300}, batch{counts: appendCount(nil, pubsub.Shard, "c", count{2, 1}), messages: appendMessage(nil, new(pubsub.Message))})
	f.Add([]byte(args[3]), []byte(args[4]+args[5]))
	f.Fuzz(func(t *testing.T, head, body []byte) {
		_, h, b, _ := decode([][]byte{nil, head, body})
		eachCount(b.counts, new(interest).set)
		eachMessage(b.messages, func(bool, []byte, []byte) {})
		if again, err := parseHeader([]byte(h.String())); err != nil || again != h {
			t.Errorf("%+v is read back as %+v, %v", h, again, err)
		}
	})
}
