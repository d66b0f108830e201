// Package stats carries statistics from the packages that keep them to the code that prints
// them: INFO, CLUSTER INFO and /metrics.
//
// A package keeps its counters in whatever way suits it, and implements Source. When somebody
// asks for statistics, each Source adds its fields to a Set, with typed values. Nothing is
// registered in advance, so this package costs nothing while commands run.
//
// Read stats.go, then value.go. A Set belongs to the goroutine that collects it.
package stats

import (
	"slices"
	"time"
)

// A Source describes its statistics.
type Source interface {
	// Collect adds the fields of the sections that s asks for. It is called once for each Set,
	// on any goroutine, so values that are read under one lock are consistent with each other.
	// It must not wait for a slot lock, except in section KeySizes.
	Collect(s *Set)
}

// SourceFunc makes a function a Source.
type SourceFunc func(*Set)

// Collect calls f.
func (f SourceFunc) Collect(s *Set) { f(s) }

// Section is a group of fields. Its value is the argument of INFO that selects it.
type Section string

// The sections.
const (
	Server       Section = "server"
	TLS          Section = "tls"
	Clients      Section = "clients"
	Memory       Section = "memory"
	Persistence  Section = "persistence"
	Stats        Section = "stats"
	Replication  Section = "replication"
	CPU          Section = "cpu"
	HotKeys      Section = "hotkeys"
	Modules      Section = "modules"
	CommandStats Section = "commandstats"
	ErrorStats   Section = "errorstats"
	LatencyStats Section = "latencystats"
	WaitStats    Section = "waitstats"
	UserStats    Section = "userstats"
	AppStats     Section = "appstats"
	Cluster      Section = "cluster"
	Keyspace     Section = "keyspace"
	Debug        Section = "debug"
	KeySizes     Section = "keysizes"
	ClusterInfo  Section = "cluster info" // printed by CLUSTER INFO, not by INFO
)

// Kind says how a field's value changes over time.
type Kind uint8

// The kinds.
const (
	Text    Kind = iota // not a measurement
	Gauge               // goes up and down
	Counter             // only grows, until a restart or CONFIG RESETSTAT
	Row                 // several named values about one command, database or replica
)

// Field is one statistic.
type Field struct {
	Section Section
	Name    string
	Kind    Kind
	Value   Value  // unless Kind is Row
	Help    string // one sentence, shown by /metrics

	// A row is named Family+Key, such as "cmdstat_" and "get".
	Family, Key string
	Columns     []Column

	// First is set on the first field that a Source added to the section.
	First bool
}

// Column is one value of a row.
type Column struct {
	Name  string
	Value Value
}

// Col returns a Column.
func Col(name string, v Value) Column { return Column{name, v} }

// Column returns the value of a row's column, or the zero Value.
func (f *Field) Column(name string) Value {
	for _, c := range f.Columns {
		if c.Name == name {
			return c.Value
		}
	}
	return Value{}
}

// AppendLine appends the field as INFO prints it: "name:value" or "name:a=1,b=2", and CRLF.
func (f *Field) AppendLine(b []byte) []byte {
	b = append(append(b, f.Name...), ':')
	if v := &f.Value; v.form == formInt && uint64(v.n) < 10 && v.Unit != UnitPercent { // most are
		return append(b, '0'+byte(v.n), '\r', '\n')
	}
	b = f.Value.Append(b)
	for i, c := range f.Columns {
		if i > 0 {
			b = append(b, ',')
		}
		b = c.Value.Append(append(append(b, c.Name...), '='))
	}
	return append(b, '\r', '\n')
}

// Set is a request for statistics, and the fields that were collected for it.
type Set struct {
	Sections   []Section // those that are asked for
	Now        time.Time // by the node's clock
	GlobalLock bool      // the collecting goroutine holds the global lock
	DB         int       // the database that the asking client has selected

	Fields []Field // in the order in which they were added

	section Section
	first   bool
}

// Begin reports whether a section is asked for. If so, the fields added next belong to it.
func (s *Set) Begin(section Section) bool {
	s.section, s.first = section, true
	return slices.Contains(s.Sections, section)
}

// add fills the next field in place, because fields are large.
func (s *Set) add(name string, kind Kind, v Value, help string) *Field {
	s.Fields = append(s.Fields, Field{})
	f := &s.Fields[len(s.Fields)-1]
	f.Name, f.Kind, f.Value, f.Help = name, kind, v, help
	f.Section, f.First, s.first = s.section, s.first, false
	return f
}

// Text adds a field that is not a measurement.
func (s *Set) Text(name, text string) { s.add(name, Text, String(text), "") }

// Gauge adds a value that goes up and down.
func (s *Set) Gauge(name string, v Value, help string) {
	s.add(name, Gauge, v, help)
}

// Size adds a gauge of bytes, and the same size in readable form as name_human.
func (s *Set) Size(name string, bytes int64, help string) {
	s.Gauge(name, Bytes(bytes), help)
	s.Text(name+"_human", Human(bytes))
}

// Counter adds a value that only grows.
func (s *Set) Counter(name string, v Value, help string) {
	s.add(name, Counter, v, help)
}

// Contribute adds n to an integer counter that an earlier Source has added.
func (s *Set) Contribute(name string, n int64) {
	if f := s.Find(name); f != nil {
		f.Value.n += n
	}
}

// Row adds several named values about one thing, as the field family+key.
func (s *Set) Row(family, key string, columns ...Column) {
	f := s.add(family+key, Row, Value{}, "")
	f.Family, f.Key, f.Columns = family, key, columns
}

// Find returns the field with a name, or nil. O(fields).
func (s *Set) Find(name string) *Field {
	for i := range s.Fields {
		if s.Fields[i].Name == name {
			return &s.Fields[i]
		}
	}
	return nil
}

// Value returns the value of a field, or the zero Value if there is no such field.
func (s *Set) Value(name string) Value {
	if f := s.Find(name); f != nil {
		return f.Value
	}
	return Value{}
}

// Lines returns the fields that one Source has in one section, as INFO prints them. It is for
// sources that use neither Set.Now nor Set.GlobalLock.
func Lines(from Source, section Section) string {
	s := Set{Sections: []Section{section}}
	from.Collect(&s)
	var b []byte
	for i := range s.Fields {
		b = s.Fields[i].AppendLine(b)
	}
	return string(b)
}
