package waits

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/stats"
)

const ms = time.Millisecond

// lab is a ledger whose clock the test moves.
type lab struct {
	*Ledger
	at time.Duration
}

func newLab() *lab {
	l := &lab{at: time.Hour}
	l.Ledger = New(2, func() int64 { return int64(l.at) })
	return l
}

// wait lets so many clients wait at the same time.
func (l *lab) wait(clients int, c Cause, d time.Duration, slot int, s Suspect) {
	l.at += d
	for range clients {
		tab := l.Open()
		tab.Add(c, int64(d), int64(l.at), slot, s)
		tab.Close(1)
	}
}

func (l *lab) repeat(times int, c Cause, d time.Duration, s Suspect) {
	for range times {
		l.wait(1, c, d, 7, s)
	}
}

func (l *lab) hold(command string, slot int, ran time.Duration) {
	l.NoteHolder(Holder{Command: command, Client: "10.0.0.9:5", Slot: slot, Ran: ran})
}

type pausedNode struct{}

func (pausedNode) Culprit() Culprit { return Culprit{Name: "a", Paused: true} }

func TestWaitsOfABatchCountOnceForEachCommand(t *testing.T) {
	l := newLab()
	tab := l.Open()
	for _, c := range []Cause{Lock, Replica, Lock} {
		tab.Begin(c, int64(l.at))
		if got := l.Totals(c).Waiting; got != 1 {
			t.Errorf("%d clients wait for %v", got, c)
		}
		l.at += 3 * ms
		tab.End(int64(l.at), AnySlot)
	}
	tab.Close(16)

	lock, sum := l.Totals(Lock), l.All()
	if lock.Calls != 16 || lock.Micros != 16*6000 || lock.Hist[13] != 16 {
		t.Errorf("locks: %+v", lock)
	}
	if sum.Calls != 16 || sum.Micros != 16*9000 || sum.Hist[14] != 16 || sum.Waiting != 0 {
		t.Errorf("all causes: %+v", sum)
	}

	l.Reset()
	if l.All() != (Totals{}) {
		t.Errorf("after a reset: %+v", l.All())
	}
}

func TestWhatClientsNotice(t *testing.T) {
	for _, tt := range []struct {
		name   string
		happen func(*lab)
		want   []string // a part of the text of each delay
	}{
		{"short waits are no delay, however many", func(l *lab) { l.repeat(1000, Replica, 10*ms, nil) }, nil},
		{"one hiccup is none, however many clients it hits", func(l *lab) { l.wait(5000, AOF, 300*ms, AnySlot, nil) }, nil},
		{"one very long wait is", func(l *lab) { l.wait(2, AOF, 600*ms, AnySlot, nil) }, []string{"2 commands wait 600 ms for its disk"}},
		{"it ends with the window", func(l *lab) {
			l.wait(1, AOF, time.Second, AnySlot, nil)
			l.at += Window + time.Second
		}, nil},
		{"long waits that go on name their usual culprit", func(l *lab) {
			l.repeat(2, Replica, 40*ms, Named("a"))
			l.repeat(60, Replica, 30*ms, Named("b"))
			l.repeat(5, Replica, 30*ms, Named("c"))
		}, []string{"30 ms for replica b "}},
		{"replicas that are last in turn are not named", func(l *lab) {
			l.repeat(40, Replica, 40*ms, Named("a"))
			l.repeat(20, Replica, 40*ms, Named("b"))
		}, []string{"for its replicas to confirm writes"}},
		{"nor is one that seldom trails the others", func(l *lab) {
			l.repeat(10, Replica, 40*ms, Named("a"))
			l.repeat(50, Replica, 40*ms, nil)
			l.SetLoad(Load{Cores: 2, BusyPercent: 97, ByTime: Share{"batch", 90}})
		}, []string{"for its replicas to confirm writes. It keeps 2 cores 97% busy, and user batch has 90% of the run time"}},
		{"heavy traffic is", func(l *lab) {
			l.repeat(60, Replica, 40*ms, nil)
			l.SetLoad(Load{Cores: 2, BusyPercent: 20, BytesPerSecond: 50 << 20, ByBytes: Share{"batch", 99}})
		}, []string{"confirm writes. It exchanges 50 MB/s with clients, 99% of that with user batch"}},
		{"a wait that has not ended counts", func(l *lab) {
			l.Open().Begin(Lock, int64(l.at))
			l.at += 2 * time.Second
			l.Open().Begin(Lock, int64(l.at))
			l.at += time.Second
		}, []string{"2 clients waiting for 2.0 s so far"}},
		{"a script that has not ended is named", func(l *lab) {
			l.ScriptRunning = func(time.Duration) (Holder, bool) {
				return Holder{Command: "eval", Client: "10.0.0.9:5", User: "batch"}, true
			}
			l.Open().Begin(Lock, int64(l.at))
			l.at += time.Second
		}, []string{"EVAL from client 10.0.0.9:5 (user batch), a script that is still running"}},
		{"so is a command that has all locks", func(l *lab) {
			l.HoldAll(Holder{Command: "keys", Client: "10.0.0.9:5"})
			l.Open().Begin(Lock, int64(l.at))
			l.at += time.Second
		}, []string{"KEYS from client 10.0.0.9:5, which is still running"}},
		{"but not after its end", func(l *lab) {
			l.HoldAll(Holder{Command: "keys", Client: "10.0.0.9:5"})()
			l.Open().Begin(Lock, int64(l.at))
			l.at += time.Second
		}, []string{"the locks of a command that is still running"}},
		{"the holder has the lock, and has run during the wait", func(l *lab) {
			l.hold("earlier", AnySlot, 5*time.Second)
			l.wait(1, Lock, time.Second, 7, nil)
			l.hold("elsewhere", 8, 2*time.Second)
			l.hold("sort", 7, 900*ms)
		}, []string{"for SORT from client 10.0.0.9:5, which ran for 900 ms"}},
		{"a queue of slow commands", func(l *lab) {
			l.wait(1, Lock, time.Second, 7, nil)
			for range 10 {
				l.hold("eval", 7, 100*ms)
			}
		}, []string{"for slow commands such as EVAL"}},
		{"a queue of quick commands", func(l *lab) {
			l.repeat(50, Lock, 50*ms, nil)
			l.hold("get", 7, 6*ms)
		}, []string{"for the lock of slot 7"}},
		{"a few of them that were stopped for long do not hide it", func(l *lab) {
			l.wait(1, Lock, 500*ms, 7, nil)
			l.hold("get", 7, 170*ms)
			l.repeat(50, Lock, 100*ms, nil)
		}, []string{"for the lock of slot 7"}},
		{"waits in several parts do not cover more than their time", func(l *lab) {
			for range 3 {
				began := l.at
				for longest := range 2 {
					tab := l.Open()
					l.at = began
					for part := range 2 {
						d := 200*ms + time.Duration(part^longest^1)*ms
						l.at += d
						tab.Add(Pause, int64(d), int64(l.at), AnySlot, nil)
					}
					tab.Close(1)
				}
				l.at += time.Second
			}
			if covered := l.delay(Pause, l.Ledger, new(l.recent.sum(l.now()))).Covered; covered != 3*401*ms {
				t.Errorf("they cover %v", covered)
			}
		}, nil},
		{"a command that holds up the confirmations of replicas is to blame for them", func(l *lab) {
			link := l.Replication.Open()
			l.wait(3, Replica, time.Second, AnySlot, Named("a"))
			link.Add(Lock, int64(time.Second), int64(l.at), AnySlot, nil)
			link.Close(1)
			l.hold("debug", AnySlot, time.Second)
		}, []string{"3 commands wait 1.0 s for DEBUG"}},
		{"a pause at another node", func(l *lab) { l.wait(1, Node, time.Second, AnySlot, pausedNode{}) }, []string{"for the end of CLIENT PAUSE at node a"}},
		{"a quota explains the waits that it prolongs", func(l *lab) {
			l.repeat(40, Lock, 90*ms, nil)
			l.NoteThrottled(40, 3600*ms)
		}, []string{"its CPU quota has stopped it for 3.6 s of the last 10 s, 90 ms at a time"}},
		{"a stall does not explain a much longer wait", func(l *lab) {
			l.NoteStall(600 * ms)
			l.wait(1, Pause, 3*time.Second, AnySlot, Named(ClientPause))
		}, []string{"stood still for at least 600 ms", "the end of CLIENT PAUSE"}},
		{"timers that are a little late are no stall", func(l *lab) {
			for range 100 {
				l.at += 100 * ms
				l.NoteStall(30 * ms)
			}
		}, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			l := newLab()
			tt.happen(l)

			var texts []string
			for _, d := range l.Delays() {
				texts = append(texts, d.Explain("It").Text)

				s := stats.Set{}
				d.AddTo(&s, DelayFamily)
				_, row, _ := strings.Cut(strings.TrimSpace(string(s.Fields[0].AppendLine(nil))), ":")
				if got := ParseDelay(d.Cause, client.Pairs(row)).Explain("It"); got != d.Explain("It") {
					t.Errorf("after INFO: %v, want %v", got, d.Explain("It"))
				}
			}
			if !slices.EqualFunc(texts, tt.want, strings.Contains) {
				t.Errorf("delays %q, want %q", texts, tt.want)
			}
		})
	}
}

func FuzzParseDelay(f *testing.F) {
	f.Add(uint8(Lock), "calls=3,mean_usec=5,max_usec=9,slot=7,command=keys,client=a:1,command_usec=8")
	f.Fuzz(func(t *testing.T, cause uint8, row string) {
		if w := ParseDelay(Cause(cause)%(CPU+1), client.Pairs(row)).Explain("It"); w.Text == "" || w.Advice == "" {
			t.Errorf("%q is explained as %+v", row, w)
		}
	})
}
