package timeseries

import (
	"bytes"
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/module"
)

func create(c *command.Ctx) {
	set, o := defaults(c), c.Obj(0)
	l, errText := parseOptions(c.Argv[2:], &set)
	if refuse(c, errText) || c.Peek(1, o) && mismatch(c, "ERR TSDB: key already exists") {
		return
	}
	newSeries(c, c.Arg(1), o, set, l)
	c.Changed(1, "ts.create")
	c.OK()
}

// newSeries creates a key. It propagates a TS.CREATE with all options, because a replica may have other defaults.
func newSeries(c *command.Ctx, key []byte, o *store.Obj, set settings, l labels) {
	m := metadata{labels: l}
	v := c.CreateIn(c.DB, key, o, module.FirstLayout(TypeID), m.size(), 0)
	*module.As[header](v) = header{settings: set}
	m.put(v)
	if o.Index(); !c.LogOn {
		return
	}
	args := bytes.Fields(fmt.Appendf(nil, "RETENTION %d ENCODING %s CHUNK_SIZE %d DUPLICATE_POLICY %s IGNORE %d %v LABELS",
		set.retention, set.encoding(), set.chunkBytes, policyNames[set.duplicates], set.ignoreTime, set.ignoreValue))
	for name, value := range l.all {
		args = append(args, name, value)
	}
	if len(l) == 0 {
		args = args[:len(args)-1]
	}
	c.PropagateWith(args, []byte("TS.CREATE"), key)
}

func (set *settings) encoding() string {
	if set.plain {
		return "uncompressed"
	}
	return "compressed"
}

// createImplicitly creates the first key for a command that adds a sample, with the rules of ts-compaction-policy
// and their targets. If it returns false, it has replied with an error.
func createImplicitly(c *command.Ctx, o *store.Obj, options words) bool {
	set, key, rules := defaults(c), c.Arg(1), c.Limits().Modules.SeriesCompactions
	l, errText := parseOptions(options, &set)
	if refuse(c, errText) {
		return false
	}
	var locks store.StripeSet
	for _, r := range rules {
		slot := c.DB.SlotOf(append(bytes.Clone(key), r.Suffix...))
		if locks.Add(slot); c.Limits().ClusterMode && slot != c.DB.SlotOf(key) {
			rules = nil // without a hash tag, the targets would belong to other nodes
		}
	}
	need := int64(len(rules) * (2*len(key) + len(l) + 4*module.SizeOf[rule]()))
	if len(rules) > 0 && !c.Reach(locks) || !c.ClaimSized(need) {
		return false
	}
	defer c.Unclaim(need)
	newSeries(c, key, o, set, l)
	for _, r := range rules {
		name, target := append(bytes.Clone(key), r.Suffix...), c.Obj(1)
		if c.FindKey(name, target) || need > maxMetadata {
			continue
		}
		set, upper := defaults(c), []byte(strings.ToUpper(r.Aggregator))
		set.retention = r.Retention
		newSeries(c, name, target, set, slices.Clip(l).with([]byte("aggregation"), upper).with([]byte("time_bucket"), strconv.AppendInt(nil, r.Bucket, 10)))
		from, to := open(o), open(target)
		link(o, from.metadata(), target, to.metadata(), newRule(named[aggregator](aggregatorNames[:], upper), grid{r.Bucket, r.Align}))
		c.ChangedKey(c.DB, name, "")
		c.PropagateWith(bytes.Fields(fmt.Appendf(nil, "AGGREGATION %s %d %d", upper, r.Bucket, r.Align)), []byte("TS.CREATERULE"), key, name)
	}
	return true
}

func alter(c *command.Ctx) {
	o := c.Obj(0)
	l, errText := parseOptions(c.Argv[2:], new(settings))
	if refuse(c, errText) || !find(c, 1, o) {
		return
	}
	s := open(o)
	plain := s.plain // cannot be changed
	parseOptions(c.Argv[2:], &s.settings)
	if s.plain = plain; l != nil {
		m := s.metadata()
		m.labels = l
		m.store(o)
	}
	c.Changed(1, "ts.alter")
	c.OK()
}

// parseSample reads a time, which may be *, and a value.
func parseSample(c *command.Ctx, time, value []byte) (x sample, errText string) {
	var ok bool
	if x.value, ok = parseValue(value); !ok {
		return x, "ERR TSDB: invalid value"
	}
	if isNow(time) {
		x.time = c.Now
	} else if x.time, ok = command.ParseInt(time); !ok {
		return x, errTimestamp
	} else if x.time < 0 {
		return x, errNegativeTime
	}
	return x, ""
}

const errNegativeTime = errTimestamp + ", must be a nonnegative integer"

func isNow(time []byte) bool { return len(time) == 1 && time[0] == '*' }

func add(c *command.Ctx) {
	o, options, p := c.Obj(0), words(c.Argv[4:]), unset
	x, errText := parseSample(c, c.Arg(2), c.Arg(3))
	if refuse(c, errText) {
		return
	}
	created := !c.FindWrite(1, o)
	switch {
	case created && !createImplicitly(c, o, options):
		return
	case o.Type() != TypeID:
		c.Mismatch(errNotSeries)
		return
	case !created && len(options) > 0 && refuse(c, parsePolicy(options, "on_duplicate", &p)):
		return
	}
	if !insert(c, 1, o, x, p, "ts.add") {
		if created {
			c.Changed(1, "")
		}
	} else if c.LogOn && (created || isNow(c.Arg(2))) {
		var digits [20]byte
		rest := c.Argv[3:]
		if created { // a replica has the key by then, and would check ON_DUPLICATE, which was ignored here
			rest = rest[:1]
		}
		c.PropagateWith(rest, c.Arg(0), c.Arg(1), strconv.AppendInt(digits[:0], x.time, 10))
	}
}

// madd propagates only the samples that were taken.
func madd(c *command.Ctx) {
	if len(c.Argv)%3 != 1 && refuse(c, errArity) {
		return
	}
	var taken [][]byte // nil while the command can be propagated as it is
	c.Array(len(c.Argv) / 3)
	for i, o := 1, c.Obj(0); i < len(c.Argv); i += 3 {
		x, errText := parseSample(c, c.Arg(i+1), c.Arg(i+2))
		if errText == "" && (!c.FindWrite(i, o) || o.Type() != TypeID) {
			errText = errNotSeries
		}
		ok, time := !refuse(c, errText) && insert(c, i, o, x, unset, "ts.add"), c.Arg(i+1)
		if !c.LogOn || ok && taken == nil && !isNow(time) {
			continue
		}
		if taken == nil {
			taken = slices.Clone(c.Argv[:i])
		}
		if ok {
			taken = append(taken, c.Arg(i), strconv.AppendInt(nil, x.time, 10), c.Arg(i+2))
		}
	}
	if c.Failed = false; len(taken) > 1 {
		c.Propagate(taken...)
	}
}

func incrementBy(c *command.Ctx) {
	o, options := c.Obj(0), words(c.Argv[3:])
	created := !c.FindWrite(1, o)
	if !created && o.Type() != TypeID && mismatch(c, errWrongType) {
		return
	}
	by, ok := command.ParseFloat(c.Arg(2))
	if !ok && refuse(c, "ERR TSDB: invalid increase/decrease value") {
		return
	}
	x, own := sample{time: c.Now}, options
	if i := options.index("labels"); i >= 0 {
		own = options[:i]
	}
	if rest, given := own.after("timestamp"); given && !isNow(rest.at(0)) {
		if x.time, ok = parseTime(rest.at(0)); !ok && refuse(c, errTimestamp) {
			return
		}
	}
	if created && !createImplicitly(c, o, options) {
		return
	}
	s := open(o)
	last, _ := s.last()
	if x.value = last.value + by; c.Spec.Name == "ts.decrby" {
		x.value = last.value - by
	}
	switch {
	case x.time < last.time:
		c.Mismatch("TSDB: timestamp must be equal to or higher than the maximum existing timestamp")
	case math.IsNaN(last.value):
		c.Mismatch("ERR TSDB: cannot increment/decrement NaN value")
	case insert(c, 1, o, x, keepLast, c.Spec.Name):
		var digits [20]byte
		c.Propagate(c.Arg(0), c.Arg(1), c.Arg(2), []byte("TIMESTAMP"), strconv.AppendInt(digits[:0], x.time, 10))
	case created:
		c.Changed(1, "")
	}
}

// ignores reports whether IGNORE drops a sample because it is close to the newest one.
func (s *series) ignores(x sample, p policy) bool {
	if p != keepLast {
		return false
	}
	last, any := s.last()
	return any && x.time >= last.time && x.time-last.time <= s.ignoreTime && math.Abs(x.value-last.value) <= s.ignoreValue
}

// insert puts a sample into the series in argument i, which o is on, and replies. It reports whether the
// sample was taken. p replaces the series' policy unless it is unset.
func insert(c *command.Ctx, i int, o *store.Obj, x sample, p policy, event string) bool {
	s := edit(o)
	if p = cmp.Or(p, s.duplicates); p == unset {
		p = defaults(c).duplicates
	}
	last, any := s.last()
	newest := !any || x.time > last.time
	if !newest && x.time < s.horizon() {
		return !mismatch(c, "ERR TSDB: Timestamp is older than retention")
	}
	if s.ignores(x, p) {
		c.Int(last.time)
		return false
	}
	claimed, ok := prepare(c, o, &s)
	if !ok {
		return false
	}
	if ok = s.put(x, p); ok && s.rules > 0 {
		k := compactor{c: c, o: o, s: &s}
		k.added(x, newest)
	}
	if c.Unclaim(claimed); !ok {
		return !mismatch(c, "ERR TSDB: Error at upsert, update is not supported when DUPLICATE_POLICY is set to BLOCK mode, "+
			"or either current or new value is NaN and DUPLICATE_POLICY is MAX/MIN/SUM")
	}
	c.Changed(i, event)
	c.Int(x.time)
	return true
}

// prepare makes sure that the samples of a series and of its targets can be changed. It returns what to pass to Unclaim.
func prepare(c *command.Ctx, o *store.Obj, s *series) (claimed int64, ok bool) {
	if s.rules > 0 && !c.ReachLinks(o) {
		return 0, false
	}
	if c.DB.Store().Heap.Limit() == 0 {
		return 0, true
	}
	claimed = s.growth()
	for i := range s.allRules() {
		if target := c.Obj(2); findTarget(c.FindKey, o.Key(), s.target(&s.allRules()[i]), target) {
			t := open(target)
			claimed += 2 * t.growth()
		}
	}
	return claimed, c.Claim(claimed)
}

func del(c *command.Ctx) {
	o := c.Obj(0)
	from, to, errText := parseSpan(c.Argv[2:])
	if refuse(c, errText) || !find(c, 1, o) {
		return
	}
	s := edit(o)
	claimed, ok := prepare(c, o, &s)
	if !ok {
		return
	}
	defer c.Unclaim(claimed)
	for _, r := range s.allRules() {
		if max(r.start(from), 0) < s.horizon() && findTarget(c.FindKey, o.Key(), s.target(&r), c.Obj(2)) {
			c.Mismatch("ERR TSDB: When a series has compactions, deleting samples or compaction buckets beyond the series retention period is not possible")
			return
		}
	}
	k := compactor{c: c, o: o, s: &s}
	c.Int(k.remove(from, to))
	c.Changed(1, "ts.del")
}

func createRule(c *command.Ctx) {
	w, source, target := words(c.Argv[3:]), c.Obj(0), c.Obj(1)
	rest, ok := w.after("aggregation")
	if (len(w) > 4 || !ok) && refuse(c, errArity) {
		return
	}
	kinds, length, errText := parseAggregation(rest)
	align, aligned := parseTime(rest.at(2))
	switch {
	case errText != "":
	case len(w) == 4 && !aligned:
		errText = "ERR TSDB: Couldn't parse alignTimestamp"
	case len(kinds) != 1:
		errText = "ERR TSDB: CREATERULE requires exactly one aggregation type"
	case bytes.Equal(c.Arg(1), c.Arg(2)):
		errText = "ERR TSDB: the source key and destination key should be different"
	}
	if refuse(c, errText) || !find(c, 1, source) || !reach(c, source) {
		return
	}
	from := working(c, c.Arg(1), source, c.Obj(2))
	if from.source != nil && mismatch(c, "ERR TSDB: the source key already has a source rule") || !find(c, 2, target) || !reach(c, target) {
		return
	}
	switch to := working(c, c.Arg(2), target, c.Obj(2)); {
	case len(to.rules) > 0:
		c.Mismatch("ERR TSDB: the destination key already has a dst rule")
	case to.source != nil:
		c.Mismatch("ERR TSDB: the destination key already has a src rule")
	case max(from.size()+len(c.Arg(2)), to.size()+len(c.Arg(1))) > maxMetadata:
		c.Error("ERR TSDB: the labels and rules of a series would take more than 1 GB")
	default:
		link(source, from, target, to, newRule(kinds[0], grid{length, align}))
		c.Changed(1, "ts.createrule:src")
		c.Changed(2, "ts.createrule:dest")
		c.OK()
	}
}

// link stores the metadata of two series with a new rule between them.
func link(source *store.Obj, from metadata, target *store.Obj, to metadata, r rule) {
	from.rules, to.source = append(from.rules, namedRule{r, bytes.Clone(target.Key())}), bytes.Clone(source.Key())
	from.store(source)
	to.store(target)
}

func deleteRule(c *command.Ctx) {
	source, target := c.Obj(0), c.Obj(1)
	if !find(c, 1, source) || !reach(c, source) {
		return
	}
	from := working(c, c.Arg(1), source, c.Obj(2))
	i := from.ruleFor(c.Arg(2))
	if i < 0 && mismatch(c, "ERR TSDB: compaction rule does not exist") || !find(c, 2, target) {
		return
	}
	t := open(target)
	to := t.metadata()
	from.rules, to.source = slices.Delete(from.rules, i, i+1), nil
	from.store(source)
	to.store(target)
	c.Changed(1, "ts.deleterule:src")
	c.Changed(2, "ts.deleterule:dest")
	c.OK()
}
