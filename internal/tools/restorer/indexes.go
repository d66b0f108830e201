package restorer

import (
	"errors"
	"strconv"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/indexcopy"
)

// planIndexes checks that the target can take the source's search indexes.
func (r *restore) planIndexes() error {
	if r.indexes = r.indexes.Visible(); len(r.indexes) == 0 {
		return nil
	}
	addr := r.target.primaries[0].addr
	if _, err := r.target.ask(addr, "FT._LIST"); client.Is(err, client.UnknownCommand) {
		for _, index := range r.indexes {
			r.warn("the search index " + strconv.Quote(index.Def.Name) + " is not restored, because the target has no search")
		}
		r.indexes = nil
	} else if err != nil {
		return err
	}
	for _, index := range r.indexes {
		r.needs.lastDB = max(r.needs.lastDB, index.DB)
		if err := r.checkCommands(addr, index.Commands()...); err != nil {
			return err
		}
	}
	return nil
}

// createIndexes runs before the keys are written, so that the indexes are complete when the restore ends.
func (r *restore) createIndexes() error {
	if len(r.indexes) == 0 {
		return nil
	}
	c, err := r.target.login.Open(r.target.ctx, r.target.primaries[0].addr)
	if err != nil {
		return err
	}
	defer c.Close()
	ask := func(args ...string) (resp.Reply, error) { return c.Ask(10*client.ReplyTime, args...) }
	for _, index := range r.indexes {
		if _, err = ask("SELECT", strconv.Itoa(index.DB)); err == nil {
			err = indexcopy.Create(ask, index.DB, index)
		}
		if errors.Is(err, indexcopy.ErrOther) {
			r.out.Linef("Warning: %v, which was kept.", err)
		} else if err != nil {
			return err
		}
	}
	return nil
}
