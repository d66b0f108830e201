package routes

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/testkit/testvalues"
)

// catalog collects values of all types, with elements of every length, numbers of every size, and counts around each threshold.
type catalog struct {
	values []*value
	label  string // of the size that is being added
}

const (
	hashTag = "{v}" // all keys are in one slot
	farTime = "4102444800000"
)

// allValues returns the catalog. Under -short it has all short lengths, and of the other sizes those that r draws.
func allValues(r *rand.Rand) []*value {
	var c catalog
	drawn := func(oneIn int) bool { return !testing.Short() || r.IntN(oneIn) == 0 }
	for _, n := range testvalues.Lengths() {
		if n <= testvalues.DenseLengths || ds.IsBorderline(n) || drawn(24) {
			c.label = fmt.Sprint(n, " bytes")
			c.addElement(testvalues.Letters(n))
			c.addText(testvalues.Letters(n))
		}
	}
	for _, n := range testvalues.HugeLengths() {
		if ds.IsBorderline(n) {
			c.label = fmt.Sprint(n, " bytes")
			c.addStream(testvalues.Letters(n))
		}
	}
	for _, text := range testvalues.NumberTexts() {
		if drawn(3) {
			c.label = strconv.Quote(text)
			c.addElement(text)
		}
	}
	for _, n := range testvalues.Integers() {
		c.label = fmt.Sprint(n)
		c.addInteger(n)
	}
	for _, f := range testvalues.Floats() {
		c.label = float(f)
		c.addFloat(f)
	}
	for _, n := range testvalues.Counts() {
		if n <= 20 || drawn(4) {
			c.label = fmt.Sprint(n, " elements")
			c.addCount(n)
			c.addCountOfNames(n)
		}
	}
	if !testing.Short() {
		for _, n := range testvalues.HugeCounts() {
			c.label = fmt.Sprint(n, " elements")
			c.addCount(n)
		}
	}
	return c.values
}

// add begins a value, and returns its key and its stages.
func (c *catalog) add(shape string, traits trait) (key string, first, second *stage) {
	return c.addAt(hashTag+strconv.Itoa(len(c.values)), shape, traits)
}

func (c *catalog) addAt(key, shape string, traits trait) (_ string, first, second *stage) {
	v := &value{name: shape + " with " + c.label, key: key, traits: traits}
	c.values = append(c.values, v)
	return key, &v.stages[created], &v.stages[changed]
}

// addElement adds a value of each type that holds any string.
func (c *catalog) addElement(e string) {
	k, a, b := c.add("string", 0)
	a.write("SET", k, e)
	a.read(exactly, list(e), "GET", k)
	b.write("APPEND", k, "7")
	b.write("PEXPIREAT", k, farTime)
	b.read(exactly, list(e+"7"), "GET", k)
	b.read(asExpiry, list(farTime), "PEXPIRETIME", k)

	k, a, b = c.add("list", 0)
	a.write("RPUSH", k, "left", e, "right")
	a.read(exactly, list("left", e, "right"), "LRANGE", k, "0", "-1")
	a.read(exactly, list("left"), "LINDEX", k, "-3")
	b.write("LSET", k, "0", e)
	b.write("LINSERT", k, "AFTER", "right", "12345")
	b.write("LMOVE", k, k, "LEFT", "RIGHT")
	b.read(exactly, list(e, "right", "12345", e), "LRANGE", k, "0", "-1")
	b.read(exactly, list("1"), "LPOS", k, "right", "RANK", "-1")

	k, a, b = c.add("set", 0)
	a.write("SADD", k, "12345", e)
	a.read(asSet, list("12345", e), "SMEMBERS", k)
	b.write("SADD", k, "Other")
	b.write("SREM", k, "12345")
	b.read(asSet, list("Other", e), "SMEMBERS", k)
	b.read(exactly, list("1"), "SISMEMBER", k, e)

	k, a, b = c.add("sorted set", 0)
	a.write("ZADD", k, "1", e, "2", "Other")
	a.read(withNumbers, list("Other", "2", e, "1"), "ZREVRANGE", k, "0", "-1", "WITHSCORES")
	b.write("ZINCRBY", k, "1.5", e)
	b.read(withNumbers, list("Other", "2", e, "2.5"), "ZRANGE", k, "0", "-1", "WITHSCORES")

	k, a, b = c.add("array", since88)
	a.write("ARSET", k, "0", "left", e, "right")
	a.read(exactly, list("left", e, "right"), "ARGETRANGE", k, "0", "2")
	b.write("ARSET", k, "5000", e)
	b.write("ARDEL", k, "0")
	b.read(exactly, list("(nil)", e, "right", e), "ARMGET", k, "0", "1", "2", "5000")

	c.addHashes(e)
	c.addStream(e)
}

func (c *catalog) addHashes(e string) {
	k, a, b := c.add("hash of one field", 0)
	a.write("HSET", k, e, e)
	a.read(exactly, list(e, e), "HGETALL", k)
	b.write("HSET", k, "Other", e)
	b.read(asMap, list(e, e, "Other", e), "HGETALL", k)

	// Records have enough fields to share their names.
	front, back := list("Identifier", "12345", "Subject", e, "Language", "en"), list("Attempts", "-3", "Priority", "low", "Revision", "70000")
	record := slices.Concat(front, back)
	edited := slices.Concat(front, list("Priority", e, "Revision", "70001", "Summary", e))
	edit := func(s *stage, key string) {
		s.write("HSET", key, "Priority", e)
		s.write("HDEL", key, "Attempts")
		s.write("HSET", key, "Summary", e)
		s.write("HINCRBY", key, "Revision", "1")
		s.read(asMap, edited, "HGETALL", key)
	}

	k, a, b = c.add("record", 0)
	a.write(join(record, "HSET", k)...)
	a.read(asMap, record, "HGETALL", k)
	edit(b, k)

	k, a, b = c.add("record from two commands", 0)
	a.write(join(front, "HSET", k)...)
	a.read(asMap, front, "HGETALL", k)
	b.write(join(back, "HSET", k)...)
	b.read(asMap, record, "HGETALL", k)

	k, a, b = c.add("name in a record", 0)
	a.write(join(back, "HSET", k, "Identifier", "1", e, "first", "Language", "en")...)
	a.read(asMap, join(back, "Identifier", "1", e, "first", "Language", "en"), "HGETALL", k)
	b.write("HDEL", k, "Identifier", "Language")
	b.write("HSET", k, e, "second")
	b.read(asMap, join(back, e, "second"), "HGETALL", k)

	k, a, b = c.add("record with a TTL", fieldTTLs)
	a.write(join(record, "HSET", k)...)
	a.write("HPEXPIREAT", k, farTime, "FIELDS", "1", "Subject")
	a.read(asMap, record, "HGETALL", k)
	a.read(exactly, list(farTime, "-1"), "HPEXPIRETIME", k, "FIELDS", "2", "Subject", "Language")
	b.write("HPERSIST", k, "FIELDS", "1", "Subject")
	edit(b, k)
}

func (c *catalog) addStream(e string) {
	var traits trait
	if ds.IsBorderline(len(e)) {
		traits = borderlineStream
	}
	k, a, b := c.add("stream", traits)
	a.write("XADD", k, "1-1", "body", e)
	a.write("XADD", k, "2-1", "body", "short")
	a.write("XGROUP", "CREATE", k, "workers", "0")
	a.write("XREADGROUP", "GROUP", "workers", "one", "COUNT", "1", "STREAMS", k, ">")
	a.write("PEXPIREAT", k, farTime)
	a.read(exactly, list("2-1", "body", "short", "1-1", "body", e), "XREVRANGE", k, "+", "-")
	b.write("XADD", k, "3-1", e, "name")
	b.write("XDEL", k, "2-1")
	b.read(exactly, list("1-1", "body", e, "3-1", e, "name"), "XRANGE", k, "-", "+")
	for _, s := range []*stage{a, b} {
		s.read(exactly, list("1", "1-1", "1-1", "one", "1"), "XPENDING", k, "workers")
		s.read(asExpiry, list(farTime), "PEXPIRETIME", k)
	}
}

// addText adds the places that hold a name or a text, which is never stored as a number.
func (c *catalog) addText(e string) {
	key, traits := e, otherSlot
	if len(e) >= len(hashTag) {
		key, traits = hashTag+e[len(hashTag):], 0
	}
	k, a, b := c.addAt(key, "key", traits)
	a.write("SET", k, "value", "PXAT", farTime)
	a.read(exactly, list("value"), "GET", k)
	a.read(asExpiry, list(farTime), "PEXPIRETIME", k)
	b.write("SET", k, e)
	b.read(exactly, list(e), "GET", k)
	b.read(exactly, list("-1"), "PEXPIRETIME", k)

	noise, document := string(testvalues.Random(0, len(e))), string(testvalues.JSON(len(e), len(e)))
	k, a, b = c.add("compressible string", 0)
	a.write("SET", k, document)
	a.read(exactly, list(document), "GET", k)
	b.write("APPEND", k, noise)
	b.read(exactly, list(document+noise), "GET", k)

	k, a, b = c.add("consumer group", 0)
	a.write("XADD", k, "1-1", "body", "1")
	a.write("XADD", k, "2-1", "body", "2")
	a.write("XGROUP", "CREATE", k, e, "0")
	a.write("XREADGROUP", "GROUP", e, e, "STREAMS", k, ">")
	a.read(exactly, list("2", "1-1", "2-1", e, "2"), "XPENDING", k, e)
	b.write("XACK", k, e, "1-1")
	b.read(exactly, list("1", "2-1", "2-1", e, "1"), "XPENDING", k, e)

	k, a, b = c.add("vector set", since88|noCopy)
	attributes := `{"text":"` + e + `"}`
	a.write("VADD", k, "VALUES", "2", "1", "0", e, "SETATTR", attributes)
	a.read(exactly, list(attributes), "VGETATTR", k, e)
	b.write("VADD", k, "VALUES", "2", "0", "1", "Other")
	b.read(exactly, list(e, "Other"), "VSIM", k, "VALUES", "2", "1", "0", "TRUTH")
	b.read(exactly, list(attributes), "VGETATTR", k, e)

	k, a, b = c.add("JSON", module)
	object := func(last string) string { return `{"` + e + `":1,"List":["` + e + `","` + last + `"]}` }
	a.write("JSON.SET", k, "$", object(e))
	a.read(exactly, list(object(e)), "JSON.GET", k)
	b.write("JSON.STRAPPEND", k, "$.List[1]", `"!"`)
	b.read(exactly, list(object(e+"!")), "JSON.GET", k)

	if e != "" {
		c.addSketches(e)
	}
}

// addSketches adds the types that keep only a part of what they are told.
func (c *catalog) addSketches(e string) {
	k, a, b := c.add("top-k", module|noCopy)
	a.write("TOPK.RESERVE", k, "3")
	a.write("TOPK.INCRBY", k, e, "5")
	a.read(exactly, list(e, "5"), "TOPK.LIST", k, "WITHCOUNT")
	b.write("TOPK.INCRBY", k, e, "2")
	b.read(exactly, list(e, "7"), "TOPK.LIST", k, "WITHCOUNT")

	if len(e) > 200 {
		return // a suggestion cannot be much longer
	}
	k, a, b = c.add("suggestion", module|noCopy)
	a.write("FT.SUGADD", k, e, "1", "PAYLOAD", e)
	a.read(exactly, list(e, e), "FT.SUGGET", k, e[:1], "WITHPAYLOADS")
	b.write("FT.SUGADD", k, "0", "1")
	b.read(exactly, list(e, e), "FT.SUGGET", k, e[:1], "WITHPAYLOADS")
}

// addInteger adds the places that hold an integer as such.
func (c *catalog) addInteger(n int64) {
	text := strconv.FormatInt(n, 10)
	k, a, b := c.add("JSON number", module)
	a.write("JSON.SET", k, "$", "["+text+",0]")
	a.read(exactly, list("["+text+",0]"), "JSON.GET", k)
	b.write("JSON.NUMINCRBY", k, "$[1]", text)
	b.read(exactly, list("["+text+","+text+"]"), "JSON.GET", k)

	unsigned := strconv.FormatUint(uint64(n), 10)
	if uint64(n) < 2 || uint64(n) == math.MaxUint64 {
		return
	}
	k, a, b = c.add("stream ID", 0)
	a.write("XADD", k, "1-"+unsigned, "f", "1")
	a.write("XADD", k, unsigned+"-0", "f", "2")
	a.read(exactly, list("1-"+unsigned, "f", "1", unsigned+"-0", "f", "2"), "XRANGE", k, "-", "+")
	b.write("XADD", k, unsigned+"-"+unsigned, "f", "3")
	b.write("XTRIM", k, "MAXLEN", "2")
	b.read(exactly, list(unsigned+"-"+unsigned, "f", "3", unsigned+"-0", "f", "2"), "XREVRANGE", k, "+", "-")

	k, a, b = c.add("array index", since88)
	a.write("ARMSET", k, "0", "first", unsigned, "last")
	a.read(exactly, list("first", "last"), "ARMGET", k, "0", unsigned)
	b.write("ARDEL", k, "0")
	b.read(exactly, list("(nil)", "last"), "ARMGET", k, "0", unsigned)

	if n < 0 || n > math.MaxInt64/2 {
		return
	}
	after := func(d int64) string { return strconv.FormatInt(n+d, 10) }
	k, a, b = c.add("gap in a time series", module)
	a.write("TS.CREATE", k)
	a.write("TS.MADD", k, "0", "1", k, "2", "2", k, after(3), "3", k, after(4), "4")
	a.read(withNumbers, list("0", "1", "2", "2", after(3), "3", after(4), "4"), "TS.RANGE", k, "-", "+")
	b.write("TS.ADD", k, "1", "9")
	b.read(withNumbers, list("0", "1", "1", "9", "2", "2", after(3), "3", after(4), "4"), "TS.RANGE", k, "-", "+")

	if n > math.MaxInt32 {
		return
	}
	k, a, b = c.add("count-min sketch", module|noCopy)
	a.write("CMS.INITBYDIM", k, "8", "2")
	a.write("CMS.INCRBY", k, "item", text)
	a.read(exactly, list(text), "CMS.QUERY", k, "item")
	b.write("CMS.INCRBY", k, "item", "1")
	b.read(exactly, list(after(1)), "CMS.QUERY", k, "item")
}

// addFloat adds the places that hold a floating-point number.
func (c *catalog) addFloat(f float64) {
	text := float(f)
	k, a, b := c.add("score", 0)
	a.write("ZADD", k, text, "first", "inf", "last")
	a.read(allNumbers, list(text, "inf"), "ZMSCORE", k, "first", "last")
	b.write("ZADD", k, text, "last")
	b.read(withNumbers, list("first", text, "last", text), "ZRANGE", k, "0", "-1", "WITHSCORES")

	k, a, b = c.add("sample", module)
	a.write("TS.CREATE", k)
	a.write("TS.MADD", k, "10", "1", k, "20", text, k, "30", text, k, "40", "0.7")
	a.read(withNumbers, list("10", "1", "20", text, "30", text, "40", "0.7"), "TS.RANGE", k, "-", "+")
	b.write("TS.DEL", k, "30", "30")
	b.read(withNumbers, list("40", "0.7", "20", text, "10", "1"), "TS.REVRANGE", k, "-", "+")
}

// addCount adds collections of n numbers. They are built in linear time under any settings.
func (c *catalog) addCount(n int) {
	numbers, digits := make([]string, n), make([]string, n)
	for i := range n {
		numbers[i], digits[i] = strconv.Itoa(i), strconv.Itoa(i%10)
	}

	k, a, b := c.add("list", 0)
	a.write(join(digits, "RPUSH", k)...)
	a.read(exactly, digits, "LRANGE", k, "0", "-1")
	b.write("LPUSH", k, "first", "Before")
	b.write("RPOP", k)
	b.read(exactly, join(digits[:n-1], "Before", "first"), "LRANGE", k, "0", "-1")

	k, a, b = c.add("set of integers", 0)
	a.write(join(numbers, "SADD", k)...)
	a.read(asSet, numbers, "SMEMBERS", k)
	b.write("SADD", k, "-5000000000")
	b.write("SREM", k, "0")
	b.read(asSet, join(numbers[1:], "-5000000000"), "SMEMBERS", k)

	k, a, b = c.add("HyperLogLog", 0)
	a.write(join(numbers, "PFADD", k)...)
	a.read(exactly, nil, "PFCOUNT", k)
	b.write("PFADD", k, "Other")
	b.read(exactly, nil, "PFCOUNT", k)

	entry := slices.Concat(digits, digits)
	k, a, b = c.add("stream entry", 0)
	a.write(join(entry, "XADD", k, "1-1")...)
	a.read(exactly, join(entry, "1-1"), "XRANGE", k, "-", "+")
	b.write("XADD", k, "2-1", "f", "1")
	b.read(exactly, join(entry, "2-1", "f", "1", "1-1"), "XREVRANGE", k, "+", "-")

	k, a, b = c.add("array", since88)
	a.write(join(numbers, "ARSET", k, "0")...)
	a.read(exactly, numbers, "ARGETRANGE", k, "0", numbers[n-1])
	b.write("ARSET", k, strconv.Itoa(n), "last")
	b.read(exactly, join(list("last"), slices.Clone(numbers)...), "ARGETRANGE", k, "0", strconv.Itoa(n))

	k, a, b = c.add("JSON array", module)
	a.write("JSON.SET", k, "$", "["+strings.Join(numbers, ",")+"]")
	a.read(exactly, list("["+strings.Join(numbers, ",")+"]"), "JSON.GET", k)
	b.write("JSON.ARRINSERT", k, "$", "0", "0.5")
	b.read(exactly, list("[0.5,"+strings.Join(numbers, ",")+"]"), "JSON.GET", k)

	ones := slices.Repeat(list("1"), n+1)
	k, a, b = c.add("Bloom filter", module|noCopy)
	a.write(join(numbers, "BF.MADD", k)...)
	a.read(exactly, ones[1:], join(numbers, "BF.MEXISTS", k)...)
	b.write("BF.ADD", k, "Other")
	b.read(exactly, ones, join(numbers, "BF.MEXISTS", k, "Other")...)

	k, a, b = c.add("cuckoo filter", module|noCopy)
	a.write(join(numbers, "CF.INSERT", k, "CAPACITY", strconv.Itoa(max(n, 4)), "ITEMS")...)
	a.read(exactly, ones[1:], join(numbers, "CF.MEXISTS", k)...)
	b.write("CF.ADD", k, "Other")
	b.read(exactly, ones, join(numbers, "CF.MEXISTS", k, "Other")...)

	k, a, b = c.add("t-digest", module|noCopy)
	a.write("TDIGEST.CREATE", k)
	a.write(join(numbers, "TDIGEST.ADD", k)...)
	a.read(allNumbers, list(numbers[n-1]), "TDIGEST.MAX", k)
	b.write("TDIGEST.ADD", k, "-1.5")
	b.read(allNumbers, list("-1.5"), "TDIGEST.MIN", k)
	b.read(exactly, list(strconv.Itoa(n+1)), "TDIGEST.RANK", k, "1e9")
}

// addCountOfNames adds collections of n named elements.
func (c *catalog) addCountOfNames(n int) {
	var names, pairs, scored, ranked, times, entries, samples, members, vector []string
	k, a, b := c.add("stream", 0)
	for i := range n {
		name, number := "Field"+testvalues.Letters(3+i%4)+strconv.FormatInt(int64(i), 36), strconv.Itoa(i)
		names, pairs, scored = append(names, name), append(pairs, name, number), append(scored, number, name)
		ranked, members = append(ranked, name, number), append(members, `"`+name+`":`+number)
		times = append(times, strconv.Itoa(4102444800000-i%7*1000))
		samples, vector = append(samples, strconv.Itoa(1000*i+i%7), float(float64(i)/3)), append(vector, "0")
		entries = append(entries, number+"-1", "f", number)
		a.write("XADD", k, number+"-1", "f", number)
	}
	a.read(exactly, entries, "XRANGE", k, "-", "+")
	b.write("XADD", k, "9999-1", "g", "1")
	b.write("XTRIM", k, "MAXLEN", strconv.Itoa(n-n/2))
	b.read(exactly, slices.Concat(entries[3*(n/2+1):], list("9999-1", "g", "1")), "XRANGE", k, "-", "+")

	k, a, b = c.add("hash", 0)
	a.write(join(pairs, "HSET", k)...)
	a.read(asMap, pairs, "HGETALL", k)
	b.write("HSET", k, "Other", testvalues.Letters(110))
	b.write("HDEL", k, names[0])
	b.read(asMap, join(pairs[2:], "Other", testvalues.Letters(110)), "HGETALL", k)

	k, a, b = c.add("hash with TTLs", fieldTTLs)
	a.write(join(pairs, "HSET", k)...)
	for i, name := range names {
		a.write("HPEXPIREAT", k, times[i], "FIELDS", "1", name)
	}
	a.read(asMap, pairs, "HGETALL", k)
	a.read(exactly, times, join(names, "HPEXPIRETIME", k, "FIELDS", strconv.Itoa(n))...)
	b.write("HSET", k, names[0], "again", "Other", "1")
	b.read(asMap, join(pairs[2:], names[0], "again", "Other", "1"), "HGETALL", k)
	b.read(exactly, join(times[1:], "-1"), join(names, "HPEXPIRETIME", k, "FIELDS", strconv.Itoa(n))...)

	k, a, b = c.add("set", 0)
	a.write(join(names, "SADD", k)...)
	a.read(asSet, names, "SMEMBERS", k)
	b.write("SADD", k, "1")
	b.write("SREM", k, names[0])
	b.read(asSet, join(names[1:], "1"), "SMEMBERS", k)

	k, a, b = c.add("sorted set", 0)
	a.write(join(scored, "ZADD", k)...)
	a.read(withNumbers, ranked, "ZRANGE", k, "0", "-1", "WITHSCORES")
	b.write("ZADD", k, "-1", "Other")
	b.write("ZPOPMAX", k)
	b.read(withNumbers, join(ranked[:2*n-2], "Other", "-1"), "ZRANGE", k, "0", "-1", "WITHSCORES")

	k, a, b = c.add("JSON object", module)
	a.write("JSON.SET", k, "$", "{"+strings.Join(members, ",")+"}")
	a.read(exactly, list("{"+strings.Join(members, ",")+"}"), "JSON.GET", k)
	b.write("JSON.SET", k, "$.Other", "null")
	b.read(exactly, list("{"+strings.Join(members, ",")+`,"Other":null}`), "JSON.GET", k)

	k, a, b = c.add("time series", module)
	for sample := range slices.Chunk(samples, 2) {
		a.write("TS.ADD", k, sample[0], sample[1])
	}
	a.read(withNumbers, samples, "TS.RANGE", k, "-", "+")
	b.write("TS.ADD", k, "1", "-1")
	b.read(withNumbers, join(samples[2:], "0", "0", "1", "-1"), "TS.RANGE", k, "-", "+")

	vector[n-1] = "1"
	k, a, b = c.add("vector", since88|noCopy)
	a.write(slices.Concat(list("VADD", k, "VALUES", strconv.Itoa(n)), vector, list("first", "NOQUANT"))...)
	a.read(allNumbers, vector, "VEMB", k, "first")
	b.write(slices.Concat(list("VADD", k, "VALUES", strconv.Itoa(n)), vector, list("second", "NOQUANT"))...)
	b.read(allNumbers, vector, "VEMB", k, "second")
}
