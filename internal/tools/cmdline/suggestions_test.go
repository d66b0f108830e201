package cmdline

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A command that a message suggests fails on a server with TLS unless it has the user's flags. So in the tools
// that take those flags, a command that connects may be named only in a help text, or through client.Suggest.
func TestSuggestedCommandsCarryTheConnectionFlags(t *testing.T) {
	connects := regexp.MustCompile(`skein (cluster|status|cli|import|restore|ping)\b`)
	excused := []string{
		"read the log of skein cluster fit", // another process, which is not to be run
	}
	files := token.NewFileSet()
	for _, tool := range strings.Fields("balance clusteradmin dashboard dbrule health importer inspect keywriter kube restorer status transfer") {
		paths, _ := filepath.Glob("../" + tool + "/*.go")
		if len(paths) == 0 {
			t.Errorf("there is no package %s", tool)
		}
		for _, path := range slices.DeleteFunc(paths, func(p string) bool { return strings.HasSuffix(p, "_test.go") }) {
			file, err := parser.ParseFile(files, path, nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			ast.Inspect(file, func(n ast.Node) bool {
				switch n := n.(type) {
				case *ast.KeyValueExpr:
					key, ok := n.Key.(*ast.Ident)
					return !ok || !slices.Contains([]string{"Short", "Long", "Example"}, key.Name)
				case *ast.CallExpr:
					f, ok := n.Fun.(*ast.SelectorExpr)
					return !ok || !strings.EqualFold(f.Sel.Name, "suggest")
				case *ast.BasicLit:
					if connects.MatchString(n.Value) && !slices.ContainsFunc(excused, func(s string) bool { return strings.Contains(n.Value, s) }) {
						t.Errorf("%s: use client.Suggest for the command in %s", files.Position(n.Pos()), n.Value)
					}
				}
				return true
			})
		}
	}
}
