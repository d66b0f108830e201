package internal

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A directive that is not marked NoEffect must reach code that acts on it. The test type-checks the
// server and follows each setting from its field in config.Config through the struct fields that it is
// copied to. A value that is only stored, or only reported in INFO or the log, has no effect.
func TestDirectivesHaveAnEffect(t *testing.T) {
	p := loadProgram(t)
	fields := p.packages[module+"internal/base/config"].Scope().Lookup("Config").Type().Underlying().(*types.Struct)
	acts := func(name string) bool {
		for f := range fields.Fields() {
			if f.Name() == name {
				return p.actsOn(f, map[*types.Var]bool{})
			}
		}
		t.Fatalf("config.Config has no field %s", name)
		return false
	}

	// The method must tell the two cases apart.
	for field, want := range map[string]bool{"MaxMemory": true, "ReplTimeout": true, "Hz": false, "SocketMarkID": false} {
		if got := acts(field); got != want {
			t.Errorf("the analysis says that %s has an effect: %v, want %v", field, got, want)
		}
	}

	checked := 0
	ast.Inspect(p.table, func(n ast.Node) bool {
		entry, ok := n.(*ast.CallExpr)
		if !ok || types.ExprString(entry.Fun) != "d" || strings.Contains(types.ExprString(entry.Args[2]), "noEffect") {
			return true
		}
		name, _ := strconv.Unquote(entry.Args[0].(*ast.BasicLit).Value)
		if name == "replica-announced" {
			return true // Sentinel reads it in INFO, and acts on it
		}
		for n := range ast.Preorder(entry.Args[1]) {
			if u, ok := n.(*ast.UnaryExpr); ok && u.Op == token.AND {
				if checked++; !acts(u.X.(*ast.SelectorExpr).Sel.Name) {
					t.Errorf("%s is not marked NoEffect, but no code acts on its value", name)
				}
			}
		}
		return true
	})
	if checked < 150 {
		t.Errorf("found only %d directives with an effect in the table", checked)
	}
}

// statsPackage is the package whose functions report their arguments in INFO and /metrics.
const statsPackage = module + "internal/base/stats"

// program is the type-checked source of the server. Other modules and most of the standard library are
// left out, so expressions of their types are unknown.
type program struct {
	t        *testing.T
	fset     *token.FileSet
	info     types.Info
	packages map[string]*types.Package
	table    *ast.File
	reads    map[*types.Var][][]ast.Node // of each field: the selector, then the nodes around it
}

func loadProgram(t *testing.T) *program {
	p := &program{t: t, fset: token.NewFileSet(), packages: map[string]*types.Package{}, reads: map[*types.Var][][]ast.Node{},
		info: types.Info{Uses: map[*ast.Ident]types.Object{}, Types: map[ast.Expr]types.TypeAndValue{}}}
	p.Import(module + "internal/server")
	return p
}

// Import implements types.Importer.
func (p *program) Import(path string) (*types.Package, error) {
	dir, own := strings.CutPrefix(path, module+"internal/")
	if path == "sync/atomic" { // settings pass through atomic.Pointer
		f, _ := parser.ParseFile(p.fset, "atomic.go", "package atomic; type Pointer[T any] interface{ Load() *T; Store(*T) }", 0)
		return new(types.Config).Check(path, p.fset, []*ast.File{f}, nil)
	} else if !own {
		return nil, fs.ErrNotExist
	}
	if pkg := p.packages[path]; pkg != nil {
		return pkg, nil
	}
	linux := build.Default
	linux.GOOS = "linux"
	found, err := linux.ImportDir(dir, 0)
	if err != nil {
		p.t.Fatal(err)
	}
	var files []*ast.File
	for _, name := range found.GoFiles {
		f, err := parser.ParseFile(p.fset, filepath.Join(dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			p.t.Fatal(err)
		}
		if files = append(files, f); dir == "base/config" && name == "table.go" {
			p.table = f
		}
	}
	p.packages[path], _ = (&types.Config{Importer: p, Error: func(error) {}}).Check(path, p.fset, files, &p.info)
	for _, f := range files {
		if f != p.table {
			p.noteReads(f)
		}
	}
	return p.packages[path], nil
}

func (p *program) noteReads(f *ast.File) {
	ast.PreorderStack(f, nil, func(n ast.Node, stack []ast.Node) bool {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			if field := p.field(sel); field != nil {
				around := append(slices.Clone(stack), n)
				slices.Reverse(around)
				p.reads[field] = append(p.reads[field], around)
			}
		}
		return true
	})
}

// field returns the struct field that an expression names, or nil.
func (p *program) field(e ast.Expr) *types.Var {
	if sel, ok := e.(*ast.SelectorExpr); ok {
		e = sel.Sel
	}
	if id, ok := e.(*ast.Ident); ok {
		if v, ok := p.info.Uses[id].(*types.Var); ok && v.IsField() {
			return v
		}
	}
	return nil
}

// actsOn reports whether some code does more with a field's value than to copy or report it.
func (p *program) actsOn(field *types.Var, seen map[*types.Var]bool) bool {
	if seen[field] {
		return false
	}
	seen[field] = true
	return slices.ContainsFunc(p.reads[field], func(around []ast.Node) bool {
		next, acts := p.follow(around)
		return acts || next != nil && p.actsOn(next, seen)
	})
}

// follow finds where the value of around[0] goes: into another field, nowhere, or to code that acts.
func (p *program) follow(around []ast.Node) (next *types.Var, acts bool) {
	for i, n := range around[1:] {
		inner := around[i]
		switch n := n.(type) {
		case *ast.SelectorExpr, *ast.ParenExpr, *ast.BinaryExpr, *ast.UnaryExpr, *ast.StarExpr: // x.Get, x*2
		case *ast.CallExpr:
			if inner != n.Fun && !p.converts(n) {
				return nil, !p.reports(n)
			}
		case *ast.KeyValueExpr:
			next = p.field(n.Key)
			return next, next == nil
		case *ast.AssignStmt:
			at := slices.Index(n.Rhs, inner.(ast.Expr))
			if at < 0 {
				return nil, false // the field is written
			}
			next = p.field(n.Lhs[at])
			return next, next == nil
		default:
			return nil, true
		}
	}
	return nil, true
}

func (p *program) converts(call *ast.CallExpr) bool {
	return p.info.Types[call.Fun].IsType() || types.ExprString(call.Fun) == "time.Duration"
}

func (p *program) reports(call *ast.CallExpr) bool {
	sel, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return false
	}
	if fn := p.info.Uses[sel.Sel]; fn != nil {
		return fn.Pkg() != nil && fn.Pkg().Path() == statsPackage
	}
	return slices.Contains([]string{"Debug", "Info", "Warn", "Error"}, sel.Sel.Name) // of a slog.Logger
}
