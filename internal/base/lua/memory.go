package lua

import "unsafe"

// memory limits what a script may use. Allocations are added up. When the sum might be
// too high, the memory that the script can still reach is measured, and the sum continues
// from there.
type memory struct {
	limit int // 0: none
	used  int // an upper limit of what can be reached
	next  int // measure when used is above this
	clean int // value of used when the registers were last left to the garbage collector
}

const firstLook = 1 << 20

// Limit limits the memory of scripts; 0 means no limit.
func (st *State) Limit(bytes int) {
	st.mem.limit = bytes
	st.mem.next = firstLook
	if bytes > 0 {
		st.mem.next = min(firstLook, bytes)
	}
}

// Used returns approximately how much memory the state holds, together with some values that only
// the caller refers to.
func (st *State) Used(more ...Value) int { return st.measure(more...) }

// Release drops what finished scripts have left in registers and scratch space, so that the garbage
// collector can free it. No script may be running.
func (st *State) Release() {
	t := st.main
	*t = Thread{st: st, id: t.id, status: t.status}
	t.cur = &t.base
	st.matcher, st.held = matcher{}, nil
}

// grow must be called before memory is taken.
func (st *State) grow(n int) {
	if st.mem.used += n; st.mem.used > st.mem.next {
		st.look(n)
	}
}

// Hold makes a table that a GoFunc is building count as reachable memory, until Drop is
// called.
func (t *Thread) Hold(tab *Table) { t.st.held = append(t.st.held, tab) }

// Drop undoes the last Hold.
func (t *Thread) Drop() { t.st.held = t.st.held[:len(t.st.held)-1] }

// Append is append for what a GoFunc builds. The memory counts as the script's.
func (t *Thread) Append(b []byte, s string) []byte {
	if n := len(b) + len(s); n > cap(b) {
		t.pass()
		t.st.grow(2 * n)
		b = append(make([]byte, 0, 2*n), b...)
	}
	return append(b, s...)
}

func (st *State) look(n int) {
	m := &st.mem
	if m.limit == 0 {
		m.next = 1 << 62
		return
	}
	if n <= m.limit {
		m.used = st.measure() + n
	}
	if m.used > m.limit {
		m.used -= n
		panic(&Error{Value: String("not enough memory")})
	}
	// Leave some room before the next measurement, even near the limit.
	m.next = max(min(2*m.used, m.limit), m.used+m.limit/16)
}

// measure returns the memory that can be reached from the globals and the stacks.
func (st *State) measure(more ...Value) int {
	st.looks++
	w := walker{look: st.looks, strings: map[unsafe.Pointer]struct{}{}}
	if st.Globals != nil {
		w.value(tableValue(st.Globals))
	}
	if st.strings != nil {
		w.value(tableValue(st.strings))
	}
	w.value(threadValue(st.main))
	for _, tab := range st.held {
		w.value(tableValue(tab))
	}
	for _, v := range more {
		w.value(v)
	}
	for running := st.main.cur != &st.main.base; len(w.todo) > 0; {
		if running && len(w.todo)&0xff == 0 {
			st.check()
		}
		v := w.todo[len(w.todo)-1]
		w.todo = w.todo[:len(w.todo)-1]
		w.visit(v)
	}
	return w.size
}

type walker struct {
	look    uint32                      // marks what has been visited
	strings map[unsafe.Pointer]struct{} // long ones, and code
	todo    []Value
	size    int
}

func (w *walker) value(v Value) {
	if v.isNumber() || v.p == nil {
		return
	}
	var mark *uint32
	switch v.n & kindMask {
	case kindString:
		n := int(v.n >> kindBits)
		if n >= 64 { // several places may hold the same long string
			if _, ok := w.strings[v.p]; ok {
				return
			}
			w.strings[v.p] = struct{}{}
		}
		w.size += max(n, 16)
		return
	case kindTable:
		mark = &(*Table)(v.p).look
	case kindFunction:
		mark = &(*Function)(v.p).look
	case kindThread:
		mark = &(*Thread)(v.p).look
	case kindCell:
		w.size += cellSize
		w.value(*(*Value)(v.p))
		return
	default:
		return
	}
	if *mark != w.look {
		*mark = w.look
		w.todo = append(w.todo, v)
	}
}

func (w *walker) visit(v Value) {
	switch v.n & kindMask {
	case kindTable:
		t := (*Table)(v.p)
		w.size += tableSize + 16*len(t.arr) + nodeSize*len(t.nodes)
		for i := range t.arr {
			w.value(t.arr[i])
		}
		for i := range t.nodes {
			w.value(t.nodes[i].key)
			w.value(t.nodes[i].val)
		}
		if t.meta != nil {
			w.value(tableValue(t.meta))
		}
	case kindFunction:
		f := (*Function)(v.p)
		w.size += functionSize + 8*len(f.up)
		for _, u := range f.up {
			w.value(Value{unsafe.Pointer(u), kindCell})
		}
		if p := f.proto; p != nil && p.bytes > 0 {
			if _, ok := w.strings[unsafe.Pointer(p)]; !ok {
				w.strings[unsafe.Pointer(p)] = struct{}{}
				w.size += p.bytes
			}
		}
		if f.env != nil {
			w.value(tableValue(f.env))
		}
	case kindThread:
		t := (*Thread)(v.p)
		w.size += threadSize
		var seg *Value
		for f := t.cur; f != nil && f != &t.base; f = f.prev {
			if f.fn != nil {
				w.value(functionValue(f.fn))
			}
			for _, x := range f.seg[f.base:f.free()] {
				w.value(x)
			}
			for _, x := range f.extra {
				w.value(x)
			}
			if len(f.seg) > 0 && seg != &f.seg[0] {
				seg = &f.seg[0]
				w.size += 16 * len(f.seg)
			}
			w.size += 16 * cap(f.extra)
		}
		for _, x := range t.multi {
			w.value(x)
		}
		for _, x := range t.transfer {
			w.value(x)
		}
		w.value(t.body)
	}
}
