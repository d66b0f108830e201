package timeseries

import (
	"strings"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
)

var group = &command.Group{Name: "timeseries", Category: "timeseries", Events: 'd',
	Module: &command.Module{Name: "timeseries", Version: 80800, Files: []string{"redistimeseries"}}}

// Commands implements command.DataType.
func (Type) Commands() []*command.Spec {
	const (
		read, write, grow = command.ReadOnly | command.Linked, command.Write | command.Linked, command.Write | command.DenyOOM | command.Linked

		policies  = "BLOCK | FIRST | LAST | MIN | MAX | SUM"
		retention = "[RETENTION retention-period:integer] "
		encoding  = "[ENCODING <encoding: COMPRESSED | UNCOMPRESSED>] "
		options   = "[CHUNK_SIZE size:integer] [DUPLICATE_POLICY <policy: " + policies + ">] [IGNORE {ignore: max-time-diff:integer max-value-diff:double}] "
		labels    = "[LABELS {labels: label value}...]"
		increment = "key value:double [TIMESTAMP timestamp:string] " + retention + encoding + options + labels
		span      = "from-timestamp:string to-timestamp:string "
		filters   = span + "[LATEST] [FILTER_BY_TS timestamp:integer...] [FILTER_BY_VALUE {values: min:double max:double}] "
		buckets   = "[COUNT count] [ALIGN align:string] [AGGREGATION {aggregation: aggregators:string bucket-duration:integer}] [BUCKETTIMESTAMP bucket-timestamp:string] [EMPTY]"
		shown     = "[labels: WITHLABELS | SELECTED_LABELS label...] "
		ranges    = filters + shown + buckets + " [EXCLUDEEMPTY] FILTER expression... [GROUPBY {group: label REDUCE reducer}]"

		perRule   = "O(M), M being the number of compaction rules; O(N) with the size of a chunk for a sample that is not the newest."
		perSample = "O(N), N being the number of samples in the chunks that the range touches."
	)
	one := command.OneKey(command.RW | command.Update)
	two := command.KeyRange(1, 2, 1, command.RW|command.Update)
	// A rule copies aggregates of its source, so it needs the right to read that.
	copying := []command.KeySpec{command.KeyAt(1, command.RW|command.Access|command.Update), command.KeyAt(2, command.RW|command.Update)}
	spec := func(name string, arity int, flags command.Flags, keys []command.KeySpec, run func(*command.Ctx), syntax, complexity, summary string) *command.Spec {
		return &command.Spec{Name: name, Group: group, Since: "8.0.0", Arity: arity, Flags: flags, Keys: keys, Run: run,
			Syntax: syntax, Complexity: complexity, Summary: summary}
	}
	reads := command.OneKey(command.RO | command.Access)
	search := func(name string, arity int, parse searchParser, syntax, summary string) *command.Spec {
		s := spec(name, arity, command.ReadOnly|command.OwnLocks, nil, parse.run, syntax,
			"O(N), N being the number of series that match the most selective expression, plus the samples that are read.", summary)
		s.Search = parse.search
		return s
	}
	joined := "numkeys key... " + filters + strings.Replace(buckets, "aggregators:string", "aggregators:string...", 1)
	counted := []command.KeySpec{command.KeyCount(1, command.RO|command.Access)}
	newer := []*command.Spec{
		spec("ts.nrange", -5, read, counted, joinRanges(false), joined, perSample, "Returns a range of several time series, joined by time."),
		spec("ts.nrevrange", -5, read, counted, joinRanges(true), joined, perSample, "Returns a range of several time series, joined by time, the newest first."),
		spec("ts.read", -3, command.ReadOnly|command.Blocking, reads, follow, "key timestamp:string [BLOCK {block: milliseconds min-count:integer}] [MAX_COUNT max-count:integer]",
			perSample, "Returns the samples from a time on. Can block until there are enough."),
		search("ts.querylabels", -2, parseQueryLabels, "<subtype: LABELS | VALUES label> [FILTER expression...]", "Returns the names of labels, or the values of one."),
	}
	for _, s := range newer {
		s.Since = "8.10.0"
	}
	return append([]*command.Spec{
		spec("ts.create", -2, command.Write|command.DenyOOM, command.OneKey(command.RW|command.Insert), create, "key "+retention+encoding+options+labels, "O(1)", "Creates a time series."),
		spec("ts.alter", -2, command.Write|command.DenyOOM, one, alter, "key "+retention+options+labels, "O(1)", "Changes the options or the labels of a time series."),
		spec("ts.add", -4, grow, one, add, "key timestamp:string value:double "+retention+encoding+options+"[ON_DUPLICATE <on-duplicate: "+policies+">] "+labels,
			perRule, "Adds a sample to a time series, and creates the series if necessary."),
		spec("ts.madd", -4, grow, command.KeyRange(1, -1, 3, command.RW|command.Update), madd, "{sample: key timestamp:string value:double}...",
			"That of TS.ADD for each sample.", "Adds samples to existing time series.").Proxied(command.SplitValues),
		spec("ts.incrby", -3, grow, one, incrementBy, increment, perRule, "Adds a sample whose value is that of the newest one plus a number."),
		spec("ts.decrby", -3, grow, one, incrementBy, increment, perRule, "Adds a sample whose value is that of the newest one minus a number."),
		spec("ts.del", 4, write, command.OneKey(command.RW|command.Delete), del, "key "+span, perSample, "Deletes the samples in a range of time."),
		spec("ts.createrule", -6, grow, copying, createRule, "source:key destination:key AGGREGATION aggregator bucket-duration:integer [align-timestamp:integer]",
			"O(M), M being the number of compaction rules.", "Creates a compaction rule, which writes aggregates of one time series to another."),
		spec("ts.deleterule", 3, write, two, deleteRule, "source:key destination:key", "O(M), M being the number of compaction rules.", "Deletes a compaction rule."),
		spec("ts.get", -2, read, reads, get, "key [LATEST]", "O(1)", "Returns the newest sample of a time series."),
		spec("ts.range", -4, read, reads, readRange, "key "+filters+buckets, perSample, "Returns the samples or aggregates in a range of time."),
		spec("ts.revrange", -4, read, reads, readRange, "key "+filters+buckets, perSample, "Returns the samples or aggregates in a range of time, the newest first."),
		spec("ts.info", -2, read, reads, info, "key [DEBUG]", "O(N), N being the number of chunks and rules.", "Returns the options, the rules and the size of a time series."),
		spec("timeseries.refreshcluster", -1, command.Fast, nil, func(c *command.Ctx) { c.OK() }, "", "O(1)",
			"Has no effect, because queries by label always use the present shards. Set-up scripts for Redis send it."),
		search("ts.queryindex", -2, parseQueryIndex, "expression...", "Returns the keys of the time series with certain labels."),
		search("ts.mget", -3, parseMGet, "[LATEST] "+shown+"FILTER expression...", "Returns the newest sample of each time series with certain labels."),
		search("ts.mrange", -4, parseMRange(false), ranges, "Returns a range of each time series with certain labels."),
		search("ts.mrevrange", -4, parseMRange(true), ranges, "Returns a range of each time series with certain labels, the newest samples first."),
	}, newer...)
}

const (
	errMissing   = "ERR TSDB: the key does not exist"
	errNotSeries = "ERR TSDB: the key is not a TSDB key"
	errWrongType = "ERR " + command.ErrWrongType
	errTimestamp = "ERR TSDB: invalid timestamp"
)

// refuse replies with an error unless text is empty, and reports whether it has.
func refuse(c *command.Ctx, text string) bool {
	if text == errArity {
		text = command.WrongArity(c.Spec.Full)
	}
	if text != "" {
		c.Error(text)
	}
	return text != ""
}

// mismatch is refuse for an error that the stored data causes; see command.Ctx.Mismatch.
func mismatch(c *command.Ctx, text string) bool {
	c.Mismatch(text)
	return true
}

// find points o at the series in argument i, for a change if the command is a write. If there is none, it
// has replied with an error.
func find(c *command.Ctx, i int, o *store.Obj) bool {
	if write := c.Spec.Flags&command.Write != 0; write && !c.FindWrite(i, o) || !write && !c.Find(i, o) {
		return !mismatch(c, errMissing)
	}
	return o.Type() == TypeID || !mismatch(c, errWrongType)
}

// reach is Ctx.ReachLinks for a series.
func reach(c *command.Ctx, o *store.Obj) bool {
	s := open(o)
	return s.rules == 0 && !s.hasSource || c.ReachLinks(o)
}
