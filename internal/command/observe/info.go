package observe

import (
	"fmt"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/base/compat"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command"
)

// visibility says which arguments of INFO, other than its name, select a section.
type visibility int

const (
	byNameOnly visibility = iota
	inAll                 // INFO all and INFO everything
	inDefault             // INFO without arguments too
)

// infoSections are the sections in the order in which INFO prints them, whatever the order of
// its arguments.
var infoSections = []struct {
	id    stats.Section
	title string
	shown visibility
}{
	{stats.Server, "Server", inDefault},
	{stats.TLS, "TLS", byNameOnly}, // section Server has the same fields
	{stats.Clients, "Clients", inDefault},
	{stats.Memory, "Memory", inDefault},
	{stats.Persistence, "Persistence", inDefault},
	{stats.Stats, "Stats", inDefault},
	{stats.Replication, "Replication", inDefault},
	{stats.CPU, "CPU", inDefault},
	{stats.HotKeys, "Hotkeys", inDefault},
	{stats.Modules, "Modules", inDefault},
	{stats.CommandStats, "Commandstats", inAll},
	{stats.ErrorStats, "Errorstats", inDefault},
	{stats.LatencyStats, "Latencystats", inAll},
	{stats.Cluster, "Cluster", inDefault},
	{stats.Keyspace, "Keyspace", inDefault},
	{stats.Debug, "Debug", byNameOnly},
	{stats.KeySizes, "Keysizes", byNameOnly}, // it looks at every key
}

// selectSections returns the sections that the arguments of INFO ask for.
func selectSections(args []string) (selected []stats.Section) {
	if len(args) == 0 {
		args = []string{"default"}
	}
	for _, s := range infoSections {
		if slices.ContainsFunc(args, func(a string) bool {
			a = strings.ToLower(a)
			return a == string(s.id) || (a == "all" || a == "everything") && s.shown >= inAll || a == "default" && s.shown == inDefault
		}) {
			selected = append(selected, s.id)
		}
	}
	return selected
}

// collect returns all fields of some sections.
func (ob *Observer) collect(sections []stats.Section, db int, globalLock bool) *stats.Set {
	s := ob.collectOthers(sections, globalLock)
	s.DB = db
	ob.collectOwn(s)
	return s
}

// collectOthers returns the fields that other packages have in some sections.
func (ob *Observer) collectOthers(sections []stats.Section, globalLock bool) *stats.Set {
	s := &stats.Set{Sections: sections, Now: ob.o.Engine.Clock.Now(), GlobalLock: globalLock}
	ob.o.Engine.Collect(s)
	for _, source := range ob.sources {
		source.Collect(s)
	}
	ob.collectModules(s)
	compat.CollectConstants(s)
	return s
}

// collectModules adds a line for each built-in module, with the columns that Redis has.
func (ob *Observer) collectModules(s *stats.Set) {
	if e := ob.o.Engine; s.Begin(stats.Modules) {
		for _, m := range e.Table.Modules() {
			name, version := m.In(e.Env)
			s.Text("module", fmt.Sprintf("name=%s,ver=%d,api=1,filters=0,usedby=[],using=[],options=[]", name, version))
		}
	}
}

// Info returns the text of INFO with the given arguments, for a client of database db. globalLock says
// that the caller holds the global lock.
func (ob *Observer) Info(args []string, db int, globalLock bool) string {
	set := ob.collect(selectSections(args), db, globalLock)
	var b []byte
	for _, s := range infoSections {
		if !slices.Contains(set.Sections, s.id) {
			continue
		}
		if len(b) > 0 {
			b = append(b, "\r\n"...)
		}
		b = fmt.Appendf(b, "# %s\r\n", s.title)
		for _, f := range inInfoOrder(set, s.id) {
			b = f.AppendLine(b)
		}
	}
	return string(b)
}

func (ob *Observer) info(c *command.Ctx) {
	args := make([]string, len(c.Argv)-1)
	for i := range args {
		args[i] = string(c.Arg(i + 1))
	}
	c.Verbatim("txt", ob.Info(args, c.SelectedDB(), c.Global))
}
