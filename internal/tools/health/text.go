package health

import (
	"fmt"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/skeindb/skein/internal/tools/terminal"
)

// Terminal colours: for levels, and for shards in turn.
var (
	levelColour = map[string]string{OK: "32", Warning: "33", Alarm: "31"}
	shardColour = []string{"36", "35", "34", "33", "32", "96", "95", "94"}
)

// bandWidth is how many characters the band of slots takes.
const bandWidth = 64

// Text returns the picture and the last events for a terminal, with control characters escaped.
func (p *Picture) Text(events []Event, last int, colour bool) string {
	paint := func(code, text string) string {
		if !colour || code == "" {
			return text
		}
		return "\x1b[" + code + "m" + text + "\x1b[0m"
	}
	var b strings.Builder
	fmt.Fprintln(&b, paint("1;"+levelColour[p.Level], terminal.Escape(p.Verdict)))
	for _, a := range p.Advice {
		fmt.Fprintln(&b, "  → "+terminal.Escape(a))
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
		fmt.Fprintf(t, "%s\t%s\t%s\t%d\t%d\t%.1f MB\t%d\t%s\n", terminal.Escape(n.Addr), role, slots, n.Keys, n.Ops, float64(n.Memory)/1e6, n.Clients, state)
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
		line := terminal.Escape(fmt.Sprintf("%s  %-11s %s: %s%s", time.UnixMilli(e.At).Format("15:04:05.000"), e.Kind, e.By, e.Text, about))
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
