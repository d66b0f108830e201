package definitions

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"time"

	"github.com/skeindb/skein/internal/cluster/model"
)

// Message is a question or its answer. A question has the checksums of some kinds, and may have news. The other node
// merges those, and answers with its entries of the kinds that still differ. If it lacks some, a second question brings them.
type Message struct {
	Sums    map[string]string // by kind; an answer names those that differ
	Entries Table
	// Votes are those on the Entries of a question. An answer has the node's own, for the kinds that
	// differ or, if the question WantsVotes, for all that it names.
	Votes      Votes
	WantsVotes bool
	// HungAfter is how long a question waits for a node that gives no sign of life. It is not sent. With 0, such a
	// node gets as long as a busy one. A question has no limit while its bytes move.
	HungAfter time.Duration

	Standing Standing // of the node that answers
	Refusal  string   // why it has not applied some of the news; also set with an error, if the node is up

	// Releases up to 0.7.0 neither send nor read the rest. Their answers have whole kinds.

	from   string // the sender's ID
	sentMs uint64 // by its clock

	only         map[string]*bucketSet // by kind: limits the entries of the answer, and its votes on others than tombstones
	votesOnly    bool                  // the answer needs no entries
	wantsBuckets bool
	buckets      map[string]*bucketSums // of the limited kinds that differ
	wantsListed  bool
	listed       Table // see Catalog.listedTombstones
	unsaved      bool  // the node that answers cannot save its catalog
	untrusted    bool  // the kinds with a Right were left out of the question; it is not sent
}

// sums returns the checksums of the kinds that which selects. n is the number of a kind's entries.
func (c *Catalog) sums(which func(k *Kind, n int) bool) map[string]string {
	sums := map[string]string{}
	for _, k := range c.kinds {
		switch {
		case !which(k, c.size(k)):
		case k.Data != nil:
			_, sums[k.Name] = k.Data.Entries()
		default:
			sums[k.Name], _ = c.entries.sum(k.Name)
		}
	}
	return sums
}

func (c *Catalog) size(k *Kind) int {
	if k.Data != nil {
		return len(k.dataEntries())
	}
	_, n := c.entries.sum(k.Name)
	return n
}

func (c *Catalog) entriesIn(k *Kind, buckets *bucketSet) Entries {
	if k.Data != nil {
		inside, _ := k.dataEntries().divide(buckets)
		return inside
	}
	return c.entries.in(k.Name, buckets)
}

func (c *Catalog) bucketSums(k *Kind) *bucketSums {
	if k.Data != nil {
		return k.dataEntries().bucketSums()
	}
	return c.entries.bucketSums(k.Name)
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
	c.noteClock(q)
	news := q.Entries.Only(func(kind string) bool { return q.Sums[kind] != "" })
	err := c.receive(news, q.Votes)

	a := Message{Sums: map[string]string{}, Entries: Table{}, Standing: c.Standing(), buckets: map[string]*bucketSums{}, listed: Table{}, unsaved: !c.Saved()}
	if c.hasAny(func(k *Kind, _ int) bool { return k.Data != nil && q.Sums[k.Name] != "" && k.Data.Replaying() }) {
		a.Standing = min(a.Standing, Joining) // in all releases, members then ignore its entries of that kind
	}

	voted := Table{}
	for kind, sum := range c.sums(func(k *Kind, _ int) bool { return q.Sums[k.Name] != "" }) {
		k, differs, only := c.Kind(kind), sum != q.Sums[kind], q.only[kind]
		if differs {
			a.Sums[kind] = sum
		}
		if differs && !q.votesOnly {
			a.Entries[kind] = c.entriesIn(k, only)
		}
		if differs && only != nil && q.wantsBuckets {
			a.buckets[kind] = c.bucketSums(k)
		}
		if k.Config != nil && (differs || q.WantsVotes) {
			voted[kind] = c.entriesIn(k, only)
		}
		if q.WantsVotes {
			for name, e := range c.replacedTombstones(k) {
				voted.Put(kind, name, e)
			}
		}
		if q.wantsListed {
			a.listed[kind] = c.listedTombstones(k)
		}
	}
	maps.DeleteFunc(voted, func(_ string, es Entries) bool { return len(es) == 0 })
	if len(voted) > 0 {
		a.Votes = c.replacements(voted)
	}

	for at, e := range news.all() {
		if own, _ := c.entries.get(at); own.compare(e) > 0 {
			a.Entries.Put(at.kind, at.name, own)
		}
	}
	if len(news) > 0 {
		a.Refusal = c.refusal(news)
	}
	return c.stamped(a), err
}

// ask sends one question.
func (c *Catalog) ask(ctx context.Context, n *model.NodeView, q Message) (Message, error) {
	a, err := c.o.Exchange(ctx, n, c.stamped(q))
	c.noteClock(a)
	return a, err
}

// errand is the purpose of an exchange.
type errand struct {
	which       func(k *Kind, n int) bool // selects the kinds
	news        Table                     // the other node takes them without a survey
	newsOnly    bool                      // other differences can wait for a later exchange
	wantsListed bool
	hungAfter   time.Duration
}

// differences asks q, and returns an answer with n's entries of some buckets. In all others the nodes are equal, unless
// newsOnly is set. data has this node's entries of the Data kinds in q.
func (c *Catalog) differences(ctx context.Context, n *model.NodeView, q Message, data Table, newsOnly bool) (Message, map[string]*bucketSet, error) {
	q.only, q.wantsBuckets = map[string]*bucketSet{}, !newsOnly
	for kind := range q.Sums {
		if newsOnly || c.size(c.Kind(kind)) > smallKind {
			q.only[kind] = new(bucketSet)
		}
	}
	first, err := c.ask(ctx, n, q)
	if err != nil || first.from == "" {
		return first, nil, err
	}

	again := false
	for kind := range q.only {
		own, isData := data[kind]
		switch theirs := first.buckets[kind]; {
		case theirs != nil && isData:
			q.only[kind] = theirs.diff(own.bucketSums())
		case theirs != nil:
			q.only[kind] = theirs.diff(c.entries.bucketSums(kind))
		case len(first.Entries[kind]) > 0: // they are later than the news
			q.only[kind] = first.Entries[kind].buckets()
		default:
			continue
		}
		again = true
	}
	if !again {
		return first, q.only, nil
	}

	q.Entries, q.wantsBuckets = nil, false
	a, err := c.ask(ctx, n, q)
	a.Refusal = cmp.Or(first.Refusal, a.Refusal)
	return a, q.only, err
}

// result is that of an exchange. Its Entries are the other node's of the Data kinds, if they count.
type result struct {
	Message
	err error
}

// exchange makes this node's and n's entries equal, as far as the errand goes.
func (c *Catalog) exchange(ctx context.Context, n *model.NodeView, job errand) (r result) {
	me, joining := c.o.View().Myself(), c.Standing() <= Joining
	q := Message{HungAfter: job.hungAfter, wantsListed: job.wantsListed}
	q.Sums = c.sums(func(k *Kind, n int) bool { return k.Data == nil && job.which(k, n) })
	mine := Table{}
	for _, k := range c.kinds {
		if k.Data != nil && job.which(k, c.size(k)) {
			mine[k.Name], q.Sums[k.Name] = k.Data.Entries()
		}
	}
	q.Entries = job.news.Only(func(kind string) bool { return q.Sums[kind] != "" })
	q.Votes = c.unreadVotes(q.Entries)

	var buckets map[string]*bucketSet
	r.Message, buckets, r.err = c.differences(ctx, n, q, mine, job.newsOnly)
	if r.err != nil {
		return r
	}
	theirData, learnt, lacking := Table{}, Table{}, Table{}
	for kind := range q.Sums {
		k := c.Kind(kind)
		_, differs := r.Sums[kind]
		theirs := mine[kind]
		if differs {
			_, theirs = mine[kind].divide(buckets[kind])
			maps.Copy(theirs, r.Entries[kind])
		}
		if k.Data != nil && r.Standing > Joining {
			theirData[kind] = theirs
		}
		switch {
		case k.Data != nil && isPrimary(me) && joining && c.standsForCluster(n, r.Standing):
			r.err = errors.Join(r.err, c.join(k.Data, theirs))
			continue
		case differs && k.Data == nil:
			mine[kind] = c.entriesIn(k, buckets[kind])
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
		q.Entries, q.Votes, q.only = lacking, votes, map[string]*bucketSet{}
		for kind := range q.Sums {
			q.only[kind] = new(bucketSet)
		}
		last, err := c.ask(ctx, n, q)
		r.listed, r.unsaved, r.err = last.listed, last.unsaved, err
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
			c.contacts.loseTouch()
			c.Wake()
		}
	})
	return err
}
