package importer

import (
	"fmt"

	"github.com/skeindb/skein/internal/base/client"
)

// dumpFunctions returns a server's function libraries as a payload of FUNCTION DUMP, and their
// names. It returns no names if there is nothing to copy.
func (r *round) dumpFunctions(l *link) (payload string, libraries []string, err error) {
	if !r.from.functions || r.t.noFunctions {
		return "", nil, nil
	}
	list, err := l.one("FUNCTION", "LIST")
	for _, library := range list.Elems {
		for i := 0; i+1 < len(library.Elems); i += 2 {
			if library.Elems[i].Text() == "library_name" {
				libraries = append(libraries, library.Elems[i+1].Text())
			}
		}
	}
	if len(libraries) > 0 {
		list, err = l.one("FUNCTION", "DUMP")
		payload = string(list.Str)
	}
	if client.Refused(err) {
		err = fmt.Errorf("cannot read the origin's functions (%w); allow FUNCTION LIST and FUNCTION DUMP, or leave functions out with --no-functions", err)
	}
	return payload, libraries, err
}

// functions copies the function libraries of all shards to every primary of the target, and
// deletes those that it copied earlier and the origin no longer has.
func (r *round) functions() error {
	var payloads []string
	present := map[string]bool{}
	for _, s := range r.from.shards {
		l, err := r.from.open(r.ctx, s.addr)
		if err != nil {
			return err
		}
		payload, libraries, err := r.dumpFunctions(l)
		l.Close()
		if err != nil {
			return err
		}
		for _, name := range libraries {
			present[name], r.t.libraries[name] = true, true
		}
		if len(libraries) > 0 {
			payloads = append(payloads, payload)
		}
	}
	for _, addr := range r.to.primaries() {
		l, err := r.to.open(r.ctx, addr)
		if err != nil {
			return err
		}
		defer l.Close()
		for name := range r.t.libraries {
			if present[name] {
				continue
			}
			if _, err := l.one("FUNCTION", "DELETE", name); err != nil && !client.Is(err, client.NoSuchLibrary) {
				return err
			}
		}
		for _, payload := range payloads {
			if _, err := l.one("FUNCTION", "RESTORE", payload, "REPLACE"); err != nil {
				return err
			}
		}
	}
	return nil
}
