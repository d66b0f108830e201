package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strings"
)

const (
	adviceEffect = "move this statement out of the header, onto its own line"
	adviceParens = "put parentheses around && inside ||"
)

// finding is a place that breaks a rule.
type finding struct {
	at     token.Position
	advice string
}

// check returns the findings in a whole file. If source is nil, it reads the file.
func check(path string, source any) (findings []finding, err error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	report := func(at token.Pos, advice string) {
		findings = append(findings, finding{files.Position(at), advice})
	}

	for node := range ast.Preorder(file) {
		switch n := node.(type) {
		case *ast.IfStmt:
			if hidesEffect(n) {
				report(n.Init.Pos(), adviceEffect)
			}
		case *ast.BinaryExpr:
			for _, operand := range []ast.Expr{n.X, n.Y} {
				if and, ok := operand.(*ast.BinaryExpr); ok && n.Op == token.LOR && and.Op == token.LAND {
					report(and.OpPos, adviceParens)
				}
			}
		}
	}
	return findings, nil
}

// hidesEffect reports whether the header does more than declare variables, or assign an error and test it.
// The syntax does not show whether a call in a declaration or a condition has an effect.
func hidesEffect(n *ast.IfStmt) bool {
	assign, ok := n.Init.(*ast.AssignStmt)
	if !ok {
		return n.Init != nil
	}
	if assign.Tok == token.DEFINE {
		return false
	}

	last, ok := assign.Lhs[len(assign.Lhs)-1].(*ast.Ident)
	isError := ok && len(assign.Rhs) == 1 && (last.Name == "err" || strings.HasSuffix(last.Name, "Err"))
	return !isError || !mentions(n.Cond, last.Name)
}

func mentions(e ast.Expr, name string) bool {
	return slices.ContainsFunc(slices.Collect(ast.Preorder(e)), func(n ast.Node) bool {
		id, ok := n.(*ast.Ident)
		return ok && id.Name == name
	})
}
