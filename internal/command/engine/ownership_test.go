package engine

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

// eachSource parses the files of this package and of some others, except the tests.
func eachSource(t *testing.T, visit func(name string, file *ast.File), others ...string) {
	var names []string
	for _, dir := range append(others, ".") {
		more, _ := filepath.Glob(filepath.Join(dir, "*.go"))
		names = append(names, more...)
	}
	for _, name := range names {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		visit(name, file)
	}
}

func TestOnlyItsOwnFileChangesAPartOfASession(t *testing.T) {
	field := regexp.MustCompile(`\.(replies|pending|meter)\.\w+$`)
	eachSource(t, func(name string, file *ast.File) {
		check := func(target ast.Expr) {
			if m := field.FindStringSubmatch(types.ExprString(target)); m != nil && name != m[1]+".go" {
				t.Errorf("%s changes %s; add a method to %s.go", name, types.ExprString(target), m[1])
			}
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.AssignStmt:
				for _, target := range n.Lhs {
					check(target)
				}
			case *ast.IncDecStmt:
				check(n.X)
			}
			return true
		})
	})
}

func TestOnlyTheTableComparesKinds(t *testing.T) {
	eachSource(t, func(name string, file *ast.File) {
		ast.Inspect(file, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok && name != "kind.go" && strings.HasSuffix(types.ExprString(call.Fun), ".kind.Load") {
				t.Errorf("%s reads a session's kind; add a column to kindRules", name)
			}
			return true
		})
	})
}

func TestNoPartHasAFieldForItsSession(t *testing.T) {
	for _, part := range []reflect.Type{reflect.TypeFor[executor](), reflect.TypeFor[Client](), reflect.TypeFor[replies](), reflect.TypeFor[pending](), reflect.TypeFor[meter]()} {
		for f := range part.Fields() {
			if f.Type == reflect.TypeFor[*Session]() || f.Type == reflect.TypeFor[*executor]() {
				t.Errorf("%s.%s points to the whole", part.Name(), f.Name)
			}
		}
	}
}
