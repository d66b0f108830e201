package importer

import (
	"context"
	"strings"
)

// This file finds features that the origin uses and the target lacks, where no RESTORE would fail on them.

// missingCommandReporter returns a function for the feed of s, which names once each command that the target lacks.
// The import copies keys and not commands, so it goes on.
func (r *round) missingCommandReporter(s *shard) func(command string) {
	quiet, err := r.to.commands(r.ctx)
	if err != nil {
		r.t.say("Cannot check whether the target has the commands that %s runs: %v", s.addr, err)
		return nil
	}

	return func(command string) {
		name := strings.ToLower(command)
		if quiet[name] {
			return
		}
		quiet[name] = true
		r.t.say("Warning: %s has run %.60q, a command that the target lacks. Clients that depend on it will fail after the hand-over.", s.addr, strings.ToUpper(name))
	}
}

// commands returns the names of the target's commands, in lower case.
func (t *target) commands(ctx context.Context) (map[string]bool, error) {
	l, err := t.open(ctx, t.addr)
	if err != nil {
		return nil, err
	}
	defer l.Close()

	v, err := l.one("COMMAND", "LIST")
	names := map[string]bool{}
	for _, e := range v.Elems {
		names[strings.ToLower(e.Text())] = true
	}
	return names, err
}
