package lua

// The scripts of job queues begin with dozens of local functions, each of which needs a closure, its
// upvalues and a cell at every run. Those of a chunk's prologue, the code before its first branch,
// are allocated together. They live as long as the chunk runs anyway, so none keeps garbage alive.

// prologue counts what the prologue of a chunk creates.
type prologue struct{ functions, upvalues, cells int32 }

// leastPrologue is the number of functions from which allocating them together is cheaper.
const leastPrologue = 3

func prologueOf(tree *funcExpr, p *Proto) (n prologue) {
	for _, s := range tree.body {
		if _, is := s.s.(*doStat); is {
			return n // its variables would outlive it, and escape the memory limit
		}
	}
	for _, w := range p.words {
		switch op := w.op(); {
		case op == opCell:
			n.cells++
		case op == opClosure:
			n.functions++
			n.upvalues += int32(len(p.protos[w.d()].upvals))
		case op >= opJump && op <= opForNext:
			return n
		}
	}
	return n
}

// stock is what is left of the memory for a prologue.
type stock struct {
	of        *Proto
	functions []Function
	upvalues  []*Value
	cells     []Value
}

// fill is called before a chunk starts.
func (s *stock) fill(p *Proto) {
	n := p.prologue
	*s = stock{p, make([]Function, n.functions), make([]*Value, n.upvalues), make([]Value, n.cells)}
}

func (s *stock) newCell(in *Proto) *Value {
	if in != s.of || len(s.cells) == 0 {
		return new(Value)
	}
	c := &s.cells[0]
	s.cells = s.cells[1:]
	return c
}

// newClosure returns a function with room for n upvalues.
func (s *stock) newClosure(in *Proto, n int) (f *Function) {
	switch {
	case in == s.of && len(s.functions) > 0 && len(s.upvalues) >= n:
		f = &s.functions[0]
		f.up, s.functions, s.upvalues = s.upvalues[:n:n], s.functions[1:], s.upvalues[n:]
	case n == 1 || n == 2: // a single allocation for both
		x := new(struct {
			f  Function
			up [2]*Value
		})
		f = &x.f
		f.up = x.up[:n]
	default:
		f = &Function{up: make([]*Value, n)}
	}
	return f
}
