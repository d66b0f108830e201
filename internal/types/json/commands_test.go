package json

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/types/module/moduletest"
)

func TestExpressions(t *testing.T) {
	const fields = `"n":7,"f":-2.5,"s":"héllo","l":[4,2,9],"o":{"p":1,"q":2},"t~":1,"t":{"u":1},"a~b":3,"size":5,"rows":[` +
		`{"id":1,"tags":["red","big"],"v":[1,8]},{"id":2,"tags":["red"],"v":[3]},{"id":3,"tags":[],"off":false}]}`
	filters := map[string]string{
		`@.tags[*]=="red"`: "1,2", `@.tags[*]!="big"`: "2,3", `@.v[*]>5`: "1", `@.tags[*]=~"^b"`: "1", `@.id==$.l[*]`: "2", `@.v[*]>$.l[*]`: "1,2",
		`@.tags[*]`: "1,2", `@.tags[?(@!="x")]`: "1,2", `@.off`: "3", `!@.off`: "1,2", `!!@.off`: "3", `!(@.id==1||@.id==2)`: "3", `!@.off && @.id>1`: "2",
		`@.tags==['red']`: "2", `$.o=={"q":2.0,'p':1}`: "1,2,3", `@.v<[9]`: "", `@.id + 1 * 2 == 4`: "2", `(@.id + 1) * 2 == 4`: "1", `-@.id < -2`: "3",
		`@.id / 0 == 0`: "", `@.id in [1.0,3,"2"]`: "1,3", `@.id nin $.l`: "1,3", `@.id in $.o.*`: "1,2", `@.id in $.o.p`: "", `"big" in @.tags`: "1",
		`@.* anyof [8]`: "1", `@.v in [[3]]`: "2", `@.tags subsetof ["red"]`: "2,3", `@.tags anyof ["big",1]`: "1", `@.tags noneof ["big"]`: "2,3", `@.tags size 2`: "1",
		`@.tags sizeof 1.9`: "2", `@.tags empty true`: "3", `@.id empty false`: "", `"off" in @~`: "3", `length(@.tags)==1`: "2", `@.v.sum()==9`: "1",
		`count(@.v[*])==0`: "3", `match(@.tags[0],"re")`: "", `match(@.tags[0],"x|r.d")`: "1,2", `search(@.tags[1],"i")`: "1", `value(@.v[*])>0`: "2",
	}
	paths := map[string]string{
		`$.n - 2 - 1`: "4", `$.n % 4`: "3", `$.n % 0`: "", `($.n + 1) / 4`: "2.0", `-$.f`: "2.5", `$.n+1`: "", `$.s * 2`: "", `($.n)`: "7",
		`$.n * 2000000000000000000`: "1.4e19", `$.s.length()`: "5", `length($.o)`: "2", `length($.o,1)`: "", `$.n.unknown()`: "", `$.size`: "5",
		`$.f.abs()`: "2.5", `$.f.floor()`: "-3", `$.f.ceiling()`: "-2", `$.l.min()`: "2.0", `$.l.max()`: "9.0", `$.l.avg()`: "5.0", `$.l[:2].stddev()`: "1.0",
		`$.rows.sum()`: "", `$.l.first()`: "4", `$.l.last()`: "9", `$.l.index(-2)`: "2", `$.l.index(3)`: "", `$.l.append(1,$.o.*)`: "4,2,9,1,[1,2]",
		`$.l.append($.none)`: "", `concat($.s,'"')`: `"héllo\""`, `$.o~`: `"p","q"`, `$['o','t']~`: `"p","q","u"`, `$.l~`: "", `$.t.keys().length()`: "1",
		`$.o.keys().last()`: `"q"`, `$.t~`: "1", `$.a~b`: "3",
	}
	for filter, want := range filters {
		paths["$.rows[?("+filter+")].id"] = want
	}
	for _, padding := range []int{1, maxFlat} {
		k := moduletest.New(t, Type{})
		k.Do("JSON.SET", "k", "$", `{"padding":`+list("0", padding)+","+fields)
		for path, want := range paths {
			if got := k.Do("JSON.GET", "k", path); got != "["+want+"]" {
				t.Errorf("%s = %s, want [%s]", path, got, want)
			}
		}
	}
}

// A line without a reply must not fail.
func TestCommands(t *testing.T) {
	half, tooBig := `"`+strings.Repeat("a", 60)+`"`, "-"+errMaxSize.redis
	for name, script := range map[string]string{
		"only reads take projections": `
			JSON.MSET a $ {"l":[1,2]} b $ {"l":[]}
			JSON.GET a $.l.length() $.l $~ => {"$.l.length()":[2],"$.l":[[1,2]],"$~":["l"]}
			JSON.MGET a b c $.l.length() => [[2] [0] nil]
			JSON.RESP a $.l.last() => [2]
			JSON.DEL a $.l.last() => -ERR Error occurred on position 4 of the JSONPath
			JSON.DEL a $.l~ => 0`,
		"only a member of a patch deletes": `
			JSON.SET k $ {"a":1,"b":2,"l":[1,2]}
			JSON.MERGE k $.a null
			JSON.MERGE k $.l[0] null
			JSON.MERGE k $ {"b":null}
			JSON.GET k => {"a":null,"l":[null,2]}`,
		"large integers are exact": `
			JSON.SET k $ [9223372036854775807,9223372036854775808,9223372036854775809]
			JSON.ARRINDEX k $ 9223372036854775809 => [2]
			JSON.GET k $[?(@>9223372036854775808)] => [9223372036854775809]
			JSON.NUMINCRBY k $[2] 2 => [9223372036854775811]
			JSON.NUMINCRBY k $[1] -3 => [9223372036854775805]
			JSON.NUMMULTBY k $[2] 2 => [1.8446744073709552e19]`,
		"a refused MSET changes nothing": `
			JSON.SET k $ {"l":[1]}
			JSON.MSET a $ 1 z $ [` + half + `,` + half + `] => ` + tooBig + `
			JSON.MSET a $ 1 k $.x ` + half + ` k $.y ` + half + ` => ` + tooBig + `
			JSON.MSET a $ 1 k $.l [1,2] k $.l[*] ` + half + ` => ` + tooBig + `
			JSON.MGET a k . => [nil {"l":[1]}]
			JSON.MSET k $.x ` + half + ` k $.x ` + half + ` a $ ` + half + ` a $ ` + half + ` => OK`,
	} {
		t.Run(name, func(t *testing.T) {
			k, limits := moduletest.New(t, Type{}), command.DefaultLimits()
			limits.Modules.JSONMaxBytes = 100
			k.Env.SetLimits(limits)
			for line := range strings.Lines(strings.TrimSpace(script)) {
				call, want, checked := strings.Cut(strings.TrimSpace(line), " => ")
				if got := k.Line(call); checked && got != want || !checked && k.Failed {
					t.Errorf("%s = %s, want %s", call, got, want)
				}
			}
		})
	}
}
