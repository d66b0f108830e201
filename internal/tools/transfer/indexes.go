package transfer

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/search/indexdefs"
	"github.com/skeindb/skein/internal/tools/indexcopy"
)

type indexCommand struct {
	db   int
	name string // of the index
	args []string
}

// planIndexes adds what the target lacks. It replaces no index and moves no alias.
func (p *Plan) planIndexes() error {
	if len(p.from.Indexes) == 0 {
		return nil
	}
	names, err := p.t.askFirst("FT._LIST")
	if client.Is(err, client.UnknownCommand) {
		for _, index := range p.from.Indexes {
			note(&p.Conflicts, "the search index %q is not restored, because the target has no search", index.Def.Name)
		}
		return nil
	} else if err != nil {
		return err
	}
	var present indexdefs.Set
	if !p.o.Flush {
		if present, err = indexcopy.Dump(p.t.askFirst); client.Refused(err) {
			if err = nil; len(names.Elems) > 0 {
				present, err = indexcopy.Describe(p.t.askFirst, 0)
			}
		}
		if err != nil {
			return fmt.Errorf("cannot read the target's search indexes: %w", err)
		}
	}
	for _, index := range p.from.Indexes {
		db, name, wanted := index.DB, index.Def.Name, *index
		own := present.Find(db, name)
		if own != nil && !slices.Equal(own.Def.Args(), index.Def.Args()) {
			note(&p.Conflicts, "the target has its own search index or alias %q in database %d, which is kept", name, db)
			continue
		}
		wanted.Aliases = slices.DeleteFunc(slices.Clone(index.Aliases), func(alias string) bool {
			holder := present.Find(db, alias)
			if holder != nil && holder != own {
				note(&p.Conflicts, "the alias %q in database %d stays with the target's search index %q, and not with %q", alias, db, holder.Def.Name, name)
			}
			return holder != nil
		})
		commands := wanted.Commands()
		if own == nil {
			p.NewIndexes = append(p.NewIndexes, index)
			note(&p.Steps, "The search index %q is created in database %d", name, db)
		} else if commands = commands[1:]; len(commands) == 0 || indexcopy.Same(own, index) {
			continue
		} else {
			note(&p.Steps, "The search index %q in database %d gets the aliases and synonyms that it lacks", name, db)
		}
		for _, args := range commands {
			p.indexCommands = append(p.indexCommands, indexCommand{db, name, args})
		}
	}
	return nil
}

// Commands returns the commands that Define needs the right to run.
func (p *Plan) Commands() (all [][]string) {
	for _, c := range p.indexCommands {
		all = append(all, c.args)
	}
	if len(p.libraries) > 0 {
		all = append(all, []string{"FUNCTION", "LOAD", "REPLACE", ""})
	}
	return all
}

// Define loads the function libraries and creates the search indexes.
func (p *Plan) Define() error {
	if err := p.loadFunctions(); err != nil || len(p.indexCommands) == 0 {
		return err
	}
	conn, err := p.t.Login.Open(p.t.ctx, p.t.Primaries[0].Addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	db := 0
	for _, c := range p.indexCommands {
		if c.db != db {
			db = c.db
			_, err = conn.Ask(client.ReplyTime, "SELECT", strconv.Itoa(db))
		}
		if err == nil {
			_, err = conn.Ask(10*client.ReplyTime, c.args...)
		}
		if err != nil {
			return fmt.Errorf("search index %q: %w", c.name, err)
		}
	}
	return nil
}
