package command

import (
	"path"
	"slices"
	"strings"
)

// Module is a module of Redis whose commands are built into this server. Clients look for it in
// MODULE LIST.
type Module struct {
	Name    string
	Version int
	// ValkeyName and ValkeyVersion replace those in the Valkey dialect, if they are set.
	ValkeyName    string
	ValkeyVersion int
	// Files are the names of its shared libraries, without "lib" and the extension.
	Files []string
}

// In returns the module's name and version in the server's dialect.
func (m *Module) In(e *Env) (name string, version int) {
	if e.Valkey && m.ValkeyName != "" {
		return m.ValkeyName, m.ValkeyVersion
	}
	return m.Name, m.Version
}

// Modules returns the modules that some of the commands belong to.
func Modules(specs []*Spec) (all []*Module) {
	for _, s := range specs {
		if s.Group != nil && s.Group.Module != nil && !slices.Contains(all, s.Group.Module) {
			all = append(all, s.Group.Module)
		}
	}
	return all
}

// ModuleInFile returns the module that a loadmodule line with this path means, or nil.
func ModuleInFile(specs []*Spec, file string) *Module {
	name, _, _ := strings.Cut(strings.ToLower(path.Base(file)), ".")
	for _, m := range Modules(specs) {
		if slices.Contains(m.Files, strings.TrimPrefix(name, "lib")) {
			return m
		}
	}
	return nil
}

// Modules returns the modules of the table's commands.
func (t *Table) Modules() []*Module { return t.modules }

// ListModules replies with the modules, for MODULE LIST and HELLO.
func ListModules(c *Ctx) {
	all := c.Env.Table.Modules()
	c.Array(len(all))
	for _, m := range all {
		name, version := m.In(c.Env)
		c.Map(4)
		c.BulkString("name")
		c.BulkString(name)
		c.BulkString("ver")
		c.Int(int64(version))
		c.BulkString("path")
		c.BulkString("")
		c.BulkString("args")
		c.Array(0)
	}
}

// ModuleSettings are the directives of the modules.
type ModuleSettings struct {
	BloomErrorRate                                                      float64
	BloomCapacity, BloomExpansion                                       int64
	CuckooCapacity, CuckooBucketSize, CuckooIterations, CuckooExpansion int64
	CuckooMaxLayers                                                     int64
	JSONMaxBytes, JSONMaxDepth                                          int64 // JSONMaxBytes is 0 for no limit

	// What a new time series gets unless its command says otherwise.
	SeriesChunkBytes, SeriesRetention, SeriesIgnoreTime int64
	SeriesIgnoreValue                                   float64
	SeriesDuplicates                                    string // a policy's name
	SeriesUncompressed                                  bool
	SeriesCompactions                                   []Compaction
}

// Compaction is a rule of ts-compaction-policy. Its target is the source's key followed by Suffix.
type Compaction struct {
	Aggregator, Suffix       string
	Bucket, Retention, Align int64
}

var defaultModuleSettings = ModuleSettings{BloomErrorRate: 0.01, BloomCapacity: 100, BloomExpansion: 2,
	CuckooCapacity: 1024, CuckooBucketSize: 2, CuckooIterations: 20, CuckooExpansion: 1, CuckooMaxLayers: 32,
	JSONMaxDepth: 128, SeriesChunkBytes: 4096, SeriesDuplicates: "block"}
