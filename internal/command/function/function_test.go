package function

import (
	"fmt"
	"strings"
	"testing"
)

// The first line is understood, and refused, as redis-server 7.0.15 does.
func TestParse(t *testing.T) {
	for _, tt := range []struct{ source, want string }{
		{"return 1", "Missing library metadata"},
		{"#!lua", "Invalid library metadata"},
		{"#!lua\nx", "Library name was not given"},
		{"#!lua name=a-b\nx", "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"},
		{"#!lua nAme=\xa3\xa3\xa3\nx", "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"},
		{"#!lua name=\nx", "Library names can only contain letters, numbers, or underscores(_) and must be at least one character long"},
		{"#!lua name=a foo=b\nx", "Invalid metadata value given: foo=b"},
		{"#!lua name=a name=b\nx", "Invalid metadata value, name argument was given multiple times"},
		{"#!lua name=\"q\"\n", "lua q"},
		{"#!LUA  NAME=Abc_1 \nx", "LUA Abc_1"},
		{"#!js name=a\n", "js a"},
		{"#! name=a\n", " a"},
	} {
		lib, err := parse([]byte(tt.source))
		got := fmt.Sprint(err)
		if err == nil {
			got = lib.Engine + " " + lib.Name
		}
		if got != tt.want {
			t.Errorf("parse(%q) = %q, want %q", tt.source, got, tt.want)
		}
	}
}

// A load of several libraries is whole or has no effect.
func TestAdd(t *testing.T) {
	var l Libraries
	lib := func(name string) *Library { return &Library{Name: name} }
	if _, err := l.Load([]byte("#!lua name=b\nredis.register_function('f', function() end)"), false); err != nil {
		t.Fatal(err)
	}
	for _, tt := range []struct {
		libs    []*Library
		replace bool
		err     bool
		want    string
	}{
		{[]*Library{lib("a"), lib("b")}, false, true, "b"},
		{[]*Library{lib("a"), lib("a")}, true, true, "b"},
		{[]*Library{lib("a"), lib("b")}, true, false, "a b"},
		{nil, false, false, "a b"},
	} {
		err := l.add(tt.libs, tt.replace)
		var got []string
		for _, x := range l.All() {
			got = append(got, x.Name)
		}
		if (err != nil) != tt.err || strings.Join(got, " ") != tt.want {
			t.Errorf("add: %v, then %q, want %q", err, got, tt.want)
		}
	}
	if l.remove("c") == nil || l.remove("a") != nil || len(l.Sources()) != 1 {
		t.Error("remove")
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte("#!lua name=a\nredis.register_function{function_name='f', flags={'x'}, description=[=[d]=]} --[[ x"))
	f.Add([]byte("#!lua name=a\nredis.register_function('f\\"))
	f.Fuzz(func(t *testing.T, source []byte) {
		if lib, err := parse(source); err == nil && (string(lib.Source) != string(source) || !validName(lib.Name)) {
			t.Fatalf("%q: %+v", source, lib)
		}
	})
}
