package definitions

import (
	"context"
	"errors"
	"maps"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Message is a question or its answer. A question has the checksums of some kinds, and may have news. The other node
// merges those, and answers with all its entries of the kinds that still differ. If it lacks some, a second question brings them.
type Message struct {
	Sums    map[string]string // by kind; an answer names those that differ
	Entries Table
	// Votes are those on the Entries of a second question. An answer has the node's own, for the kinds that
	// differ or, if the question WantsVotes, for all that it names.
	Votes      Votes
	WantsVotes bool
	// HungAfter is how long a question waits for a node that gives no sign of life. It is not sent. With 0, such a
	// node gets as long as a busy one. A question has no limit while its bytes move.
	HungAfter time.Duration

	Standing Standing // of the node that answers
	Refusal  string   // why it has not applied some of the news; also set with an error, if the node is up
}

// sums returns the checksums of the kinds that which selects. n is the number of a kind's entries.
func (c *Catalog) sums(which func(k *Kind, n int) bool) map[string]string {
	sums := map[string]string{}
	for _, k := range c.kinds {
		switch {
		case !which(k, c.size(k)):
		case k.Data != nil:
			sums[k.Name] = k.Data.Entries().sum()
		default:
			sums[k.Name], _ = c.entries.sum(k.Name)
		}
	}
	return sums
}

func (c *Catalog) size(k *Kind) int {
	if k.Data != nil {
		return len(k.Data.Entries())
	}
	_, n := c.entries.sum(k.Name)
	return n
}

func (c *Catalog) entriesOf(k *Kind) Entries {
	if k.Data != nil {
		return k.Data.Entries()
	}
	return c.Table(k.Name)[k.Name]
}

// receive merges another node's entries. The error is that of a Data kind, which keeps nothing for later.
func (c *Catalog) receive(t Table, votes Votes) (err error) {
	rest := Table{}
	for _, k := range c.kinds {
		switch {
		case len(t[k.Name]) == 0:
		case k.Data == nil:
			rest[k.Name] = t[k.Name]
		default:
			err = errors.Join(err, k.Data.Merge(t[k.Name]))
		}
	}
	if len(rest) > 0 {
		c.update(func() { c.enter(rest, votes) })
	}
	return err
}

// Answer answers a question.
func (c *Catalog) Answer(q Message) (Message, error) {
	if c.Standing() == Outside {
		c.settle()
	}
	if c.Standing() == Outside { // what it took now, it would set aside when it joins
		return Message{}, nil
	}
	news := q.Entries.Only(func(kind string) bool { return q.Sums[kind] != "" })
	err := c.receive(news, q.Votes)
	a := Message{Sums: map[string]string{}, Entries: Table{}, Standing: c.Standing()}
	voted := map[string]string{}
	for kind, sum := range c.sums(func(k *Kind, _ int) bool { return q.Sums[k.Name] != "" }) {
		k, differs := c.Kind(kind), sum != q.Sums[kind]
		if differs {
			a.Sums[kind] = sum
			a.Entries[kind] = c.entriesOf(k)
		}
		if k.Config != nil && (differs || q.WantsVotes) {
			voted[kind] = sum
		}
	}
	if len(voted) > 0 {
		a.Votes = c.replacements(voted)
	}
	if len(news) > 0 {
		a.Refusal = c.refusal(news)
	}
	return a, err
}

// result is that of an exchange. Its Entries are the other node's of the Data kinds, if they count.
type result struct {
	Message
	err error
}

// exchange makes this node's and n's entries equal, for the kinds that which selects. n takes news without a survey.
func (c *Catalog) exchange(ctx context.Context, n *model.NodeView, which func(k *Kind, n int) bool, news Table, hungAfter time.Duration) (r result) {
	me, joining := c.o.View().Myself(), c.Standing() <= Joining
	q := Message{Sums: c.sums(func(k *Kind, n int) bool { return k.Data == nil && which(k, n) }), HungAfter: hungAfter}
	mine := Table{}
	for _, k := range c.kinds {
		if k.Data != nil && which(k, c.size(k)) {
			mine[k.Name] = k.Data.Entries()
			q.Sums[k.Name] = mine[k.Name].sum()
		}
	}
	q.Entries = news.Only(func(kind string) bool { return q.Sums[kind] != "" })
	r.Message, r.err = c.o.Exchange(ctx, n, q)
	if r.err != nil {
		return r
	}
	theirData, learnt, lacking := Table{}, Table{}, Table{}
	for kind := range q.Sums {
		k := c.Kind(kind)
		_, differs := r.Sums[kind]
		theirs := mine[kind]
		if differs {
			theirs = r.Entries[kind]
		}
		if k.Data != nil && r.Standing > Joining {
			theirData[kind] = theirs
		}
		switch {
		case k.Data != nil && isPrimary(me) && joining && c.standsForCluster(n, r.Standing):
			r.err = errors.Join(r.err, c.join(k.Data, theirs))
			continue
		case differs && k.Data == nil:
			mine[kind] = c.entriesOf(k)
			learnt[kind] = theirs
		case differs && isPrimary(me) && !joining:
			learnt[kind] = theirData[kind]
		default:
			continue
		}
		maps.Copy(lacking, Table{kind: theirs}.Lacks(Table{kind: mine[kind]}))
	}
	learnt = mine.Lacks(learnt)
	votes := c.survey(ctx, learnt.Merge(lacking), n, r.Message)
	c.receive(learnt, votes) // if this node may not write now, a later exchange makes up for it
	if len(lacking) > 0 {
		q.Entries, q.Votes = lacking, votes
		_, r.err = c.o.Exchange(ctx, n, q)
	}
	r.Entries = theirData
	return r
}

// standsForCluster reports whether a joining node takes n's entries. Among slot owners that have all just met, the lowest ID does.
func (c *Catalog) standsForCluster(n *model.NodeView, standing Standing) bool {
	me := c.o.View().Myself()
	return !n.Slots.Empty() && (standing > Joining || standing == Joining && !me.Slots.Empty() && n.ID.String() < me.ID.String())
}

func (c *Catalog) join(data Data, cluster Entries) (err error) {
	c.update(func() {
		if c.Standing() != Joining {
			return
		}
		err = data.Join(cluster)
		if err == nil {
			c.standing.Store(Member)
			c.edits.news.Store(&Table{}) // all nodes are due
			c.Wake()
		}
	})
	return err
}
