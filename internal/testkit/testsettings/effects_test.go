package testsettings

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
)

// A declaration that names more directives than this is a list, such as a test that sets and gets each of them.
const mostInOneTest = 20

// Each directive with an effect is either drawn by the random tests, or named by a test of its own. That the test
// shows the effect is for its author to prove.
func TestEveryDirectiveHasATest(t *testing.T) {
	c := config.New()
	tested := map[string]bool{}
	for _, d := range All() {
		tested[d.Name] = true
	}
	for _, path := range testsOfBehaviour(t) {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			if names := directivesIn(c, decl); len(names) <= mostInOneTest {
				for name := range names {
					tested[name] = true
				}
			}
		}
	}

	for _, d := range c.Directives() {
		if !d.Has(config.NoEffect) && !tested[d.Name] {
			t.Errorf("no test sets %s. Add one to test/effects that shows what differs between two of its values.", d.Name)
		}
	}
}

// testsOfBehaviour returns the test files of all modules, except those that only handle settings or measure speed.
func testsOfBehaviour(t *testing.T) (paths []string) {
	const root = "../../.."
	skipped := []string{"internal/base/config", "internal/testkit/testsettings", "test/bench"}
	for _, top := range []string{"internal", "test"} {
		err := filepath.WalkDir(filepath.Join(root, top), func(path string, e fs.DirEntry, err error) error {
			switch {
			case err != nil:
				return err
			case e.Name() == "node_modules" || slices.Contains(skipped, strings.TrimPrefix(path, root+"/")):
				return fs.SkipDir
			case strings.HasSuffix(path, "_test.go"):
				paths = append(paths, path)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	return paths
}

var word = regexp.MustCompile(`[a-z][-\w.]*\w`)

// directivesIn returns the directives that the strings of a declaration name. Comments do not count.
func directivesIn(c *config.Config, decl ast.Decl) map[string]bool {
	names := map[string]bool{}
	for n := range ast.Preorder(decl) {
		if literal, ok := n.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			for _, name := range word.FindAllString(literal.Value, -1) {
				if d := c.Directive(name); d != nil {
					names[d.Name] = true
				}
			}
		}
	}
	return names
}
