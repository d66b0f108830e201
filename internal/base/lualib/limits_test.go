package lualib

import (
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/lua"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

func call(src string, args ...string) error {
	st := lua.NewState()
	Open(st)
	st.Limit(32 << 20)
	timer := time.AfterFunc(2*time.Minute, func() { st.Stop(&lua.Error{Value: lua.String("stopped"), Final: true}) })
	defer timer.Stop()
	p, err := st.Load(src, "=x")
	if err != nil {
		return err
	}
	values := make([]lua.Value, len(args))
	for i := range args {
		values[i] = lua.String(args[i])
	}
	_, err = st.Main().Call(st.New(p), values...)
	return err
}

// Goal: what the libraries write and read counts as memory of the script.
func TestLimit(t *testing.T) {
	double := "local t = {'some text'} for i = 1, 40 do t = {t, t} end "
	for name, src := range map[string]string{
		"cjson.encode":    double + "return cjson.encode(t)",
		"cmsgpack.pack":   "local t = {string.rep('x', 1e4)} for i = 1, 14 do t = {t, t, t, t} end return cmsgpack.pack(t)",
		"cjson.decode":    "local s = '[' .. string.rep('{\"a\":[]},', 2e6) return cjson.decode(s)",
		"cmsgpack.unpack": "local s = '\\221\\0\\16\\0\\0' .. string.rep('\\145\\1', 2^20) return cmsgpack.unpack(s)",
		"struct.pack":     "local s = string.rep('x', 1e6) return struct.pack(string.rep('s', 1000), unpack((function() local t = {} for i = 1, 1000 do t[i] = s end return t end)()))",
	} {
		t.Run(name, func(t *testing.T) {
			if err := call(src); err == nil || !strings.Contains(err.Error(), "not enough memory") {
				t.Errorf("it ends with %v", err)
			}
		})
	}
}

func fuzz(f *testing.F, src string, seeds ...string) {
	for _, s := range seeds {
		f.Add(s)
	}
	f.Fuzz(func(t *testing.T, s string) {
		begin := testlimit.CPUTime()
		if e, ok := call(src, s).(*lua.Error); ok && e.Internal {
			t.Fatal(e)
		}
		if d := testlimit.CPUTime() - begin; d > 9*time.Second {
			t.Fatalf("it takes %v", d)
		}
	})
}

// Goal of these: no input makes the libraries panic, hang or take all memory.
func FuzzJSON(f *testing.F) {
	fuzz(f, "return cjson.encode(cjson.decode((...)))", `{"a":[1,2.5e3,null,true,"\u00e4\ud834\udd1e"]}`, "[[[", "0x1p-3", `"\`, "nan(1)")
}

func FuzzMsgpack(f *testing.F) {
	fuzz(f, "return cmsgpack.pack(cmsgpack.unpack((...)))", "\x93\x01\xa1a\xc0", "\xdd\xff\xff\xff\xff", "\x81\xa1a\xcb\x00\x00\x00\x00\x00\x00\x00\x00")
}

func FuzzStruct(f *testing.F) {
	fuzz(f, "local s = ... local format, data = string.sub(s, 1, 8), string.sub(s, 9) pcall(struct.size, format) pcall(struct.pack, format, 1, 2, 3) return struct.unpack(format, data)",
		">!4Bis  \x01\x00\x00\x00\x00\x00\x00\x05abc\x00", "!i16c0x!\x01\x02", "c999999999999")
}
