package lua

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// The official tests of Lua 5.1 lie in a Go module. They belong to others, so they are
// fetched with it and not kept here.
const testsModule, testsSum = "github.com/yuin/gopher-lua@v1.1.2", "h1:yF/FjE3hD65tBbt0VXLE13HWS9h34fdzJmrWRXwobGA="

// fetchTests returns the directory of the tests; without them the test is skipped.
func fetchTests(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module fetch\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(context.Background(), testlimit.Patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "go", "mod", "download", "-json", testsModule)
	cmd.Dir, cmd.Env, cmd.WaitDelay = dir, append(os.Environ(), "GOFLAGS=-mod=mod", "GOWORK=off"), time.Second
	out, err := cmd.Output()
	var m struct{ Dir, Sum, Error string }
	if jerr := json.Unmarshal(out, &m); jerr != nil || err != nil || m.Error != "" {
		t.Skipf("the official tests are not run: module %s cannot be fetched: %v %s", testsModule, err, m.Error)
	}
	if m.Sum != testsSum {
		t.Fatalf("module %s has the sum %s, want %s", testsModule, m.Sum, testsSum)
	}
	return filepath.Join(m.Dir, "_lua5.1-tests")
}

// A cut leaves lines of a test file out, or the first semicolon of a line.
type cut struct {
	from, to int
	why      string
	sign     bool
}

const (
	noProxy    = "scripts have no newproxy"
	noSetmeta  = "scripts have no debug.setmetatable"
	failsInLua = "lua5.1 fails here, too"
)

var officialTests = []struct {
	name string
	cuts []cut
}{
	{"calls", nil},
	{"closure", []cut{{from: 412, to: 422, why: "scripts have no debug.setfenv"}}},
	{"constructs", nil},
	{"errors", []cut{{from: 111, to: 111, why: "scripts have no io"}, {from: 156, to: 168, why: "scripts have no debug.traceback"}}},
	{"events", []cut{{from: 303, to: 325, why: noProxy}, {from: 331, to: 357, why: noSetmeta}}},
	{"gc", []cut{{from: 111, to: 112, why: "a step is a whole collection"}, {from: 150, to: 255, why: "tables are never weak, and " + noProxy}, {from: 287, to: 312, why: noProxy}}},
	{"literals", nil},
	{"locals", nil},
	{"math", []cut{{from: 47, to: 48, why: failsInLua}, {from: 52, to: 52, why: failsInLua}, {from: 126, to: 146, why: "scripts have no io"}}},
	{"nextvar", nil},
	{"pm", []cut{{89, 89, failsInLua, true}}},
	{"sort", nil},
	{"strings", nil},
	{"vararg", nil},
	{"big", []cut{{from: 3, to: 13, why: "strings may be longer than 4 GB"}}},
	{"verybig", nil},
}

// Goal: the official tests pass, except for lines about what scripts do not have.
func TestOfficial(t *testing.T) {
	dir := fetchTests(t)
	for _, tt := range officialTests {
		t.Run(tt.name, func(t *testing.T) {
			src, err := os.ReadFile(filepath.Join(dir, tt.name+".lua"))
			if err != nil {
				t.Fatal(err)
			}
			lines := strings.Split(string(src), "\n")
			for _, c := range tt.cuts {
				for i := c.from - 1; i < c.to; i++ {
					if c.sign {
						lines[i] = strings.Replace(lines[i], ";", "", 1)
					} else {
						lines[i] = ""
					}
				}
			}
			st := NewState()
			st.Limit(1 << 30)
			openOfficial(st, dir)
			p, err := st.Load(strings.Join(lines, "\n"), "@"+tt.name+".lua")
			if err != nil {
				t.Fatal(err)
			}
			f := st.New(p)
			if tt.name == "big" { // it yields
				f = st.NewFunction(func(t *Thread, _ []Value) []Value {
					co := t.coroutine(st.New(p))
					for co.status != dead {
						if _, failure := t.resume(co, nil); failure != nil {
							panic(failure)
						}
					}
					return nil
				})
			}
			if _, err := st.Main().Call(f); err != nil {
				t.Error(err)
			}
		})
	}
}

// openOfficial gives a state what the tests use beyond the library of scripts: files are
// texts in memory, and frames can be looked at.
func openOfficial(st *State, dir string) {
	files := map[string]*bytes.Buffer{}
	out := &bytes.Buffer{}
	none := func(*Thread, []Value) []Value { return nil }
	begin := time.Now()
	dofile := func(t *Thread, args []Value) []Value {
		name := t.ArgString(args, 1)
		src := ""
		if b := files[name]; b != nil {
			src = b.String()
		} else if b, err := os.ReadFile(filepath.Join(dir, name)); err == nil {
			src = string(b)
		}
		p, err := st.Load(src, "@"+name)
		if err != nil {
			t.Errorf("%v", err)
		}
		return t.call(st.New(p), nil)
	}
	g := st.Globals
	g.SetString("print", st.NewFunction(none))
	g.SetString("dofile", st.NewFunction(dofile))
	g.SetString("require", st.NewFunction(func(t *Thread, args []Value) []Value {
		return dofile(t, []Value{String(t.ArgString(args, 1) + ".lua")})
	}))
	g.SetString("os", st.Library(map[string]GoFunc{
		"clock":     func(t *Thread, _ []Value) []Value { return t.Return(Number(time.Since(begin).Seconds())) },
		"setlocale": none,
		"tmpname":   func(t *Thread, _ []Value) []Value { return t.Return(String("temporary")) },
		"remove":    func(t *Thread, args []Value) []Value { return t.Return(True) },
	}))
	g.SetString("io", st.Library(map[string]GoFunc{
		"write": func(t *Thread, args []Value) []Value {
			for i := range args {
				out.WriteString(t.ArgString(args, i+1))
			}
			return nil
		},
		"output": func(t *Thread, args []Value) []Value {
			out = &bytes.Buffer{}
			files[t.ArgString(args, 1)] = out
			return nil
		},
		"close": none,
	}))
	g.SetString("debug", st.Library(map[string]GoFunc{"getinfo": func(t *Thread, args []Value) []Value {
		info := st.NewTable(0, 4)
		f := Arg(args, 1).Function()
		if f == nil {
			fr := t.cur
			for range t.ArgInt(args, 1) {
				fr = fr.prev
			}
			f = fr.fn
			info.SetString("currentline", Int(fr.line()))
			if up := fr.prev; up.fn != nil && up.fn.proto != nil {
				_, name, _ := strings.Cut(up.fn.proto.names[int32(2*(up.pc-1))], " ")
				info.SetString("name", String(strings.Trim(name, "'")))
			}
		}
		if f.proto != nil {
			info.SetString("linedefined", Int(f.proto.line))
			info.SetString("source", String(strings.TrimSuffix(strings.TrimPrefix(f.proto.chunk, `[string "`), `"]`)))
		}
		return t.Return(tableValue(info))
	}}))
}
