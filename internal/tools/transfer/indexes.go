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
	_, err := p.t.askFirst("FT._LIST")
	if client.Is(err, client.UnknownCommand) {
		for _, index := range p.from.Indexes {
			note(&p.Conflicts, "the search index %q is not restored, because the target has no search", index.Def.Name)
		}
		return nil
	}
	var present indexdefs.Set
	if err == nil && !p.o.Flush {
		present, err = p.t.indexes()
	}
	if err == nil {
		p.compareIndexes(present)
	}
	return err
}

// indexes returns the search indexes that the target has now.
func (t *Target) indexes() (indexdefs.Set, error) {
	present, err := indexcopy.Dump(t.askFirst)
	if client.Refused(err) {
		present, err = indexcopy.Describe(t.askFirst, 0)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the target's search indexes: %w", err)
	}
	return present, nil
}

// DropIndexes completes the caller's flush, which leaves an index if a client writes to another shard meanwhile.
func (p *Plan) DropIndexes() error {
	if client.Number(p.t.Primaries[0].Info, "search_number_of_indexes") == 0 {
		return nil
	}
	present, err := p.t.indexes()
	for i := 0; i < len(present) && err == nil; i++ {
		if x := present[i]; p.o.FlushAll || p.from.Databases[x.DB] != nil {
			_, err = p.t.AskIn(x.DB, p.t.Primaries[0].Addr, "FT.DROPINDEX", x.Def.Name)
		}
	}
	if client.Refused(err) { // the keys are gone, so the restore has to go on
		note(&p.Conflicts, "the target may keep some of its search indexes: %v", err)
		return nil
	}
	return err
}

// compareIndexes plans the commands for a target that has the present indexes.
func (p *Plan) compareIndexes(present indexdefs.Set) {
	p.indexCommands, p.NewIndexes = nil, nil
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
}

// Commands returns the commands that Define needs the right to run.
func (p *Plan) Commands() (all [][]string) {
	for _, c := range p.indexCommands {
		all = append(all, c.args)
	}
	if len(p.libraries) > 0 {
		all = append(all, []string{"FUNCTION", "LOAD", "REPLACE", ""})
	}
	if p.needsLoan {
		all = append(all, []string{"CONFIG", "SET", "maxmemory", "0"})
	}
	return all
}

// Define loads the function libraries and creates the search indexes.
func (p *Plan) Define() error {
	if err := p.loadFunctions(); err != nil || len(p.indexCommands) == 0 {
		return err
	}
	return p.createIndexes()
}

// Redefine creates the indexes that are missing after Define was refused. An application may have created
// its own meanwhile. That can add to Conflicts.
func (p *Plan) Redefine() error {
	present, err := p.t.indexes()
	if err != nil {
		return err
	}
	p.compareIndexes(present)
	return p.createIndexes()
}

// IndexError is an error of Define that is about a search index.
type IndexError struct{ error }

func (e IndexError) Unwrap() error { return e.error }

func (p *Plan) createIndexes() error {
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
			return IndexError{fmt.Errorf("search index %q: %w", c.name, err)}
		}
	}
	return nil
}
