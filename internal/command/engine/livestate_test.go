package engine

import (
	"go/ast"
	"go/types"
	"regexp"
	"strings"
	"testing"
)

// liveRead matches a call that reads the present view, gates, lease, limits or demands.
var liveRead = regexp.MustCompile(`\.((Admission|Server)\.(View|Current|Read)|Gates\.(Load|Closed|Paused|MisconfText)|Env\.Limits|Store\.Demands|Lease\.\w+|presentTerms)$|\b(e|Engine\(\))\.View$`)

// liveReaders are the functions of a session or a command that may make such a call, by the reason.
var liveReaders = map[string]string{
	"before admission, or between commands": `init lockAndReadTerms runSpecial confines getsBusyError requestRefusal evict keepsCopies spendInput trimMemory endBatch pauseBatch
		followPause start renewLease Replay mayRunRounds mayImportRounds recheck endsWithRole refuseRead`,
	"outside a transaction or script only":   `View LeaseOver relock`,
	"to learn whether the node was replaced": `waiterTerms replaced servesAgain abandoned mayShowDivergence`,
	"to see the command's own changes":       `runAdmin`,
	"for a script that was misjudged":        `lock`,
	"no command can fail because of it":      `ExpireMet EvictLater killed changed`,
}

// Code that runs for a session goes by its terms. A new read of the live state could tear a script.
func TestLiveStateIsReadOnce(t *testing.T) {
	unused := map[string]bool{}
	for _, names := range liveReaders {
		for name := range strings.FieldsSeq(names) {
			unused[name] = true
		}
	}
	eachSource(t, func(path string, file *ast.File) {
		for _, decl := range file.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || !runsForSession(f) {
				continue
			}
			ast.Inspect(f, func(n ast.Node) bool {
				if call, ok := n.(*ast.CallExpr); ok && liveRead.MatchString(types.ExprString(call.Fun)) {
					if _, listed := unused[f.Name.Name]; !listed {
						t.Errorf("%s: %s calls %s; use the session's terms", path, f.Name, types.ExprString(call.Fun))
					}
					unused[f.Name.Name] = false
				}
				return true
			})
		}
	}, "../function", "../admit", "../effects")
	for name, is := range unused {
		if is {
			t.Errorf("%s no longer reads the live state; remove it from liveReaders", name)
		}
	}
}

// runsForSession reports whether f is a method of a session or a script, or takes a command.
func runsForSession(f *ast.FuncDecl) bool {
	if f.Recv != nil {
		switch types.ExprString(f.Recv.List[0].Type) {
		case "*Engine":
			return false
		case "*Session", "*batchRun", "*Check", "*Recorder", "*replies", "*Script", "*runner", "subscriberConn":
			return true
		}
	}
	return strings.Contains(types.ExprString(f.Type), "*command.Ctx")
}
