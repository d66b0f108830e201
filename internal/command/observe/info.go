package observe

import (
	"fmt"
	"strings"

	"github.com/skeindb/skein/internal/command"
)

// text collects the lines of INFO.
type text struct{ b []byte }

func (t *text) line(name string, value any) { t.b = fmt.Appendf(t.b, "%s:%v\r\n", name, value) }
func (t *text) format(name, format string, args ...any) {
	t.b = append(append(t.b, name...), ':')
	t.b = fmt.Appendf(t.b, format, args...)
	t.b = append(t.b, '\r', '\n')
}
func (t *text) flag(name string, on bool) {
	n := 0
	if on {
		n = 1
	}
	t.line(name, n)
}

// size writes a size in bytes and in readable form.
func (t *text) size(name string, n int64) {
	t.line(name, n)
	t.line(name+"_human", human(n))
}

// A section of INFO.
type section struct {
	name, title string
	part        part
	write       func(ob *Observer, t *text, global bool)
}

// part says when a section is shown that is not named.
type part int

const (
	never     part = iota
	ofAll          // by INFO all
	byDefault      // by INFO without arguments too
)

// The sections in the order in which they are printed, whatever the order of
// the arguments.
var sections = []section{
	{"server", "Server", byDefault, (*Observer).server},
	{"tls", "TLS", never, (*Observer).tls}, // it is a part of server
	{"clients", "Clients", byDefault, (*Observer).clients},
	{"memory", "Memory", byDefault, (*Observer).memory},
	{"persistence", "Persistence", byDefault, (*Observer).persistence},
	{"stats", "Stats", byDefault, (*Observer).stats},
	{"replication", "Replication", byDefault, (*Observer).replication},
	{"cpu", "CPU", byDefault, (*Observer).cpu},
	{"modules", "Modules", byDefault, func(*Observer, *text, bool) {}},
	{"commandstats", "Commandstats", ofAll, (*Observer).commandStats},
	{"errorstats", "Errorstats", byDefault, (*Observer).errorStats},
	{"latencystats", "Latencystats", ofAll, (*Observer).latencyStats},
	{"cluster", "Cluster", byDefault, (*Observer).cluster},
	{"keyspace", "Keyspace", byDefault, (*Observer).keyspace},
	{"debug", "Debug", never, (*Observer).cycleDetails},
	{"keysizes", "Keysizes", never, (*Observer).keySizes}, // as it takes long
}

// Info returns the text of INFO with the given arguments. global says that the caller holds
// the global lock.
func (ob *Observer) Info(args []string, global bool) string {
	wanted := map[string]bool{}
	if len(args) == 0 {
		args = []string{"default"}
	}
	for _, a := range args {
		a = strings.ToLower(a)
		for _, s := range sections {
			if a == s.name || (a == "all" || a == "everything") && s.part >= ofAll || a == "default" && s.part == byDefault {
				wanted[s.name] = true
			}
		}
	}
	var t text
	for _, s := range sections {
		if !wanted[s.name] {
			continue
		}
		if len(t.b) > 0 {
			t.b = append(t.b, '\r', '\n')
		}
		t.b = fmt.Appendf(t.b, "# %s\r\n", s.title)
		s.write(ob, &t, global)
	}
	return string(t.b)
}

func (ob *Observer) info(c *command.Ctx) {
	args := make([]string, len(c.Argv)-1)
	for i := range args {
		args[i] = string(c.Arg(i + 1))
	}
	c.Verbatim("txt", ob.Info(args, c.Global))
}
