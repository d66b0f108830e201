package health

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/resp"
)

// Details are what one node reports when somebody looks at it more closely.
type Details struct {
	Addr    string    `json:"addr"`
	History []Point   `json:"history"`
	Latency []Latency `json:"latency"` // the commands with the highest p99
	Slow    []Slow    `json:"slow"`    // newest first
	Big     []Key     `json:"big"`     // the largest keys of a sample
	Hot     []Heat    `json:"hot"`     // the keys that most commands are for
	Slots   []Heat    `json:"slots"`   // the same for slots, or slots by processor time
	Clients []Client  `json:"clients"` // by memory
	Sampled int       `json:"sampled"` // number of keys in the sample

	Redacted bool `json:"redacted,omitempty"` // keys and values were removed
}

// Slow is a slow command.
type Slow struct {
	At      int64  `json:"at"` // Unix seconds
	Micros  int64  `json:"micros"`
	Command string `json:"command"`
	Client  string `json:"client"`
}

// Key is a key from the sample.
type Key struct {
	Name  string `json:"name"`
	Bytes int64  `json:"bytes"`
	Kind  string `json:"kind"`
}

// Heat says how much is done with a key or slot: its share of all commands in percent, or
// what they cost.
type Heat struct {
	Key    string  `json:"key,omitempty"`
	Slot   int     `json:"slot"`
	Share  float64 `json:"share,omitempty"`
	Micros int64   `json:"micros,omitempty"`
}

// Client is a connection.
type Client struct {
	Addr    string `json:"addr"`
	Name    string `json:"name"`
	Command string `json:"command"`
	Memory  int64  `json:"memory"`
	Idle    int64  `json:"idle"` // seconds
}

// Limits for what a closer look costs a node, and for what is shown.
const (
	sampleKeys = 100
	showMost   = 10
	cutText    = 200
)

// Inspect looks more closely at one of the watched nodes.
func (w *Watcher) Inspect(ctx context.Context, addr string) (*Details, error) {
	s := &source{addr: addr, brief: true}
	defer s.hangUp()
	if err := s.questions(ctx, &w.o); err != nil {
		return nil, err
	}
	d := &Details{Addr: addr, History: w.points(addr), Latency: []Latency{}, Slow: []Slow{}, Big: []Key{}, Hot: []Heat{}, Slots: []Heat{}, Clients: []Client{}}
	for _, look := range []func(*source) error{d.latencies, d.slow, d.keys, d.heat, d.clients} {
		if err := look(s); err != nil {
			return nil, err
		}
	}
	return d, nil
}

// tell is do, but treats an error reply as an empty result: the user may lack the right, or
// the node the command.
func (s *source) tell(args ...string) (resp.Reply, error) {
	v, err := s.do(args...)
	if client.Refused(err) {
		return resp.Reply{}, nil
	}
	return v, err
}

func (d *Details) slow(s *source) error {
	v, err := s.tell("SLOWLOG", "GET", strconv.Itoa(showMost))
	for _, e := range v.Elems {
		if len(e.Elems) < 4 || len(e.Elems) > 5 && e.Elems[5].Text() == resp.DashboardName { // other servers log those
			continue
		}
		var words []string
		for _, a := range e.Elems[3].Elems {
			words = append(words, a.Text())
		}
		slow := Slow{At: e.Elems[1].Int, Micros: e.Elems[2].Int, Command: cut(strings.Join(words, " "))}
		if len(e.Elems) > 4 {
			slow.Client = e.Elems[4].Text()
		}
		d.Slow = append(d.Slow, slow)
	}
	return err
}

func (d *Details) keys(s *source) error {
	if _, err := s.tell("READONLY"); err != nil { // without it a replica in a cluster shows no keys
		return err
	}
	seen := map[string]bool{}
	for range sampleKeys {
		v, err := s.tell("RANDOMKEY")
		if err != nil || v.Null || v.Text() == "" {
			return err
		}
		name := v.Text()
		if seen[name] {
			continue
		}
		seen[name] = true
		size, err := s.tell("MEMORY", "USAGE", name)
		if err != nil {
			return err
		}
		if !size.Null && size.Int > 0 {
			d.Big = append(d.Big, Key{Name: name, Bytes: size.Int})
		}
	}
	d.Sampled = len(d.Big)
	slices.SortFunc(d.Big, func(a, b Key) int { return cmp.Compare(b.Bytes, a.Bytes) })
	d.Big = d.Big[:min(len(d.Big), showMost)]
	for i := range d.Big {
		kind, err := s.tell("TYPE", d.Big[i].Name)
		if err != nil {
			return err
		}
		d.Big[i].Kind, d.Big[i].Name = kind.Text(), cut(d.Big[i].Name)
	}
	return nil
}

func (d *Details) heat(s *source) error {
	v, err := s.tell("LATENCY", "HOTKEYS", strconv.Itoa(showMost))
	if err != nil || len(v.Elems) != 4 {
		return cmp.Or(err, d.slotStats(s)) // only Skein has that command
	}
	for _, e := range v.Elems[1].Elems {
		d.Hot = append(d.Hot, Heat{Key: cut(e.Elems[0].Text()), Share: percent(e)})
	}
	for _, e := range v.Elems[3].Elems {
		d.Slots = append(d.Slots, Heat{Slot: int(e.Elems[0].Int), Share: percent(e)})
	}
	return nil
}

func percent(e resp.Reply) float64 {
	f, _ := strconv.ParseFloat(e.Elems[1].Text(), 64)
	return f
}

func (d *Details) slotStats(s *source) error {
	v, err := s.tell("CLUSTER", "SLOT-STATS", "ORDERBY", "cpu-usec", "LIMIT", strconv.Itoa(showMost))
	for _, e := range v.Elems {
		if len(e.Elems) < 2 {
			continue
		}
		for i := 0; i+1 < len(e.Elems[1].Elems); i += 2 {
			if n := e.Elems[1].Elems[i+1].Int; e.Elems[1].Elems[i].Text() == "cpu-usec" && n > 0 {
				d.Slots = append(d.Slots, Heat{Slot: int(e.Elems[0].Int), Micros: n})
			}
		}
	}
	return err
}

func (d *Details) clients(s *source) error {
	v, err := s.tell("CLIENT", "LIST")
	for line := range strings.Lines(v.Text()) {
		f := map[string]string{}
		for _, word := range strings.Fields(line) {
			name, value, _ := strings.Cut(word, "=")
			f[name] = value
		}
		c := Client{Addr: f["addr"], Name: f["name"], Command: f["cmd"]}
		c.Memory, _ = strconv.ParseInt(f["tot-mem"], 10, 64)
		c.Idle, _ = strconv.ParseInt(f["idle"], 10, 64)
		d.Clients = append(d.Clients, c)
	}
	slices.SortStableFunc(d.Clients, func(a, b Client) int { return cmp.Compare(b.Memory, a.Memory) })
	d.Clients = d.Clients[:min(len(d.Clients), showMost)]
	return err
}

func cut(text string) string {
	if len(text) <= cutText {
		return text
	}
	return strings.ToValidUTF8(text[:cutText], "") + "..."
}

// Difference is a setting that is not the same on all nodes.
type Difference struct {
	Name   string            `json:"name"`
	Values map[string]string `json:"values"` // by address
}

// own are the settings that naturally differ between nodes.
var own = []string{"port", "tls-port", "dir", "bind", "logfile", "pidfile", "unixsocket", "cluster-config-file", "cluster-port", "dbfilename", "appendfilename",
	"replicaof", "slaveof", "metrics-port", "syslog-ident", "memory-reserve", "availability-zone"}

// secret reports whether a setting's value must not be shown. A setting that only another kind
// of server or a module has is judged by its name.
func secret(directives *config.Config, name string) bool {
	if d := directives.Directive(name); d != nil {
		return d.Has(config.Sensitive)
	}
	return slices.ContainsFunc([]string{"pass", "auth", "token", "secret"}, func(word string) bool { return strings.Contains(name, word) })
}

// Differences compares the settings of all nodes that answer. It leaves out secrets.
func (w *Watcher) Differences(ctx context.Context) []Difference {
	values := map[string]map[string]string{}
	asked, directives := 0, config.New()
	for _, n := range w.Picture().Nodes {
		s := &source{addr: n.Addr, brief: true}
		if !n.Up || s.questions(ctx, &w.o) != nil {
			continue
		}
		v, err := s.tell("CONFIG", "GET", "*")
		s.hangUp()
		if err != nil || len(v.Elems) == 0 {
			continue
		}
		asked++
		for i := 0; i+1 < len(v.Elems); i += 2 {
			name, value := v.Elems[i].Text(), v.Elems[i+1].Text()
			if slices.Contains(own, name) || strings.HasPrefix(name, "cluster-announce") || strings.HasPrefix(name, "replica-announce") || strings.HasPrefix(name, "slave-announce") {
				continue
			}
			if name == "databases" { // CONFIG GET has the number that this port can select
				value = cmp.Or(n.info["configured_databases"], value)
			}
			if value != "" && secret(directives, name) {
				value = "(set)"
			}
			if values[name] == nil {
				values[name] = map[string]string{}
			}
			values[name][n.Addr] = cut(value)
		}
	}
	found := []Difference{}
	for name, by := range values {
		distinct := map[string]bool{}
		for _, v := range by {
			distinct[v] = true
		}
		if len(distinct) > 1 && len(by) == asked {
			found = append(found, Difference{name, by})
		}
	}
	slices.SortFunc(found, func(a, b Difference) int { return cmp.Compare(a.Name, b.Name) })
	return found
}
