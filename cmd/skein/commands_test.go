package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/skeindb/skein/internal/tools/cmdline"
)

func execute(root *cobra.Command, args ...string) (code int, stdout, stderr string) {
	var out, errOut strings.Builder
	root.SetOut(&out)
	root.SetErr(&errOut)
	return cmdline.Run(root, args), out.String(), errOut.String()
}

func walk(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, sub := range cmd.Commands() {
		walk(sub, visit)
	}
}

func TestEveryCommandHasHelp(t *testing.T) {
	t.Setenv("REDISCLI_AUTH", "hunter2")
	t.Setenv("ORIGIN_AUTH", "hunter2")
	walk(rootCommand(), func(cmd *cobra.Command) {
		path := strings.Fields(cmd.CommandPath())[1:]
		ways := [][]string{append([]string{"help"}, path...)}
		if !cmd.DisableFlagParsing {
			ways = append(ways, strings.Fields(strings.Join(path, " ")+" --help"))
		}
		for _, args := range ways {
			code, out, _ := execute(rootCommand(), args...)
			if code != 0 || !strings.Contains(out, "Usage:") || !strings.Contains(out, "Examples:") || strings.Contains(out, "hunter2") {
				t.Errorf("skein %q: exit code %d, want 0 and help with examples and without passwords:\n%s", args, code, out)
			}
			_, usage, _ := strings.Cut(out, "Usage:\n")
			if usage, _, _ = strings.Cut(usage, "\n\n"); strings.Contains(usage, "\n") || strings.Contains(out, "true|false") {
				t.Errorf("skein %q: want one usage line, and switches without a value:\n%s", args, out)
			}
		}
	})
}

func TestManPagesAndCompletionsHaveEveryFlag(t *testing.T) {
	dir := t.TempDir()
	if code, _, stderr := execute(rootCommand(), "man", dir); code != 0 {
		t.Fatal(stderr)
	}
	walk(rootCommand(), func(cmd *cobra.Command) {
		if cmd.Hidden {
			return
		}
		path := strings.Fields(cmd.CommandPath())
		page, err := os.ReadFile(filepath.Join(dir, strings.Join(path, "-")+".1"))
		if err != nil {
			t.Fatal(err)
		}
		_, offered, _ := execute(rootCommand(), append(append([]string{cobra.ShellCompRequestCmd}, path[1:]...), "--")...)
		cmd.InheritedFlags() // adds them to Flags
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			inPage := strings.Contains(string(page), strings.ReplaceAll("--"+f.Name, "-", `\-`)+`\fR`)
			if completed := strings.Contains(offered, "--"+f.Name+"\t"); inPage == f.Hidden || completed == f.Hidden {
				t.Errorf("%s --%s: hidden %v, in the manual page %v, completed %v", cmd.CommandPath(), f.Name, f.Hidden, inPage, completed)
			}
		})
	})
}

func TestFlagsAndArgumentsMix(t *testing.T) {
	for _, tt := range []struct{ line, flags, args string }{
		{"status --json --events 3 :1 --watch", "json=true events=3 watch=true", ":1"},
		{"status -a --json --watch=false", "pass=--json json=false watch=false", ""},
		{"ping :1 --ready -a=x=y", "ready=true pass=x=y", ":1"},
		{"cluster create :1 --replicas 1 :2 --yes", "replicas=1 yes=true", ":1 :2"},
		{"cluster -a create --yes create :1", "pass=create yes=true", ":1"},
		{"cluster add --replica-of=auto :1 :2 -a --", "replica-of=auto pass=--", ":1 :2"},
		{"cluster call -a x :1 lrange k 0 -1", "pass=x", ":1 lrange k 0 -1"},
		{"cluster check --yes --replicas 1 --shrink --from a --to b --replica-of c :1", "yes=true", ":1"},
		{"up --replicas=0 --dir d -- --port 1 -dir", "replicas=0 dir=d", "--port 1 -dir"},
		{"cli -h a -p 1 -n 2 -3 -c --raw lrange k 0 -1 --raw --help", "host=a port=1 db=2 resp3=true raw=true", "lrange k 0 -1 --raw --help"},
		{"cli -- -x", "", "-x"},
		{"check-aof --truncate-to-timestamp 5 f", "truncate-to-timestamp=5", "f"},
	} {
		root, ran := rootCommand(), false
		walk(root, func(cmd *cobra.Command) {
			cmd.RunE = func(cmd *cobra.Command, args []string) error {
				ran = true
				if got := strings.Join(args, " "); got != tt.args {
					t.Errorf("skein %s: arguments %q, want %q", tt.line, got, tt.args)
				}
				for pair := range strings.FieldsSeq(tt.flags) {
					name, want, _ := strings.Cut(pair, "=")
					if got := cmd.Flag(name).Value.String(); got != want {
						t.Errorf("skein %s: --%s is %q, want %q", tt.line, name, got, want)
					}
				}
				return nil
			}
		})
		if _, _, stderr := execute(root, strings.Fields(tt.line)...); !ran {
			t.Errorf("skein %s: %s", tt.line, stderr)
		}
	}
}

func TestExitCodes(t *testing.T) {
	for _, tt := range []struct {
		line string
		code int
		want string
	}{
		{"", 1, "Usage:"},
		{"-h", 0, "Usage:"},
		{"-v", 0, "\nSkein "},
		{"--version", 0, "\nSkein "},
		{"stats", 1, `no command "stats"; did you mean "status"?`},
		{"cluster", 1, "Usage:"},
		{"cluster frob", 1, `no command "frob"`},
		{"cluster add :1", 1, "skein cluster add: too few arguments"},
		{"status --nope", 3, "unknown flag: --nope"},
		{"status --cacert x", 3, "--tls"},
		{"ping a b", 1, `unexpected argument "b"`},
		{"up --primaries x", 1, "--primaries"},
		{"up word", 1, `skein up: unexpected argument "word"`},
		{"sim --nope", 2, "--nope"},
		{"sim more", 2, `argument "more"`},
		{"sim -h", 0, "partition  two groups"},
	} {
		code, stdout, stderr := execute(rootCommand(), strings.Fields(tt.line)...)
		if code != tt.code || !strings.Contains(stdout+stderr, tt.want) {
			t.Errorf("skein %s: exit code %d, want %d and %q:\n%s%s", tt.line, code, tt.code, tt.want, stdout, stderr)
		}
	}
}

// A module that imports Skein gets at least these versions, so tests and linters must not add to them.
func TestModuleRequiresOnlyWhatTheBinaryLinks(t *testing.T) {
	list := exec.Command("go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", ".")
	linked, err := list.Output()
	if err != nil {
		t.Fatal(err)
	}
	mod, err := os.ReadFile("../../go.mod")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile(`(?m)^(?:require |\t)(\S+) v`).FindAllStringSubmatch(string(mod), -1) {
		const cobraOnWindows = "github.com/inconshreveable/mousetrap"
		if m[1] != cobraOnWindows && !slices.Contains(strings.Fields(string(linked)), m[1]) {
			t.Errorf("go.mod requires %s, which the binary does not link: move the test that needs it to the module test/", m[1])
		}
	}
}

// Programs that embed a server or use skeintest do not link the libraries of the command line.
func TestLibrariesDoNotImportCobra(t *testing.T) {
	out, err := exec.Command("go", "list", "-deps", "../..", "../../skeintest").Output()
	if err != nil {
		t.Fatal(err)
	}
	for pkg := range strings.FieldsSeq(string(out)) {
		serverNeeds := pkg == "github.com/zeebo/xxh3" || strings.HasPrefix(pkg, "github.com/blevesearch/snowballstem") ||
			strings.HasPrefix(pkg, "github.com/klauspost/compress") || strings.HasPrefix(pkg, "github.com/pierrec/lz4/")
		if strings.HasPrefix(pkg, "github.com/") && !strings.HasPrefix(pkg, "github.com/skeindb/") && !serverNeeds {
			t.Errorf("package skein or skeintest imports %s", pkg)
		}
	}
}
