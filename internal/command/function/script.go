package function

import (
	"bytes"
	"crypto/sha1"
	"encoding/hex"
	"maps"
	"slices"
	"strings"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
)

// script is a script that can be called by its digest. saved is set if it came from a file
// or from the primary. Clients load their scripts again, but a log of Redis up to version 6
// may call these by digest later on.
type script struct {
	body  []byte
	saved bool
	eval  bool  // it came only by EVAL, and may be dropped to make room
	code  *code // nil: not compiled yet
}

func digestOf(body []byte) string {
	sum := sha1.Sum(body)
	return hex.EncodeToString(sum[:])
}

// entry returns the stored script with a digest, and adds it if there is none. It keeps body, which
// must not change. The caller holds l.mu; SCRIPT FLUSH may drop the script as soon as that is released.
func (l *Libraries) entry(digest string, body []byte) *script {
	s := l.scripts[digest]
	if s == nil {
		if l.scripts == nil {
			l.scripts = make(map[string]*script)
		}
		s = &script{body: body}
		l.scripts[digest] = s
		l.scripted += int64(len(body))
	}
	return s
}

// addSaved stores a copy of a script from a file. It is compiled when it is first called.
func (l *Libraries) addSaved(body []byte) {
	digest := digestOf(body)
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.entry(digest, bytes.Clone(body))
	s.saved, s.eval = true, false
}

func (l *Libraries) savedScripts() [][]byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	var out [][]byte
	for _, digest := range slices.Sorted(maps.Keys(l.scripts)) {
		if s := l.scripts[digest]; s.saved {
			out = append(out, s.body)
		}
	}
	return out
}

func (l *Libraries) scriptSpec() *command.Spec {
	scripting := []string{"scripting"}
	every := []string{"request_policy:all_nodes", "response_policy:all_succeeded"}
	return &command.Spec{Name: "script", Group: command.Scripting, Since: "2.6.0", Arity: -2, Complexity: "Depends on the subcommand.",
		Summary: "A container for script commands.", Categories: []string{"-scripting"}, Subs: []*command.Spec{
			{Name: "load", Group: command.Scripting, Since: "2.6.0", Arity: 3, Proxy: command.OnAllNodes, Complexity: "O(N) with the length of the script",
				Summary: "Loads a script into the script cache.", Syntax: "script", Flags: command.NoScript | command.Stale, Categories: scripting, Tips: every,
				Run: l.scriptLoad},
			{Name: "exists", Group: command.Scripting, Since: "2.6.0", Arity: -3, Proxy: command.FindsScripts, Complexity: "O(N) with the scripts asked for",
				Summary: "Tells which of the given scripts are in the script cache.", Syntax: "sha1...", Flags: command.NoScript, Categories: scripting,
				Tips: []string{"request_policy:all_shards", "response_policy:agg_logical_and"}, Run: l.scriptExists},
			{Name: "flush", Group: command.Scripting, Since: "2.6.0", Arity: -2, Proxy: command.ClearsAllNodes, Complexity: "O(N) with the scripts",
				Summary: "Deletes all scripts.", Syntax: "[flush-type@6.2.0: ASYNC | SYNC]", Flags: command.NoScript, Categories: scripting, Tips: every, Run: command.Audited(command.AllArgs, l.scriptFlush)},
			{Name: "kill", Group: command.Scripting, Since: "2.6.0", Arity: 2, Proxy: command.OnAnyNode, Complexity: "O(1)",
				Summary: "Stops a running script.", Flags: command.NoScript | command.AllowBusy, Categories: scripting,
				Tips: []string{"request_policy:all_shards", "response_policy:one_succeeded"},
				Run:  func(c *command.Ctx) { l.killed(c, false) }},
			{Name: "show", Group: command.Scripting, Since: "8.0.0", Arity: 3, Proxy: command.OnAnyNode, Complexity: "O(1)", Summary: "Returns the text of a script.", Syntax: "sha1",
				Flags: command.NoScript, Categories: scripting, Run: l.scriptShow},
			{Name: "debug", Group: command.Scripting, Since: "3.2.0", Arity: 3, Proxy: command.NeedsSession, Complexity: "O(1)", Summary: "Runs the next script of EVAL in the debugger.", Syntax: "<mode: YES | SYNC | NO> [engine@9.1.0]",
				Flags: command.NoScript, Categories: scripting, Run: l.scriptDebug},
			{Name: "help", Group: command.Scripting, Since: "5.0.0", Arity: 2, Complexity: "O(1)",
				Summary: "Describes the subcommands.", Flags: command.Session | command.Loading | command.Stale, Categories: scripting, Run: func(c *command.Ctx) {
					c.Help("LOAD <script>",
						"    Load a script into the cache, for EVALSHA.",
						"EXISTS <sha1> [<sha1> ...]",
						"    Tell which of the given scripts are in the cache.",
						"FLUSH [ASYNC|SYNC]",
						"    Delete all scripts.",
						"DEBUG <YES|SYNC|NO>",
						"    Run the next script of EVAL in the debugger; only with SYNC it may write.",
						"KILL",
						"    End the script that has run longest, once it is slow, if it has written nothing.",
						"SHOW <sha1>",
						"    Return the text of a script.")
				}},
		}}
}

func (l *Libraries) scriptExists(c *command.Ctx) {
	l.mu.Lock()
	defer l.mu.Unlock()
	c.Array(len(c.Argv) - 2)
	for _, digest := range c.Argv[2:] {
		n := int64(0)
		if l.scripts[strings.ToLower(string(digest))] != nil {
			n = 1
		}
		c.Int(n)
	}
}

func (l *Libraries) scriptFlush(c *command.Ctx) {
	if args := c.ArgsFrom(2); args.Left() > 1 || args.Left() == 1 && !args.Is("sync") && !args.Is("async") {
		c.Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option")
		return
	}
	l.mu.Lock()
	l.scripts, l.bodies, l.evals, l.scripted, l.compiled = nil, nil, nil, 0, 0
	for i := range l.recent {
		l.recent[i].Store(nil)
		l.recentText[i].Store(nil)
	}
	l.mu.Unlock()
	engine.SessionOf(c).OwnScripts().Flush()
	l.settings[forScripts].Reset()
	c.OK()
}

func (l *Libraries) scriptLoad(c *command.Ctx) {
	body := bytes.Clone(c.Arg(2))
	l.mu.Lock()
	k := l.bodies[string(body)]
	l.mu.Unlock()
	if k == nil {
		k = l.compile(body, digestOf(body))
	}
	if k.err != "" {
		c.Error(k.err)
		return
	}
	l.mu.Lock()
	s := l.entry(k.name, body)
	s.eval = false
	s.saved = s.saved || c.Expire == command.ExpireIgnore // it came from a log or the primary
	l.setCode(s, k)
	l.mu.Unlock()
	engine.SessionOf(c).OwnScripts().Load(k.name, k.program())
	c.BulkString(k.name)
}

func (l *Libraries) scriptShow(c *command.Ctx) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.scripts[strings.ToLower(string(c.Arg(2)))]
	if s == nil {
		c.Error("NOSCRIPT No matching script. Please use EVAL.")
		return
	}
	c.Bulk(s.body)
}
