package explorer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/prompt"
)

// ValueQuery names a key. Cursor is empty, or the Next of the page before.
type ValueQuery struct {
	DB         int
	ID, Cursor []byte
	Brief      bool // abridge the indexed vectors of a hash
}

// Value is a key with one page of its value.
type Value struct {
	Key
	Node   string  `json:"node"`
	Slot   *uint16 `json:"slot,omitempty"`
	Length *int64  `json:"length,omitempty"` // bytes of a string, elements of anything else
	Next   []byte  `json:"next,omitempty"`
	Error  string  `json:"error,omitempty"` // why the value is not shown

	Text    *string    `json:"text,omitempty"`   // a printable string
	Binary  []byte     `json:"binary,omitempty"` // any other string
	Offset  int64      `json:"offset"`           // of this page in a string or a list
	JSON    string     `json:"json,omitempty"`
	Columns []string   `json:"columns,omitempty"`
	Rows    [][]string `json:"rows,omitempty"`
	Samples [][]string `json:"samples,omitempty"` // a whole time series, as times and values
	Bucket  int64      `json:"bucket,omitempty"`  // if not 0, each of Samples is the mean of so many milliseconds

	Groups      [][]string `json:"groups,omitempty"`      // of a stream: name, consumers, pending entries, lag, last delivered ID
	GroupsError string     `json:"groupsError,omitempty"` // why they are not shown

	brief bool
}

const (
	stringPage   = 32 << 10 // bytes
	chartSamples = 1000
)

// reader fills in one page of a value.
type reader func(l *link, v *Value, key, cursor string) error

// viewers says how to read each type, by the reply to TYPE.
var viewers = map[string]struct {
	length  string // the command that returns Value.Length
	read    reader
	columns []string
}{
	"string":    {"STRLEN", readString, nil},
	"list":      {"LLEN", readList, []string{"Index", "Element"}},
	"hash":      {"HLEN", readHash, []string{"Field", "Value"}},
	"set":       {"SCARD", readSet, []string{"Member"}},
	"zset":      {"ZCARD", readSortedSet, []string{"Member", "Score"}},
	"stream":    {"XLEN", readStream, []string{"ID", "Fields"}},
	"array":     {"ARCOUNT", readArray, []string{"Index", "Element"}},
	"vectorset": {"VCARD", readVectorSet, []string{"Element", "Attributes", "Vector"}},
	"ReJSON-RL": {"", readJSON, nil},
	"TSDB-TYPE": {"", readSeries, []string{"Timestamp", "Value"}},
	"MBbloom--": {read: readInfo("BF.INFO")},
	"MBbloomCF": {read: readInfo("CF.INFO")},
	"CMSk-TYPE": {read: readInfo("CMS.INFO")},
	"TopK-TYPE": {read: readInfo("TOPK.INFO")},
	"TDIS-TYPE": {read: readInfo("TDIGEST.INFO")},
}

// Value reads one page of a key.
func (u *User) Value(ctx context.Context, q ValueQuery) (*Value, error) {
	l := u.open(ctx, q.DB)
	defer l.close()
	name := string(q.ID)
	key, err := l.lookUp(name)
	if err != nil {
		return nil, err
	} else if key.Type == "none" {
		return nil, errors.New("the key does not exist")
	}
	viewer, ok := viewers[key.Type]
	v := &Value{Key: key, Columns: viewer.columns, brief: q.Brief}
	v.Slot, v.Node = l.place(q.ID)
	if viewer.length != "" {
		length, _ := l.do(viewer.length, name) // the user may lack the command
		v.Length = integer(length)
	}
	if !ok {
		v.Error = "The dashboard cannot show values of this type. Use the console."
	} else if err := viewer.read(l, v, name, string(q.Cursor)); err != nil {
		v.Error = err.Error()
	}
	return v, nil
}

// window reads a cursor that is an offset. It returns the bounds of a page and one more element,
// which tells whether another page follows.
func (v *Value) window(cursor string, size int64) (first, last string) {
	offset, _ := strconv.ParseUint(cursor, 10, 62) // no cursor is the first page
	v.Offset = int64(offset)
	return fmt.Sprint(v.Offset), fmt.Sprint(v.Offset + size)
}

// trim ends a page that was read with one more row. next returns the cursor of that row.
func (v *Value) trim(next func() string) {
	if len(v.Rows) > pageSize {
		v.Next = []byte(next())
		v.Rows = v.Rows[:pageSize]
	}
}

func (v *Value) nextOffset() string { return fmt.Sprint(v.Offset + pageSize) }
func (v *Value) nextID() string     { return v.Rows[pageSize][0] }

func readString(l *link, v *Value, key, cursor string) error {
	first, last := v.window(cursor, stringPage)
	r, err := l.do("GETRANGE", key, first, last)
	if err != nil {
		return err
	}
	data := r.Str
	if end := stringPage; len(data) > end {
		for end > stringPage-utf8.UTFMax && !utf8.RuneStart(data[end]) {
			end--
		}
		data, v.Next = data[:end], fmt.Append(nil, v.Offset+int64(end))
	}
	text := strings.ReplaceAll(string(data), "\r\n", "\n")
	unprintable := func(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\t' }
	if utf8.ValidString(text) && !strings.ContainsFunc(text, unprintable) {
		v.Text = &text
	} else {
		v.Binary = data
	}
	return nil
}

func readList(l *link, v *Value, key, cursor string) error {
	first, last := v.window(cursor, pageSize)
	r, err := l.do("LRANGE", key, first, last)
	for i, e := range r.Elems {
		v.Rows = append(v.Rows, []string{fmt.Sprint(v.Offset + int64(i)), flatten(e)})
	}
	v.trim(v.nextOffset)
	return err
}

func readSortedSet(l *link, v *Value, key, cursor string) error {
	first, last := v.window(cursor, pageSize)
	r, err := l.do("ZRANGE", key, first, last, "WITHSCORES")
	v.Rows = rowsOf(r.Elems, 2)
	v.trim(v.nextOffset)
	return err
}

func readHash(l *link, v *Value, key, cursor string) error {
	pairs, err := v.scan(l, "HSCAN", key, cursor)
	if v.brief && slices.ContainsFunc(pairs, func(e resp.Reply) bool { return isBinary(e.Str) }) {
		l.vectorsOfKey(key).abridge(pairs)
	}
	v.Rows = rowsOf(pairs, 2)
	return err
}

func readSet(l *link, v *Value, key, cursor string) error {
	members, err := v.scan(l, "SSCAN", key, cursor)
	v.Rows = rowsOf(members, 1)
	return err
}

func (v *Value) scan(l *link, command, key, cursor string) ([]resp.Reply, error) {
	r, err := l.do(command, key, cmp.Or(cursor, "0"), "COUNT", strconv.Itoa(pageSize))
	if next := elem(r, 0); next.Text() != "0" {
		v.Next = next.Str
	}
	return elem(r, 1).Elems, err
}

func readStream(l *link, v *Value, key, cursor string) error {
	groups, err := l.do("XINFO", "GROUPS", key)
	if err != nil {
		v.GroupsError = err.Error()
	}
	for _, group := range groups.Elems {
		f := prompt.Fields(group)
		v.Groups = append(v.Groups, []string{flatten(f["name"]), flatten(f["consumers"]), flatten(f["pending"]), cmp.Or(flatten(f["lag"]), "unknown"), flatten(f["last-delivered-id"])})
	}
	r, err := l.do("XREVRANGE", key, cmp.Or(cursor, "+"), "-", "COUNT", strconv.Itoa(pageSize+1))
	for _, e := range r.Elems {
		v.Rows = append(v.Rows, []string{elem(e, 0).Text(), pairLines(elem(e, 1).Elems)})
	}
	v.trim(v.nextID)
	return err
}

func readArray(l *link, v *Value, key, cursor string) error {
	const lastIndex = "18446744073709551614"
	r, err := l.do("ARSCAN", key, cmp.Or(cursor, "0"), lastIndex, "LIMIT", strconv.Itoa(pageSize+1))
	v.Rows = pairRows(r)
	v.trim(v.nextID)
	return err
}

func readVectorSet(l *link, v *Value, key, cursor string) error {
	r, err := l.do("VRANGE", key, cmp.Or(cursor, "-"), "+", strconv.Itoa(pageSize+1))
	for _, e := range r.Elems {
		attributes, err := l.do("VGETATTR", key, e.Text())
		if err != nil {
			return err
		}
		vector, err := l.do("VEMB", key, e.Text())
		if err != nil {
			return err
		}
		v.Rows = append(v.Rows, []string{flatten(e), flatten(attributes), showVector(len(vector.Elems), func(i int) string { return flatten(vector.Elems[i]) })})
	}
	v.trim(func() string { return "[" + r.Elems[pageSize].Text() })
	return err
}

func readJSON(l *link, v *Value, key, _ string) error {
	r, err := l.do("JSON.GET", key)
	if err == nil {
		v.JSON = r.Text()
	}
	return err
}

func readSeries(l *link, v *Value, key, cursor string) error {
	r, err := l.do("TS.INFO", key)
	if err != nil {
		return err
	}
	info, chart := prompt.Fields(r), []string{"TS.RANGE", key, "-", "+"}
	if v.Length = integer(info["totalSamples"]); info["totalSamples"].Int > chartSamples {
		v.Bucket = (info["lastTimestamp"].Int-info["firstTimestamp"].Int)/chartSamples + 1
		chart = append(chart, "AGGREGATION", "avg", fmt.Sprint(v.Bucket))
	}
	if r, err = l.do(chart...); err != nil {
		return err
	}
	v.Samples = pairRows(r)
	r, err = l.do("TS.REVRANGE", key, "-", cmp.Or(cursor, "+"), "COUNT", strconv.Itoa(pageSize+1))
	v.Rows = pairRows(r)
	v.trim(v.nextID)
	return err
}

func readInfo(command string) reader {
	return func(l *link, v *Value, key, _ string) error {
		r, err := l.do(command, key)
		v.Columns, v.Rows = []string{"Property", "Value"}, rowsOf(r.Elems, 2)
		return err
	}
}

// pairRows returns an array of pairs as rows.
func pairRows(r resp.Reply) (rows [][]string) {
	for _, pair := range r.Elems {
		rows = append(rows, rowsOf(pair.Elems, 2)...)
	}
	return rows
}
