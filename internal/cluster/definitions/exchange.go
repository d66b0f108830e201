package definitions

import (
	"context"
	"errors"
	"maps"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Message is a question or its answer. A question has the checksums of some kinds, and may have news. The other node
// merges those, and answers with all its entries of the kinds that still differ. If it lacks some, a second question brings them.
type Message struct {
	Sums    map[string]string // by kind; an answer names those that differ
	Entries Table

	Standing Standing // of the node that answers
	Refusal  string   // why it has not applied some of the news; also set with an error, if the node is up
}

// entries returns this node's entries of the kinds that which selects.
func (c *Catalog) entries(which func(*Kind, Entries) bool) Table {
	t := Table{}
	for _, k := range c.kinds {
		es := c.Table()[k.Name]
		if k.Data != nil {
			es = k.Data.Entries()
		}
		if which(k, es) {
			t[k.Name] = es
		}
	}
	return t
}

func stored(k *Kind, _ Entries) bool { return k.Data == nil }

// receive merges another node's entries. The error is that of a Data kind, which keeps nothing for later.
func (c *Catalog) receive(t Table) (err error) {
	rest := Table{}
	for _, k := range c.kinds {
		if len(t[k.Name]) > 0 && k.Data == nil {
			rest[k.Name] = t[k.Name]
		} else if len(t[k.Name]) > 0 {
			err = errors.Join(err, k.Data.Merge(t[k.Name]))
		}
	}
	if len(rest) > 0 {
		c.Merge(rest)
	}
	return err
}

// Answer answers a question.
func (c *Catalog) Answer(q Message) (Message, error) {
	if c.Standing() == Outside {
		c.Merge(nil)
	}
	if c.Standing() == Outside { // what it took now, it would set aside when it joins
		return Message{}, nil
	}
	news := q.Entries.Only(func(kind string) bool { return q.Sums[kind] != "" })
	err := c.receive(news)
	a := Message{Sums: map[string]string{}, Standing: c.Standing()}
	a.Entries = c.entries(func(k *Kind, es Entries) bool {
		if theirs, asked := q.Sums[k.Name]; asked && theirs != es.sum() {
			a.Sums[k.Name] = es.sum()
		}
		return a.Sums[k.Name] != ""
	})
	if len(news) > 0 {
		a.Refusal = c.refusal(news)
	}
	return a, err
}

// result is that of an exchange. Its Entries are those of the other node that count.
type result struct {
	Message
	err error
}

// exchange makes this node's and n's entries equal, for the kinds in mine.
func (c *Catalog) exchange(ctx context.Context, n *model.NodeView, mine, news Table) (r result) {
	q, joining, primary := Message{Sums: map[string]string{}}, c.Standing() <= Joining, isPrimary(c.o.View().Myself())
	for kind, es := range mine {
		q.Sums[kind] = es.sum()
	}
	q.Entries = news.Only(func(kind string) bool { return q.Sums[kind] != "" })
	if len(q.Entries) > 0 && len(mine[editedKind]) > 0 { // a new node must know them before it applies an entry
		q.Entries[editedKind] = mine[editedKind]
	}
	if r.Message, r.err = c.o.Exchange(ctx, n, q); r.err != nil {
		return r
	}
	// Among slot owners that have all just met, the lowest ID stands for the cluster.
	me := c.o.View().Myself()
	leads := !n.Slots.Empty() && (r.Standing > Joining || r.Standing == Joining && !me.Slots.Empty() && n.ID.String() < me.ID.String())
	theirs, learnt, lacking := Table{}, Table{}, Table{}
	for kind, es := range mine {
		_, differs := r.Sums[kind]
		if differs {
			es = r.Entries[kind]
		}
		data := c.Kind(kind).Data
		if data == nil || r.Standing > Joining {
			theirs[kind] = es
		}
		switch {
		case data != nil && primary && joining && leads:
			r.err = errors.Join(r.err, c.join(data, es))
		case differs && (data == nil || primary && !joining):
			learnt[kind] = theirs[kind]
			maps.Copy(lacking, Table{kind: es}.Lacks(Table{kind: mine[kind]}))
		}
	}
	if c.receive(mine.Lacks(learnt)); len(lacking) > 0 { // if this node may not write now, a later exchange makes up for it
		q.Entries = lacking
		_, r.err = c.o.Exchange(ctx, n, q)
	}
	r.Entries = theirs
	return r
}

func (c *Catalog) join(data Data, cluster Entries) (err error) {
	c.update(func() {
		if c.Standing() == Joining {
			if err = data.Join(cluster); err == nil {
				c.standing.Store(Member)
				c.edits.news.Store(&Table{}) // all nodes are due
				c.Wake()
			}
		}
	})
	return err
}
