package effects

import (
	"testing"
	"time"
)

// withIndex returns commands that fill an index with five documents, and then the given ones.
func withIndex(commands ...string) []string {
	return append([]string{"FT.CREATE i SCHEMA t TEXT n NUMERIC SORTABLE",
		repeat(5, "redis.call('HSET', 'doc' .. i, 't', 'word' .. i, 'n', i)")}, commands...)
}

func TestSearch(t *testing.T) {
	query := func(command string) probe { return afterSet(withIndex(command)...) }
	effect(t, "search-default-dialect", outcomes{"1": "Syntax error", "2": `^\[1 doc3\]`}, query("FT.SEARCH i $w NOCONTENT PARAMS 2 w word3"))
	effect(t, "search-default-dialect", outcomes{"1": "Syntax error", "2": `\[n 3\]`}, query("FT.AGGREGATE i $w LOAD 1 @n PARAMS 2 w word3"))
	effect(t, "search-min-prefix", outcomes{"3": `^\[5\]`, "4": `^\[0\]`}, query("FT.SEARCH i wor* LIMIT 0 0"))
	effect(t, "search-max-prefix-expansions", outcomes{"5": `^\[5\]`, "4": "search-max-prefix-expansions"}, query("FT.SEARCH i wor* LIMIT 0 0"))
	effect(t, "search-max-search-results", outcomes{"20": `^\[5 doc`, "19": "LIMIT exceeds maximum of 19"}, query("FT.SEARCH i * NOCONTENT LIMIT 0 20"))
	effect(t, "search-max-search-results", outcomes{"-1": `^\[5\]`, "19": "LIMIT exceeds maximum of 19"}, query("FT.SEARCH i * NOCONTENT LIMIT 2000000 1"))
	effect(t, "search-max-search-results", outcomes{"10": `^\[5( doc.){5}\]`, "2": `^\[5 doc. doc.\]`, "0": `^\[5\]`}, query("FT.SEARCH i * NOCONTENT"))
	effect(t, "search-max-aggregate-results", outcomes{"5": `(\[n \d\].*){5}`, "4": "more than 4 rows"}, query("FT.AGGREGATE i * LOAD 1 @n"))

	effect(t, "search-cursor-max-idle", outcomes{"300000": `\[n 2\]`, "5000": "Cursor not found"}, func(w *world, setting string) string {
		n := w.start()
		n.must(withIndex("CONFIG SET " + setting)...)
		cursor := n.ask("FT.AGGREGATE i * SORTBY 1 @n WITHCURSOR COUNT 1").Elems[1].Text()
		time.Sleep(10 * time.Second)
		return n.do("FT.CURSOR READ i " + cursor)
	})
}

func TestDefaultsOfFilters(t *testing.T) {
	effect(t, "bf-error-rate", outcomes{"0.2": "^many", "0.0001": "^few"}, func(w *world, setting string) string {
		n := w.start(setting)
		n.must(repeat(100, "redis.call('BF.ADD', 'f', i)"))
		wrong := n.ask(`EVAL "local n = 0 for i = 101, 1100 do n = n + redis.call('BF.EXISTS', 'f', i) end return n" 0`).Int
		return manyOrFew(int(wrong), 10) + " false positives"
	})

	fill := func(last string) probe {
		return afterSet("CONFIG SET cf-initial-size 4", repeat(40, "redis.pcall('CF.ADD', 'f', i)"), last)
	}
	effect(t, "cf-max-iterations", outcomes{"20": "Max iterations 20", "7": "Max iterations 7"}, fill("CF.INFO f"))
	effect(t, "cf-expansion-factor", outcomes{"0": "Number of filters 1 .*Expansion rate 0", "4": "Number of filters 3 .*Expansion rate 4"}, fill("CF.INFO f"))
	effect(t, "cf-max-expansions", outcomes{"32": "^1$", "2": "Maximum expansions reached"}, fill("CF.ADD f more"))
}

func TestDefaultsOfTimeSeries(t *testing.T) {
	effect(t, "ts-encoding", outcomes{"compressed": "chunkType compressed", "uncompressed": "chunkType uncompressed"}, afterSet("TS.ADD s 1 1", "TS.INFO s"))
	effect(t, "ts-retention-policy", outcomes{"0": `^\[\[1000 1\] \[5000 2\]\]`, "2000": `^\[\[5000 2\]\]`},
		afterSet("TS.ADD s 1000 1", "TS.ADD s 5000 2", "TS.RANGE s - +"))

	// TS.ADD replies with the previous timestamp if it ignores the sample.
	similar := func(other string) probe {
		return afterSet("CONFIG SET ts-duplicate-policy last "+other, "TS.ADD s 1000 1", "TS.ADD s 1010 1.5")
	}
	effect(t, "ts-ignore-max-time-diff", outcomes{"9": "1010", "10": "1000"}, similar("ts-ignore-max-val-diff 1"))
	effect(t, "ts-ignore-max-val-diff", outcomes{"0.4": "1010", "0.5": "1000"}, similar("ts-ignore-max-time-diff 100"))
}

func TestIdempotentStreamEntries(t *testing.T) {
	const add = "XADD s IDMP producer first * f v"
	effect(t, "stream-idmp-maxsize", outcomes{"2": "^2$", "1": "^3$"}, afterSet(add, "XADD s IDMP producer second * f v", add, "XLEN s"))
	effect(t, "stream-idmp-duration", outcomes{"100": "^1$", "5": "^2$"}, func(w *world, setting string) string {
		n := w.start()
		n.must("CONFIG SET "+setting, add)
		time.Sleep(10 * time.Second)
		return n.last(add, "XLEN s")
	})
}
