package indexdefs

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/skeindb/skein/internal/search/document"
	"github.com/skeindb/skein/internal/search/schema"
)

// The errors of changes that do not fit the indexes that exist.
const (
	ErrExists      = schema.Error("Index already exists")
	ErrNoIndex     = schema.Error("Unknown index name")
	errNoIndexDrop = schema.Error("Unknown Index name")
	errAliasExists = schema.Error("Alias already exists")
	errNoAlias     = schema.Error("Alias does not exist")
)

// Conflict reports whether a change was understood, and failed because something exists or does not exist.
func Conflict(err error) bool {
	return errors.As(err, new(schema.DuplicateField)) || slices.Contains([]error{ErrExists, ErrNoIndex, errNoIndexDrop, errAliasExists, errNoAlias}, err)
}

// A Command changes definitions.
type Command struct {
	Name    string
	Arity   int  // as in COMMAND INFO
	Deletes bool // it needs no memory
	// KeepsDocuments is set if the command can delete documents. It reports whether a call does not.
	KeepsDocuments func(argv [][]byte) bool
	// Replayed marks the forms that Redis sends to replicas, for which a Conflict is no error.
	Replayed        bool
	Syntax, Summary string

	plan func(*planner) error
}

// A Change is what a command does.
type Change struct {
	Records Set // to be merged
	Discard Set // to be removed first; only of MergeCommand
	// DeleteDocuments is the index whose documents are to be deleted before it is dropped, or nil.
	DeleteDocuments *Record
}

// Commands returns all commands that change definitions, except MergeCommand.
func Commands() []Command {
	all := []Command{
		{Name: "ft.create", Arity: -5, plan: (*planner).create, Summary: "Creates a search index.",
			Syntax: "index [ON <type: HASH | JSON>] [PREFIX count:integer prefix...] [option...] SCHEMA field..."},
		{Name: "ft.alter", Arity: -6, plan: (*planner).alter, Syntax: "index SCHEMA ADD field...", Summary: "Adds fields to an index."},
		{Name: "ft.dropindex", Arity: -2, Deletes: true, KeepsDocuments: keepsUnlessAsked, plan: (*planner).dropIndex, Syntax: "index [DD]", Summary: "Deletes an index, and with DD its documents."},
		{Name: "ft.drop", Arity: -2, Deletes: true, KeepsDocuments: asksToKeep, plan: (*planner).drop, Syntax: "index [KEEPDOCS]", Summary: "Deletes an index, and without KEEPDOCS its documents."},
		{Name: "ft.aliasadd", Arity: 3, plan: (*planner).addAlias, Syntax: "alias index", Summary: "Gives an index another name."},
		{Name: "ft.aliasdel", Arity: 2, Deletes: true, plan: (*planner).deleteAlias, Syntax: "alias", Summary: "Deletes an alias."},
		{Name: "ft.aliasupdate", Arity: 3, plan: (*planner).updateAlias, Syntax: "alias index", Summary: "Adds an alias, or moves it to another index."},
		{Name: "ft.synupdate", Arity: -4, plan: (*planner).addSynonyms, Syntax: "index group [SKIPINITIALSCAN] term...", Summary: "Adds terms to a group of synonyms."},
	}
	replayedAs := map[string]string{"ft.create": "ft._createifnx", "ft.alter": "ft._alterifnx", "ft.dropindex": "ft._dropindexifx",
		"ft.drop": "ft._dropifx", "ft.aliasadd": "ft._aliasaddifnx", "ft.aliasdel": "ft._aliasdelifx"}
	for _, c := range all {
		c.Replayed, c.Summary = true, "Is sent by a Redis primary for "+strings.ToUpper(c.Name)+"."
		if name, ok := replayedAs[c.Name]; ok {
			c.Name = name
			all = append(all, c)
		}
		c.Name = "_" + c.Name
		all = append(all, c)
	}
	return all
}

// Plan returns what the command would do to s. args follow its name.
func (c *Command) Plan(s Set, db int, args [][]byte, nowMs int64) (Change, error) {
	p := &planner{Reader: schema.Reader{Args: args}, set: s, db: db, nowMs: nowMs}
	if p.Fail(c.plan(p)); p.Err == nil {
		return p.Change, nil
	} else if c.Replayed && Conflict(p.Err) {
		return Change{}, nil
	}
	return Change{}, p.Err
}

// byName has all Commands, and MergeCommand.
var byName = sync.OnceValue(func() map[string]*Command {
	all := map[string]*Command{MergeCommand: {plan: (*planner).merge}}
	for _, c := range Commands() {
		all[c.Name] = &c
	}
	return all
})

// IsCommand reports whether Replay knows a command.
func IsCommand(name []byte) bool {
	return slices.Contains(name, '.') && byName()[strings.ToLower(string(name))] != nil
}

// Replay returns s after a command for which IsCommand holds.
func (s Set) Replay(db int, argv [][]byte) (Set, error) {
	change, err := byName()[strings.ToLower(string(argv[0]))].Plan(s, db, argv[1:], 0)
	return s.Without(change.Discard).Merge(change.Records), err
}

// Commands returns the commands that create r's index with its aliases and synonyms.
func (r *Record) Commands() [][]string {
	all := [][]string{append([]string{"FT.CREATE"}, r.Def.Args()...)}
	for _, alias := range r.Aliases {
		all = append(all, []string{"FT.ALIASUPDATE", alias, r.Def.Name})
	}
	for _, group := range slices.Sorted(maps.Keys(r.Def.Synonyms)) {
		all = append(all, append([]string{"FT.SYNUPDATE", r.Def.Name, group}, r.Def.Synonyms[group]...))
	}
	return all
}

type planner struct {
	schema.Reader
	Change
	set   Set
	db    int
	nowMs int64
}

// parse returns a definition that this server can index.
func parse(args [][]byte) (*schema.Index, error) {
	def, err := schema.Parse(args)
	if err != nil {
		return nil, err
	}
	return def, check(def)
}

func check(def *schema.Index) error {
	// A definition that could not be read back would make the next snapshot unusable.
	if again, err := schema.Parse(schema.Bytes(def.Args()...)); err != nil || !slices.Equal(again.Fields, def.Fields) {
		return schema.Error("ERR The definition is ambiguous, because a field has the name of a keyword")
	}
	_, err := document.NewExtractor(def)
	return err
}

func (p *planner) create() error {
	if len(p.Args) > 0 && p.set.Find(p.db, string(p.Args[0])) != nil {
		return ErrExists
	}
	def, err := parse(p.Args)
	p.Records = Set{p.set.newRecord(p.db, def, p.nowMs)}
	return err
}

// edit returns the next version of r, which becomes a part of the change.
func (p *planner) edit(r *Record) *Record {
	r = r.next(p.nowMs)
	p.Records, p.set = p.Records.Merge(Set{r}), p.set.Merge(Set{r})
	return r
}

func (p *planner) alter() error {
	r := p.set.Find(p.db, p.Text())
	if r == nil {
		return ErrNoIndex
	}
	if p.Is("SKIPINITIALSCAN"); !p.Is("SCHEMA") || !p.Is("ADD") {
		return schema.Error("ALTER must be followed by SCHEMA ADD")
	}
	def, err := r.Def.WithFields(p.Args)
	if err != nil {
		return err
	}
	def.SkipInitialScan = false
	p.edit(r).Def = def
	return check(def)
}

func asksToKeep(argv [][]byte) bool {
	return len(argv) == 3 && slices.Contains([]string{"KEEPDOCS", "_FORCEKEEPDOCS"}, strings.ToUpper(string(argv[2])))
}

func keepsUnlessAsked(argv [][]byte) bool {
	return len(argv) == 2 || len(argv) == 3 && len(argv[2]) == 0 || asksToKeep(argv)
}

func (p *planner) dropIndex() error { return p.dropWith(false) }
func (p *planner) drop() error      { return p.dropWith(true) }

func (p *planner) dropWith(documents bool) error {
	r := p.set.Find(p.db, p.Text())
	if r == nil {
		return errNoIndexDrop
	}
	switch {
	case p.Is("DD"):
		documents = true
	case p.Is("KEEPDOCS"), p.Is("_FORCEKEEPDOCS"):
		documents = false
	case p.Is(""): // redis-py sends it in the place of an option
	}
	if p.More() {
		p.Unknown()
	}
	if documents {
		p.DeleteDocuments = r
	}
	for _, same := range p.set.In(p.db) {
		if same.Def.Name != r.Def.Name {
			continue
		} else if documents && !slices.Equal(same.Def.Args(), r.Def.Args()) {
			return schema.Error("ERR Nodes have created different indexes of this name, so it is unclear which documents to delete. Drop the index without its documents")
		}
		p.Records = append(p.Records, same.Tombstone(p.nowMs))
	}
	return nil
}

func (p *planner) addAlias() error { return p.setAlias(p.Text(), p.Text()) }

func (p *planner) updateAlias() error {
	alias := p.Text()
	p.removeAlias(alias)
	return p.setAlias(alias, p.Text())
}

func (p *planner) deleteAlias() error {
	if p.removeAlias(p.Text()); len(p.Records) == 0 {
		return errNoAlias
	}
	return nil
}

func (p *planner) setAlias(alias, name string) error {
	r := p.set.Find(p.db, name)
	switch {
	case r == nil || r.Def.Name != name:
		return schema.Error("Unknown index name (or name is an alias itself)")
	case p.set.Find(p.db, alias) != nil:
		return errAliasExists
	}
	r = p.edit(r)
	r.Aliases = append(r.Aliases, alias)
	return nil
}

func (p *planner) removeAlias(alias string) {
	for _, r := range p.set.In(p.db) {
		if i := slices.Index(r.Aliases, alias); i >= 0 {
			r = p.edit(r)
			r.Aliases = slices.Delete(r.Aliases, i, i+1)
		}
	}
}

func (p *planner) addSynonyms() error {
	r := p.set.Find(p.db, p.Text())
	if r == nil {
		return ErrNoIndex
	}
	group := p.Text()
	var terms []string
	p.Is("SKIPINITIALSCAN") // synonyms apply to queries, so there is no scan
	for more := true; more; more = p.More() {
		terms = append(terms, strings.ToLower(p.Text()))
	}
	p.edit(r).Def = r.withSynonyms(addSynonyms(r.Def.Synonyms, map[string][]string{group: terms})).Def
	return nil
}

func (p *planner) merge() (err error) {
	p.Change, err = p.set.ParseMerge(p.Args)
	return err
}
