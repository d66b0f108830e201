package conformance

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/types"
	"github.com/skeindb/skein/skeintest"
)

// classicGroups have the key flags of Redis, with which the tests in test/mixed compare them.
var classicGroups = []string{"generic", "server", "cluster", "string", "bitmap", "hyperloglog", "hash", "list", "set", "sorted-set", "geo", "stream"}

// secretValues fill the keys in:*. $n is a digit and $b a boolean, which differ between two runs.
var secretValues = []string{
	`JSON.SET in:json $ {"n":$n,"s":"text-$n","b":$b,"l":[$n,$n,$n]}`,
	"BF.ADD in:bf item-$n", "CF.ADD in:cf item-$n",
	"CMS.INITBYDIM in:cms 100 5", "CMS.INCRBY in:cms x $n",
	"FT.SUGADD in:sug item-$n 1",
	"TOPK.RESERVE in:topk 1 8 7 0.9", "TOPK.ADD in:topk item-$n",
	"TDIGEST.CREATE in:tdigest", "TDIGEST.ADD in:tdigest $n",
	"TS.CREATE in:ts DUPLICATE_POLICY SUM LABELS kind secret digit $n", "TS.ADD in:ts 1000 $n", "TS.ADD in:ts 2000 $n", "TS.CREATE in:sums",
	"VADD in:v VALUES 2 1 $n item-$n", "ARSET in:ar 0 $n $n $n",
}

// attempts are calls of each command that can run without the right to read its key, or that could if its
// flags were wrong. The commands of one line run in order. The user may do everything with the keys own:*.
var attempts = []string{
	"JSON.SET in:json $.n 1 NX", "JSON.MSET in:json $.n 1", `JSON.MERGE in:json $ {"n":1}`, "JSON.DEL in:json $.n", "JSON.FORGET in:json $.n",
	"JSON.CLEAR in:json $.*", "JSON.TOGGLE in:json $.b", "JSON.NUMINCRBY in:json $.n 0", "JSON.NUMMULTBY in:json $.n 1", "JSON.NUMPOWBY in:json $.n 1",
	`JSON.STRAPPEND in:json $.s "x"`, `JSON.STRAPPEND in:json .n "x"`, "JSON.ARRAPPEND in:json $.l 1", "JSON.ARRAPPEND in:json .s 1",
	"JSON.ARRINSERT in:json $.l 0 1", "JSON.ARRPOP in:json $.l", "JSON.ARRTRIM in:json $.l 0 1",
	"BF.RESERVE in:bf 0.1 10", "BF.ADD in:bf x", "BF.MADD in:bf x", "BF.INSERT in:bf ITEMS x", "BF.LOADCHUNK in:bf 4 abc",
	"CF.RESERVE in:cf 10", "CF.ADD in:cf x", "CF.ADDNX in:cf x", "CF.INSERT in:cf ITEMS x", "CF.INSERTNX in:cf ITEMS x", "CF.DEL in:cf x",
	"CF.COMPACT in:cf", "CF.LOADCHUNK in:cf 4 abc",
	"CMS.INITBYDIM in:cms 1 1", "CMS.INITBYPROB in:cms 0.1 0.1", "CMS.INCRBY in:cms x 0",
	"CMS.INITBYDIM own:cms 100 5; CMS.MERGE own:cms 1 in:cms; CMS.QUERY own:cms x",
	"FT.SUGADD in:sug x 1 INCR", "FT.SUGDEL in:sug x",
	"TOPK.RESERVE in:topk 1", "TOPK.ADD in:topk x x x", "TOPK.INCRBY in:topk x 1000",
	"TDIGEST.CREATE in:tdigest", "TDIGEST.RESET in:tdigest", "TDIGEST.ADD in:tdigest 1", "TDIGEST.MERGE own:tdigest 1 in:tdigest; TDIGEST.MAX own:tdigest",
	"TS.CREATE in:ts", "TS.ALTER in:ts LABELS kind mine; TS.MGET FILTER kind=mine", "TS.ADD in:ts 1000 0", "TS.MADD in:ts 1000 0",
	"TS.INCRBY in:ts 0 TIMESTAMP 2000", "TS.DECRBY in:ts 0 TIMESTAMP 2000", "TS.DEL in:ts 0 1000", "TS.DELETERULE in:ts in:sums",
	"TS.CREATE own:ts; TS.CREATERULE in:ts own:ts AGGREGATION sum 1000; TS.ADD in:ts 1001 0; TS.RANGE own:ts - +",
	"timeseries.REFRESHCLUSTER", "TS.QUERYLABELS VALUES digit", "TS.NRANGE 1 in:ts - +", "TS.NREVRANGE 1 in:ts - +",
	"TS.QUERYINDEX kind=secret", "TS.MGET FILTER kind=secret", "TS.MRANGE - + FILTER kind=secret", "TS.MREVRANGE - + FILTER kind=secret GROUPBY kind REDUCE sum",
	"VADD in:v VALUES 2 1 1 x", "VREM in:v x", "VSETATTR in:v x {}",
	"ARSET in:ar 0 x", "ARMSET in:ar 0 x", "ARINSERT in:ar x", "ARRING in:ar 2 x", "ARSEEK in:ar 1", "ARDEL in:ar 0", "ARDELRANGE in:ar 0 1",
}

// Goal: a user who may only write a key learns its values from no command of the newer types, and each
// refusal is in ACL LOG.
// Method: each attempt runs twice, on different values of the same shape, and must get the same replies.
// Every command in the table must have an attempt, unless it only reads keys: then it must be refused.
func TestWriteOnlyUserLearnsNoValues(t *testing.T) {
	t.Parallel()
	n := skeintest.Server(t)
	admin, user := talk(t, n), talk(t, n)
	admin.want(t, "OK", "ACL SETUSER feeder on >p %s ~own:* +@all", "%W~in:*")
	user.want(t, "OK", "AUTH feeder p")
	run := func(line string) (reply string) {
		admin("ACL LOG RESET")
		reply = user("%s", line)
		if log := admin("ACL LOG"); strings.HasPrefix(reply, "NOPERM") != strings.Contains(log, "reason key context toplevel object in:") {
			t.Errorf("%s got %q, and ACL LOG has %s", line, reply, log)
		}
		return reply
	}
	tried := map[string]bool{}
	for _, attempt := range attempts {
		var replies [2][]string
		for i, secret := range []*strings.Replacer{strings.NewReplacer("$n", "7", "$b", "true"), strings.NewReplacer("$n", "9", "$b", "false")} {
			admin("FLUSHALL")
			for _, line := range secretValues {
				if reply := admin("%s", secret.Replace(line)); strings.Contains(reply, "ERR") {
					t.Fatalf("%s: %s", line, reply)
				}
			}
			for line := range strings.SplitSeq(attempt, "; ") {
				reply := run(line)
				if strings.Contains(reply, "wrong number of arguments") || strings.Contains(reply, "unknown command") {
					t.Errorf("%s: %s", line, reply)
				}
				replies[i], tried[strings.ToLower(strings.Fields(line)[0])] = append(replies[i], reply), true
			}
		}
		if !slices.Equal(replies[0], replies[1]) {
			t.Errorf("%s reveals a stored value: %q, and with another value %q", attempt, replies[0], replies[1])
		}
	}
	for _, spec := range command.NewTable(types.Specs()).All() {
		switch {
		case slices.Contains(classicGroups, spec.Group.Name), tried[spec.Full], len(spec.Subs) > 0, spec.Name == "help":
		case spec.Flags&command.Write != 0 || !spec.HasKeys():
			t.Errorf("%s needs a line in attempts", spec.Full)
		default:
			words := strings.Split(spec.Full, "|")
			line := fmt.Sprint(strings.Join(words, " "), strings.Repeat(" in:key", max(spec.Arity, -spec.Arity)-len(words)))
			if reply := run(line); !strings.HasPrefix(reply, "NOPERM") {
				t.Errorf("%s: got %q, want NOPERM", line, reply)
			}
		}
	}
}
