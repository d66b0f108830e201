package txn

import (
	"bytes"
	"slices"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/request"
	"github.com/skeindb/skein/internal/data/store"
)

// The arguments of EXEC are conditions: IFEQ key value, IFNE key value, NX key and XX key (Valkey 9.2). In the request they
// are a first part that reads those keys, so locks, routes and gates treat them like any queued read.

const errConditionSyntax = "invalid check condition syntax"

// conditionsSpec describes that part. It is in no table, and never runs.
var conditionsSpec = &command.Spec{Name: "exec", Full: "exec", Group: command.Transactions, Flags: command.ReadOnly,
	Keys: []command.KeySpec{{Flags: command.RO | command.Access, Unknown: true}}, FindKeys: ConditionKeys}

type condition struct {
	key      int  // its position
	compares bool // with the next argument; otherwise it asks whether the key exists
	negated  bool
}

// conditionAt returns the condition that begins with argument i, and the position of the next one. That is 0 after an error of syntax.
func conditionAt(argv [][]byte, i int) (cond condition, next int) {
	cond.key, next = i+1, i+2
	switch word := argv[i]; {
	case command.Word(word, "ifeq"), command.Word(word, "ifne"):
		cond.compares, cond.negated = true, command.Word(word, "ifne")
		next++
	case command.Word(word, "nx"), command.Word(word, "xx"):
		cond.negated = command.Word(word, "nx")
	default:
		return cond, 0
	}

	if next > len(argv) {
		return cond, 0
	}
	return cond, next
}

// eachCondition visits the conditions until visit returns false. After an error of syntax it visits none, and returns false.
func eachCondition(argv [][]byte, visit func(condition) bool) (valid bool) {
	for i := 1; i < len(argv); {
		_, i = conditionAt(argv, i)
		if i == 0 {
			return false
		}
	}

	for i, more := 1, true; i < len(argv) && more; {
		var cond condition
		cond, i = conditionAt(argv, i)
		more = visit(cond)
	}
	return true
}

// ConditionKeys is the command.Spec.FindKeys of EXEC.
func ConditionKeys(argv [][]byte, visit func(arg int, f command.KeyFlags)) bool {
	return eachCondition(argv, func(cond condition) bool {
		visit(cond.key, command.RO|command.Access)
		return true
	})
}

// addConditions makes the arguments of EXEC the first part, unless there are none or they are there already.
func (q *Queue) addConditions(exec [][]byte, db int) {
	if len(exec) == 1 || q.HasConditions() {
		return
	}
	argv, _ := q.mem.copy(exec)
	q.parts = slices.Insert(q.parts, 0, request.Part{Spec: conditionsSpec, Argv: argv, DB: db})
	q.noteFlags(conditionsSpec.Flags)
}

// HasConditions reports whether the planned transaction has any.
func (q *Queue) HasConditions() bool { return len(q.parts) > 0 && q.parts[0].Spec == conditionsSpec }

// ConditionsHold reports whether all of them hold. errText says why one cannot be checked. c has the locks of their keys, which
// count neither as used nor as hits or misses.
func (q *Queue) ConditionsHold(c *command.Ctx, st *store.Store) (hold bool, errText string) {
	argv, db, o := q.parts[0].Argv, st.DB(q.parts[0].DB), c.Obj(0)
	valid := eachCondition(argv, func(cond condition) bool {
		name := argv[cond.key]
		k := command.KeyIn(db, 0, name)
		matches := db.Find(k.Slot, k.Hash, name, o) && !o.Expired(c.Now)
		if matches && cond.compares {
			if o.Type() != store.String {
				hold, errText = false, command.ErrWrongType
				return false
			}
			text, buffer := o.Text()
			matches = bytes.Equal(text, argv[cond.key+1])
			buffer.Release()
		}
		hold = matches != cond.negated
		return hold
	})

	if !valid {
		return false, errConditionSyntax
	}
	return hold, errText
}
