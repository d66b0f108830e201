package explorer

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/prompt"
)

// Index describes a search index.
type Index struct {
	ID        []byte   `json:"id"` // the exact name
	Name      string   `json:"name"`
	Documents string   `json:"documents"`
	Covers    string   `json:"covers"` // the type and the prefixes of its keys
	Fields    []string `json:"fields"`
	Error     string   `json:"error,omitempty"` // why only the name is known
}

// Indexes lists the search indexes of a database.
func (u *User) Indexes(ctx context.Context, q struct{ DB int }) ([]Index, error) {
	l := u.open(ctx, q.DB)
	defer l.close()
	names, err := l.do("FT._LIST")
	if client.Is(err, client.UnknownCommand) {
		return nil, errors.New("this server has no search commands")
	}
	indexes := []Index{}
	for _, name := range names.Elems {
		index := Index{ID: name.Str, Name: flatten(name)}
		if v, err := l.do("FT.INFO", name.Text()); err != nil {
			index.Error = err.Error()
		} else {
			info := prompt.Fields(v)
			definition := prompt.Fields(info["index_definition"])
			index.Documents, index.Covers = flatten(info["num_docs"]), flatten(definition["key_type"])
			for _, prefix := range definition["prefixes"].Elems {
				index.Covers += " " + flatten(prefix) + "*"
			}
			for _, attribute := range info["attributes"].Elems {
				f := prompt.Fields(attribute)
				index.Fields = append(index.Fields, flatten(f["attribute"])+" "+flatten(f["type"]))
			}
		}
		indexes = append(indexes, index)
	}
	slices.SortFunc(indexes, func(a, b Index) int { return cmp.Compare(a.Name, b.Name) })
	return indexes, err
}

// SearchQuery is a query of FT.SEARCH. Offset is 0, or the Next of the page before.
type SearchQuery struct {
	DB     int
	Index  []byte
	Query  string
	Offset int
	Brief  bool // abridge vectors and binary values
}

// SearchPage is a part of the documents that match.
type SearchPage struct {
	Total     int64      `json:"total"`
	Documents []Document `json:"documents"`
	Next      int        `json:"next,omitempty"`
}

// Document is a key that a query has found.
type Document struct {
	Key
	Fields string `json:"fields"` // one on each line
}

const searchPage = 20

// Search runs a query in dialect 2.
func (u *User) Search(ctx context.Context, q SearchQuery) (SearchPage, error) {
	l := u.open(ctx, q.DB)
	defer l.close()
	v, err := l.do("FT.SEARCH", string(q.Index), cmp.Or(q.Query, "*"), "LIMIT", strconv.Itoa(q.Offset), strconv.Itoa(searchPage), "DIALECT", "2")
	page := SearchPage{Total: elem(v, 0).Int}
	vectors := vectorFields{}
	if q.Brief && len(v.Elems) > 1 {
		info, _ := l.do("FT.INFO", string(q.Index)) // without the right to it, vectors are shown as binary data
		vectors.add(prompt.Fields(info))
	}
	for i := 1; i+1 < len(v.Elems); i += 2 {
		if q.Brief {
			vectors.abridge(v.Elems[i+1].Elems)
			abridgeOthers(v.Elems[i+1].Elems)
		}
		page.Documents = append(page.Documents, Document{Key{ID: v.Elems[i].Str, Name: flatten(v.Elems[i])}, pairLines(v.Elems[i+1].Elems)})
	}
	if next := q.Offset + searchPage; int64(next) < page.Total {
		page.Next = next
	}
	return page, err
}
