package timeseries

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/types/module/moduletest"
)

// play runs lines of the form "command => reply". A line without a reply must not fail.
func play(t *testing.T, k *moduletest.Keyspace, script string) {
	t.Helper()
	for line := range strings.Lines(strings.TrimSpace(script)) {
		call, want, checked := strings.Cut(strings.TrimSpace(line), " => ")
		if got := k.Line(call); checked && got != want || !checked && k.Failed {
			t.Errorf("%s = %s, want %s", call, got, want)
		}
	}
}

func TestCommands(t *testing.T) {
	for name, script := range map[string]string{
		"values have the digits of Redis": `
			TS.CREATE k
			TS.MADD k 1 0.5 k 2 20.1 k 3 1e15 k 4 1e16 k 5 -0.00125 k 6 nan k 7 inf k 8 .5 => [1 2 3 4 5 6 -ERR TSDB: invalid value -ERR TSDB: invalid value]
			TS.RANGE k - + => [[1 5E-1] [2 20.1] [3 1000000000000000] [4 1E16] [5 -1.25E-3] [6 NaN]]`,
		"old samples are hidden and refused": `
			TS.ADD k 10 1 RETENTION 15
			TS.MADD k 20 2 k 30 3 k 14 4 k 15 5 => [20 30 -ERR TSDB: Timestamp is older than retention 15]
			TS.REVRANGE k - + => [[30 3] [20 2] [15 5]]`,
		"FILTER_BY_TS reads several chunks": `
			TS.CREATE k CHUNK_SIZE 48 ENCODING UNCOMPRESSED
			TS.MADD k 1 1 k 2 2 k 3 3 k 5 5 k 6 6 k 7 7 k 8 8
			TS.RANGE k 2 + FILTER_BY_TS 9 8 1 3 3 4 6 => [[3 3] [6 6] [8 8]]
			TS.REVRANGE k - 7 FILTER_BY_TS 8 1 5 7 COUNT 2 => [[7 7] [5 5]]`,
		"IGNORE drops close samples": `
			TS.ADD k 10 1 DUPLICATE_POLICY LAST IGNORE 5 0.5
			TS.MADD k 12 1.4 k 13 2 k 19 2 => [10 13 19]`,
		"NaN counts only for the aggregators that count it": `
			TS.ADD k 1 4
			TS.MADD k 2 nan k 11 nan k 31 6
			TS.RANGE k - + AGGREGATION avg 10 => [[0 4] [30 6]]
			TS.RANGE k - + AGGREGATION countall,countnan,sum,last 10 EMPTY => [[0 2 1 4 4] [10 1 1 0 4] [20 0 0 0 4] [30 1 0 6 6]]
			TS.ADD k 2 7 ON_DUPLICATE LAST => 2
			TS.ADD k 2 nan ON_DUPLICATE LAST => 2
			TS.RANGE k 2 2 => [[2 7]]`,
		"a time-weighted average interpolates": `
			TS.ADD k 0 0
			TS.ADD k 40 40
			TS.RANGE k 10 29 AGGREGATION twa 10 EMPTY => [[10 15] [20 24.5]]
			TS.RANGE k - + AGGREGATION twa 20 EMPTY => [[0 10] [20 30] [40 40]]`,
		"empty buckets are limited": `
			TS.ADD k 0 1
			TS.ADD k 9223372036854775807 2
			TS.RANGE k - + AGGREGATION sum 1 EMPTY => -` + errTooManyBuckets + `
			TS.REVRANGE k - + COUNT 2 AGGREGATION sum 1 EMPTY => [[9223372036854775807 2] [9223372036854775806 0]]`,
		"a rule follows late samples and deletions": `
			TS.CREATE k
			TS.CREATE sums
			TS.CREATERULE k sums AGGREGATION sum 10
			TS.MADD k 1 1 k 11 2 k 21 3 k 31 4 k 5 10 k 30 20
			TS.RANGE sums - + LATEST => [[0 11] [10 2] [20 3] [30 24]]
			TS.DEL k 3 30 => 4
			TS.RANGE sums - + LATEST => [[0 1] [30 4]]`,
		"deleting a future sample opens the bucket before it again": `
			TS.CREATE k RETENTION 10
			TS.CREATE sums
			TS.CREATE means
			TS.CREATERULE k sums AGGREGATION sum 100
			TS.CREATERULE k means AGGREGATION avg 100
			TS.MADD k 1 1 k 50 3 k 9000 7
			TS.DEL k 9000 + => 1
			TS.RANGE sums - + => []
			TS.RANGE means - + => [[0 2]]
			TS.DEL k 9000 + => 0
			TS.MADD k 90 2 k 100 1 k 150 2 k 190 6 k 200 5 k 9000 7
			TS.DEL k 9000 + => 1
			TS.ADD k 201 7
			TS.RANGE sums - + LATEST => [[0 6] [100 9] [200 12]]
			TS.RANGE means 100 + LATEST => [[100 3] [200 6]]`,
		"a rule starts again in an emptied series": `
			TS.CREATE k
			TS.CREATE sums
			TS.CREATERULE k sums AGGREGATION sum 10
			TS.MADD k 100 1 k 9000 1
			TS.DEL k - +
			TS.MADD k 1 1 k 2 2 k 11 4
			TS.RANGE sums - + => [[0 3]]`,
		"a rule follows RENAME of either key": `
			TS.CREATE a
			TS.CREATE b
			TS.CREATERULE a b AGGREGATION max 10
			RENAME a source
			RENAME b target
			TS.MADD source 1 5 source 11 6
			TS.RANGE target - + LATEST => [[0 5] [10 6]]`,
		"a rule ends with either key, and is not copied": `
			TS.CREATE a
			TS.CREATE b
			TS.CREATERULE a b AGGREGATION max 10
			COPY a copy
			TS.MADD copy 1 5 copy 11 6
			TS.GET b => []
			DEL b
			TS.CREATE b
			TS.MADD a 1 5 a 11 6
			TS.GET b LATEST => []
			TS.DELETERULE a b => -ERR TSDB: compaction rule does not exist
			TS.CREATERULE a b AGGREGATION min 10
			DEL a
			TS.CREATERULE copy b AGGREGATION min 10 => OK`,
		"RENAME revives no rule": `
			TS.CREATE old
			TS.CREATE b
			TS.CREATERULE old b AGGREGATION max 10
			DEL b
			TS.CREATE a
			TS.CREATE b
			TS.CREATERULE a b AGGREGATION min 10
			RENAME old a
			TS.MADD a 1 5 a 11 6
			TS.GET b => []`,
		"the index follows the keys": `
			TS.CREATE a LABELS room 1 kind heat
			TS.CREATE b LABELS room 2 kind heat room 2
			TS.CREATE c LABELS kind heat
			TS.QUERYINDEX kind=heat room!=1 => [b c]
			TS.QUERYINDEX kind=(heat,heat) room= => [c]
			TS.QUERYINDEX kind=(wind,heat,cold) room!=2 room!=(9,1) => [c]
			timeseries.REFRESHCLUSTER => OK
			RENAME a d
			COPY b e
			TS.ALTER c LABELS room 2
			UNLINK b
			TS.QUERYINDEX room=(1,2) => [c d e]
			TS.QUERYINDEX room!= => -ERR TSDB: please provide at least one matcher
			TS.MADD c 1 1 e 1 2 e 2 5 d 3 3
			TS.MREVRANGE - + FILTER room=(1,2) GROUPBY room REDUCE sum => [[room=1 [] [[3 3]]] [room=2 [] [[2 5] [1 3]]]]
			TS.MGET SELECTED_LABELS kind FILTER room=2 => [[c [[kind nil]] [1 1]] [e [[kind heat]] [2 5]]]`,
	} {
		t.Run(name, func(t *testing.T) { play(t, moduletest.New(t, Type{}), script) })
	}
}

// Random changes leave the samples that a map has, in both encodings and through DUMP and RESTORE.
func TestSamplesAgainstAModel(t *testing.T) {
	for _, encoding := range []string{"COMPRESSED", "UNCOMPRESSED"} {
		k, rnd, model := moduletest.New(t, Type{}), rand.New(rand.NewPCG(1, 2)), map[int64]float64{}
		k.Line("TS.CREATE k CHUNK_SIZE 48 DUPLICATE_POLICY LAST ENCODING " + encoding)
		var newest int64
		for step := range 3000 {
			value := [...]float64{1, float64(rnd.IntN(9)), rnd.NormFloat64(), math.MaxFloat64}[rnd.IntN(4)]
			switch time := rnd.Int64N(newest + 1); rnd.IntN(12) {
			case 0:
				end := time + rnd.Int64N(newest/20+1)
				k.Line(fmt.Sprint("TS.DEL k ", time, end))
				maps.DeleteFunc(model, func(t int64, _ float64) bool { return t >= time && t <= end })
			case 1:
				k.Do("RESTORE", "k", "0", k.Do("DUMP", "k"), "REPLACE")
			default:
				if rnd.IntN(4) > 0 {
					newest += rnd.Int64N(1<<rnd.IntN(40)) >> rnd.IntN(20)
					time = newest
				}
				k.Line(fmt.Sprint("TS.ADD k ", time, value))
				model[time] = value
			}
			if k.Failed {
				t.Fatalf("%s, step %d: %s", encoding, step, k.ErrorText)
			}
			if step%50 != 0 {
				continue
			}
			rows, times := k.Reply("TS.RANGE", "k", "-", "+").Elems, slices.Sorted(maps.Keys(model))
			if len(rows) != len(times) {
				t.Fatalf("%s, step %d: %d samples, want %d", encoding, step, len(rows), len(times))
			}
			for i, row := range rows {
				if got, _ := strconv.ParseFloat(row.Elems[1].Text(), 64); row.Elems[0].Int != times[i] || got != model[times[i]] {
					t.Fatalf("%s, step %d: sample %v, want %d %v", encoding, step, row, times[i], model[times[i]])
				}
			}
		}
	}
}

// What a write propagates has the same effect on a server with other defaults and another clock.
func TestPropagationDependsOnNoSettings(t *testing.T) {
	primary, limits := moduletest.New(t, Type{}), command.DefaultLimits()
	limits.Modules.SeriesDuplicates, limits.Modules.SeriesRetention = "sum", 1<<50
	limits.Modules.SeriesCompactions = []command.Compaction{{Aggregator: "avg", Suffix: "_AVG_10", Bucket: 10, Retention: 500}}
	primary.Env.SetLimits(limits)
	replica := moduletest.New(t, Type{})
	replica.Now++
	for _, line := range []string{"TS.ADD k 1 1 LABELS a b", "TS.ADD k 1 2", "TS.MADD k 2 1 none 1 1 k * 3", "TS.INCRBY k 2", "TS.DECRBY other 2", "TS.ADD other * 1",
		"TS.ADD new 1 1 ON_DUPLICATE unknown", "TS.ADD labelled 1 1 LABELS on_duplicate x"} {
		primary.Line(line)
		primary.ReplayOn(t, replica)
	}
	play(t, replica, `TS.MRANGE - + WITHLABELS FILTER aggregation=AVG a=b => [[k_AVG_10 [[a b] [aggregation AVG] [time_bucket 10]] [[0 2]]]]`)
	for _, key := range []string{"k", "other", "k_AVG_10", "other_AVG_10"} {
		if got, want := replica.Do("DUMP", key), primary.Do("DUMP", key); got != want {
			t.Errorf("the replica has %s as %q, want %q", key, got, want)
		}
	}
}

func TestEmptyBucketsRespectMaxMemory(t *testing.T) {
	k, limits := moduletest.New(t, Type{}), command.DefaultLimits()
	limits.MaxMemory = 2 << 20
	k.Env.SetLimits(limits)
	play(t, k, `
		TS.ADD k 0 1 LABELS a b
		TS.ADD k 30000 1
		TS.RANGE k - + AGGREGATION last 1 EMPTY
		TS.RANGE k - + AGGREGATION last,last,last 1 EMPTY => -`+errTooManyBuckets+`
		TS.MRANGE - + AGGREGATION last,last,last 1 EMPTY FILTER a=b => -`+errTooManyBuckets)
}

// A scan of the whole run for each bucket would take many minutes.
func TestWeightedAverageOverALongRunOfNaN(t *testing.T) {
	const n = 200_000
	k, add := moduletest.New(t, Type{}), []string{"TS.MADD"}
	for i := 1; i < n; i++ {
		add = append(add, "k", fmt.Sprint(i), "nan")
	}
	k.Line("TS.ADD k 0 0")
	k.Do(append(add, "k", fmt.Sprint(n), fmt.Sprint(n))...)
	if rows := k.Reply("TS.RANGE", "k", "-", "+", "AGGREGATION", "twa", "2", "EMPTY").Elems; len(rows) != n/2+1 || rows[50].Elems[1].Text() != "101" {
		t.Errorf("got %d rows, want %d on a straight line", len(rows), n/2+1)
	}
}

func TestAddAllocatesNothing(t *testing.T) {
	k := moduletest.New(t, Type{})
	k.Line("TS.CREATE k")
	argv, time := [][]byte{[]byte("TS.ADD"), []byte("k"), make([]byte, 20), []byte("21.5")}, int64(0)
	if n := testing.AllocsPerRun(1000, func() {
		time++
		argv[2] = strconv.AppendInt(argv[2][:0], time, 10)
		k.Run(argv...)
	}); n > 0 {
		t.Errorf("TS.ADD allocates %v times", n)
	}
}

// oldPayloads are a series with the samples (1, 2) and (2, 3) in the encodings 1 and 3.
var oldPayloads = []string{
	moduletest.Payload(typeName, 1, "k", 0, 256, optionCompressed, 1, "a", "b", 0, 2, 1, 2.0, 2, 3.0),
	moduletest.Payload(typeName, 3, "k", 0, 4096, optionPlain, 2, 3.0, 2, 0, 0, 1, "a", "b", 1, "gone", 10, int(aggSum), 0, 5.0, 0, 1, 1, 2, 32,
		string(appendRow(appendRow(nil, 1, 2), 2, 3))),
}

func TestOldEncodings(t *testing.T) {
	for _, payload := range oldPayloads {
		k := moduletest.New(t, Type{})
		k.Do("RESTORE", "k", "0", payload)
		play(t, k, "TS.MRANGE - + FILTER a=b => [[k [] [[1 2] [2 3]]]]")
	}
}

func FuzzDecode(f *testing.F) {
	lines := []string{"TS.CREATE t", "TS.CREATE u", "TS.CREATE k CHUNK_SIZE 48 LABELS a b", "TS.CREATERULE k t AGGREGATION twa 10", "TS.CREATERULE k u AGGREGATION avg 7 3",
		"TS.MADD k 1 1 k 2 1.5 k 900 -7 k 901 nan k 99999999999 0.1"}
	moduletest.FuzzDecode(f, Type{}, []string{"TS.INFO k DEBUG", "TS.INCRBY k 1", "TS.ADD k 5 1 ON_DUPLICATE SUM", "TS.REVRANGE k - + COUNT 99 AGGREGATION twa,var.s 7 EMPTY",
		"TS.MGET LATEST WITHLABELS FILTER a=b", "TS.DEL k 2 900"},
		append(oldPayloads, moduletest.Dump(f, Type{}, lines...), moduletest.Dump(f, Type{}, "TS.ADD k 1 1 ENCODING UNCOMPRESSED"))...)
}

// Any options, filters and values get exactly one reply, and leave series that can be saved and loaded.
func FuzzCommands(f *testing.F) {
	for _, script := range []string{
		"TS.RANGE a - 50 LATEST FILTER_BY_TS 1 12 FILTER_BY_VALUE 0 9 COUNT 5 ALIGN end AGGREGATION twa,min 7 BUCKETTIMESTAMP ~ EMPTY",
		"TS.MREVRANGE 3 + SELECTED_LABELS x AGGREGATION std.s 9 FILTER x=(1,2) y!= z= GROUPBY x REDUCE avg",
		"TS.NREVRANGE 2 a b - + LATEST AGGREGATION min,twa count 7 EMPTY;TS.READ a $ BLOCK 1 2 MAX_COUNT 3;TS.QUERYLABELS VALUES x FILTER y=2",
		"TS.ADD c * 1e-3 RETENTION 9 IGNORE 1 2 LABELS x 1;TS.DECRBY a 2 TIMESTAMP 40;TS.DEL a 2 +;TS.ADD a 3 4;RENAME b a;TS.INFO a",
	} {
		f.Add(script)
	}
	k := moduletest.New(f, Type{})
	f.Fuzz(func(t *testing.T, script string) {
		k.DB.Clear(false)
		setUp := "TS.CREATE a CHUNK_SIZE 48 LABELS x 1 y 2;TS.CREATE b LABELS x 2;TS.CREATERULE a b AGGREGATION twa 10 3;TS.MADD a 1 1 a 12 nan a 25 3 a 40 0.1;"
		for line := range strings.SplitSeq(setUp+script, ";") {
			if words := strings.Fields(line); len(words) > 0 && (strings.HasPrefix(words[0], "TS.") || words[0] == "RENAME" || words[0] == "DEL") &&
				k.Env.Table.Lookup([][]byte{[]byte(words[0])}) != nil {
				k.Do(words...)
			}
		}
		for _, key := range []string{"a", "b", "c"} {
			if k.Find(key).Exists() && k.Do("RESTORE", "again", "0", k.Do("DUMP", key), "REPLACE") != "OK" {
				t.Errorf("the payload of %s is refused", key)
			}
		}
	})
}

func TestShortNumbersAreReadAsStrconvReadsThem(t *testing.T) {
	rnd := rand.New(rand.NewPCG(1, 2))
	for range 200_000 {
		text := make([]byte, rnd.IntN(17))
		for i := range text {
			text[i] = "0001234567890123456789.-"[rnd.IntN(24)]
		}
		want, err := strconv.ParseFloat(string(text), 64)
		if got, ok := parseShort(text); ok && (err != nil || math.Float64bits(got) != math.Float64bits(want)) {
			t.Fatalf("%q is read as %v, want %v, %v", text, got, want, err)
		}
	}
}
