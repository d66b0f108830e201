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

// ListModules is the handler of MODULE LIST.
func ListModules(c *Ctx) {
	all := Modules(c.Env.Table.all)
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
