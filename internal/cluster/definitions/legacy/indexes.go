package legacy

import (
	"context"
	"errors"
	"math"
	"strconv"

	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/search/indexdefs"
)

// IndexEntries returns an entry for each record, named by its ID.
func IndexEntries(records indexdefs.Set) definitions.Entries {
	entries := definitions.Entries{}
	for _, r := range records {
		entries[strconv.FormatUint(r.ID, 10)] = definitions.Entry{Count: r.Order(), Text: string(indexdefs.Set{r}.Encode())}
	}
	return entries
}

// IndexRecords is the reverse of IndexEntries. It takes from known what it can.
func IndexRecords(entries definitions.Entries, known indexdefs.Set) (indexdefs.Set, error) {
	var found indexdefs.Set
	var encoded []byte
	for name, e := range entries {
		id, _ := strconv.ParseUint(name, 10, 64)
		if r := known.ByID(id); r != nil && r.Order() == e.Count {
			found = append(found, r)
		} else {
			encoded = append(encoded, e.Text...)
		}
	}
	records, err := indexdefs.Decode(encoded)
	return records.Merge(found), err
}

// IndexRank returns the last element of FT._DUMP's reply. A node of 0.4.0 takes the indexes of those with the highest rank.
func IndexRank(c *definitions.Catalog, v *model.View) int {
	if c.Standing() > definitions.Joining && !v.Mine.Empty() {
		return math.MaxInt32
	}
	return 0
}

func (o *Node) exchangeIndexes(ctx context.Context, n *model.NodeView, news definitions.Entries) (a definitions.Message, err error) {
	if records, _ := IndexRecords(news, nil); len(records) > 0 {
		if _, err = o.Peers.Ask(ctx, n.ID, peers.Internal, indexdefs.MergeCommand, string(records.Encode())); err != nil {
			return a, err
		}
	}
	reply, err := o.Peers.Ask(ctx, n.ID, peers.Internal, indexdefs.DumpCommand, "")
	if err != nil {
		return a, err
	} else if len(reply.Elems) != 3 {
		return a, errors.New("the reply is malformed")
	}
	records, err := indexdefs.Decode(reply.Elems[0].Str)
	a = definitions.Message{Standing: definitions.Joining, Sums: map[string]string{command.IndexKind: ""}, Entries: definitions.Table{command.IndexKind: IndexEntries(records)}}
	if reply.Elems[2].Int > model.SlotCount/2 {
		a.Standing = definitions.Member
	}
	return a, err
}
