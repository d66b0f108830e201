package inspect

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/skeindb/skein/internal/tools/terminal"
)

// report is the result, in the form of its JSON.
type report struct {
	Source string `json:"source"`
	sum
	Prefixes      []row `json:"prefixes"`
	OtherPrefixes sum   `json:"other_prefixes"`
	NoPrefix      sum   `json:"no_prefix"`
	// PrefixErrorBytes is 0 if the sums of prefixes are exact. Otherwise each may lack this much.
	PrefixErrorBytes int64      `json:"prefix_error_bytes"`
	Databases        []database `json:"databases"`
	Types            []row      `json:"types"`
	TTLs             []row      `json:"ttls"`
	Largest          []largeKey `json:"largest"`
	Warnings         []string   `json:"warnings"`
}

type row struct {
	name
	sum
}

type database struct {
	DB int `json:"db"`
	sum
}

type largeKey struct {
	name
	DB    int    `json:"db"`
	Type  string `json:"type"`
	Bytes int64  `json:"bytes"`
	TTLMs *int64 `json:"ttl_ms"`
}

// name may be any bytes. JSON strings cannot, so other names than UTF-8 are given in base64 too.
type name struct {
	Text      string `json:"name"`
	Base64    []byte `json:"name_base64,omitempty"`
	Truncated bool   `json:"truncated,omitempty"`
}

func nameOf(b []byte, limit int) name {
	n := name{Text: string(b[:min(len(b), limit)]), Truncated: len(b) > limit}
	if !utf8.ValidString(n.Text) {
		n.Base64 = []byte(n.Text)
	}
	return n
}

// quoted returns a name that a user has chosen in a form that is safe on a terminal.
func (n name) quoted() string {
	if n.Truncated {
		return fmt.Sprintf("%q...", n.Text)
	}
	return fmt.Sprintf("%q", n.Text)
}

func (t *tally) report() *report {
	t.trimLargest()
	r := &report{Source: t.source, sum: t.total, NoPrefix: t.noPrefix, PrefixErrorBytes: t.prefixes.floor,
		OtherPrefixes: sum{t.total.Keys - t.noPrefix.Keys, t.total.Bytes - t.noPrefix.Bytes},
		Prefixes:      []row{}, Databases: []database{}, Types: []row{}, TTLs: []row{{name{Text: "none"}, t.persistent}},
		Largest: append([]largeKey{}, t.largest...), Warnings: append([]string{}, t.warnings...)}
	for _, p := range t.prefixes.heaviest(t.top) {
		r.Prefixes = append(r.Prefixes, row{nameOf([]byte(p.prefix), maxPrefixBytes), p.sum})
		r.OtherPrefixes = sum{r.OtherPrefixes.Keys - p.Keys, r.OtherPrefixes.Bytes - p.Bytes}
	}
	for db, s := range t.byDB {
		r.Databases = append(r.Databases, database{db, *s})
	}
	slices.SortFunc(r.Databases, func(a, b database) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.DB, b.DB)) })
	for kind, s := range t.byType {
		r.Types = append(r.Types, row{name{Text: kind}, *s})
	}
	slices.SortFunc(r.Types, func(a, b row) int { return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Text, b.Text)) })
	for i, class := range ttlClasses {
		r.TTLs = append(r.TTLs, row{name{Text: class.name}, t.byTTL[i]})
	}
	return r
}

func (r *report) writeJSON(w io.Writer) error {
	text, err := json.Marshal(r)
	if err == nil {
		_, err = io.WriteString(w, terminal.EscapeJSON(string(text))+"\n")
	}
	return err
}

func (r *report) writeTables(dst io.Writer) error {
	w := bufio.NewWriter(dst)
	line := func(format string, args ...any) { w.WriteString(terminal.Escape(fmt.Sprintf(format, args...)) + "\n") }
	header := func(title string) {
		line("")
		line("%10s %6s %11s  %s", "MEMORY", "SHARE", "KEYS", title)
	}
	entry := func(label string, s sum) {
		if s.Keys > 0 {
			line("%10s %5.1f%% %11d  %s", terminal.Size(s.Bytes), 100*float64(s.Bytes)/float64(max(r.Bytes, 1)), s.Keys, label)
		}
	}
	line("%s in %s: %s.", terminal.Plural(r.Keys, "key"), r.Source, terminal.Size(r.Bytes))
	if r.Keys > 0 {
		if len(r.Databases) > 1 {
			header("DATABASE")
			for _, d := range r.Databases {
				entry(strconv.Itoa(d.DB), d.sum)
			}
		}
		header("PREFIX")
		for _, p := range r.Prefixes {
			entry(p.quoted(), p.sum)
		}
		entry("other prefixes", r.OtherPrefixes)
		entry("no prefix", r.NoPrefix)
		if r.PrefixErrorBytes > 0 {
			line("There are more than %d prefixes, so each may have up to %s more than is shown.", maxPrefixes, terminal.Size(r.PrefixErrorBytes))
		}
		header("TYPE")
		for _, t := range r.Types {
			entry(t.Text, t.sum)
		}
		header("TTL")
		for _, t := range r.TTLs {
			entry(t.Text, t.sum)
		}
		line("")
		line("%10s  %-10s %3s %10s  %s", "MEMORY", "TYPE", "DB", "TTL", "LARGEST KEYS")
		for _, k := range r.Largest {
			line("%10s  %-10s %3d %10s  %s", terminal.Size(k.Bytes), k.Type, k.DB, ttlText(k.TTLMs), k.quoted())
		}
	}
	for _, text := range r.Warnings {
		line("Warning: %s.", text)
	}
	return w.Flush()
}

func ttlText(ms *int64) string {
	switch {
	case ms == nil:
		return "none"
	case *ms == 0:
		return "expired"
	case *ms >= 2*day.Milliseconds():
		return fmt.Sprintf("%dd", *ms/day.Milliseconds())
	}
	return (time.Duration((*ms+999)/1000) * time.Second).String()
}
