package fault

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	tool "github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk/disktest"
	"github.com/skeindb/skein/internal/server"
	"github.com/skeindb/skein/internal/server/confcheck"
	"github.com/skeindb/skein/internal/tools/archive"
	backuptool "github.com/skeindb/skein/internal/tools/backup"
	"github.com/skeindb/skein/internal/tools/dataset"
	"github.com/skeindb/skein/internal/tools/restorer"
)

const checkRestore = "restore" // a restore equals the history at its time

const (
	restoresPerRun = 4
	// learnTime is how long after its reply a write may reach the backup.
	learnTime = 100 * time.Millisecond
	// findTime is how long the backup may need to find a promoted replica: two polls, of which each
	// may wait a second for a silent node.
	findTime = 2500 * time.Millisecond
)

// archiver is "skein backup --follow", which runs beside the clients. It writes to a real folder.
type archiver struct {
	dest    *destination
	options backuptool.Options
	stop    func() // ends the present process of the backup
	done    bool
	faults  int // that have not ended

	clockError time.Duration
	ahead      time.Duration   // the highest clockError that the backup has seen
	listed     []archive.Range // as restorable, at the last look
}

// WithBackup adds a continuous backup to a schedule, with up to three faults of its own. Every third
// seed restarts it once.
func WithBackup(s Schedule) Schedule {
	s.Steps = slices.Insert(slices.Clone(s.Steps), 0, Step{Verb: "archive"})
	after := func(i int, verb string, args ...string) {
		s.Steps = slices.Insert(s.Steps, i+1, Step{At: s.Steps[i].At, Verb: verb, Args: args})
	}
	if s.Seed%3 == 0 {
		after(len(s.Steps)/2, "archive")
	}
	rnd := rand.New(rand.NewPCG(s.Seed, 0))
	for range rnd.IntN(4) {
		after(rnd.IntN(len(s.Steps)), "archive-fault", archiveFaults[rnd.IntN(len(archiveFaults))], fmt.Sprint(1+rnd.IntN(20), "s"))
	}
	return s
}

func (r *run) login() tool.Login { return tool.Login{Dial: r.office.Dial} }

// noteWriter puts the messages of a tool into the timeline.
type noteWriter struct {
	r    *run
	name string
}

func (w noteWriter) Write(p []byte) (int, error) {
	w.r.note(w.name, "%s", strings.TrimSpace(string(p)))
	return len(p), nil
}

// archive starts the backup, or restarts it. Like a service, it is started again whenever it ends.
func (r *run) archive([]string) {
	if r.archiver != nil {
		r.archiver.stop()
		return
	}
	a := &archiver{dest: newDestination(os.Getenv("TMPDIR")+"/backup", r.Seed), stop: func() {}}
	r.archiver = a
	a.options = backuptool.Options{Follow: true, SnapshotEvery: 5 * time.Second, IdleEvery: 3 * time.Second, ClockError: func() time.Duration {
		a.ahead = max(a.ahead, a.clockError)
		return a.clockError
	}}
	if r.Seed%2 == 0 {
		a.options.Retain = archive.Policy{Period: 15 * time.Second, Keep: 1}
	}
	go func() {
		for i := 0; !a.done; i++ {
			var ctx context.Context
			ctx, a.stop = context.WithCancel(context.Background())
			r.follow(ctx, "backup", i, a.dest)
			time.Sleep(200 * time.Millisecond)
		}
		a.stop = nil
	}()
	go func() {
		for ; !a.done; time.Sleep(700 * time.Millisecond) {
			r.checkListed()
		}
	}()
}

// follow runs one process of the backup, which is given the ith member of the cluster.
func (r *run) follow(ctx context.Context, name string, i int, s archive.Storage) {
	members := r.members()
	if err := backuptool.Run(ctx, r.archiver.options, r.login(), members[i%len(members)].ip+":"+clientPortText, openStorage(s), noteWriter{r, name}); err != nil {
		r.note(name, "exits: %v", err)
	}
}

// ranges returns the times that "skein backup list" shows.
func (a *archiver) ranges() (ranges []archive.Range) {
	_, contents, _ := archive.Existing(context.Background(), string(a.dest.Folder), archive.Options{}) // none, after an error
	for _, b := range contents.Backups {
		ranges = append(ranges, b.Ranges()...)
	}
	return ranges
}

// checkListed checks that the times which were listed before still are, unless retention may remove them.
func (r *run) checkListed() {
	a := r.archiver
	now := a.ranges()
	slices.SortFunc(now, func(x, y archive.Range) int { return cmp.Compare(x.From, y.From) })
	for _, was := range a.listed {
		if period := a.options.Retain.Period; period > 0 {
			was.From = max(was.From, archive.TimeOf(time.Now().Add(a.ahead-period)))
		}
		for _, is := range now {
			if is.From <= was.From {
				was.From = max(was.From, is.To+1)
			}
		}
		if was.From <= was.To {
			r.fail(checkRestore, "%s was listed as restorable, and no longer is", seconds(r.since(was.From)))
		}
	}
	a.listed = now
}

// checkRestores checks that the backup catches up once the cluster has recovered. Then it restores
// the last time and some random ones into a standalone server.
func (r *run) checkRestores() {
	a := r.archiver
	if a == nil {
		return
	}
	if !slices.ContainsFunc(r.members(), func(n *node) bool { return !n.moved && slices.Contains(slices.Concat(r.Shards...), n.name) }) {
		a.stop() // it may know no address of the cluster, so the operator starts it with a new one
	}
	recovered := r.now()
	caughtUp := func() bool {
		ranges := a.ranges()
		return a.faults == 0 && len(ranges) > 0 && r.since(ranges[len(ranges)-1].To) > recovered
	}
	if !r.await(2*time.Minute, caughtUp) {
		r.fail(checkRestore, "two minutes after the cluster has recovered, the backup cannot restore that time")
	}
	a.done = true
	a.stop()
	if !r.await(time.Minute, func() bool { return a.stop == nil }) {
		r.fail(checkRestore, "the backup does not stop")
	}
	r.checkListed()
	ranges, dir := a.ranges(), string(a.dest.Folder)
	verify := backuptool.Command(nil) // replays all listed times
	verify.SetArgs([]string{"verify", dir})
	verify.SetOut(io.Discard)
	verify.SetErr(io.Discard)
	if err := verify.Execute(); err != nil && a.dest.harmed == "" {
		r.fail(checkRestore, "verify fails: %v", err)
	}
	var final [groupCount]map[string][]string
	for i, g := range r.groups {
		final[i], _ = r.readGroup(g)
	}
	target := r.startStandalone()
	for i := range restoresPerRun {
		at := ranges[len(ranges)-1].To
		if span := ranges[r.rnd.IntN(len(ranges))]; i > 0 {
			at = span.From + archive.Time(r.rnd.Int64N(int64(span.To-span.From)+1))
		}
		// The clients have no transactions across slots, so a gap during a move cannot split one.
		options := restorer.Options{To: at.String(), Yes: true, Replace: true, AllowPartial: true}
		if err := restorer.Run(context.Background(), options, []string{dir}, r.login(), target.ip+":"+clientPortText, nil, noteWriter{r, "restore"}); a.dest.explains(err) {
			continue
		} else if err != nil {
			r.fail(checkRestore, "the restore to %s fails: %v", seconds(r.since(at)), err)
		}
		src, err := dataset.Open(context.Background(), []string{dir}, at, archive.Options{}) // as the restore has done
		if err != nil {
			r.fail(checkRestore, "%v", err)
		}
		src.Close()
		for _, g := range r.groups {
			// A slot that was being moved is restored to an earlier time, which the plan names.
			t := at
			if i := slices.IndexFunc(src.Parts, func(p *dataset.Part) bool { return p.Slots.Has(g.slot) }); i >= 0 {
				t = src.Parts[i].Time
			}
			copied := *g
			copied.owner = target
			data, register := r.readGroup(&copied)
			r.auditRestore(g, data, register, final[g.index], r.since(t))
		}
	}
}

// since returns the time in the run, also for a time of a clock that had jumped.
func (r *run) since(t archive.Time) time.Duration {
	d := t.Sub(archive.TimeOf(r.origin))
	return d - d.Round(clockJump)
}

// startStandalone starts a server that is no part of the cluster, and that no fault touches.
func (r *run) startStandalone() *node {
	n := &node{name: "target", disk: &machineDisk{files: disktest.New()}}
	n.host = r.net.AddHost(r.nextIP(n))
	p := &process{cfg: config.New(), net: n.host.Start(), clock: new(clock.Clock)}
	n.process = p
	err := confcheck.Loader().Load(p.cfg, config.CommandLine{Options: baseConfig + "cluster-enabled no\nsave \"\"\n"}, nil)
	if err == nil {
		p.server, err = server.NewIn(server.Env{Clock: p.clock, FS: processFS{n.disk, p.net}, BootID: "boot-0", Guest: true,
			Opened: func(addr string) net.Listener { return p.net.Listen(netip.MustParseAddrPort(addr).Port()) },
			Dial:   func(ctx context.Context, _ *net.Dialer, addr string) (net.Conn, error) { return p.net.Dial(ctx, addr) },
		}, p.cfg, slog.New(slog.DiscardHandler))
	}
	if err != nil {
		r.fail(checkProcess, "the target of the restores does not start: %v", err)
	}
	go p.server.Run(context.Background(), func() {})
	time.Sleep(100 * time.Millisecond)
	return n
}

// learnedBy returns the latest time that the backup may give to an acknowledged write.
func (g *group) learnedBy(w *write) time.Duration {
	latest := w.answered + learnTime
	for _, at := range g.failovers {
		if at <= w.answered+learnTime {
			latest = max(latest, at+findTime)
		}
	}
	return latest
}

// auditRestore compares the restored data of a group with its history at time t. A write that was
// sent after t must have no effect. One that was acknowledged before must have its effect, unless
// the cluster itself was allowed to lose it, and did.
func (r *run) auditRestore(g *group, data map[string][]string, register string, final map[string][]string, t time.Duration) {
	fail := func(format string, args ...any) {
		r.fail(checkRestore, "restored to %s, %s"+format, append([]any{seconds(t), g.tag}, args...)...)
	}
	possible := func(w *write) bool { return w != nil && !w.is(refused) && w.sent <= t }
	due := func(w *write) bool { return w.is(acked) && g.learnedBy(w)+r.lag < t }
	losable := func(w *write, key string) bool { allowed, _ := g.excuse(w, key); return allowed }

	// The ledger has no item for a pop without a reply, or for one that was undone and repeated.
	pops := g.blindPops + g.explainedPops
	for _, m := range g.missed {
		if strings.HasSuffix(m.write.command[0], "POP") {
			pops++
		}
	}
	for _, set := range collections {
		for i, id := range data[set] {
			if it := g.find(set, id); slices.Contains(data[set][:i], id) {
				fail("%s has %s twice", set, id)
			} else if set != pendingSet && (it == nil || !possible(it.add)) {
				fail("%s has %s, which had not been written", set, id)
			}
		}
	}
	for _, it := range g.items {
		present, survived := slices.Contains(data[it.set], it.id), slices.Contains(final[it.set], it.id)
		switch {
		case it.expires > 0 || it.set == pendingSet && it.add.sent > t:
		case present && due(it.remove) && !(losable(it.remove, it.key()) && (survived || it.set == listSet)):
			fail("%s has %s, although %v was acknowledged at %s", it.set, it.id, it.remove.command, seconds(it.remove.answered))
		case !present && due(it.add) && !possible(it.remove) && !(losable(it.add, it.key()) && !survived):
			if pops--; it.set != listSet || survived && len(g.gaps) == 0 || pops < 0 {
				fail("%s lacks %s, although %v was acknowledged at %s", it.set, it.id, it.add.command, seconds(it.add.answered))
			}
		}
	}
	last := slices.IndexFunc(g.overwrites, func(w *write) bool { return w.command[2] == register })
	if register != "" && (last < 0 || !possible(g.overwrites[last])) {
		fail("%s is %s, which had not been written", registerKey, register)
	}
	for _, w := range g.overwrites[last+1:] {
		if due(w) && !losable(w, registerKey) && (last < 0 || g.overwrites[last].is(acked)) {
			fail("%s is %q, although %v was acknowledged at %s", registerKey, register, w.command, seconds(w.answered))
		}
	}
	if problem := g.torn(data); problem != "" {
		fail("%s: a transaction or script is restored in part", problem)
	}
}
