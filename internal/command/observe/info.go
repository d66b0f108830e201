package observe

import (
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/compat"
	"github.com/skeindb/skein/internal/base/stats"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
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
	{stats.WaitStats, "Waitstats", inAll},
	{stats.UserStats, "Userstats", inAll},
	{stats.AppStats, "Appstats", byNameOnly}, // it mostly repeats Commandstats
	{stats.Cluster, "Cluster", inDefault},
	{stats.Keyspace, "Keyspace", inDefault},
	{stats.Debug, "Debug", byNameOnly},
	{stats.KeySizes, "Keysizes", byNameOnly}, // it looks at every key
}

// selectSections returns the sections that the arguments of INFO ask for.
func selectSections(args []string) (selected []stats.Section) {
	if len(args) == 0 {
		args = []string{"default"}
	} else if strings.EqualFold(args[0], "proxy-health") { // an ACL rule for that first argument must allow nothing else
		return nil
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
	ob.askSources(s)
	return s
}

func (ob *Observer) askSources(s *stats.Set) {
	ob.o.Engine.Collect(s)
	for _, source := range ob.sources {
		source.Collect(s)
	}
	ob.collectModules(s)
	ob.collectWaits(s)
	ob.collectUsers(s)
	ob.collectApps(s)
	compat.CollectConstants(s)
}

// collectModules adds a line for each built-in module, with the columns that Redis has.
func (ob *Observer) collectModules(s *stats.Set) {
	if e := ob.o.Engine; s.Begin(stats.Modules) {
		for _, m := range e.Table.Modules() {
			name, version := m.In(e.Env)
			s.Text("module", "name="+name+",ver="+strconv.Itoa(version)+",api=1,filters=0,usedby=[],using=[],options=[]")
		}
	}
}

// Info returns the text of INFO with the given arguments, for a client of database db. globalLock says
// that the caller holds the global lock.
func (ob *Observer) Info(args []string, db int, globalLock bool) string {
	return string(ob.print(&infoPage{set: stats.Set{Sections: selectSections(args)}}, db, globalLock))
}

// infoPage is the memory in which a reply to INFO is made. Some applications send INFO with each of their requests,
// so a page keeps all that the next one with the same arguments can use.
type infoPage struct {
	args  []string
	set   stats.Set
	order fieldSorter
	text  []byte
}

// print collects the sections of a page, and returns their text.
func (ob *Observer) print(p *infoPage, db int, globalLock bool) []byte {
	s := &p.set
	s.Fields, s.Now, s.DB, s.GlobalLock = s.Fields[:0], ob.o.Engine.Clock.Now(), db, globalLock
	ob.askSources(s)
	ob.collectOwn(s)
	b, order, sections := p.text[:0], p.order.sort(s), s.Sections
	for i := 0; len(sections) > 0; i++ {
		if infoSections[i].id != sections[0] {
			continue
		}
		if len(b) > 0 {
			b = append(b, "\r\n"...)
		}
		b = append(append(append(b, "# "...), infoSections[i].title...), "\r\n"...)
		for ; len(order) > 0 && s.Fields[order[0]].Section == sections[0]; order = order[1:] {
			b = s.Fields[order[0]].AppendLine(b)
		}
		sections = sections[1:]
	}
	p.text = b
	return b
}

func (ob *Observer) info(c *command.Ctx) {
	if len(c.Argv) == 2 && command.Word(c.Arg(1), "proxy") { // Skein's tools ask so at any port
		engine.SessionOf(c).Client.KeepErrors()
	}

	p, _ := ob.pages.Get().(*infoPage)
	if p == nil {
		p = new(infoPage)
	}
	if p.set.Sections == nil || !slices.EqualFunc(p.args, c.Argv[1:], func(a string, b []byte) bool { return a == string(b) }) {
		p.args = nil
		for _, a := range c.Argv[1:] {
			p.args = append(p.args, string(a))
		}
		p.set.Sections = selectSections(p.args)
	}
	c.VerbatimBytes("txt", ob.print(p, c.SelectedDB(), c.Global))
	ob.pages.Put(p)
}
