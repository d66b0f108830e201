package ft

import (
	"math"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/search/index"
	"github.com/skeindb/skein/internal/search/query"
	"github.com/skeindb/skein/internal/search/schema"
	"github.com/skeindb/skein/internal/search/text"
)

// searchCall is a parsed FT.SEARCH.
type searchCall struct {
	task
	request         index.Request
	options         query.Options
	ranges, circles [][]string // the arguments of FILTER and GEOFILTER
	offset, count   int

	noContent, withScores, withSortKeys, withPayloads bool

	returned             []string // the arguments of RETURN
	columns              []column
	markup               query.Markup
	highlight, summarize fieldChoice
}

// column is a field of the reply.
type column struct {
	name     string
	field    int // in the schema, or -1
	distance int // in Hit.Distances, or -1
	value    int // otherwise in Row.Values
}

// fieldChoice says which fields are highlighted or summarized.
type fieldChoice struct {
	on    bool
	names []string // none: all
}

func (f *fieldChoice) read(r *schema.Reader) {
	if f.on = true; r.Is("FIELDS") {
		f.names = r.List()
	}
}

func (f *fieldChoice) has(field *schema.Field) bool {
	return f.on && (len(f.names) == 0 || slices.Contains(f.names, field.Name) || slices.Contains(f.names, field.Path))
}

func (s *Search) parseSearch(def *schema.Index, args [][]byte, dialect int) (_ *task, err error) {
	most := int(s.config.SearchMaxSearchResults.Get())
	if most < 0 {
		most = math.MaxInt
	}
	call := &searchCall{options: query.Options{Dialect: dialect}, count: min(10, most),
		markup: query.Markup{Open: "<b>", Close: "</b>", Frags: 3, Len: 20, Separator: "... "}}
	call.Def, call.timeoutMs, call.reply = def, -1, call.replyDocuments
	r := &schema.Reader{Args: args[1:]}
	for r.More() {
		call.readOption(r)
	}
	switch {
	case r.Err != nil:
		return nil, r.Err
	case call.count == 0 && call.offset > 0:
		return nil, schema.Error("The `offset` of the LIMIT must be 0 when `num` is 0")
	case max(call.count, call.offset) > most:
		return nil, schema.Errorf("LIMIT exceeds maximum of %d", most)
	case (call.highlight.on || call.summarize.on) && def.NoHighlight:
		return nil, schema.Error("Cannot use highlight/summarize because NOOFFSETS or NOHL was specified at index level")
	}
	q, err := query.Parse(def, string(args[0]), call.options)
	if err != nil {
		return nil, err
	}
	for _, a := range call.ranges {
		r.Fail(q.AddRange(a[0], a[1], a[2]))
	}
	for _, a := range call.circles {
		r.Fail(q.AddCircle(a[0], a[1], a[2], a[3], a[4]))
	}
	by := call.request.Order.By
	if by != "" && def.Field(by) < 0 && !slices.Contains(q.Distances, by) {
		r.Fail(schema.Errorf("Property `%.100s` not loaded nor in schema", by))
	}
	if call.count == 0 || !call.withScores && (by != "" || q.KNN != nil) {
		call.request.Scorer = index.NoScore
	}
	call.request.Query, call.request.Limit = q, call.offset+call.count
	call.Searches, call.Dialect = []index.Request{call.request}, call.options.Dialect
	r.Fail(call.planColumns())
	return &call.task, r.Err
}

func (call *searchCall) readOption(r *schema.Reader) {
	switch o := &call.options; {
	case r.Is("DIALECT"):
		o.Dialect = r.Int(1, 4)
	case r.Is("LIMIT"):
		call.offset, call.count = r.Int(0, math.MaxInt/2), r.Int(0, math.MaxInt/2)
	case r.Is("PARAMS"):
		o.Params = readParams(r)
	case r.Is("RETURN"):
		call.returned = r.List()
		call.noContent = call.noContent || len(call.returned) == 0
	case r.Is("SORTBY"):
		if call.request.Order.By != "" {
			r.Fail(schema.Error("Multiple SORTBY steps are not allowed"))
		}
		call.request.Order = index.Order{By: strings.TrimPrefix(r.Text(), "@"), Desc: !r.Is("ASC") && r.Is("DESC")}
	case r.Is("NOCONTENT"):
		call.noContent = true
	case r.Is("WITHSCORES"):
		call.withScores = true
	case r.Is("WITHSORTKEYS"):
		call.withSortKeys = true
	case r.Is("WITHPAYLOADS"):
		call.withPayloads = true
	case r.Is("WITHCOUNT"), r.Is("WITHOUTCOUNT"): // the count is always exact
	case r.Is("VERBATIM"):
		o.Verbatim = true
	case r.Is("NOSTOPWORDS"):
		o.NoStopWords = true
	case r.Is("INORDER"):
		o.InOrder = true
	case r.Is("SLOP"):
		o.Slop = r.Int(-1, math.MaxInt32)
		o.HasSlop = o.Slop >= 0
	case r.Is("LANGUAGE"):
		if o.Language = strings.ToLower(r.Text()); !text.Supported(o.Language) {
			r.Fail(schema.Errorf("No such language: %.100s is not supported", o.Language))
		}
	case r.Is("INFIELDS"):
		o.InFields = r.List()
	case r.Is("INKEYS"):
		call.Keys = map[string]bool{}
		for _, key := range r.List() {
			call.Keys[key] = true
		}
	case r.Is("FILTER"):
		call.ranges = append(call.ranges, []string{r.Text(), r.Text(), r.Text()})
	case r.Is("GEOFILTER"):
		call.circles = append(call.circles, []string{r.Text(), r.Text(), r.Text(), r.Text(), r.Text()})
	case r.Is("SCORER"):
		scorer, err := index.ParseScorer(r.Text())
		call.request.Scorer = scorer
		r.Fail(err)
	case r.Is("TIMEOUT"):
		call.timeoutMs = r.Int(0, math.MaxInt32)
	case r.Is("HIGHLIGHT"):
		if call.highlight.read(r); r.Is("TAGS") {
			call.markup.Open, call.markup.Close = r.Text(), r.Text()
		}
	case r.Is("SUMMARIZE"):
		call.summarize.read(r)
	case call.summarize.on && r.Is("FRAGS"):
		call.markup.Frags = r.Int(0, math.MaxUint16)
	case call.summarize.on && r.Is("LEN"):
		call.markup.Len = r.Int(0, math.MaxUint16)
	case call.summarize.on && r.Is("SEPARATOR"):
		call.markup.Separator = r.Text()
	case r.Is("PAYLOAD"): // no supported scorer reads it
		r.Text()
	case r.Is("EXPANDER"):
		if !r.Is("DEFAULT") && !r.Is("SYNONYM") && !r.Is("SBSTEM") {
			r.Fail(schema.Unsupported("This EXPANDER"))
		}
	case r.Is("FORMAT"):
		if !r.Is("STRING") {
			r.Fail(schema.Unsupported("A FORMAT other than STRING"))
		}
	case r.Is("EXPLAINSCORE"):
		r.Fail(schema.Unsupported("EXPLAINSCORE"))
	default:
		r.Unknown()
	}
	const maxMarkup = 1024 // each match repeats it
	if m := &call.markup; len(m.Open)+len(m.Close)+len(m.Separator) > maxMarkup {
		r.Bad("the text is too long")
	}
}

func readParams(r *schema.Reader) map[string]string {
	list, params := r.List(), map[string]string{}
	if len(list)%2 != 0 {
		r.Fail(schema.Error("Parameters must be specified in PARAM VALUE pairs"))
	}
	for ; len(list) > 1; list = list[2:] {
		if _, repeated := params[list[0]]; repeated {
			r.Fail(schema.Errorf("Duplicate parameter `%.100s`", list[0]))
		}
		params[list[0]] = list[1]
	}
	return params
}

// planColumns decides what is read of each document. A payload is the first of the values.
func (call *searchCall) planColumns() error {
	p, by := &call.Projection, call.request.Order.By
	if call.withPayloads && call.Def.PayloadField != "" {
		p.Paths = append(p.Paths, call.Def.PayloadField)
	}
	if call.noContent || call.count == 0 {
		return nil
	}
	if len(call.returned) > 3*schema.MaxFields {
		return schema.Error("ERR RETURN has too many fields")
	}
	if p.All, p.Arrays = len(call.returned) == 0, call.options.Dialect >= 3; p.All {
		for _, name := range call.request.Query.Distances {
			call.addColumn(name, name)
		}
		if by != "" {
			call.addColumn(by, by)
		}
	}
	for list := call.returned; len(list) > 0; list = list[1:] {
		switch source := list[0]; {
		case len(list) < 2 || !strings.EqualFold(list[1], "AS"):
			call.addColumn(source, source)
		case len(list) == 2:
			return schema.Error("RETURN path AS name - must be accompanied with NAME")
		default:
			list = list[2:]
			call.addColumn(source, list[0])
		}
	}
	return nil
}

func (call *searchCall) hasColumn(name string) bool {
	return slices.ContainsFunc(call.columns, func(c column) bool { return c.name == name })
}

func (call *searchCall) addColumn(source, name string) {
	if call.hasColumn(name) {
		return
	}
	col := column{name, call.Def.Field(source), slices.Index(call.request.Query.Distances, source), len(call.Projection.Paths)}
	if col.field >= 0 {
		source = call.Def.Fields[col.field].Path
	} else {
		col.field = call.textField(source)
	}
	if col.field < 0 && col.distance < 0 && call.Def.JSON && !strings.HasPrefix(source, "$") {
		return // neither an attribute nor a JSONPath
	}
	if call.columns = append(call.columns, col); col.distance < 0 {
		call.Projection.Paths = append(call.Projection.Paths, source)
	}
}

// textField returns the TEXT field with a path, or -1.
func (call *searchCall) textField(path string) int {
	return slices.IndexFunc(call.Def.Fields, func(f schema.Field) bool { return f.Type == schema.Text && f.Path == path })
}

func (s *Search) explain(reply func(*command.Ctx, string)) func(*command.Ctx) error {
	return func(c *command.Ctx) error {
		r, err := s.find(c, noSuchIndex)
		if err != nil {
			return err
		}
		t, err := s.parseSearch(r.Def, c.Argv[2:], int(s.config.SearchDefaultDialect.Get()))
		if err == nil {
			reply(c, t.Searches[0].Query.Explain())
		}
		return err
	}
}
