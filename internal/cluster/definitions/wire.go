package definitions

import (
	"fmt"
	"maps"
	"strings"
)

// Votes and the request for them travel among the entries, as kinds that release 0.5.0 ignores.
const (
	voteKind   = "vote" // named "<index> <kind> <name>"
	surveyKind = "survey"
)

// encodeRows returns Entries, Votes and WantsVotes as one text.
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
	delete(rows, voteKind)
	delete(rows, surveyKind)
	m.Entries = rows
	return err
}
