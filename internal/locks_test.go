package internal

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A handler cannot know which locks its transaction or script holds, so it must ask the session
// (command/locks.go). Method: outside the engine and active expiry, no function that has a command.Ctx may call a lock
// method of the store, and in the packages that consist of handlers no function at all.
func TestHandlersLeaveLocksToTheSession(t *testing.T) {
	storeLock := regexp.MustCompile(`(^st|Store|Store\(\))\.(Try)?(Lock|Unlock)\w*$|\.((Try)?Lock|Unlock)(Global|Each|Set|Undeclared|Unless|OrSkip)\w*$`)
	onlyHandlers := regexp.MustCompile(`^(types/|command/[^/]+\.go$|command/(admin|clientcmd|observe|acl|pubsub)/)`)
	exempt := regexp.MustCompile(`^(command/(engine|expire)/|types/module/moduletest/)|_test\.go$`)
	handlers, files := 0, token.NewFileSet()
	err := filepath.WalkDir(".", func(path string, _ fs.DirEntry, err error) error {
		if path = filepath.ToSlash(path); err != nil || !strings.HasSuffix(path, ".go") || exempt.MatchString(path) {
			return err
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		ast.Inspect(file, func(n ast.Node) bool {
			var signature *ast.FuncType
			switch f := n.(type) {
			case *ast.FuncDecl:
				signature = f.Type
			case *ast.FuncLit:
				signature = f.Type
			}
			if signature == nil || !onlyHandlers.MatchString(path) && !strings.Contains(types.ExprString(signature), "*command.Ctx") {
				return true
			}
			handlers++
			ast.Inspect(n, func(n ast.Node) bool {
				if s, ok := n.(*ast.SelectorExpr); ok && storeLock.MatchString(types.ExprString(s)) {
					t.Errorf("%s: a handler uses %s; use Ctx.LockSlot or Ctx.LockAll", files.Position(s.Pos()), types.ExprString(s))
				}
				return true
			})
			return false
		})
		return nil
	})
	if err != nil || handlers < 500 {
		t.Fatalf("looked at %d handlers: %v", handlers, err)
	}
}
