package backup

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/tools/archive"
	"github.com/skeindb/skein/skeintest"
)

// answerOf returns the answer of a primary that claims slot 0.
func answerOf(name string, epoch uint64) *answer {
	self := client.Node{ID: name, Addr: name, Primary: true, Epoch: epoch, Slots: [][2]int{{0, 0}}}
	return &answer{addr: name, self: self, nodes: []client.Node{self}, info: map[string]string{"role": "master", "master_replid": name}}
}

func TestWhichPrimaryIsFollowed(t *testing.T) {
	for _, tt := range []struct {
		name   string
		change func(a, b *answer)
		want   string
	}{
		{"the higher epoch wins", func(_, _ *answer) {}, "[b] b"},
		{"demoted between two questions", func(_, b *answer) { b.info["role"] = "slave" }, "[a] a"},
		{"promoted between them", func(_, b *answer) { b.self.Primary = false }, "[a] a"},
		{"replaced by its replica", func(a, b *answer) { a.self.Slots, b.info["master_replid2"] = nil, "a" }, "[b] b"},
		{"the slot is changing hands", func(a, b *answer) { a.self.Slots, b.self.Slots = nil, nil }, "[b a] in transit"},
		{"no slot is assigned", func(a, b *answer) { a.self.Slots, b.self.Slots, a.nodes, b.nodes = nil, nil, nil, nil }, "no assigned slots"},
		{"an owner is silent", func(a, _ *answer) { a.nodes[0] = client.Node{ID: "c", Slots: [][2]int{{1, 1}}} }, errShardDown.Error()},
		{"only replicas answer", func(a, b *answer) { a.self.Primary, b.self.Primary = false, false }, errNoPrimary.Error()},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a, b := answerOf("a", 1), answerOf("b", 2)
			tt.change(a, b)
			sources, owners, err := (&recorder{cluster: true}).sources([]*answer{a, b})
			if err != nil {
				wantText(t, err, tt.want)
				return
			}
			var names []string
			for _, s := range sources {
				names = append(names, s.addr)
			}
			wantText(t, fmt.Sprintln(names, map[*answer]string{a: "a", b: "b", inTransit: "in transit"}[owners[0]]), tt.want)
		})
	}
}

func TestOnlyAServerWithTheSameHistoryTakesOver(t *testing.T) {
	r := &recorder{seed: "seed", streams: []*stream{{addr: "gone", id: "ours"}}}
	for _, tt := range [][3]string{
		{"other", "role:master\nmaster_replid2:ours", "<nil>"},
		{"other", "role:master\nmaster_replid:ours", "<nil>"},
		{"other", "role:master\nmaster_replid:foreign", "no replica has taken over"},
		{"seed", "role:slave\nmaster_replid:ours\nmaster_link_status:down", "without a link"},
	} {
		_, _, err := r.sources([]*answer{{addr: tt[0], info: client.Fields(tt[1])}})
		wantText(t, err, tt[2])
	}
}

// Each letter is a poll, and says who owns the slot: a, b, nobody ("-"), or a while b imports it ("o"; "k" if keys have arrived).
// The trouble begins before the last poll.
func TestSpansAroundAMove(t *testing.T) {
	none := func(_, _ *stream) {}
	for _, tt := range []struct {
		polls   string
		trouble func(a, b *stream)
		want    string // the gap, or for each part: shard, slots, the earlier time, whether it overrides
	}{
		{"aaaa", none, "[1 0 0 false]"},
		{"aaab", none, "[1 0 2 false]"},
		{"aaabb", none, "[1 0 2 false]"},
		{"aaabbb", none, "[2 0 0 false]"},
		{"aaa---", none, "[1 0 2 false]"},
		{"ooo", none, "[1 0 0 true][2 0 0 false]"},
		{"oook", none, "[1 0 2 true][2 0 2 false]"},
		{"aab", none, "was being moved when the backup began"},
		{"ooo", func(_, b *stream) { b.snapshots = nil }, noSnapshotYet},
		{"aaa", func(a, _ *stream) { a.snapshots[0].Time = 2 }, noSnapshotYet},
		{"aaab", func(a, _ *stream) { a.broke = "unknown command" }, "unknown command"},
		{"aaab", func(a, b *stream) { a.retired, b.snapshots = true, nil }, "restarted or replaced"},
		{"aaab", func(a, _ *stream) { a.lost = true }, "needed a new snapshot"},
		{"aaab", func(a, _ *stream) { a.snapshots = nil }, "needed a new snapshot"},
		{"oook", func(_, b *stream) { b.snapshots = nil }, "needed a new snapshot"},
	} {
		a, b, l := answerOf("a", 1), answerOf("b", 2), new(layouter)
		for i, n := range []*answer{a, b} {
			n.stream = &stream{shard: i + 1, snapshots: []archive.Snapshot{{}}, lastMark: &mark{}}
		}
		var s *span
		for i, letter := range tt.polls {
			if i == len(tt.polls)-1 {
				tt.trouble(a.stream, b.stream)
			}
			if letter == 'o' {
				b.self.Importing = map[int]string{0: "a"}
			} else if letter == 'k' {
				b.restores++
			}
			s = l.add(archive.Time(i+1), []*answer{a, b}, []*answer{cmp.Or(map[rune]*answer{'b': b, '-': inTransit}[letter], a)})
		}
		got := s.gap
		for i := 0; i < len(s.parts) && s.gap == ""; i++ {
			got += fmt.Sprint([]any{s.parts[i].Shard, s.parts[i].Slots, int64(s.parts[i].At), s.parts[i].Overrides})
		}
		if !strings.Contains(got, tt.want) || len(s.marks) != len(s.parts) {
			t.Errorf("%s: got %s with %d marks, want %s", tt.polls, got, len(s.marks), tt.want)
		}
	}
}

// The new owner's count is fresh at once, and the old owner's only a second later.
func TestMovedKeysAreCountedOnce(t *testing.T) {
	a, b, l := answerOf("a", 1), answerOf("b", 2), new(layouter)
	for i, n := range []*answer{a, b} {
		n.stream, n.keys = &stream{shard: i + 1, snapshots: []archive.Snapshot{{}}, lastMark: &mark{}}, new(int64)
	}
	c, owner := committer{b: new(archive.Backup)}, a
	*a.keys = 100
	for poll := 1; poll < 50; poll++ {
		switch poll {
		case 10:
			owner, *b.keys = b, 101
		case 20:
			*a.keys = 0
		}
		if s := l.add(archive.Time(0).Add(time.Duration(poll)*pollEvery), []*answer{a, b}, []*answer{owner}); s != nil {
			c.extend(s)
			if *c.b.LiveKeys > 101 {
				t.Fatalf("poll %d counts %d keys", poll, *c.b.LiveKeys)
			}
		}
	}
	periods := c.b.Periods(c.b.Ranges()[0])
	if *c.b.LiveKeys != 101 || len(periods) != 3 {
		t.Fatalf("%d keys at the end, and the periods %v", *c.b.LiveKeys, periods)
	}
	if periods[0].StaleFrom != 0 || periods[1].StaleFrom != periods[0].To || periods[2].StaleFrom != 0 {
		t.Errorf("the periods are %v", periods)
	}
}

// answering returns a login to a server in memory that gives one reply to every request.
func answering(reply string) client.Login {
	return client.Login{Dial: func(context.Context, string) (net.Conn, error) {
		near, far := net.Pipe()
		go func() {
			for r := resp.NewReader(far); ; {
				if _, err := r.Next(); err != nil {
					return
				}
				fmt.Fprintf(far, "$%d\r\n%s\r\n", len(reply), reply)
			}
		}()
		return near, nil
	}}
}

func TestServerThatMayLackDataIsNotBackedUp(t *testing.T) {
	for _, tt := range []struct {
		follow, cluster bool
		info, want      string
	}{
		{false, false, "role:master\r\nmaster_recovering:yes", "a replica may have newer data"},
		{true, false, "role:master\r\nredis_mode:cluster", errNowCluster.Error()},
		{true, false, "role:master\r\nserver_mode:cluster", errNowCluster.Error()},
		{true, false, "role:master\r\nskein_version:0.8.0\r\nredis_mode:standalone\r\ncluster_enabled:1", errNowCluster.Error()},
		{false, true, "", errNoPrimary.Error()},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := recorderOn(t, t.TempDir())
			ctx, cancel := context.WithTimeout(t.Context(), patience+farewell)
			defer cancel()
			ctx, r.fail = context.WithCancelCause(ctx)
			r.Follow, r.cluster, r.seed, r.login = tt.follow, tt.cluster, "seed", answering(tt.info)
			newPoller(r, nil).run(ctx)
			wantText(t, context.Cause(ctx), tt.want)
		})
	}
}

// slowConn delays each request.
type slowConn struct{ net.Conn }

func (c slowConn) Write(b []byte) (int, error) {
	time.Sleep(pollWait)
	return c.Conn.Write(b)
}

func TestPollWaitsForANodeThatIsKnownToBeSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := recorderOn(t, t.TempDir())
		defer r.workers.Wait()
		r.Follow, r.seed = false, "seed"
		r.login.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
			conn, err := answering("role:master").Dial(ctx, addr)
			return slowConn{conn}, err
		}

		p := newPoller(r, nil)
		for want := range 2 {
			if answers, err := p.ask(t.Context()); len(answers) != want {
				t.Errorf("%d answers (%v), want %d", len(answers), err, want)
			}
			time.Sleep(patience)
		}
	})
}

func TestSnapshotComesOnlyFromAReplicaInSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, change := range []string{"", "master_link_status:down", "master_replid:other", "master_repl_offset:6"} {
			r := &recorder{login: answering("master_link_status:up\r\nmaster_replid:ours\r\nmaster_repl_offset:7\r\n" + change)}
			if got := r.inSync(t.Context(), "replica", "ours", 7); got != (change == "") {
				t.Errorf("with %q: %v", change, got)
			}
		}
	})
}

func TestDamagedSnapshotIsNotSaved(t *testing.T) {
	for _, content := range []string{oldRDB[:len(oldRDB)-9], oldRDB[:len(oldRDB)-1] + "x"} {
		if survey(strings.NewReader(content), &archive.Snapshot{Keys: map[int]int64{}}) == nil {
			t.Errorf("%q is accepted", content)
		}
	}
}

func TestCopyFailsIfADetachedReplicaSyncsMeanwhile(t *testing.T) {
	for _, after := range []string{"master_replid:new", "master_repl_offset:9"} {
		c, err := answering(after).Open(t.Context(), "replica")
		check(t, err)
		wantText(t, dumpAll(c, nil, &archive.Snapshot{}, io.Discard), "has changed meanwhile")
	}
}

func TestLongSilenceBeforeANewOwnerIsAGap(t *testing.T) {
	l := new(layouter)
	old, next := &answer{stream: &stream{retired: true}}, &answer{stream: &stream{}}
	var s *span
	for i, a := range []*answer{old, old, old, next, next} {
		a.stream.snapshots, a.stream.lastMark = []archive.Snapshot{{}}, &mark{}
		s = l.add(archive.Time(i+1)*archive.Time(time.Minute), []*answer{a}, []*answer{a})
	}
	wantText(t, s.gap, "restarted or replaced")
}

// Opening a stream can give the server a new ID and offset.
func TestAnswerFromBeforeAStreamWasOpenedProvesNothing(t *testing.T) {
	s, a := &stream{addr: "a", id: "new", opened: time.Now()}, answerOf("a", 1)
	began := s.opened.Add(-time.Second)
	if s.note(a, 1, began); s.lastMark != nil || (&recorder{streams: []*stream{s}}).match(a, began) != s {
		t.Error("the answer was taken for a current one")
	}
}

func TestRecorderEndsWhenWaitingCannotHelp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failure error
		r := &recorder{fail: func(err error) { failure = err }}
		r.retry(t.Context(), errSpoiled, maxFailures)
		wantText(t, failure, errSpoiled.Error())
		r.now()
		r.clock.offset = func() time.Duration { return -time.Hour }
		r.now()
		time.Sleep(settleTime)
		r.now()
		wantText(t, failure, errClockWentBack.Error())
	})
}

func TestDumpSkipsExpiredKeysAndRefusesForeignFormats(t *testing.T) {
	t.Parallel()
	source := skeintest.Server(t)
	do(t, source, "HSETEX h EX 9999 FIELDS 1 f v")
	d := &dumper{c: connect(t, source), version: rdb.ValkeyVersion, w: rdb.NewWriter(io.Discard, rdb.WriterOptions{Version: rdb.ValkeyVersion})}
	wantText(t, d.keys([]resp.Reply{{Kind: '$', Str: []byte("expired")}, {Kind: '$', Str: []byte("h")}}), "cannot be copied with DUMP")
}
