package observe

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/stats"
)

// This file finds the fields of INFO in the source, for docs_test.go.

// source has the files of the product, by the directory of their package below internal.
type source map[string][]*ast.File

func readSource(t *testing.T, root string) source {
	src, positions := source{}, token.NewFileSet()
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(positions, filepath.Join(root, name), nil, parser.SkipObjectResolution)
		src[path.Dir(name)] = append(src[path.Dir(name)], file)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return src
}

// inspect visits the nodes of the package in dir, and of those below it.
func (src source) inspect(dir string, visit func(ast.Node)) {
	for _, pkg := range slices.Sorted(maps.Keys(src)) {
		if !strings.HasPrefix(pkg+"/", dir+"/") {
			continue
		}
		for _, file := range src[pkg] {
			for n := range ast.Preorder(file) {
				visit(n)
			}
		}
	}
}

// A field is a call that adds to a stats.Set. The parts of its name and help that are not literal are in capitals.
type field struct {
	section    stats.Section
	name, help string
	unit       string
}

// A collector is a function with a parameter of the type *stats.Set.
type collector struct {
	*ast.FuncDecl
	pkg, set string // set is the name of that parameter
}

func (src source) collectors() (all []collector) {
	for _, pkg := range slices.Sorted(maps.Keys(src)) {
		if pkg == "base/compat" { // compatibility.md lists the constant fields
			continue
		}
		for _, file := range src[pkg] {
			for _, decl := range file.Decls {
				if fn, ok := decl.(*ast.FuncDecl); ok && setParameter(fn) != "" {
					all = append(all, collector{fn, pkg, setParameter(fn)})
				}
			}
		}
	}
	return all
}

func setParameter(fn *ast.FuncDecl) string {
	for _, p := range fn.Type.Params.List {
		if types.ExprString(p.Type) == "*stats.Set" && len(p.Names) == 1 {
			return p.Names[0].Name
		}
	}
	return ""
}

// fields returns all fields. Each belongs to the section of the last call of Begin before it, in its
// own function or in one that passes the Set to it.
func (src source) fields(t *testing.T) (found []field) {
	all, placed := src.collectors(), map[*ast.CallExpr]bool{}
	var scan func(c collector, section stats.Section)
	scan = func(c collector, section stats.Section) {
		for _, call := range callsIn(c.FuncDecl) {
			f, adds := c.field(call)
			switch {
			case c.method(call) == "Begin":
				section = sectionOf(call.Args[0])
			case section == "":
			case adds:
				f.section, placed[call] = section, true
				found = append(found, f)
			default:
				for _, callee := range c.callees(call, all) {
					scan(callee, section)
				}
			}
		}
	}
	for _, c := range all {
		scan(c, "")
	}

	for _, c := range all {
		for _, call := range callsIn(c.FuncDecl) {
			if f, adds := c.field(call); adds && !placed[call] {
				t.Errorf("cannot find the section of the field %s in package %s", f.name, c.pkg)
			}
		}
	}
	return found
}

// sectionOf returns the section that is the argument of Begin.
func sectionOf(arg ast.Expr) stats.Section {
	switch name := nameOf(arg); name {
	case "ClusterInfo":
		return stats.ClusterInfo
	case "section": // the fields of certificates are in the sections Server and TLS
		return stats.TLS
	default:
		return stats.Section(strings.ToLower(name))
	}
}

// method returns the name of the method of the Set that a call calls, or "".
func (c collector) method(call *ast.CallExpr) string {
	if sel, ok := call.Fun.(*ast.SelectorExpr); ok && types.ExprString(sel.X) == c.set {
		return sel.Sel.Name
	}
	return ""
}

// field returns the field that a call adds, if it adds one.
func (c collector) field(call *ast.CallExpr) (f field, adds bool) {
	switch c.method(call) {
	case "Gauge", "Counter":
		return field{name: textOf(call.Args[0]), help: textOf(call.Args[2]), unit: unitOf(call.Args[1])}, true
	case "Size":
		return field{name: textOf(call.Args[0]), help: textOf(call.Args[2]), unit: "bytes"}, true
	case "Text", "Row":
		return field{name: textOf(call.Args[0])}, true
	}
	return field{}, false
}

// unitOf returns the unit of the stats.Value that an expression makes, if the expression shows it.
func unitOf(value ast.Expr) string {
	call, ok := value.(*ast.CallExpr)
	if !ok {
		return ""
	}

	maker := nameOf(call)
	switch maker {
	case "State":
		return "`" + textOf(call.Args[1]) + "` or `" + textOf(call.Args[2]) + "`"
	case "In":
		maker = strings.TrimPrefix(nameOf(call.Args[0]), "Unit")
	}
	return map[string]string{"Bytes": "bytes", "Seconds": "s", "Millis": "ms", "Micros": "µs", "Percent": "%"}[maker]
}

// callees returns the collectors to which a call may pass the Set. It goes by their names.
func (c collector) callees(call *ast.CallExpr, all []collector) (found []collector) {
	if !slices.ContainsFunc(call.Args, func(arg ast.Expr) bool { return types.ExprString(arg) == c.set }) {
		return nil
	}
	for _, other := range all {
		visible := other.pkg == c.pkg || other.Name.IsExported()
		begins := slices.ContainsFunc(callsIn(other.FuncDecl), func(call *ast.CallExpr) bool { return other.method(call) == "Begin" })
		if other.Name.Name == nameOf(call.Fun) && other != c && visible && !begins {
			found = append(found, other)
		}
	}
	return found
}

// callsIn returns the calls of a function in the order of its text.
func callsIn(fn *ast.FuncDecl) (calls []*ast.CallExpr) {
	for n := range ast.Preorder(fn) {
		if call, ok := n.(*ast.CallExpr); ok {
			calls = append(calls, call)
		}
	}
	return calls
}

// nameOf returns the last name of x, x.y or x.y(), or "".
func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return e.Sel.Name
	case *ast.CallExpr:
		return nameOf(e.Fun)
	}
	return ""
}

func isLiteral(e ast.Expr) bool {
	literal, ok := e.(*ast.BasicLit)
	return ok && literal.Kind == token.STRING
}

// textOf returns the value of a sum of strings, with a name in capitals for each part that is not a literal.
func textOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		text, _ := strconv.Unquote(e.Value)
		return text
	case *ast.BinaryExpr:
		return textOf(e.X) + textOf(e.Y)
	}
	return strings.ToUpper(nameOf(e))
}
