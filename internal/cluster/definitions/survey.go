package definitions

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/peers"
)

// An entry stays in the table after the nodes have replaced its value. So before an entry goes to a node that has missed
// it, or into a backup, the nodes that have it are asked what is in force. Nothing about their answers is stored.

// Votes say what nodes have now in the place of entries. Each has the Count of the entry, and in Node one of the
// following words or nothing. An entry that no node has replaced has no votes.
//
// Under editsOf(key) are the values that nodes have from an edit since the entry, or will have from it at their next start.
// Under unreadOf(key) are those that they will have from an edit of passwords before the entry.
type Votes map[key][]Entry

func editsOf(at key) key  { return key{"edit", at.String()} }
func unreadOf(at key) key { return key{"unread", at.String()} }

const (
	voteInFiles = "files"  // the node's files say the same
	voteEdited  = "edited" // and the last action was to edit, write or load them
)

const (
	surveyTime = 500 * time.Millisecond // a node that gives no sign of life for this long has no vote
	maxVoters  = 16                     // in a large cluster, every node may be asking on behalf of the same new one
)

// replacements returns this node's votes on the names in t whose entries it has replaced.
func (c *Catalog) replacements(t Table) Votes {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.updates++
	votes := Votes{}
	for at := range t.all() {
		ch, chosen := c.choices[at]
		k := c.Kind(at.kind)
		e, known := c.entries.get(at)
		if !known || k == nil || k.Config == nil || !chosen {
			continue
		}

		next, edited, _ := c.afterOwnEdit(k, at.name, ch)
		maps.Copy(votes, c.unreadVotes(Table{at.kind: {at.name: e}}))
		if ((ch.source == fromFiles && ch.unread == passwordEdit{}) || (edited && !k.same(next, ch.Value))) && !k.same(next, e.Value()) {
			votes[editsOf(at)] = []Entry{{Count: e.Count, Text: next.Text, Gone: next.Gone}}
		}
		if k.same(ch.Value, e.Value()) {
			continue
		}

		vote := Entry{Count: e.Count, Text: ch.Text, Gone: ch.Gone}
		switch {
		case !k.same(ch.Value, k.Config.Configured(at.name).Value):
		case ch.source == fromFiles:
			vote.Node = voteEdited
		default:
			vote.Node = voteInFiles
		}
		votes[at] = []Entry{vote}
	}
	return votes
}

// survey returns the votes on the entries of t. partner, if not nil, is a node that has just given the answer heard.
func (c *Catalog) survey(ctx context.Context, t Table, partner *model.NodeView, heard Message) Votes {
	if c.hasAny(func(k *Kind, _ int) bool { return k.Config != nil && len(t[k.Name]) > smallKind }) {
		// Every member asks on behalf of a new node, and while changes go on, every voter would send all its entries.
		_, answers := c.askVoters(ctx, Message{Sums: c.votedSums(t), votesOnly: true}, t, partner)
		t = withVotes(t, append(answers, heard))
	}
	mine, answers := c.askVoters(ctx, Message{Sums: c.votedSums(t)}, t, partner)
	return collectVotes(t, mine, append(answers, heard))
}

// votedSums returns the checksums of the kinds in t on which nodes vote.
func (c *Catalog) votedSums(t Table) map[string]string {
	return c.sums(func(k *Kind, _ int) bool { return k.Config != nil && len(t[k.Name]) > 0 })
}

// withVotes returns the entries of t on which one of the answers has a vote of any sort.
func withVotes(t Table, answers []Message) Table {
	cast, voted := Votes{}, Table{}
	for _, a := range answers {
		maps.Copy(cast, a.Votes)
	}
	for at, e := range t.all() {
		if len(cast[at])+len(cast[editsOf(at)])+len(cast[unreadOf(at)]) > 0 {
			voted.Put(at.kind, at.name, e)
		}
	}
	return voted
}

// askVoters limits q to the buckets of t, and returns the answers of all voters but partner, this node included.
// mine has the entries that go with q.Sums.
func (c *Catalog) askVoters(ctx context.Context, q Message, t Table, partner *model.NodeView) (mine Table, answers []Message) {
	if len(q.Sums) == 0 {
		return nil, nil
	}
	mine, q.only = Table{}, map[string]*bucketSet{}
	for kind := range q.Sums {
		q.only[kind] = t[kind].buckets()
		mine[kind] = c.entries.in(kind, q.only[kind])
	}
	q.WantsVotes, q.HungAfter = true, surveyTime

	nodes := slices.DeleteFunc(others(c.o.View()), func(n *model.NodeView) bool { return partner != nil && n.ID == partner.ID })
	slices.SortFunc(nodes, func(a, b *model.NodeView) int { return cmp.Compare(a.ID.String(), b.ID.String()) })
	answers = peers.Each(nodes[:min(len(nodes), maxVoters)], func(n *model.NodeView) Message {
		if !n.Catalog {
			return Message{}
		}
		a, err := c.ask(ctx, n, q)
		if err != nil || a.Refusal != "" {
			return Message{}
		}
		return a
	})
	return mine, append(answers, Message{Standing: Member, Votes: c.replacements(t)})
}

func collectVotes(t, mine Table, answers []Message) Votes {
	votes := Votes{}
	for at, e := range t.all() {
		var cast []Entry
		replaced := false
		for _, a := range answers {
			for _, of := range []key{editsOf(at), unreadOf(at)} {
				if edits := a.Votes.on(of, e); len(edits) > 0 {
					votes[of] = append(votes[of], edits[0])
				}
			}

			theirs := mine
			if a.Sums[at.kind] != "" {
				theirs = a.Entries
			}
			switch own := a.Votes.on(at, e); {
			case len(own) > 0:
				cast = append(cast, own[0])
				replaced = true
			case a.Standing != Outside && theirs[at.kind][at.name] == e:
				cast = append(cast, Entry{Count: e.Count, Text: e.Text, Gone: e.Gone})
			}
		}
		if replaced {
			votes[at] = cast
		}
	}
	return votes
}

// on returns the votes on e, without those on other entries of that name.
func (v Votes) on(at key, e Entry) []Entry {
	return slices.DeleteFunc(slices.Clone(v[at]), func(vote Entry) bool { return vote.Count != e.Count })
}

// tally returns the value that is in force: the one that most nodes have, and in a tie that of e. inFiles says that it has
// replaced e, and that one of those nodes has it in its files.
func (k *Kind) tally(e Entry, votes []Entry) (inForce Value, inFiles bool) {
	count := func(v Value) (n int, inFiles bool) {
		for _, vote := range votes {
			if k.same(vote.Value(), v) {
				n++
				inFiles = inFiles || vote.Node != ""
			}
		}
		return n, inFiles
	}
	inForce = e.Value()
	most, _ := count(inForce)
	byText := slices.SortedFunc(slices.Values(votes), func(a, b Entry) int { return cmp.Compare(a.Text, b.Text) })
	for _, vote := range byText { // the result must not depend on who has asked
		if n, filed := count(vote.Value()); n > most {
			inForce, inFiles, most = vote.Value(), filed, n
		}
	}
	return inForce, inFiles
}

// edits returns the values of the edits that have followed e on other nodes, and perhaps of the unread ones before it, sorted.
func (v Votes) edits(at key, e Entry, withUnread bool) (values []Value) {
	of060 := slices.DeleteFunc(v.on(at, e), func(vote Entry) bool { return vote.Node != voteEdited })
	all := slices.Concat(v.on(editsOf(at), e), of060)
	if withUnread {
		all = append(all, v.on(unreadOf(at), e)...)
	}
	for _, vote := range all {
		values = append(values, vote.Value())
	}
	slices.SortFunc(values, func(a, b Value) int { return cmp.Compare(a.Text, b.Text) })
	return values
}
