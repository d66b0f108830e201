// Package importer implements "skein import": it brings a running Redis or Valkey into a Skein
// cluster of any shape without a stop.
//
// The origin is used as any client uses it, so it may be a managed service that lets no
// replica in. Each of its primaries tells which keys change (client-side caching, Redis 6),
// and keys are copied with DUMP and RESTORE, again whenever they have changed. When all is
// in step the operator hands over: writes at the origin are paused, the last changes are
// copied and compared, and clients go to the target.
//
// Read preflight.go, round.go (the story), shard.go (what must be copied), copy.go, check.go,
// handover.go, untracked.go (changes that the origin does not report), functions.go;
// origin.go and target.go know who has which keys.
package importer

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/skeindb/skein/internal/tools/client"
)

const usage = `Usage: skein import [flags] ORIGIN TARGET

ORIGIN is a running Redis or Valkey: a server, any node of a cluster, or a sentinel.
TARGET is a Skein server or any node of a Skein cluster, and empty.
Each is HOST:PORT, or a URL as clients take it: redis[s]://[user:password@]HOST:PORT[/DB].
With /DB only that database is copied.

`

// tool is one run of the command.
type tool struct {
	out     io.Writer
	bar     bool // progress is redrawn, since there is a terminal
	drawn   time.Time
	chosen  chan struct{} // the operator says when to hand over
	now     bool
	stopped bool
	check   bool
	hold    time.Duration

	in          *bufio.Reader
	yes         bool // delete keys without asking
	noFunctions bool
	runIDs      map[string]string // of the origin's primaries, by address
	libraries   map[string]bool   // the function libraries that were copied
}

// final is an error that another round would meet again.
type final struct{ error }

func (f final) Unwrap() error { return f.error }

// Main runs the command line after "import" and returns the exit code.
func Main(args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	fs := flag.NewFlagSet("skein import", flag.ContinueOnError)
	fs.SetOutput(stderr)
	fs.Usage = func() {
		fmt.Fprint(fs.Output(), usage)
		fs.PrintDefaults()
	}
	t := &tool{out: stdout, chosen: make(chan struct{}, 1), in: bufio.NewReader(stdin), runIDs: map[string]string{}, libraries: map[string]bool{}}
	user := fs.String("user", "", "name of the user at the target")
	password := fs.String("a", os.Getenv("REDISCLI_AUTH"), "password at the target (default: $REDISCLI_AUTH)")
	originUser := fs.String("origin-user", "", "name of the user at the origin")
	originPassword := fs.String("origin-a", os.Getenv("ORIGIN_AUTH"), "password at the origin (default: $ORIGIN_AUTH)")
	secure := client.TLS(fs)
	name := fs.String("name", "", "which primary of a sentinel")
	again := fs.Bool("again", false, "go on with an import that was interrupted: keys at the target that the origin lacks are deleted")
	fs.BoolVar(&t.yes, "yes", false, "let --again delete keys without asking")
	fs.BoolVar(&t.noFunctions, "no-functions", false, "do not copy function libraries")
	fs.BoolVar(&t.now, "now", false, "hand over as soon as all is in step")
	fs.BoolVar(&t.stopped, "stopped", false, "nobody writes at the origin any more: do not pause its clients")
	fs.DurationVar(&t.hold, "hold", time.Minute, "how long writes at the origin wait after the hand-over")
	skip := fs.Bool("no-check", false, "do not compare the keys")
	addrs, err := client.Flags(fs, args)
	if errors.Is(err, flag.ErrHelp) {
		return 0
	} else if err != nil {
		return 1
	}
	if len(addrs) != 2 {
		fs.Usage()
		return 1
	}
	t.check = !*skip
	if f, ok := stdout.(*os.File); ok {
		info, err := f.Stat()
		t.bar = err == nil && info.Mode()&os.ModeCharDevice != 0
	}
	tls := fs.Lookup("tls").Value
	from, err := parsePlace(addrs[0], *originUser, *originPassword, tls.String() == "true")
	to, err2 := parsePlace(addrs[1], *user, *password, tls.String() == "true")
	if err = errors.Join(err, err2); err == nil {
		pairDatabases(&from, &to)
		err = connect(secure, tls, &from, &to)
	}
	if err == nil {
		ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
		defer cancel()
		t.listenForSignal()
		err = t.run(ctx, from, to, *name, *again)
		if ctx.Err() != nil {
			err = errors.New("interrupted; run it again with --again to go on")
		}
	}
	if err != nil {
		fmt.Fprintln(stderr, "skein import: "+err.Error())
		return 1
	}
	return 0
}

// connect gives each place the way to connect to it. TLS is as the flags say, or a URL.
func connect(secure func() (client.DialFunc, error), tls flag.Value, places ...*place) error {
	for _, p := range places {
		if p.secure {
			if err := tls.Set("true"); err != nil {
				return err
			}
		}
	}
	dial, err := secure()
	for _, p := range places {
		if p.dial = dial; !p.secure {
			p.dial = client.Dial
		}
	}
	return err
}

// choose records the operator's choice to hand over.
func (t *tool) choose() {
	select {
	case t.chosen <- struct{}{}:
	default:
	}
}

func (t *tool) listenForSignal() {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGUSR1)
	go func() {
		for range signals {
			t.choose()
		}
	}()
}

func (t *tool) listenForEnter() {
	go func() {
		for {
			if _, err := t.in.ReadString('\n'); err != nil {
				return
			}
			t.choose()
		}
	}()
}

// maxRounds is how often an import begins anew when connections are lost.
const maxRounds = 10

func (t *tool) run(ctx context.Context, from, to place, name string, again bool) error {
	goal := &target{place: to}
	if err := goal.learn(ctx); err != nil {
		return err
	}
	admitted := false // the target is empty, or the operator has agreed to delete keys there
	for n := 1; ; n++ {
		o, err := find(ctx, from, name)
		r := &round{t: t, from: o, to: goal}
		if err == nil {
			t.say("From %s, %s, to %s", o.what, from.addr, to.addr)
			err = r.preflight(ctx)
		}
		if err == nil && !admitted {
			if again {
				err = r.confirmDeletion(ctx)
			} else {
				err = goal.empty(ctx)
			}
			if err != nil {
				return err
			}
			admitted = true
			t.listenForEnter()
		}
		if err == nil {
			err = r.run(ctx, again)
		}
		if err == nil || ctx.Err() != nil || n == maxRounds || errors.As(err, new(final)) || client.Refused(err) {
			return err
		}
		t.say("%v. It begins anew, with what is there.", err)
		again = again || admitted
		select {
		case <-ctx.Done():
		case <-time.After(time.Second):
		}
	}
}

// empty returns an error if there are keys at the target.
func (t *target) empty(ctx context.Context) error {
	for _, addr := range t.primaries() {
		l, err := t.open(ctx, addr)
		if err != nil {
			return err
		}
		sizes, err := databases(l)
		l.Close()
		if err != nil {
			return err
		}
		for db, n := range sizes {
			if n > 0 {
				return fmt.Errorf("%s has %d keys in database %d: name an empty target, or go on with an interrupted import by --again, which deletes what the origin lacks", addr, n, l.first+db)
			}
		}
	}
	return nil
}

// say prints a line that stays.
func (t *tool) say(format string, args ...any) {
	if t.bar {
		fmt.Fprint(t.out, "\r\x1b[K")
	}
	fmt.Fprintf(t.out, format+"\n", args...)
}

// show prints a line of progress: on a terminal in place of the last one, else now and then.
func (t *tool) show(line string) {
	every := 10 * time.Second
	if t.bar {
		every = 100 * time.Millisecond
	}
	if t.drawn.IsZero() {
		t.drawn = time.Now()
	}
	if time.Since(t.drawn) < every {
		return
	}
	t.drawn = time.Now()
	if t.bar {
		fmt.Fprint(t.out, "\r\x1b[K"+line)
	} else {
		fmt.Fprintln(t.out, line)
	}
}
