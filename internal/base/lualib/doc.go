// Package lualib has the libraries that Redis adds to those of Lua: cjson, cmsgpack,
// struct and bit. Their arguments, results and errors are those of the libraries in
// redis-server.
package lualib

import "github.com/skeindb/skein/internal/base/lua"

// Open adds the libraries to the globals of a state, and returns their settings.
func Open(st *lua.State) *Local {
	l := &Local{json: *newJSON()}
	st.Globals.SetString("cjson", openJSON(st, &l.json))
	for name, open := range map[string]func(*lua.State) lua.Value{"cmsgpack": openMsgpack, "struct": openStruct, "bit": openBit} {
		st.Globals.SetString(name, open(st))
	}
	return l
}
