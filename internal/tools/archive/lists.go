package archive

import (
	"context"
	"fmt"
)

// lists are the parts of a manifest that grow with the backup's age, and change only with its shape. A running backup
// would repeat them at each commit, so it stores long ones in a file. The checkpoint has a second copy, under the same names.
type lists struct {
	Gaps      []Gap      `json:"gaps,omitempty"`
	Snapshots []Snapshot `json:"snapshots"`
	Topology  []Note     `json:"topology,omitempty"`
	Users     []Note     `json:"users,omitempty"`
	Runs      []Run      `json:"runs,omitempty"`
	Layouts   []Layout   `json:"layouts,omitempty"`
}

// shortLists is how many entries the lists may have in each manifest, beside one snapshot of each shard.
const shortLists = 12

func (b *Backup) lists() lists {
	return lists{b.Gaps, b.Snapshots, b.Topology, b.Users, b.Runs, b.Layouts}
}

func (b *Backup) setLists(l lists) {
	b.Gaps, b.Snapshots, b.Topology, b.Users, b.Runs, b.Layouts = l.Gaps, l.Snapshots, l.Topology, l.Users, l.Runs, l.Layouts
}

func (l lists) entries() int {
	return len(l.Gaps) + len(l.Snapshots) + len(l.Topology) + len(l.Users) + len(l.Runs) + len(l.Layouts)
}

// moveLists takes long lists out of b's next manifest, stored, if this process has saved them before. So the manifests of a
// takeover, a prune and a finished backup stay readable for older releases, which may be writing to the same backup.
func (a *Archive) moveLists(ctx context.Context, b, stored *Backup) error {
	if !b.published || stored.lists().entries() <= len(b.Streams)+shortLists {
		b.Lists = nil
		return nil
	}

	if b.Lists == nil {
		f, err := a.writeJSON(ctx, b.Place(), kindIndex, "", stored.lists())
		if err != nil {
			return err
		}
		b.Lists = &f
	}
	stored.setLists(lists{})
	stored.Lists = b.Lists
	return nil
}

// loadLists undoes moveLists.
func (a *Archive) loadLists(ctx context.Context, b *Backup) error {
	if b.Lists == nil {
		return nil
	}

	var l lists
	err := a.readJSON(ctx, b.ID, *b.Lists, &l)
	if IsLost(err) && b.Checkpoint != nil {
		b.Damage, b.Lists, l = append(b.Damage, err), nil, lists{}
		err = a.readJSON(ctx, b.ID, *b.Checkpoint, &l)
	}
	if err != nil {
		return err
	}

	b.setLists(l)
	if err := b.checkNames(); err != nil {
		return fmt.Errorf("%s %w", a.Path(b.ID, manifestPath(b.Seq)), err)
	}
	return nil
}
