package lifecycle

import (
	"errors"
	"fmt"
	"strings"
)

// searching rewrites documents on all shards, and queries them. Invariant: a query that is answered finds each document
// once, with its last value.
type searching struct {
	tag           string
	turn, answers int
	known         int   // how many of the last writes are certain
	phase         int64 // of the traffic, when the first of those was made
}

const searchedDocuments = 4

func newSearching(tag string) application { return &searching{tag: tag} }

func (w *searching) step(c *client) error {
	if w.turn == 0 && c.do(w.tag, strings.Fields("FT.CREATE found PREFIX 1 found: SCHEMA turn NUMERIC")).failure != "" {
		return nil
	}
	if w.known == 0 {
		w.phase = c.traffic.phase.Load()
	}
	for more := true; more; more = w.known < searchedDocuments {
		w.turn++
		key := fmt.Sprint("found:", []string{w.tag, ""}[w.turn%2], w.turn%searchedDocuments)
		if w.known++; c.do(key, command{"HSET", key, "turn", fmt.Sprint(w.turn)}).outcome != acknowledged {
			w.known = 0
			return nil
		}
	}
	r := c.do(w.tag, strings.Fields("FT.AGGREGATE found * GROUPBY 0 REDUCE COUNT 0 REDUCE MIN 1 turn TIMEOUT 0"))
	if r.outcome != acknowledged || c.traffic.outageSince(w.phase) && !c.traffic.lossless {
		w.known = 0
		return nil
	}
	var got string
	if w.answers++; len(r.Elems) == 2 {
		got = r.Elems[1].Elems[1].Text() + " " + r.Elems[1].Elems[3].Text()
	}
	if want := fmt.Sprint(searchedDocuments, w.turn-searchedDocuments+1); got != want {
		return fmt.Errorf("the count and the oldest value are %q, want %q", got, want)
	}
	return nil
}

func (w *searching) check(reader) error {
	if w.answers == 0 {
		return errors.New("no query was answered")
	}
	return nil
}
