package main

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestRules(t *testing.T) {
	for code, want := range map[string]string{
		"if mu.Unlock(); gap {}":         adviceEffect,
		"if n++; n > 1 {}":               adviceEffect,
		"if a {} else if s.n = 1; b {}":  adviceEffect,
		"if err = f(); done {}":          adviceEffect,
		"if n, err = f(); err != nil {}": "",
		"if v, ok := m[k]; ok {}":        "",
		"_ = a || b && c":                adviceParens,
		"_ = a && b || c":                adviceParens,
		"_ = a || (b && c && d)":         "",
	} {
		findings, err := check("a.go", "package a; func f() {"+code+"}")
		got := ""
		for _, f := range findings {
			got += f.advice
		}
		if err != nil || got != want {
			t.Errorf("%s: %q, %v; want %q", code, got, err, want)
		}
	}
}

func TestOnlyAddedLinesAreChecked(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("git is not installed")
	}
	for _, name := range []string{"GIT_DIR", "GIT_WORK_TREE", "GIT_INDEX_FILE"} { // in a hook, they name the real repository
		t.Setenv(name, "")
		os.Unsetenv(name)
	}
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	t.Chdir(t.TempDir())
	do := func(args string) {
		if _, err := git(strings.Fields(args)...); err != nil {
			t.Fatal(err)
		}
	}
	write := func(path, text string) {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	var out strings.Builder
	do("init")
	if err := run(&out, "HEAD"); err != nil || !strings.Contains(out.String(), "NOT CHECKED") {
		t.Errorf("without the base commit: %q, %v", &out, err)
	}

	const old = "package a\nvar old = a || b && c\n"
	write("a.go", old)
	write("gone.go", "package gone\n")
	do("add .")
	do("-c user.name=test -c user.email=test@example.org commit -m base")
	do("mv a.go b.go")
	do("rm gone.go")
	write("b.go", old+"var x = d || e && f\n")
	write("c.go", old)

	out.Reset()
	want := "b.go:3:16: " + adviceParens + "\nc.go:2:18: " + adviceParens + "\n"
	if err := run(&out, "HEAD"); err == nil || out.String() != want {
		t.Errorf("got %q, %v; want %q and an error", &out, err, want)
	}
}
