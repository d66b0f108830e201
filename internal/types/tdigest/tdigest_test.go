package tdigest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/rdb"
	"github.com/skeindb/skein/internal/types/module/moduletest"
)

func FuzzDecode(f *testing.F) {
	moduletest.FuzzDecode(f, Type{}, []string{"TDIGEST.ADD k 1 2 3", "TDIGEST.QUANTILE k 0 0.5 1", "TDIGEST.RANK k 2", "TDIGEST.TRIMMED_MEAN k 0 1"},
		moduletest.Dump(f, Type{}, "TDIGEST.CREATE k COMPRESSION 2", "TDIGEST.ADD k 5 6 7"))
}

// addLine returns a TDIGEST.ADD of n values, many of which are equal.
func addLine(rnd *rand.Rand, key string, n int) string {
	var line strings.Builder
	for line.WriteString("TDIGEST.ADD " + key); n > 0; n-- {
		fmt.Fprint(&line, " ", rnd.IntN([]int{5, 100_000}[rnd.IntN(2)]))
	}
	return line.String()
}

// A replica that is queried, and saves and loads its digests at any time, equals a primary that never does.
func TestSavingAndQueryingLeaveAReplicaEqual(t *testing.T) {
	primary, replica, rnd := moduletest.New(t, Type{}), moduletest.New(t, Type{}), rand.New(rand.NewPCG(1, 2))
	do := func(line string) {
		if reply := primary.Line(line); primary.Failed {
			t.Fatalf("%s: %s", line, reply)
		}
		replica.Expire = command.ExpireIgnore
		primary.ReplayOn(t, replica)
	}
	do("TDIGEST.CREATE a COMPRESSION 5")
	do("TDIGEST.CREATE b COMPRESSION 100")
	for range 300 {
		key := []string{"a", "b"}[rnd.IntN(2)]
		switch rnd.IntN(6) {
		case 0:
			do("TDIGEST.CDF " + key + " 3")
		case 1:
			do("TDIGEST.MERGE " + key + " 2 a b") // weights grow until a buffer's no longer fits its field
			if digestOf(primary.Find(key)).weight > 1<<40 {
				do("TDIGEST.RESET a")
				do("TDIGEST.RESET b")
			}
		default:
			do(addLine(rnd, key, 1+rnd.IntN(300)))
		}
		replica.Do("RESTORE", key, "0", replica.Do("DUMP", key), "REPLACE")
		replica.Expire = command.ExpireHide
		replica.Line("TDIGEST.QUANTILE " + key + " 0.5")
		for _, name := range []string{"TDIGEST.INFO", "DUMP"} {
			if got, want := replica.Do(name, key), primary.Do(name, key); got != want {
				t.Fatalf("%s on the replica = %.300q, want %.300q", name, got, want)
			}
		}
	}
}

// Redis reads only merged centroids. It needs them in order, and takes their weight from the header.
func TestBufferIsSavedAsMergedCentroids(t *testing.T) {
	payload := moduletest.Dump(t, Type{}, "TDIGEST.CREATE k", addLine(rand.New(rand.NewPCG(3, 4)), "k", 1000))
	v := rdb.ModuleValue([]byte(payload[1:]))
	_, _, _ = v.ItemDouble(), v.ItemDouble(), v.ItemDouble()
	capacity, merged, unmerged, _ := v.ItemUint(), v.ItemUint(), v.ItemUint(), v.ItemUint()
	weight, unmergedWeight := v.ItemDouble(), v.ItemDouble()
	if merged <= runLength || merged >= capacity || unmerged != 0 || weight != 1000 || math.Abs(unmergedWeight) >= 0x1p-511 {
		t.Fatalf("%d of %d centroids of weight %g, and %d unmerged of weight %g", merged, capacity, weight, unmerged, unmergedWeight)
	}
	means := make([]float64, merged)
	for i := range means {
		means[i] = v.ItemDouble()
	}
	for range means {
		weight -= v.ItemDouble()
	}
	if !slices.IsSorted(means) || weight != 0 || v.Err() != nil {
		t.Errorf("the means are %v, and a weight of %g is missing; error %v", means, weight, v.Err())
	}
}

// Redis saves a digest of Skein again with the former buffer as merged centroids, so it can be full although its
// buffer is empty. It must still take values, and be saved with a free place, without which Redis refuses to add.
func TestFullDigestWithoutABuffer(t *testing.T) {
	const compression, capacity = 10, 70
	for _, count := range []int{capacity - 1, capacity} {
		items := []any{float64(compression), 0.0, float64(count - 1), capacity, count, 0, 0, float64(count), 0.0}
		for i := range count {
			items = append(items, float64(i))
		}
		items = append(items, slices.Repeat([]any{1.0}, count)...)
		k := moduletest.New(t, Type{})
		k.Do("RESTORE", "k", "0", moduletest.Payload(typeName, 0, items...))
		k.Line("TDIGEST.ADD k 1")
		if n := len(digestOf(k.Find("k")).nodes); n >= capacity {
			t.Errorf("%d centroids and one value leave %d of %d places taken", count, n, capacity)
		}
		k.Line("TDIGEST.ADD k" + strings.Repeat(" 1", 1000))
		if median := number(k.Reply("TDIGEST.QUANTILE", "k", "0.5").Elems[0].Str); math.Abs(median-1) > 0.5 {
			t.Errorf("after %d centroids and 1001 ones, the median is %g", count, median)
		}
	}
}

func TestSnapshotInPieces(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 6))
	for name, lines := range map[string][]string{
		"values are added":      {"TDIGEST.ADD k 1 2 3"},
		"the buffer fills":      {addLine(rnd, "k", 1500)},
		"a query merges":        {"TDIGEST.CDF k 3"},
		"it is reset":           {"TDIGEST.RESET k", addLine(rnd, "k", 1500)},
		"it is replaced":        {"TDIGEST.CREATE new", "TDIGEST.MERGE k 1 new OVERRIDE"},
		"it is a source":        {"TDIGEST.MERGE other 1 k"},
		"it is deleted":         {"DEL k"},
		"it is renamed and fed": {"RENAME k other", addLine(rnd, "other", 1500)},
	} {
		t.Run(name, func(t *testing.T) {
			k := moduletest.New(t, Type{})
			k.Line("TDIGEST.CREATE k COMPRESSION 1000")
			k.Line(addLine(rnd, "k", 5000))
			k.CheckPieces(t, func(piece int) {
				for i := 0; piece == 0 && i < len(lines); i++ {
					if reply := k.Line(lines[i]); k.Failed {
						t.Error(reply)
					}
				}
			})
		})
	}
}
