package function

import (
	"bytes"
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/lua"
	"github.com/skeindb/skein/internal/base/resp"
)

const ordersHelp = `Debugger commands; the first letter is enough:
step, next             run this line
continue               run up to a breakpoint
break [line ...]       show breakpoints, or set them; -line removes one, 0 all
list [line [around]]   show a part of the script
whole                  show the whole script
print [name]           show local variables, KEYS or ARGV
trace                  show the call stack
eval code              run Lua, which does not see the local variables
redis command ...      run a command
maxlen [bytes]         how much of a value is shown; 0: all
abort                  end the script
In a script, redis.breakpoint() stops at the next line and redis.debug(...) shows values.`

// obey carries out an order where the script has stopped, with these local variables.
func (d *debugger) obey(t *lua.Thread, names []string, values []lua.Value) {
	word, args := strings.ToLower(d.order[0]), d.order[1:]
	is := func(name string) bool { return word == name || word == name[:1] }
	number := func(i int) (n int) {
		if i < len(args) {
			n, _ = strconv.Atoi(args[i])
		}
		return min(max(n, 0), maxShown)
	}
	switch {
	case is("help"):
		for line := range strings.SplitSeq(ordersHelp, "\n") {
			d.say("%s", line)
		}
	case is("step"), is("next"), is("continue"):
		d.stopped, d.stepping = false, !is("continue")
	case is("abort"):
		abort(t)
	case is("break"):
		d.setBreaks(args)
	case is("list"):
		d.list(cmp.Or(number(0), d.line), cmp.Or(number(1), 5))
	case is("whole"):
		d.list(1, len(d.source))
	case is("print"):
		d.print(args, names, values)
	case is("trace"):
		how := "In"
		t.Trace(func(first, line int) {
			if first == 0 {
				d.say("%s top level:", how)
			} else {
				d.say("%s the function of line %d:", how, first)
			}
			d.list(line, 0)
			how = "From"
		})
	case is("eval") && len(args) > 0:
		d.eval(t, strings.Join(args, " "))
	case (is("redis") || is("valkey") || word == "server") && len(args) > 0:
		var argv [][]byte
		for _, a := range args {
			argv = append(argv, []byte(a))
		}
		d.called(argv, d.r.script.Call(argv))
	case is("maxlen"):
		if len(args) > 0 {
			d.maxLen = number(0)
		}
		d.say("<value> replies are truncated at %d bytes.", d.room())
	case d.l.Env != nil && d.l.Env.Valkey:
		d.say("<error> Unknown debugger command or wrong number of arguments.")
	default:
		d.say("<error> Unknown Redis Lua debugger command or wrong number of arguments.")
	}
}

// list shows a line of the script with some around it.
func (d *debugger) list(line, around int) {
	for i := max(line-around, 1); i <= min(line+around, len(d.source)); i++ {
		here, stop := "  ", " "
		if i == d.line {
			here = "->"
		}
		if d.breaks[i] {
			stop = "#"
		}
		d.say("%s%s%-3d %s", here, stop, i, d.source[i-1])
	}
}

func (d *debugger) setBreaks(args []string) {
	if len(args) == 0 {
		d.say("%d breakpoints set:", len(d.breaks))
		for _, line := range slices.Sorted(maps.Keys(d.breaks)) {
			d.list(line, 0)
		}
	}
	for _, a := range args {
		switch line, err := strconv.Atoi(a); {
		case err != nil, line > len(d.source):
			d.say("Wrong line number.")
		case line > 0:
			d.breaks[line] = true
			d.list(line, 1)
		case line == 0:
			clear(d.breaks)
			d.say("All breakpoints removed.")
		case d.breaks[-line]:
			delete(d.breaks, -line)
			d.say("Breakpoint removed.")
		default:
			d.say("No breakpoint in the specified line.")
		}
	}
}

func (d *debugger) print(args, names []string, values []lua.Value) {
	switch {
	case len(args) == 0 && len(names) == 0:
		d.say("No local variables in the current context.")
	case len(args) == 0:
		for i, name := range names {
			d.say("<value> %s = %s", name, d.show(values[i]))
		}
	case slices.Contains(names, args[0]):
		d.say("<value> %s", d.show(values[slices.Index(names, args[0])]))
	case args[0] == "KEYS", args[0] == "ARGV":
		d.say("<value> %s", d.show(d.r.st.Globals.GetString(args[0])))
	default:
		d.say("No such variable.")
	}
}

// eval runs an expression, or else statements.
func (d *debugger) eval(t *lua.Thread, src string) {
	st := t.State()
	p, err := st.Load("return "+src, "@ldb_eval")
	if err != nil {
		p, err = st.Load(src, "@ldb_eval")
	}
	if err != nil {
		d.say("<error> %v", err)
	} else if results, failure := t.Protect(st.New(p), nil, lua.Nil); failure != nil {
		d.say("<error> %s", d.show(failure.Value))
	} else {
		d.say("<retval> %s", d.show(lua.Arg(results, 1)))
	}
}

// called shows a command and its reply.
func (d *debugger) called(argv [][]byte, out []byte) {
	d.say("<redis> %s", d.cut(bytes.Join(argv, []byte(" "))))
	if r, err := resp.NewReader(bytes.NewReader(out)).Next(); err == nil {
		d.say("<reply> %s", d.cut(appendReply(nil, r)))
	}
}

func appendReply(dst []byte, r resp.Reply) []byte {
	switch {
	case r.Null:
		return append(dst, "NULL"...)
	case r.Kind == resp.Bulk, r.Kind == resp.Verbatim:
		return strconv.AppendQuote(dst, string(r.Str))
	case r.Kind == '+', r.Kind == '-':
		return strconv.AppendQuote(dst, string(rune(r.Kind))+r.Text())
	case r.Kind == resp.Array, r.Kind == resp.Set, r.Kind == resp.Map:
		dst = append(dst, '[')
		for i, e := range r.Elems {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = appendReply(dst, e)
		}
		return append(dst, ']')
	}
	return append(dst, r.Text()...)
}

func (d *debugger) room() int { return cmp.Or(d.maxLen, maxShown) }

func (d *debugger) cut(b []byte) string {
	if len(b) > d.room() {
		return string(b[:d.room()]) + " ..."
	}
	return string(b)
}

// show returns values as Lua would write them.
func (d *debugger) show(values ...lua.Value) string {
	var b []byte
	for i, v := range values {
		if i > 0 {
			b = append(b, ", "...)
		}
		b = d.appendValue(b, v, 0)
	}
	return d.cut(b)
}

// shownDepth is how deep tables are shown. They may contain themselves.
const shownDepth = 10

func (d *debugger) appendValue(dst []byte, v lua.Value, depth int) []byte {
	if len(dst) > d.room() {
		return dst
	}
	if s, ok := v.Str(); ok {
		return strconv.AppendQuote(dst, s[:min(len(s), d.room())])
	}
	if n, ok := v.Number(); ok {
		return append(dst, lua.FormatNumber(n, 14)...)
	}
	if b, ok := v.Bool(); ok {
		return strconv.AppendBool(dst, b)
	}
	if v.Table() == nil || depth == shownDepth {
		return append(dst, v.TypeName()...)
	}
	dst = append(dst, '{')
	n, listed := 0, true
	each(v.Table(), func(k, v lua.Value) {
		if n++; n > 1 {
			dst = append(dst, "; "...)
		}
		i, _ := k.Number()
		if listed = listed && i == float64(n); !listed {
			dst = append(d.appendValue(append(dst, '['), k, depth+1), "]="...)
		}
		dst = d.appendValue(dst, v, depth+1)
	})
	return append(dst, '}')
}
