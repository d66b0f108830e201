package growth

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The peers lack most of the newer types, so their commands are compared with the growth that they should have.

// subject is data of size n and the commands that are measured on it, in order. In a line, $n is n, $k counts the calls, and
// $i is a number below n that differs from call to call. «text» is repeated n times with commas, or with spaces if it
// begins with one; $j counts the repetitions. $dump is a cursor and a chunk, which the line's SCANDUMP of k returns.
type subject struct {
	name     string
	n        int // the smallest
	once     string
	fill     string // called n times after once
	constant string // called a fixed number of times; the cost should not depend on n
	linear   string // called once; the cost should be in proportion to n
}

// Lines are separated by semicolons.
var subjects = []subject{
	{name: "JSON object", n: 10_000, once: `JSON.SET k $ {«"m$j":$j»,"b":true,"s":""}`,
		constant: `JSON.GET k $.m$i; JSON.MGET k k $.none; JSON.TYPE k $.m$i; JSON.SET k $.m$i $k; JSON.SET k $.new$k 1; JSON.MSET k $.m$i 1 k $.more$k 2;
			JSON.MERGE k $ {"m$i":3}; JSON.NUMINCRBY k $.m$i 1; JSON.NUMMULTBY k $.m$i 2; JSON.NUMPOWBY k $.m$i 2; JSON.TOGGLE k $.b; JSON.CLEAR k $.m$i;
			JSON.OBJLEN k; JSON.DEBUG MEMORY k; JSON.DEL k $.m$i; JSON.FORGET k $.new$k`,
		linear: `JSON.GET k; JSON.OBJKEYS k; JSON.RESP k; JSON.GET k $..none; JSON.GET k $~; JSON.DEBUG FIELDS k; JSON.DEBUG DEPTH k; JSON.NUMINCRBY k $.* 1;
			JSON.MERGE k $ {«"v$j":1»}; JSON.MERGE k $ {«"v$j":null»}; JSON.DEL k $[?(@>5)]; JSON.SET k $ {«"m$j":1»,"m0":2}`},
	{name: "JSON arguments", n: 1000, once: `JSON.SET k $ {}`,
		linear: `JSON.MSET« k $.m$j 1»; JSON.GET k« $.m$j»; JSON.MSET« k$j $ 1»; JSON.MGET« k$j» $`},
	{name: "JSON array", n: 10_000, once: `JSON.SET k $ [«[$j]»]`,
		constant: `JSON.GET k $[$i]; JSON.GET k $[-3:]; JSON.ARRLEN k; JSON.ARRAPPEND k $ 1; JSON.ARRINSERT k $ $i 1; JSON.ARRPOP k $ $i; JSON.ARRTRIM k $ 1 -1`,
		linear:   `JSON.ARRINDEX k $ [«$j»]; JSON.GET k $[?(@[0]in$[*][0])]; JSON.GET k $[*][0].sum(); JSON.ARRPOP k $[*]; JSON.ARRAPPEND k $« $j»; JSON.DEL k $[::2]`},
	{name: "JSON string", n: 10_000, once: `JSON.SET k $ {"s":"«line\n$j»","n":1}; JSON.STRAPPEND k $.s "«x»"`,
		constant: `JSON.STRAPPEND k $.s "line\n"; JSON.STRLEN k $.s; JSON.NUMINCRBY k $.n 1`},
	{name: "Bloom filter", n: 10_000, once: `BF.RESERVE k 0.01 $n`,
		constant: `BF.ADD k $i; BF.EXISTS k $i; BF.CARD k; BF.INFO k; BF.DEBUG k`,
		linear:   `BF.RESERVE r 0.01 $n; BF.MADD k« $j»; BF.MEXISTS k« $j»; BF.INSERT grown ITEMS« $j»; BF.SCANDUMP k 1; BF.LOADCHUNK k $dump`},
	{name: "cuckoo filter", n: 10_000, once: `CF.RESERVE k $n0; CF.INSERT k ITEMS« $j»`,
		constant: `CF.ADD k a$k; CF.ADDNX k b$k; CF.EXISTS k $i; CF.COUNT k $i; CF.DEL k $i; CF.INFO k; CF.DEBUG k`,
		linear: `CF.RESERVE r $n; CF.INSERT r ITEMS« $j»; CF.INSERTNX r ITEMS« x$j»; CF.MEXISTS r« $j»; CF.COMPACT r; CF.SCANDUMP k 1;
			CF.LOADCHUNK k $dump`},
	{name: "count-min sketch", n: 10_000, once: `CMS.INITBYDIM k $n 4`,
		constant: `CMS.INCRBY k $i 1; CMS.QUERY k $i; CMS.INFO k; CMS.INITBYPROB p$k 0.01 0.01`,
		linear:   `CMS.INITBYDIM m $n 4; CMS.INCRBY k« $j 1»; CMS.QUERY k« $j»; CMS.MERGE m 2 k k`},
	{name: "suggestions", n: 10_000, fill: `FT.SUGADD k s$k 1`,
		constant: `FT.SUGADD k new$k 1; FT.SUGDEL k new$k; FT.SUGLEN k; FT.SUGGET k none`,
		linear:   `FT.SUGGET k s; FT.SUGGET k t1 FUZZY`},
	{name: "top-k items", n: 10_000, once: `TOPK.RESERVE k 50 $n 4 0.9; TOPK.ADD k« $j»`,
		constant: `TOPK.ADD k $i; TOPK.INCRBY k $i 3; TOPK.LIST k; TOPK.INFO k`,
		linear:   `TOPK.ADD k« $j»; TOPK.INCRBY k« $j 2»; TOPK.QUERY k« $j»; TOPK.COUNT k« $j»`},
	{name: "top-k size", n: 1000, once: `TOPK.RESERVE k $n $n 4 0.9`,
		linear: `TOPK.ADD k 1; TOPK.QUERY k none; TOPK.RESERVE r $n; TOPK.LIST k`}, // each item is searched among all k
	{name: "t-digest", n: 10_000, once: `TDIGEST.CREATE k; TDIGEST.ADD k« $j»`,
		constant: `TDIGEST.ADD k $i; TDIGEST.MIN k; TDIGEST.MAX k; TDIGEST.INFO k; TDIGEST.TRIMMED_MEAN k 0.1 0.9; TDIGEST.CREATE d$k; TDIGEST.MERGE d$k 1 k;
			TDIGEST.RESET d$k`,
		linear: `TDIGEST.ADD k« $j»; TDIGEST.QUANTILE k« 0.$j»; TDIGEST.CDF k« $j»; TDIGEST.RANK k« $j»; TDIGEST.REVRANK k« $j»; TDIGEST.BYRANK k« $j»;
			TDIGEST.BYREVRANK k« $j»`},
	{name: "samples", n: 10_000, once: `TS.CREATE k DUPLICATE_POLICY LAST; TS.CREATE sums; TS.CREATERULE k sums AGGREGATION sum 100; TS.MADD« k $j $j»`,
		constant: `TS.ADD k $i 1; TS.ADD k $n$k 1; TS.INCRBY k 1 TIMESTAMP $n000$k; TS.DECRBY k 1 TIMESTAMP $n000000$k;
			TS.GET sums LATEST; TS.RANGE k $i + COUNT 5; TS.REVRANGE k - $i COUNT 5;
			TS.RANGE k - + FILTER_BY_TS 0 $i; TS.READ k $i MAX_COUNT 5; TS.NREVRANGE 2 k sums - $i COUNT 5; TS.INFO k; TS.DEL k $i $i`,
		linear: `TS.RANGE k - +; TS.REVRANGE k - + AGGREGATION twa 3; TS.NRANGE 2 k sums - +; TS.DEL k - +; TS.MADD« k $j 1»`},
	{name: "series", n: 1000, fill: `TS.ADD k$k $k 1 LABELS all 1 id $k`,
		constant: `TS.CREATE new$k LABELS all 1; TS.ALTER new$k LABELS all 2; TS.CREATERULE k$k new$k AGGREGATION sum 5; TS.DELETERULE k$k new$k;
			TS.QUERYINDEX all=1 id=$i; TS.MGET FILTER id=$i; timeseries.REFRESHCLUSTER`,
		linear: `TS.QUERYINDEX id=(«$j»); TS.QUERYINDEX all=1 id!=(«$j»); TS.QUERYINDEX all=1« id!=x$j»; TS.MGET WITHLABELS FILTER all=1; TS.QUERYLABELS VALUES id;
			TS.MRANGE - + FILTER all=1 GROUPBY all REDUCE sum; TS.MREVRANGE - + FILTER all=1 GROUPBY id REDUCE max; TS.CREATE many LABELS« l$j v»`},
	{name: "vector set", n: 1000, fill: `VADD k VALUES 3 0.$i 0.$k 0.5 e$k EF 20 NOQUANT`,
		constant: `VADD k VALUES 3 0.$k 0.$i 0.4 new$k EF 20 NOQUANT; VSIM k ELE e$i; VSETATTR k e$i {"a":1}; VGETATTR k e$i; VEMB k e$i; VLINKS k e$i; VCARD k;
			VDIM k; VINFO k; VISMEMBER k e$i; VRANDMEMBER k 5; VRANGE k [e$i + 5; VREM k new$k`,
		linear: `VSIM k ELE e0 TRUTH FILTER .a; VSIM k ELE e0 COUNT $n; VRANGE k - +; VRANDMEMBER k $n`},
	{name: "equal vectors", n: 1000, fill: `VADD k VALUES 2 1 1 e$k`, constant: `VADD k VALUES 2 1 1 new$k; VSIM k ELE e$i; VREM k e$k`},
	{name: "array", n: 10_000, once: `ARSET k 0« $j»; ARRING ring $n« $j»`,
		constant: `ARGET k $i; ARSET k $i 1; ARCOUNT k; ARLEN k; ARNEXT k; ARINFO k; ARSEEK k $n; ARINSERT k 1; ARRING ring $n 1; ARLASTITEMS ring 5;
			ARSCAN k $i $n LIMIT 5; ARDEL k $i; ARDELRANGE k $i $i`,
		linear: `ARGETRANGE k 1 $n; ARGREP k 0 $n EXACT x; AROP k 0 $n SUM; ARMGET k« $j»; ARMSET sparse« 1$j0000 v»; ARDEL sparse« 1$j0000»`},
}

// allowedGrowth is how much more than expected a job may cost at 100 N. Caches alone cause a factor of several.
const allowedGrowth = 10

var repeated = regexp.MustCompile(`«(.*?)»`)

func lines(text string) (all []string) {
	for line := range strings.SplitSeq(text, ";") {
		if line = strings.TrimSpace(line); line != "" {
			all = append(all, line)
		}
	}
	return all
}

// expand returns the arguments of call k of a line.
func expand(c *client, line string, n, k int) []any {
	line = strings.NewReplacer("$n", strconv.Itoa(n), "$k", strconv.Itoa(k), "$i", strconv.Itoa(score(k, n))).Replace(line)
	words := strings.Fields(repeated.ReplaceAllStringFunc(line, func(text string) string {
		text, parts := strings.Trim(text, "«»"), make([]string, n)
		for j := range parts {
			parts[j] = strings.ReplaceAll(text, "$j", strconv.Itoa(j))
		}
		if text[0] == ' ' {
			return strings.Join(parts, "")
		}
		return strings.Join(parts, ",")
	}))
	if last := len(words) - 1; words[last] == "$dump" {
		chunk := c.do(strings.Replace(words[0], "LOADCHUNK", "SCANDUMP", 1), "k", 1).Elems
		words = append(words[:last], chunk[0].Text(), chunk[1].Text())
	}
	return []any{words}
}

// measure returns what each of the constant and the linear lines costs.
func (sub *subject) measure(s server, n int) (took []time.Duration, err error) {
	_, err = measure(s, &family{run: func(c *client, _ int) {
		run := func(text string, calls int) (took []time.Duration) {
			for _, line := range lines(text) {
				all := make([][]any, calls)
				for k := range all {
					all[k] = expand(c, line, n, k)
				}
				began := s.settled()
				c.each(calls, func(k int) []any { return all[k] })
				took = append(took, s.settled()-began)
			}
			return took
		}
		run(sub.once, 1)
		run(sub.fill, n)
		took = append(run(sub.constant, fixed), run(sub.linear, 1)...)
	}}, n)
	return took, err
}

// growth returns how much more than expected each line costs at 100 N.
func (sub *subject) growth(least []times) (all []float64) {
	for i, t := range least {
		growth := float64(t[2]) / float64(t[0]+noise)
		if i >= len(lines(sub.constant)) {
			growth /= 100
		}
		all = append(all, growth)
	}
	return all
}

func compareNewer(s server, pick *regexp.Regexp, rounds int) (marks int, err error) {
	for _, sub := range subjects {
		if !pick.MatchString(sub.name) {
			continue
		}
		jobs := lines(sub.constant + ";" + sub.linear)
		least, err := leastTimes(rounds, sub.n, func(n int) ([]time.Duration, error) { return sub.measure(s, n) },
			func(least []times) bool { return slices.Max(sub.growth(least)) > allowedGrowth })
		if err != nil {
			return marks, fmt.Errorf("%s %w", sub.name, err)
		}
		fmt.Printf("%s: ms of CPU at N = %d, 10 N and 100 N, and growth beyond the expected\n", sub.name, sub.n)
		for i, growth := range sub.growth(least) {
			mark := ""
			if growth > allowedGrowth {
				mark = " <--"
				marks++
			}
			fmt.Printf("  %-54.54s %27s  %6.2f%s\n", jobs[i], least[i], growth, mark)
		}
	}
	return marks, nil
}
