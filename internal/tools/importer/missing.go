package importer

import (
	"context"
	"fmt"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/data/rdb"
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

// checkBlessed fails if BLESS protects a key from eviction. DUMP leaves that out, so the copy would lose it silently.
func (o *origin) checkBlessed(ctx context.Context) error {
	if !o.blesses {
		return nil
	}
	for _, s := range o.shards {
		if err := s.checkBlessed(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (s *shard) checkBlessed(ctx context.Context) error {
	l, err := s.o.open(ctx, s.addr)
	if err != nil {
		return err
	}
	defer l.Close()
	sizes, err := databases(l)
	if err != nil {
		return err
	}

	request := func(cursor string) []string { return []string{"BLESS", "SCAN", cursor, "NO-EVICT"} }
	for db := range sizes {
		err := scanWith(l, db, request, func(names []string) error {
			if len(names) == 0 {
				return nil
			}
			return final{fmt.Errorf("the key %q of %s cannot be copied: %w", names[0], s.addr, rdb.ErrBlessed)}
		})
		if client.Is(err, client.UnknownCommand) { // hosted services lack it
			return nil
		}
		if err != nil {
			return err
		}
	}
	return nil
}
