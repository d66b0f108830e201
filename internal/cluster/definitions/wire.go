package definitions

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"strings"
)

// Most fields of a Message travel among its entries, as kinds that older releases ignore.
const (
	voteKind    = "vote" // named "<index> <kind> <name>"
	surveyKind  = "survey"
	senderKind  = "sender"  // one row, with the node and its time
	flagKind    = "flag"    // named by Message.flags
	onlyKind    = "only"    // named by a kind: a bucketSet in base64
	bucketsKind = "buckets" // likewise, its bucketSums
	listedKind  = "listed"  // named "<kind> <name>"
)

func (m *Message) flags() map[string]*bool {
	return map[string]*bool{"buckets": &m.wantsBuckets, "listed": &m.wantsListed, "unsaved": &m.unsaved, "votes": &m.votesOnly}
}

// encodeRows returns the entries and those fields as one text.
func (m Message) encodeRows() string {
	rows := Table{}
	maps.Copy(rows, m.Entries)
	for at, votes := range m.Votes {
		for i, vote := range votes {
			rows.Put(voteKind, fmt.Sprintf("%d %s", i, at), vote)
		}
	}
	if m.WantsVotes {
		rows.Put(surveyKind, "", Entry{})
	}

	if m.from != "" {
		rows.Put(senderKind, "", Entry{Count: m.sentMs, Node: m.from})
	}
	for name, set := range m.flags() {
		if *set {
			rows.Put(flagKind, name, Entry{})
		}
	}
	for kind, buckets := range m.only {
		rows.Put(onlyKind, kind, rowOfBytes(buckets[:]))
	}
	for kind, sums := range m.buckets {
		rows.Put(bucketsKind, kind, rowOfBytes(sums[:]))
	}
	for at := range m.listed.all() {
		rows.Put(listedKind, at.String(), Entry{})
	}
	return rows.String()
}

// decodeRows is the reverse of encodeRows.
func (m *Message) decodeRows(text string) error {
	rows, err := Parse(text)
	m.Votes = Votes{}
	for name, vote := range rows[voteKind] {
		_, rest, _ := strings.Cut(name, " ")
		at := parseKey(rest)
		m.Votes[at] = append(m.Votes[at], vote)
	}
	m.WantsVotes = len(rows[surveyKind]) > 0

	sender := rows[senderKind][""]
	m.from, m.sentMs = sender.Node, sender.Count
	for name, set := range m.flags() {
		_, *set = rows[flagKind][name]
	}
	m.only, m.buckets, m.listed = map[string]*bucketSet{}, map[string]*bucketSums{}, Table{}
	for kind, row := range rows[onlyKind] {
		m.only[kind] = new(bucketSet)
		err = cmp.Or(err, bytesOfRow(m.only[kind][:], row))
	}
	for kind, row := range rows[bucketsKind] {
		m.buckets[kind] = new(bucketSums)
		err = cmp.Or(err, bytesOfRow(m.buckets[kind][:], row))
	}
	for name, row := range rows[listedKind] {
		at := parseKey(name)
		m.listed.Put(at.kind, at.name, row)
	}

	for _, kind := range []string{voteKind, surveyKind, senderKind, flagKind, onlyKind, bucketsKind, listedKind} {
		delete(rows, kind)
	}
	m.Entries = rows
	return err
}

// rowOfBytes leaves out the zeros at the end.
func rowOfBytes(b []byte) Entry {
	return Entry{Text: base64.StdEncoding.EncodeToString(bytes.TrimRight(b, "\x00"))}
}

func bytesOfRow(dst []byte, row Entry) error {
	b, err := base64.StdEncoding.DecodeString(row.Text)
	if err != nil || len(b) > len(dst) {
		return errMalformed
	}
	copy(dst, b)
	return nil
}
