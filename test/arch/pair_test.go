package arch

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/test/proc"
)

// A workload is commands, separated by semicolons. In them, %i is the number of the round, %f a number between
// -80 and 80, %p one between 0 and 1, and %v a vector.
type workload struct{ name, setup, writes, reads string }

func workloads() []workload {
	series := workload{name: "time series", setup: "TS.CREATE t; TS.CREATE huge; TS.CREATE spread; TS.CREATERULE huge spread AGGREGATION var.p 50",
		writes: "TS.ADD t %i7 %f; TS.INCRBY total %f TIMESTAMP %i; TS.ADD huge %i7 %fe306", reads: "TS.RANGE spread - +"}
	for kind := range strings.FieldsSeq("avg sum range std.p std.s var.p var.s twa") {
		series.setup += fmt.Sprintf("; TS.CREATE %s; TS.CREATERULE t %[1]s AGGREGATION %[1]s 73", kind)
		series.reads += "; TS.RANGE t - + AGGREGATION " + kind + " 5%i"
	}

	return []workload{
		series,
		{"string", "", "INCRBYFLOAT f %f; APPEND a %f%f; APPEND b %f; BITOP AND c a b; BITOP OR d a b; BITOP NOT e a", "BITCOUNT d %i -1; BITPOS c 1 %i0"},
		{"HyperLogLog", "PFADD a x; PFDEBUG TODENSE a", "PFADD a %v; PFADD b %v; PFMERGE c a b; PFCOUNT c", "PFCOUNT a b"},
		{"collections", "", "RPUSH l %f; SORT l STORE sorted; SADD s %f; HINCRBYFLOAT h f %f; XADD x %i f %f; ARSET a %i %f", "AROP a 0 %i SUM"},
		{"sorted set", "ZADD a inf top; ZADD b -inf top",
			"ZADD a %f %i; ZINCRBY b %f %i; ZUNIONSTORE u%i 2 a b WEIGHTS %f %f; ZINTERSTORE i%i 2 a b WEIGHTS %f %f", "ZINTER 2 a b WEIGHTS %f 0; GEOPOS a top"},
		{"geo", "", "GEOADD g %f %f %i; GEOSEARCHSTORE d%i g FROMMEMBER %i BYRADIUS 9000 km STOREDIST; GEOSEARCHSTORE self%i g FROMMEMBER %i BYRADIUS 0 m; " +
			"GEOSEARCHSTORE b%i g FROMLONLAT %f %f BYBOX 5000 4000 km STOREDIST", "GEOPOS g %i; GEODIST g 1 %i; GEOHASH g %i"},
		{"JSON", "", "JSON.SET j%i $ [%p,%p]; JSON.NUMPOWBY j%i $[0] %f; JSON.NUMMULTBY j%i $[1] %f; JSON.NUMINCRBY j%i $[1] %f; JSON.NUMPOWBY j%i $[1] 13", "JSON.GET j%i"},
		{"filters", "CF.RESERVE c 64", "BF.RESERVE b%i %p 10; BF.MADD b%i %v; CF.ADD c %f", "BF.SCANDUMP b%i 0"},
		{"sketches", "TOPK.RESERVE k 5 8 3 0.9", "CMS.INITBYPROB c%i %p %p; CMS.INCRBY c%i %f %i; TOPK.INCRBY k %f %i", "TOPK.LIST k WITHCOUNT"},
		{"t-digest", "TDIGEST.CREATE d COMPRESSION 20", "TDIGEST.ADD d %v; TDIGEST.MERGE m%i 1 d; TDIGEST.QUANTILE d 0",
			"TDIGEST.QUANTILE d %p; TDIGEST.CDF d %f; TDIGEST.TRIMMED_MEAN d 0 %p; TDIGEST.RANK d %f"},
		{"vector set", "", "VADD q VALUES 40 %v %i; VADD f VALUES 40 %v %i NOQUANT; VADD b VALUES 40 %v %i BIN; VADD r REDUCE 7 VALUES 40 %v %i NOQUANT", "VEMB q %i; VEMB r %i"},
		{"script", "", "SET k %f", "EVAL_RO return(string.format('%.17g,%.17g,%.17g',%p^%f,math.sin(%f)*%p+%f,math.log(%p))) 0"},
		{"search", "FT.CREATE x SCHEMA n NUMERIC t TEXT g GEO", "HSET h%i n %p t word,%i,%f g %f,%f",
			"FT.SEARCH x word WITHSCORES NOCONTENT SORTBY n; FT.AGGREGATE x * LOAD 2 n g APPLY geodistance(@g,%f,%f)*exp(@n) AS d SORTBY 2 @n ASC"},
	}
}

// Replicas run most commands again, so they must compute the same bits as their primary.
func TestMixedPairsHaveTheSameData(t *testing.T) {
	proc.QuietClients()
	emulated := proc.Program{Name: "arm64", Args: []string{"-cpu", "neoverse-n1", arm64Binary(t), "server"}, Path: "qemu-aarch64", Skein: true, Procs: 2}
	args := []string{"--memory-reserve", "256mb", "--repl-diskless-sync-delay", "0"} // the emulator keeps a record of each reserved page
	native, other := proc.StartNode(t, proc.Skein(t), args...), proc.StartNode(t, emulated, args...)

	for _, pair := range [][2]*proc.Node{{native, other}, {other, native}} {
		primary, replica := pair[0], pair[1]
		primary.Must("REPLICAOF", "NO", "ONE")
		replica.Must("REPLICAOF", "127.0.0.1", primary.Port)
		proc.WaitForSync(t, primary, replica)

		for _, w := range workloads() {
			t.Run(primary.Program.Name+"/"+w.name, func(t *testing.T) { w.run(t, primary, replica) })
		}
	}
}

func (w workload) run(t *testing.T, primary, replica *proc.Node) {
	const rounds = 100
	r := rand.New(rand.NewPCG(1, 2))
	do := func(n *proc.Node, args []any) string {
		reply, err := n.Do(args...)
		if err != nil {
			t.Fatalf("%s: %v: %v", n, args, err)
		}
		return fmt.Sprint(reply)
	}

	for _, args := range append(expand(r, "FLUSHALL;"+w.setup, 1), expand(r, w.writes, rounds)...) {
		do(primary, args)
	}
	proc.WaitForSync(t, primary, replica) // which compares the digests

	for _, args := range expand(r, w.reads, rounds) {
		if a, b := do(primary, args), do(replica, args); a != b {
			t.Fatalf("%v:\nprimary: %.300q\nreplica: %.300q", args, a, b)
		}
	}
}

var placeholder = regexp.MustCompile(`%[ifp]`)

// expand returns the commands of some rounds, with numbers in place of the placeholders.
func expand(r *rand.Rand, text string, rounds int) (commands [][]any) {
	text = strings.ReplaceAll(text, "%v", strings.Repeat("%f ", 40))
	for round := 1; round <= rounds; round++ {
		filled := placeholder.ReplaceAllStringFunc(text, func(kind string) string {
			x := map[string]float64{"%i": float64(round), "%f": 160*r.Float64() - 80, "%p": r.Float64()}[kind]
			return strconv.FormatFloat(x, 'f', -1, 64)
		})

		for command := range strings.SplitSeq(filled, ";") {
			var args []any
			for word := range strings.FieldsSeq(command) {
				args = append(args, word)
			}
			if args != nil {
				commands = append(commands, args)
			}
		}
	}
	return commands
}
