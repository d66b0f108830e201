package health

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"text/tabwriter"
	"time"

	"github.com/skeindb/skein/internal/tools/client"
)

// Main runs the command "skein status". The exit code is 0 while all is well, 1 if
// something needs attention, 2 if some reads or writes are refused, and 3 if the state could
// not be found out.
func Main(args []string, stdout, stderr io.Writer) int {
	fs := flag.NewFlagSet("skein status", flag.ContinueOnError)
	fs.SetOutput(stderr)
	user := fs.String("user", "", "name of the user")
	password := fs.String("a", os.Getenv("REDISCLI_AUTH"), "password (default: $REDISCLI_AUTH)")
	live := fs.Bool("watch", false, "go on until Ctrl-C")
	asJSON := fs.Bool("json", false, "print the picture as JSON, one line each")
	last := fs.Int("events", 10, "how many of the last events to show")
	dialer := client.TLS(fs)
	fs.Usage = func() {
		fmt.Fprint(fs.Output(), "Usage: skein status [flags] HOST:PORT ...\n\nShows a cluster, or a server with its replicas, as any one of its nodes tells of it.\nExit code: 0 healthy, 1 something to look at, 2 reads or writes are refused, 3 nobody answers.\n\n")
		fs.PrintDefaults()
	}
	seeds, err := client.Flags(fs, args)
	switch {
	case err == flag.ErrHelp:
		return 0
	case err != nil:
		return 3
	}
	if len(seeds) == 0 {
		seeds = []string{""}
	}
	for i, s := range seeds {
		seeds[i] = client.Addr(s)
	}
	dial, err := dialer()
	if err != nil {
		fmt.Fprintln(stderr, "skein status:", err)
		return 3
	}
	w := New(Options{Seeds: seeds, Auth: func() (string, string) { return *user, *password },
		Dial: dial})
	defer w.Close()
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer cancel()
	colour := os.Getenv("NO_COLOR") == "" && terminal(stdout)
	for {
		p := w.Look(ctx)
		switch {
		case *asJSON:
			json.NewEncoder(stdout).Encode(p)
		default:
			text := p.text(w.Events(0), *last, colour)
			if *live && colour {
				text = "\x1b[H\x1b[2J" + text
			}
			io.WriteString(stdout, text)
		}
		if !*live {
			return map[string]int{OK: 0, Warning: 1, Alarm: 2}[p.Level] + p.silence()
		}
		select {
		case <-ctx.Done():
			return 0
		case <-time.After(time.Second):
		}
	}
}

// silence returns what is added to the exit code when nobody answers.
func (p *Picture) silence() int {
	for _, n := range p.Nodes {
		if n.Up {
			return 0
		}
	}
	return 1
}

func terminal(w io.Writer) bool {
	f, ok := w.(*os.File)
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&os.ModeCharDevice != 0
}

// Terminal colours: for levels, and for shards in turn.
var (
	levelColour = map[string]string{OK: "32", Warning: "33", Alarm: "31"}
	shardColour = []string{"36", "35", "34", "33", "32", "96", "95", "94"}
)

// bandWidth is how many characters the band of slots takes.
const bandWidth = 64

// text returns the picture for a terminal.
func (p *Picture) text(events []Event, last int, colour bool) string {
	paint := func(code, text string) string {
		if !colour || code == "" {
			return text
		}
		return "\x1b[" + code + "m" + text + "\x1b[0m"
	}
	var b strings.Builder
	fmt.Fprintln(&b, paint("1;"+levelColour[p.Level], p.Verdict))
	for _, a := range p.Advice {
		fmt.Fprintln(&b, "  → "+a)
	}
	if p.Cluster {
		fmt.Fprintln(&b, "\n"+p.band(paint))
	}
	names := map[string]string{}
	for _, n := range p.Nodes {
		names[n.ID] = n.Addr
	}
	fmt.Fprintln(&b)
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(t, "NODE\tROLE\tSLOTS\tKEYS\tOPS/S\tMEMORY\tCLIENTS\tSTATE")
	row := func(n *Node, slots string) {
		role, state := "primary", "ok"
		if n.Replica {
			role, slots = "  replica", ""
			if state = "in step"; n.Lag > 0 {
				state = fmt.Sprintf("%d bytes behind", n.Lag)
			}
		}
		switch {
		case !n.Up:
			state = "down"
		case n.Loading:
			state = "loading"
		case !n.Replica && n.Refuses != "":
			state = "refusing"
		case len(n.refusals) > 0:
			state = "refusing writes"
		case n.Syncing:
			state = "copying"
		case n.Replica && !n.LinkUp:
			state = "no link"
		}
		fmt.Fprintf(t, "%s\t%s\t%s\t%d\t%d\t%.1f MB\t%d\t%s\n", n.Addr, role, slots, n.Keys, n.Ops, float64(n.Memory)/1e6, n.Clients, state)
	}
	for _, s := range p.Shards {
		row(p.Nodes[s.Primary], fmt.Sprint(s.Count))
		for _, i := range s.Replicas {
			row(p.Nodes[i], "")
		}
	}
	t.Flush()
	var told []Event
	for _, e := range events {
		if e.Kind != "server" && e.Kind != "replication" {
			told = append(told, e)
		}
	}
	if told = told[max(len(told)-last, 0):]; len(told) > 0 {
		fmt.Fprintln(&b)
	}
	for _, e := range told {
		about := ""
		if n := names[e.Node]; n != "" {
			about = " (" + n + ")"
		}
		line := fmt.Sprintf("%s  %-11s %s: %s%s", time.UnixMilli(e.At).Format("15:04:05.000"), e.Kind, e.By, e.Text, about)
		if e.Alarm {
			line = paint(levelColour[Alarm], line)
		}
		fmt.Fprintln(&b, line)
	}
	return b.String()
}

// band shows which shard has which slots; "!" marks slots without an owner, "x" slots whose
// owner is down.
func (p *Picture) band(paint func(code, text string) string) string {
	owner := make([]int, SlotCount) // 1 + index of the shard
	for i, s := range p.Shards {
		for _, r := range s.Slots {
			for slot := r[0]; slot <= r[1]; slot++ {
				owner[slot] = i + 1
			}
		}
	}
	var b strings.Builder
	for i := range bandWidth {
		s := owner[i*SlotCount/bandWidth]
		switch {
		case s == 0:
			b.WriteString(paint("1;"+levelColour[Alarm], "!"))
		case !p.Nodes[p.Shards[s-1].Primary].Up:
			b.WriteString(paint(levelColour[Alarm], "x"))
		default:
			b.WriteString(paint(shardColour[(s-1)%len(shardColour)], "█"))
		}
	}
	return b.String()
}
