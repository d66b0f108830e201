package health

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

func pictureFrom(at map[string]*source) *Picture {
	p, asked := &Picture{}, map[string]bool{}
	for addr := range at {
		asked[addr] = true
	}
	p.build(at, asked)
	return p
}

// e replaces b, and a gives slots to c. A watcher that starts afterwards also finds b's shard.
func TestShardsAreFollowed(t *testing.T) {
	later := sources(table("master - 0 1 2 connected 5461-10922", "master,fail - 0 1 2 disconnected",
		"slave "+id("b")+" 0 1 2 connected", "master - 0 1 4 connected 5461-10922", "0-5460", "10-5460", "10923-", "0-9 10923-"), "10.0.0.2:7000")
	w, before, after, fresh := New(Options{}), pictureFrom(sources(table())), pictureFrom(later), pictureFrom(later)
	between := pictureFrom(sources(table("master - 0 1 2 connected 5461-10922", "slave "+id("e")+" 0 1 2 connected")))
	for _, p := range []*Picture{before, between, after} {
		w.lineage.follow(p, nil)
		w.history.mark(p, time.Unix(0, 0))
	}
	new(lineage).follow(fresh, func() [][]string { return [][]string{{id("a"), id("d")}, {id("b"), id("e")}} })
	for _, p := range []*Picture{after, fresh} {
		if got := p.ByID(id("b")).SucceededBy; got != id("e") {
			t.Errorf("b is succeeded by %q, want e", got)
		}
	}
	for i, want := range []string{"10 slots moved from 10.0.0.1:7000 to 10.0.0.3:7000", "10.0.0.5:7000 took over from 10.0.0.2:7000"} {
		if got := w.History(before.Shards[i].Number).Marks; len(got) != 1 || got[0].Text != want {
			t.Errorf("shard %d has the marks %v, want %q", i, got, want)
		}
	}
}

// A point has the rates and percentiles of its own interval, and none after a restart.
func TestSeries(t *testing.T) {
	at := sources(table())
	old := counters{at: time.Unix(100, 0), calls: 5000, latency: histogram{20: 5000}}
	now := counters{at: time.Unix(110, 0), calls: 6000, hits: 30, misses: 10, evictions: 50, latency: histogram{2: 980, 10: 20, 20: 5000}}
	for _, want := range []string{"[300 3.02 768 0 NaN 0.75 15 0 20]", "[NaN NaN NaN 0 NaN NaN NaN 0 20]"} {
		for _, s := range at {
			s.activity = now.since(old)
		}
		if got := fmt.Sprintf("%.3g", appendSeries(nil, pictureFrom(at).Nodes, at)[:9]); got != want {
			t.Errorf("%v = %s, want %s", seriesNames, got, want)
		}
		now.runID = "restarted"
	}
}

// The history covers an hour in less than 2 MB, even if every node is a shard.
func TestHistoryMemory(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}
	for _, nodes := range []int{6, 100, 1000} {
		p, at := &Picture{}, map[string]*source{"": {}}
		for i := range nodes {
			p.Nodes, p.Shards = append(p.Nodes, &Node{Up: true}), append(p.Shards, Shard{Primary: i, Number: i + 1})
		}
		h, before := &history{}, heap()
		for now := time.Unix(0, 0); now.Unix() < 2*3600; {
			now = now.Add(h.record(p, at, now))
		}
		bytes, seconds := heap()-before, h.frames[len(h.frames)-1].at.Unix()-h.frames[0].at.Unix()
		runtime.KeepAlive(p)
		if t.Logf("%d nodes: %d points over %d s in %d bytes", nodes, len(h.frames), seconds, bytes); bytes > 2e6 || seconds < 3400 || seconds > 3600 {
			t.Fail()
		}
	}
}

func TestRefreshDoesNotWaitForAHungNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := New(Options{Seeds: []string{"hung:1"}, Dial: func(ctx context.Context, _ string) (net.Conn, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}})
		go w.Run(t.Context(), func() bool { return false })
		began := time.Now()
		if w.Refresh(t.Context()); time.Since(began) >= askTimeout {
			t.Errorf("Refresh took %v", time.Since(began))
		}
	})
}

// b fails, e takes over, and b returns without having heard of that.
func TestOneFailoverHasOneMarkAndAGap(t *testing.T) {
	const b = "10.0.0.2:7000"
	replaced := table("master - 0 1 2 connected 5461-10922", "master,fail - 0 1 2 disconnected", "slave "+id("b")+" 0 1 2 connected", "master - 0 1 4 connected 5461-10922")
	returned := sources(replaced)
	stale := table(" :7000@17000 myself,", " 10.0.0.1:7000@17000 ", "shard-id=x master", "shard-id=x myself,master")
	returned[b].table = sources(stale)["10.0.0.1:7000"].table
	w := New(Options{})
	for i, at := range []map[string]*source{sources(table()), sources(table(), b), sources(replaced, b), returned, sources(replaced)} {
		for _, s := range at {
			if s.info != nil {
				s.info["used_memory"] = "100"
			}
		}
		p, now := pictureFrom(at), time.Unix(60*int64(i), 0)
		w.lineage.follow(p, nil)
		w.history.mark(p, now)
		w.history.record(p, at, now)
	}
	h := w.History(0)
	if memory, _ := json.Marshal(h.Series["memory"]); string(memory) != "[300,null,300,300,300]" || len(h.Marks) != 1 {
		t.Errorf("the memory is %s and the marks are %v; want one gap and one mark", memory, h.Marks)
	}
}
