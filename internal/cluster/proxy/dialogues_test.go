package proxy_test

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/skeintest"
)

// needsHarness finds the directives of a dialogue that only the test in package types can follow.
var needsHarness = regexp.MustCompile(`(?m)^! (time|replica|stream|block|set|valkey)`)

// notUnsharded are the commands that docs/reference/proxy.md lists as refused in an unsharded database.
var notUnsharded = regexp.MustCompile(`(?i)^(MOVE |SWAPDB |COPY .* DB |FLUSHALL)`)

// The requests of all dialogues get the replies of a single server: alone, in a transaction, and in a script.
func TestDialoguesAtTheProxyPort(t *testing.T) {
	t.Parallel()
	shared, _ := filepath.Glob("../../types/testdata/*.txt")
	ofTypes, _ := filepath.Glob("../../types/*/testdata/*.txt")
	if len(shared) == 0 || len(ofTypes) == 0 {
		t.Fatal("the dialogues are missing")
	}

	single, oneShard, two := skeintest.Server(t), skeintest.Cluster(t, 1, 1), skeintest.Cluster(t, 2, 0)
	two.Unshard(1)
	for i, node := range slices.Concat(oneShard.Nodes(), two.Nodes()) {
		if testing.Short() && i%2 == 0 { // these have the keys themselves
			continue
		}
		for _, path := range slices.Concat(shared, ofTypes) {
			text, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			if needsHarness.Match(text) {
				continue
			}

			for _, form := range []string{"alone", "transaction", "script"} {
				reference, proxied := dial(t, single.Addr()), dial(t, node.ProxyAddr())
				compareDialogue(reference, proxied, string(text), form, i >= 2)
				reference.Close()
				proxied.Close()
			}
		}
	}
}

func compareDialogue(reference, proxied *conn, text, form string, unsharded bool) {
	both := func(commands string) {
		reference.do(commands)
		proxied.do(commands)
	}
	both("FLUSHALL; SELECT 1")

	for line := range strings.SplitSeq(text, "\n") {
		if version, ok := strings.CutPrefix(line, "! proto "); ok {
			both("HELLO " + version)
		}
		mode, request, _ := strings.Cut(line, " ")
		if !strings.HasPrefix(mode, ">") || (unsharded && notUnsharded.MatchString(request)) {
			continue
		}

		want, got := reference.ask(request, form), proxied.ask(request, form)
		if outline(got, mode, request) != outline(want, mode, request) {
			proxied.t.Errorf("%s (%s, unsharded: %v): got %.200q, want %.200q", request, form, unsharded, show(got), show(want))
		}
	}
}

// ask runs the request of a dialogue in one of the three forms.
func (c *conn) ask(request, form string) (last resp.Reply) {
	argv, _ := resp.SplitWords([]byte(request))
	if form == "script" {
		argv = append([][]byte{[]byte("EVAL"), []byte("return redis.pcall(unpack(ARGV))"), []byte("0")}, argv...)
	}
	out, replies := resp.AppendCommand(nil, argv...), 1
	if form == "transaction" {
		out, replies = slices.Concat([]byte("MULTI\r\n"), out, []byte("EXEC\r\n")), 3
	}

	_, err := c.Write(out)
	for ; replies > 0 && err == nil; replies-- {
		last, err = c.in.Next()
	}
	if err != nil {
		c.t.Fatalf("%s: %v", request, err)
	}
	return last
}

var (
	showsTime = regexp.MustCompile(`(?i)^(H?P?TTL|H?P?EXPIRETIME|XINFO|XPENDING|OBJECT IDLETIME|XREADGROUP .*CLAIM) `)
	number    = regexp.MustCompile(`\d+`)
)

// outline returns a reply without what may differ between any two servers: times, and the order of a set.
func outline(r resp.Reply, mode, request string) string {
	if r.Elems == nil && showsTime.MatchString(request) {
		return string(r.Kind) + number.ReplaceAllString(show(r), "0")
	} else if r.Elems == nil {
		return string(r.Kind) + show(r)
	}

	var parts []string
	for _, e := range r.Elems {
		parts = append(parts, outline(e, mode, request))
	}
	if mode == ">~" {
		slices.Sort(parts)
	}
	return string(r.Kind) + "[" + strings.Join(parts, " ") + "]"
}

func TestCommandsOfLibrariesWorkOnSeveralShards(t *testing.T) {
	t.Parallel()
	c := dial(t, skeintest.Cluster(t, 3, 0).Nodes()[0].ProxyAddr())
	for _, row := range [][2]string{
		{"JSON.SET a $ [1]; JSON.SET b $ [2]; JSON.MGET a x b a $[0]", "OK; OK; [[1] nil [2] [1]]"},
		{"TS.CREATE {a}t; TS.CREATE {b}t; TS.MADD {a}t 1 1 c 2 2 {b}t 3 3", "OK; OK; [1 ...TSDB... 3]"},
		{"FT.CREATE books SCHEMA title TEXT", "OK"},
		{`EVAL_RO "return redis.call('FT.INFO', KEYS[1])[2]" 1 books`, "books"},
		{`EVAL_RO "return redis.pcall('FT.INFO', KEYS[1]).err" 1 none`, "...ndex..."},
		{"MULTI; CLIENT SETNAME n; INCR c; CLIENT GETNAME; EXEC", "OK; QUEUED; QUEUED; QUEUED; [OK 1 n]"},
		{"WATCH c; INCR c; MULTI; CLIENT SETNAME m; EXEC; CLIENT GETNAME", "OK; 2; OK; QUEUED; nil; n"},
		{"MULTI; INCR c; CLIENT REPLY OFF", "OK; QUEUED; QUEUED"},
	} {
		c.want(row[0], row[1])
	}

	c.send("EXEC; INCR c; CLIENT REPLY ON") // as in Redis, the array lacks an element, which Redisson fills in this way
	c.hears("[3 OK]")
	c.want("GET c", "4")
}

func TestSortStoresByPatternsOnOneShard(t *testing.T) {
	t.Parallel()
	nodes := skeintest.Cluster(t, 1, 1).Nodes()
	c, replica := dial(t, nodes[1].ProxyAddr()), dial(t, nodes[1].Addr())
	c.want("RPUSH l 1 2; MSET w1 9 w2 8 d1 one d2 two out old; SORT l BY w* GET d* STORE out; WAIT 1 0", "2; OK; 2; 1")
	replica.want("READONLY; LRANGE out 0 -1", "OK; [two one]")
	c.want("SORT none BY w* STORE out; WAIT 1 0", "0; 1")
	replica.want("EXISTS out", "0")
}
