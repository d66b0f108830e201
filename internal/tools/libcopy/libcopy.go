// Package libcopy reads and loads function libraries with the commands of Redis, for restore, import and "skein cluster".
//
// A cluster's catalog cannot do this for them. Redis, Valkey and release 0.4.0 have none, and a library that was
// loaded at an ordinary port is not in it.
package libcopy

import (
	"errors"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/data/rdb"
)

// Ask runs a command on a server. An error reply is returned as an error.
type Ask = func(args ...string) (resp.Reply, error)

// List returns the sources of a server's libraries, by name.
func List(ask Ask) (map[string]string, error) {
	v, err := ask("FUNCTION", "LIST", "WITHCODE")
	all := map[string]string{}
	for _, library := range v.Elems {
		all[library.Field("library_name").Text()] = library.Field("library_code").Text()
	}
	return all, err
}

// Load needs the right to run either FUNCTION LOAD or FUNCTION RESTORE.
func Load(ask Ask, source string, replace bool) error {
	load, policy := []string{"FUNCTION", "LOAD"}, "APPEND"
	if replace {
		load, policy = append(load, "REPLACE"), "REPLACE"
	}
	_, err := ask(append(load, source)...)
	if client.HasCode(err, "NOPERM") {
		payload := rdb.AppendDumpFooter(rdb.AppendFunction(nil, []byte(source), false), 0)
		_, err = ask("FUNCTION", "RESTORE", string(payload), policy)
	}
	return err
}

// Missing copies the libraries of which the target has neither the name nor a function.
func Missing(from, to Ask) error {
	dump, err := from("FUNCTION", "DUMP")
	if err != nil {
		return err
	}
	var failures error
	err = rdb.EachFunction(dump.Str, func(source []byte) error {
		if err := Load(to, string(source), false); !client.Is(err, client.LibraryExists) {
			failures = errors.Join(failures, err)
		}
		return nil
	})
	return errors.Join(err, failures)
}
