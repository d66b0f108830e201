package kinds

import (
	"cmp"
	"slices"
	"sync"

	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/cluster/definitions/legacy"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/search/indexdefs"
)

// indexes are the definitions of search indexes. Their entries hold the records that older releases exchange too.
func indexes(n Node) *definitions.Kind {
	d := &indexData{Node: n}
	n.Search.JoinCluster(d)
	return &definitions.Kind{Name: command.IndexKind, Data: d}
}

// indexData implements definitions.Data and ft.Cluster.
type indexData struct {
	Node

	mu      sync.Mutex // a leaf
	encoded indexdefs.Set
	entries definitions.Entries // of encoded
}

func (d *indexData) own() indexdefs.Set { return d.Search.Catalog.Definitions() }

func (d *indexData) Entries() definitions.Entries {
	d.mu.Lock()
	defer d.mu.Unlock()
	if own := d.own(); !slices.Equal(own, d.encoded) {
		d.encoded, d.entries = own, legacy.IndexEntries(own)
	}
	return d.entries
}

func (d *indexData) Merge(news definitions.Entries) error {
	records, err := legacy.IndexRecords(news, d.own())
	if err != nil {
		return err
	}
	return d.Search.Adopt(records, nil)
}

func (d *indexData) Join(cluster definitions.Entries) error {
	own := d.own()
	records, err := legacy.IndexRecords(cluster, own)
	if err != nil {
		return err
	}
	all := records.Admit(own)
	return d.Search.Adopt(all, all.Lacks(own))
}

func (d *indexData) Agree() (indexdefs.Set, error) {
	if len(d.View().Nodes) == 1 {
		return d.own(), nil
	}
	entries, unreached := d.Catalog.Agree(d.Context, command.IndexKind)
	all, err := legacy.IndexRecords(entries, d.own())
	return all, cmp.Or(unreached, err)
}

func (d *indexData) Rank() int { return legacy.IndexRank(d.Catalog, d.View()) }

func (d *indexData) HasOlderNodes() bool { return d.View().HasOlderSkein() }
