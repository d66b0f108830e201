package lua

import (
	"os"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// limited runs f in a state that is stopped after a second and has little memory. A fault
// of this package fails the test.
func limited(t *testing.T, f func(st *State) error) {
	st := NewState()
	st.Limit(16 << 20)
	why := &Error{Value: String("stopped"), Final: true}
	timer := time.AfterFunc(time.Second, func() { st.Stop(why) })
	defer timer.Stop()
	begin := testlimit.CPUTime()
	err := f(st)
	if e, ok := err.(*Error); ok && e.Internal {
		t.Fatal(e)
	}
	if d := testlimit.CPUTime() - begin; d > 20*time.Second {
		t.Fatalf("%v until it stopped", d)
	}
}

// Goal: no text makes the compiler or what it makes panic, hang or take all memory.
func FuzzLoad(f *testing.F) {
	for _, name := range []string{"errors", "language", "order"} {
		src, err := os.ReadFile("testdata/" + name + ".lua")
		if err != nil {
			f.Fatal(err)
		}
		f.Add(string(src))
	}
	for i := range 20 {
		f.Add(program(uint64(i)))
	}
	f.Fuzz(func(t *testing.T, src string) {
		limited(t, func(st *State) error {
			p, err := st.Load(src, "=x")
			if err != nil {
				return err
			}
			_, err = st.Main().Call(st.New(p))
			return err
		})
	})
}

// Goal: no pattern, text or replacement makes the functions of strings panic, hang or take
// all memory.
func FuzzPattern(f *testing.F) {
	for _, s := range [][3]string{{"hello world", "(%w+) (.-)$", "%2%1"}, {"(a(b)c)", "%b()%f[%a]", "%0"}, {"aaa", "[^%]a-]*()%1", "%"}, {"x", "[]]", ""}, {"key = 1", "^%s*(%S+)%s*=%s*(%S+)", "%5"}} {
		f.Add(s[0], s[1], s[2])
	}
	f.Fuzz(func(t *testing.T, s, pattern, repl string) {
		limited(t, func(st *State) error {
			for _, call := range []string{"find", "match", "gsub", "format"} {
				fn := st.Globals.GetString("string").Table().GetString(call)
				args := []Value{String(s), String(pattern), String(repl)}
				if call != "gsub" {
					args = args[:2]
				}
				if _, err := st.Main().Call(fn, args...); err != nil && err.(*Error).Internal {
					return err
				}
			}
			return nil
		})
	})
}
