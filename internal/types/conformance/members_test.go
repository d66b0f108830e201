package conformance

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/labtest"
	"github.com/skeindb/skein/skeintest"
)

// timedSets is a model of sets whose members expire: key, member, time or 0.
type timedSets map[string]map[string]int64

func (m timedSets) expire(nowMs int64) {
	for _, set := range m {
		maps.DeleteFunc(set, func(_ string, at int64) bool { return at != 0 && at <= nowMs })
	}
}

func (m timedSets) combine(op, a, b string) map[string]int64 {
	result := maps.Clone(m[a])
	for member, at := range m[b] {
		was, both := result[member]
		switch {
		case op == "SDIFF":
			delete(result, member)
		case op == "SUNION":
			result[member] = max(was, at)
		case both && at != 0 && (was == 0 || at < was):
			result[member] = at
		}
	}
	if op == "SINTER" {
		maps.DeleteFunc(result, func(member string, _ int64) bool { _, both := m[b][member]; return !both })
	}
	return result
}

func sortedTexts(r resp.Reply) (texts []string) {
	for _, e := range r.Elems {
		texts = append(texts, e.Text())
	}
	slices.Sort(texts)
	return texts
}

// Time passes in random steps, and nothing deletes members in the background. So commands meet expired ones in every layout.
// The replica sees them too, and must end with the same data although it ignores its clock.
func TestExpiringMembersFollowAModel(t *testing.T) {
	for _, entries := range []string{"3", "128"} {
		t.Run(entries, func(t *testing.T) {
			t.Parallel()
			c := skeintest.Cluster(t, 1, 1, commonSettings(t), skeintest.Settings{"set-max-listpack-entries": entries})
			primary := c.Owner("{s}")
			run, replica := connect(t, primary), connect(t, primary.Replicas()[0])
			run.do("DEBUG", "SET-ACTIVE-EXPIRE", "0")
			replica.do("READONLY")

			const hour = int64(time.Hour / time.Millisecond) // the steps of the clock dwarf the time that the test takes
			now, rnd, model := run.do("TIME").Elems[0].Text(), rand.New(rand.NewPCG(1, 2)), timedSets{}
			seconds, _ := strconv.ParseInt(now, 10, 64)
			nowMs, keys := 1000*seconds, []string{"{s}a", "{s}b", "{s}c"}
			for _, key := range keys {
				model[key] = map[string]int64{}
			}
			for step := range 1500 {
				key, other, member := keys[rnd.IntN(3)], keys[rnd.IntN(3)], strconv.Itoa(rnd.IntN(12))
				at := nowMs + rnd.Int64N(3)*hour + hour/2
				was, there := model[key][member]
				switch op := []string{"SINTER", "SUNION", "SDIFF"}[rnd.IntN(3)]; rnd.IntN(14) {
				case 0, 1, 2, 3:
					run.do("SADDEX", key, "PXAT", fmt.Sprint(at), "MEMBERS", "1", member)
					model[key][member] = at
				case 4, 5:
					run.do("SADD", key, member)
					model[key][member] = was
				case 6:
					run.do("SPERSIST", key, "MEMBERS", "1", member)
					if there {
						model[key][member] = 0
					}
				case 7:
					run.do("SMOVE", key, other, member)
					if there {
						delete(model[key], member)
						model[other][member] = was
					}
				case 8:
					if popped := run.do("SPOP", key); !popped.Null {
						if _, there := model[key][popped.Text()]; !there {
							t.Fatalf("step %d: SPOP has returned %s, which %s lacks", step, popped.Text(), key)
						}
						delete(model[key], popped.Text())
					}
				case 9:
					run.do(op+"STORE", keys[0], key, other)
					model[keys[0]] = model.combine(op, key, other)
				case 10:
					run.do("SORT", key, "STORE", "{s}sorted")
				case 11:
					if got, want := sortedTexts(run.do(op, key, other)), slices.Sorted(maps.Keys(model.combine(op, key, other))); !slices.Equal(got, want) {
						t.Fatalf("step %d: %s gives %v, want %v", step, op, got, want)
					}
				default:
					if step%4 == 0 {
						c.Advance(time.Hour)
						nowMs += hour
						model.expire(nowMs)
					}
				}

				want := slices.Sorted(maps.Keys(model[key]))
				for _, read := range [][]string{{"SMEMBERS", key}, {"SRANDMEMBER", key, "20"}, {"SORT_RO", key, "ALPHA"}} {
					if got := sortedTexts(run(read)); !slices.Equal(got, want) {
						t.Fatalf("step %d: %s gives %v, want %v", step, read[0], got, want)
					}
				}
				if got := sortedTexts(run.do("SRANDMEMBER", key, "-9")); slices.ContainsFunc(got, func(m string) bool { return !slices.Contains(want, m) }) {
					t.Fatalf("step %d: SRANDMEMBER gives %v of %v", step, got, want)
				}
				wantAt, there := model[key][member]
				if got := run.do("SPEXPIRETIME", key, "MEMBERS", "1", member).Elems[0].Int; (got == -2) == there || (there && max(got, 0) != wantAt) {
					t.Fatalf("step %d: %s of %s expires at %d, want %d", step, member, key, got, wantAt)
				}
				if step%25 == 0 {
					sameOnReplica(t, run, replica)
				}
			}
		})
	}
}

func sameOnReplica(t *testing.T, primary, replica server) {
	t.Helper()
	labtest.Eventually(t, func() string {
		if want, got := primary.do("DEBUG", "DIGEST").Text(), replica.do("DEBUG", "DIGEST").Text(); got != want {
			return "the replica has other data than its primary"
		}
		return ""
	})
}

func TestMembersOfALargeSetExpireInTheBackground(t *testing.T) {
	n, run := start(t, skeintest.Settings{"notify-keyspace-events": "Es"})
	listener := talk(t, n)
	listener("SUBSCRIBE __keyevent@0__:sexpired")
	run(expand([]string{"SADD $key stays", "3000 SADDEX $key EX 100 MEMBERS 1 member-$i"}, "k", 1)...)
	if info := run.do("INFO", "keyspace").Text(); !strings.Contains(info, ",subexpiry=1\r\n") {
		t.Errorf("want subexpiry as the fourth and last column:\n%s", info)
	}
	run.await(t, "persistence", "rdb_version_needed:17")

	n.Advance(101 * time.Second)
	run.await(t, "stats", "expired_subkeys:3000")
	run.await(t, "persistence", "rdb_version_needed:10")
	listener.want(t, "[message __keyevent@0__:sexpired k]", "PING")
	talk(t, n).want(t, "[stays]", "SMEMBERS k")
}

// A draw among all members would hit the one that is left once in 100,000 tries.
func TestDrawsAmongMostlyExpiredMembersEnd(t *testing.T) {
	n, run := start(t, nil)
	run.do("DEBUG", "SET-ACTIVE-EXPIRE", "0")
	run(expand([]string{"SADD $key stays", "100000 SADDEX $key EX 9000 MEMBERS 1 member-$i"}, "k", 1)...)
	n.Advance(3 * time.Hour)

	if got, want := talk(t, n)("SRANDMEMBER k -50000"), "[stays"+strings.Repeat(" stays", 49999)+"]"; got != want {
		t.Errorf("got %.100s, want only the member that is left", got)
	}
}
