package json

import (
	"math"
	"slices"
	"sync"
	"unicode/utf8"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

// fault is an error reply in both dialects.
type fault struct{ redis, valkey string }

func (f fault) in(valkey bool) string {
	if valkey {
		return f.valkey
	}
	return f.redis
}

var (
	errWrongType = fault{command.ErrWrongType, "WRONGTYPE Not a JSON document key"}
	errNoKey     = fault{"ERR could not perform this operation on a key that doesn't exist", "NONEXISTENT Document key does not exist"}
	errNoPath    = fault{"ERR Path does not exist", "NONEXISTENT JSON path does not exist"}
	errNotRoot   = fault{"ERR new objects must be created at the root", "SYNTAXERR A new Valkey key's path must be root"}
	errBounds    = fault{"ERR index out of bounds", "OUTOFBOUNDARIES Array index is out of bounds"}
	errSyntax    = fault{command.ErrSyntax, "SYNTAXERR Command syntax error"}
	errInteger   = fault{"ERR Couldn't parse as integer", "WRONGTYPE Value is not an integer"}
	errNumber    = fault{"ERR bad input number", "WRONGTYPE Value is not a number"}
	errDepth     = fault{"ERR recursion limit exceeded", "LIMIT Document path nesting limit is exceeded"}
	errSize      = fault{"ERR the JSON text would be longer than 2 GB", "LIMIT Document size limit is exceeded"}
	errMaxSize   = fault{"ERR the JSON text would be longer than json.max-document-size", errSize.valkey}
	errPathSize  = fault{"ERR the JSONPath is longer than 128 kB", "LIMIT Query string size limit is exceeded"}
	errWork      = fault{"ERR the JSONPath visits too many values", "LIMIT The JSON path visits too many values"}

	// errNotKind has Valkey's replies to a value of another kind than a command needs.
	errNotKind = [...]string{kindBool: "WRONGTYPE JSON element is not a bool", kindNumber: "WRONGTYPE JSON element is not a number",
		kindString: "WRONGTYPE JSON element is not a string", kindArray: "WRONGTYPE JSON element is not an array",
		kindObject: "WRONGTYPE JSON element is not an object"}
)

// call is one run of a command, with buffers that the next run reuses.
type call struct {
	*command.Ctx
	valkey bool
	o      *store.Obj
	d      doc
	path   path
	found  []node

	json     parser
	paths    pathParser
	eval     evaluator
	editor   editor
	edits    []edit
	results  []int64 // one for each of found, or none
	out      []byte
	triplets []int // of JSON.MSET, by the position of their keys
}

// none is the result for a value that is not of the kind that a command needs.
const none = math.MinInt64

var calls = sync.Pool{New: func() any { return new(call) }}

func handler(run func(*call)) func(*command.Ctx) {
	return func(ctx *command.Ctx) {
		c := calls.Get().(*call)
		valkey := ctx.Env.Valkey
		c.Ctx, c.o, c.valkey, c.json.valkey, c.paths.valkey, c.eval.valkey = ctx, ctx.Obj(0), valkey, valkey, valkey, valkey
		c.edits, c.results, c.out, c.eval.oldFilters = c.edits[:0], c.results[:0], c.out[:0], false
		c.json.floats, c.json.limit, c.json.anyBytes, c.eval.replaying = nil, c.depthLimit(), c.replaying(), c.replaying()
		run(c)
		const keptBytes = 256 << 10
		if cap(c.out)+cap(c.json.out)+cap(c.editor.text)+cap(c.editor.packed)+32*cap(c.eval.nodes)+64*cap(c.eval.operands)+
			8*(cap(c.json.names)+cap(c.editor.hashes)+cap(c.triplets)) < keptBytes {
			clear(c.edits)
			c.Ctx, c.o, c.json.in, c.paths.in = nil, nil, nil, nil
			calls.Put(c)
		}
	}
}

func (c *call) depthLimit() int {
	if c.replaying() {
		return maxStoredDepth
	}
	return int(c.Limits().Modules.JSONMaxDepth)
}

// replaying reports whether the command comes from a primary or a log.
func (c *call) replaying() bool { return c.Expire == command.ExpireIgnore }

// fail replies with an error, and returns false.
func (c *call) fail(f fault) bool {
	c.Error(f.in(c.valkey))
	return false
}

// mismatch is fail for an error that the stored data causes; see command.Ctx.Mismatch.
func (c *call) mismatch(f fault) bool {
	c.Mismatch(f.in(c.valkey))
	return false
}

// inDialect refuses a command that only Redis has as unknown in the Valkey dialect.
func (c *call) inDialect() bool {
	if c.valkey && !c.replaying() {
		c.Error(command.UnknownCommand(c.Argv))
		return false
	}
	return true
}

// atMost checks the number of arguments.
func (c *call) atMost(n int) bool {
	if len(c.Argv) > n {
		c.Error(command.WrongArity(c.Spec.Full))
	}
	return len(c.Argv) <= n
}

var legacyRoot = []byte{'.'}

// pathArg returns argument i, or the root if there is none.
func (c *call) pathArg(i int) []byte {
	if i < len(c.Argv) {
		return c.Arg(i)
	}
	return legacyRoot
}

// intArg returns argument i, or otherwise if there is none.
func (c *call) intArg(i, otherwise int) (_ int, ok bool) {
	if i >= len(c.Argv) {
		return otherwise, true
	}
	n, ok := command.ParseInt(c.Arg(i))
	return int(min(max(n, -maxDocument), maxDocument)), ok || c.fail(errInteger)
}

// parsePath sets c.path. Like the next methods it replies with an error if it returns false.
func (c *call) parsePath(text []byte) bool { return c.parseWith((*pathParser).parse, text) }

// parseQuery is parsePath for a path that may be a projection.
func (c *call) parseQuery(text []byte) bool { return c.parseWith((*pathParser).parseQuery, text) }

func (c *call) parseWith(parse func(*pathParser, []byte) (path, string), text []byte) bool {
	if !c.valkey && !c.json.anyBytes && !utf8.Valid(text) { // a new member's name would make the document invalid
		c.Error("ERR the JSONPath is not valid UTF-8")
		return false
	}
	var fault string
	c.eval.held = 0 // by the previous path
	if c.path, fault = parse(&c.paths, text); fault != "" {
		c.Error(fault)
	}
	return fault == ""
}

// parseValue returns the canonical form of an argument, which is valid until the next call, or nil.
func (c *call) parseValue(text []byte) (value []byte, depth int) {
	if value, depth = c.json.parse(text); value == nil {
		c.Error(c.json.errorReply())
	}
	return value, depth
}

// lookUp points c.o at the key in argument i, and opens its document if it exists.
func (c *call) lookUp(i int) bool {
	if c.Spec.Flags&command.Write != 0 {
		c.FindWrite(i, c.o)
	} else {
		c.Find(i, c.o)
	}
	if !c.o.Exists() {
		return true
	}
	if c.o.Type() != TypeID {
		return c.mismatch(errWrongType)
	}
	c.d = openDoc(c.o)
	return true
}

// find sets c.found to the values that steps select.
func (c *call) find(steps []step) (ok bool) {
	if c.eval.budget, c.eval.valueBytes = c.budget(), readValueBytes; c.Spec.Flags&command.Write != 0 {
		c.eval.valueBytes = writeValueBytes
		c.eval.oldFilters = hasFilter(steps) && c.LoggedBefore(command.JSONAndRulesRevision)
	}
	c.found, ok = c.eval.find(&c.d, steps)
	return ok || c.fitsBudget(c.eval.refused) && c.fail(errWork)
}

// query sets c.d and c.found to the values of c.path in the key that c.o is on. Those of a projection are in a
// document of their own.
func (c *call) query() bool {
	if c.d = openDoc(c.o); c.path.projection == nil {
		return c.find(c.path.steps)
	}
	c.eval.budget, c.eval.valueBytes = c.budget(), readValueBytes
	text, ok := c.eval.project(&c.d, c.path.projection)
	if !ok {
		return c.fitsBudget(c.eval.refused) && c.fail(errWork)
	}
	c.d = flatDoc(text)
	return c.find([]step{{kind: stepAll}})
}

// open finds the values at a path in the first key, which must exist.
func (c *call) open(path []byte) bool {
	return c.lookUp(1) && (c.o.Exists() || c.mismatch(errNoKey)) && c.parsePath(path) && c.find(c.path.steps)
}

// openOrNull is open for the commands that take a key and a path, and answer a missing key with null.
// In Redis they do so only for a legacy path.
func (c *call) openOrNull() bool {
	if !c.atMost(3) || !c.lookUp(1) {
		return false
	}
	if !c.o.Exists() && c.valkey {
		c.Null()
		return false
	}
	if !c.parsePath(c.pathArg(2)) {
		return false
	}
	if !c.o.Exists() && c.path.legacy {
		c.Null()
		return false
	}
	return (c.o.Exists() || c.mismatch(errNoKey)) && c.find(c.path.steps)
}

// noPath replies that the path has selected nothing.
func (c *call) noPath() bool {
	if c.valkey && c.eval.miss != "" {
		c.Mismatch(c.eval.miss)
		return false
	}
	return c.mismatch(errNoPath)
}

// needs checks that a legacy path has selected a value of a kind.
func (c *call) needs(k kind) bool {
	switch {
	case !c.path.legacy || slices.ContainsFunc(c.found, func(n node) bool { return c.d.kind(n) == k }):
		return true
	case len(c.found) == 0:
		return c.noPath()
	}
	return c.mismatch(fault{"WRONGTYPE wrong type of path value - expected " + kindNames[k] + " but found " + c.typeName(c.found[0]), errNotKind[k]})
}

func (c *call) typeName(n node) string {
	k := c.d.kind(n)
	if k == kindNumber && parseNumber(c.d.value(n)).integer {
		return "integer"
	}
	return kindNames[k]
}

// each sets c.results to what fn returns for the selected values of a kind. It stops if fn has replied
// with an error.
func (c *call) each(k kind, fn func(n node) int) bool {
	if !c.needs(k) {
		return false
	}
	c.results = slices.Grow(c.results, len(c.found))
	for _, n := range c.found {
		result := int64(none)
		if c.d.kind(n) == k {
			result = int64(fn(n))
		}
		if c.Failed {
			return false
		}
		c.results = append(c.results, result)
	}
	return true
}

// replyEach replies with the list of results or, for a legacy path, with the first or the last one.
func (c *call) replyEach(last bool, reply func(result int64)) {
	if c.path.legacy {
		if last {
			slices.Reverse(c.results)
		}
		reply(c.results[slices.IndexFunc(c.results, func(r int64) bool { return r != none })])
		return
	}
	c.Array(len(c.results))
	for _, r := range c.results {
		if r == none {
			c.Null()
		} else {
			reply(r)
		}
	}
}

// sizeLimit returns the most text that a document may have.
func (c *call) sizeLimit() int {
	if most := c.Limits().Modules.JSONMaxBytes; most > 0 && !c.replaying() {
		return int(min(most, maxDocument))
	}
	return maxDocument
}

// fitsSize checks the size of a document's text.
func (c *call) fitsSize(n int) bool {
	if most := c.sizeLimit(); most < maxDocument {
		return n <= most || c.fail(errMaxSize)
	}
	return n <= maxDocument || c.fail(errSize)
}

// fitsGrowth checks what setting c.path adds to c.d. A document that is over the limit may shrink, but not be
// replaced with another such document.
func (c *call) fitsGrowth(n int) bool {
	if len(c.path.steps) == 0 {
		return c.fitsSize(c.d.size + n)
	}
	return n <= 0 || c.fitsSize(c.d.size+n) && c.FitsScratch(int64(n))
}

// fitsDepth checks that a value of some depth may stand at the depth of a position.
func (c *call) fitsDepth(at, depth int) bool { return at+depth <= c.json.limit || c.fail(errDepth) }

// addEdit notes an edit. Most commands have one for each selected value.
func (c *call) addEdit(e edit) {
	if len(c.edits) == cap(c.edits) {
		c.edits = slices.Grow(c.edits, max(len(c.edits), len(c.found)))
	}
	c.edits = append(c.edits, e)
}

func (c *call) replace(n node, text []byte) {
	c.addEdit(edit{start: n.start, end: c.d.end(n), text: text})
}

func (c *call) remove(n node) {
	c.addEdit(edit{start: n.member, end: c.d.end(n), removes: true})
}

// commit applies c.edits to the key in argument i, and returns how many of them count.
func (c *call) commit(i int, event string) (count int, ok bool) {
	if len(c.edits) == 0 {
		return 0, true
	}
	edits, count, growth := c.d.arrange(c.edits)
	if growth > 0 && !c.fitsSize(c.d.size+growth) {
		return 0, false
	}
	need := c.d.editRoom(edits, growth)
	if growth > 0 && !c.FitsScratch(int64(growth)) || !c.claim(need, growth) {
		return 0, false
	}
	c.editor.apply(c.o, &c.d, edits, c.d.size+growth)
	c.unclaim(need)
	c.Changed(i, event)
	clear(c.edits)
	c.edits = c.edits[:0]
	return count, true
}

// claim claims room. Growth beyond the size of the arguments, which comes from a path that selects many
// values, is also checked against maxmemory.
func (c *call) claim(need, growth int) bool {
	for _, arg := range c.Argv {
		growth -= len(arg)
	}
	if growth > 0 {
		return c.ClaimSized(int64(need + spareBytes))
	}
	return c.Claim(int64(need + spareBytes))
}

func (c *call) unclaim(need int) { c.Unclaim(int64(need + spareBytes)) }

// text replies with JSON text.
func (c *call) text(b []byte) {
	if c.valkey {
		b = withoutMarks(b)
	}
	c.Bulk(b)
}
