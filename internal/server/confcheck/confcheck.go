// Package confcheck checks the lines of a configuration file that package config cannot judge,
// because that takes knowledge of commands and users: rename-command, user and loadmodule.
package confcheck

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/command/clientcmd"
	"github.com/skeindb/skein/internal/search/ft"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/types"
)

// Loader returns what reads the configuration of one node and checks what package config
// cannot judge.
func Loader() config.Loader {
	return config.Loader{Rename: new(renames).add, User: new(userLines).add, Module: refuseModule}
}

// renames checks the rename-command lines of a configuration in their order.
type renames struct{ names map[string]bool }

func (r *renames) add(from, to string) error {
	if r.names == nil { // most files rename nothing
		r.names = command.KnownNames(dataSpecs()...)
	}
	from, to = strings.ToLower(from), strings.ToLower(to)
	if !r.names[from] {
		return errors.New("No such command in rename-command")
	}
	delete(r.names, from)
	if to == "" {
		return nil
	}
	if r.names[to] {
		return errors.New("Target command name already exists")
	}
	r.names[to] = true
	return nil
}

// userLines checks the user lines of a configuration while it is read, so that the error
// can name the line. It knows the names of all commands, but subcommands only of those on
// data; acl.ACL.Load checks again.
type userLines struct {
	seen  []string
	table *command.Table
}

func (l *userLines) add(line []string) error {
	if slices.Contains(l.seen, line[0]) {
		return fmt.Errorf("Error in user declaration '%s': %w", line[0], acl.ErrTwice)
	}
	l.seen = append(l.seen, line[0])
	if l.table == nil {
		l.table = command.NewTable(engine.Specs(), clientcmd.Specs(), dataSpecs())
	}
	return acl.CheckLine(l.table, line)
}

// refuseModule returns the error for a loadmodule line, unless the module is built in. Its owner needs
// what the module provides, and would otherwise notice that it is missing only when clients fail.
func refuseModule(line []string) error {
	if command.ModuleInFile(dataSpecs(), line[0]) != nil {
		return nil
	}
	if _, err := os.Stat(line[0]); err != nil {
		return errors.New("Can't load module from " + line[0] + ": " + config.Strerror(err))
	}
	return errors.New("Can't load module from " + line[0] + ": this server runs no modules. Remove the line if nothing needs its commands")
}

// dataSpecs returns the commands on keys and indexes. They are never run.
func dataSpecs() []*command.Spec { return append(types.Specs(), new(ft.Search).Specs()...) }
