package timeseries

import (
	"math"
	"strconv"

	"github.com/skeindb/skein/internal/command"
)

// following is the options of TS.READ.
type following struct {
	least, most int64 // samples; least is 0 without BLOCK
	timeoutMs   int64
}

func (f *following) parse(w words) (errText string) {
	for *f = (following{most: math.MaxInt64}); len(w) > 0; {
		var ok bool
		switch {
		case len(w) >= 3 && command.Word(w[0], "block"):
			if f.timeoutMs, ok = parseTime(w[1]); !ok {
				return "ERR TSDB: BLOCK milliseconds must be a non-negative integer"
			} else if f.least, ok = command.ParseInt(w[2]); !ok || f.least < 1 {
				return "ERR TSDB: BLOCK min_count must be a positive integer"
			}
			w = w[3:]
		case len(w) >= 2 && command.Word(w[0], "max_count"):
			if f.most, ok = command.ParseInt(w[1]); !ok || f.most < 1 {
				return "ERR TSDB: MAX_COUNT must be a positive integer"
			}
			w = w[2:]
		default:
			return errArity
		}
	}
	if f.least > f.most {
		return "ERR TSDB: BLOCK min_count must be <= MAX_COUNT"
	}
	return ""
}

// follow is TS.READ. A blocked call runs again when its key changes, and at its timeout, when it replies with the samples
// that there are.
func follow(c *command.Ctx) {
	var f following
	o, s := c.Obj(0), series{header: new(header)}
	if refuse(c, f.parse(c.Argv[3:])) {
		return
	}
	exists := c.Find(1, o) && o.Type() == TypeID
	if exists {
		s = open(o)
	} else if o.Exists() && !c.Retry && mismatch(c, errWrongType) {
		return
	}
	from, ok := s.resolve(c.Arg(2))
	if !ok && refuse(c, errTimestamp) {
		return
	}
	// each visits up to some samples, and returns their number.
	each := func(most int64, visit func(sample)) (n int64) {
		if exists && from <= math.MaxInt64 && most > 0 {
			s.scan(int64(from), math.MaxInt64, false, func(x sample) bool {
				visit(x)
				n++
				return n < most && !c.Overrun()
			})
		}
		return n
	}
	if removed := c.Retry && !exists; !removed && each(f.least, func(sample) {}) < f.least && f.block(c, from) {
		return
	}
	start := c.Defer()
	c.EndArray(start, int(each(f.most, func(x sample) { replyRow(c, x.time, []float64{x.value}) })))
}

// resolve returns the time that a cursor of TS.READ stands for. For $ that may be beyond the latest possible time.
func (s *series) resolve(cursor []byte) (_ uint64, ok bool) {
	last, any := s.last()
	switch string(cursor) {
	case "-":
		return 0, true
	case "+":
		return uint64(last.time), true
	case "$":
		return uint64(last.time) + flag(any), true
	}
	time, err := strconv.ParseUint(string(cursor), 10, 64)
	return time, err == nil && time <= 1<<63
}

// block waits for more samples from a time on, or replies that it cannot. It returns false once the timeout is over.
func (f *following) block(c *command.Ctx, from uint64) bool {
	const longest = 100 * 365 * 24 * 3600 * 1000
	switch {
	case !c.Block(0, true, 1):
		c.Error("ERR TSDB: TS.READ cannot block in a transaction or a script")
	case !c.Retry:
		if c.Argv[2], c.Blocked.Gone = strconv.AppendUint(nil, from, 10), true; f.timeoutMs > 0 {
			c.Blocked.RetryAtMs = c.Now + min(f.timeoutMs, longest)
		}
	case f.timeoutMs > 0 && c.Now >= c.Blocked.RetryAtMs:
		c.Blocked = nil
		return false
	}
	return true
}
