package lua

import (
	"math"
	"math/bits"
	"unsafe"
)

// setNumber stores a number. Usually the register holds a number already, and then no
// pointer needs to be written.
func setNumber(v *Value, f float64) {
	if v.p != unsafe.Pointer(&numMark) {
		v.p = unsafe.Pointer(&numMark)
	}
	v.n = math.Float64bits(f)
}

const (
	wordSize     = int(unsafe.Sizeof(word(0)))
	constantSize = int(unsafe.Sizeof(constant{}))
)

// place returns the index of the word that pc points to.
func place(code, pc unsafe.Pointer) int {
	return int((uintptr(pc) - uintptr(code)) / uintptr(wordSize))
}

func constantAt(consts unsafe.Pointer, i int) *constant {
	return (*constant)(unsafe.Add(consts, i*constantSize))
}

// run executes the innermost frame until it returns to Go, with its results in multi. It
// also returns when a coroutine yields.
//
// Instructions name registers by a byte, and a frame always has a window of 256 values
// from its base on: no index needs a check. Frames and segments never move, so r stays
// valid whatever is called in between. Code ends with a return and one more word, so that
// pc always points into it, and it refers only to constants that exist.
func (t *Thread) run() {
	st := t.st
	fr := t.cur
reload:
	fn := fr.fn
	code, consts := unsafe.Pointer(unsafe.SliceData(fn.proto.words)), unsafe.Pointer(unsafe.SliceData(fn.proto.consts))
	r := (*[window]Value)(unsafe.Pointer(&fr.seg[fr.base]))
	pc := unsafe.Add(code, fr.pc*wordSize)
	for {
		i := *(*word)(pc)
		pc = unsafe.Add(pc, wordSize)
		switch i.op() {
		case opMove:
			r[i.a()] = r[i.b()]
		case opLoadK:
			r[i.a()] = constantAt(consts, int(i.d())).v
		case opNil:
			for j := int(i.a()); j <= int(i.a())+int(i.b()); j++ {
				r[j&(window-1)] = Nil
			}
		case opBool:
			r[i.a()] = Value{n: kindFalse + uint64(i.b())}
			pc = unsafe.Add(pc, int(i.c())*wordSize)
		case opUp:
			r[i.a()] = *fn.up[i.d()]
		case opSetUp:
			*fn.up[i.d()] = r[i.a()]
		case opCell:
			c := st.stock.newCell(fn.proto)
			*c = r[i.a()]
			r[i.a()] = Value{unsafe.Pointer(c), kindCell}
			st.grow(cellSize)
		case opGetCell:
			r[i.a()] = *(*Value)(r[i.b()].p)
		case opSetCell:
			*(*Value)(r[i.a()].p) = r[i.b()]
		case opGlobal:
			k := constantAt(consts, int(i.d()))
			v := fn.env.getHashed(k.v, k.hash)
			if v.IsNil() && fn.env.meta != nil {
				fr.pc = place(code, pc)
				v = t.index(tableValue(fn.env), k.v)
			}
			r[i.a()] = v
		case opSetGlobal:
			fr.pc = place(code, pc)
			t.setIndex(tableValue(fn.env), constantAt(consts, int(i.d())).v, r[i.a()])
		case opIndex:
			if tab := r[i.b()].Table(); tab != nil {
				if v := tab.Get(r[i.c()]); !v.IsNil() || tab.meta == nil {
					r[i.a()] = v
					continue
				}
			}
			fr.pc = place(code, pc)
			r[i.a()] = t.index(r[i.b()], r[i.c()])
		case opIndexK:
			k := constantAt(consts, int(i.d()))
			if tab := r[i.b()].Table(); tab != nil {
				if v := tab.getHashed(k.v, k.hash); !v.IsNil() || tab.meta == nil {
					r[i.a()] = v
					continue
				}
			}
			fr.pc = place(code, pc)
			r[i.a()] = t.index(r[i.b()], k.v)
		case opIndexI:
			if tab := r[i.b()].Table(); tab != nil {
				if v := tab.GetInt(int(i.d())); !v.IsNil() || tab.meta == nil {
					r[i.a()] = v
					continue
				}
			}
			fr.pc = place(code, pc)
			r[i.a()] = t.index(r[i.b()], Int(int(i.d())))
		case opSet:
			if tab := r[i.a()].Table(); tab != nil && tab.meta == nil && !tab.ReadOnly && r[i.b()].isNumber() {
				f := r[i.b()].number()
				if j := int(f) - 1; uint(j) < uint(len(tab.arr)) && f == float64(j+1) {
					tab.arr[j] = r[i.c()]
					continue
				}
			}
			fr.pc = place(code, pc)
			t.setIndex(r[i.a()], r[i.b()], r[i.c()])
		case opSetK:
			k := constantAt(consts, int(i.d()))
			if tab := r[i.a()].Table(); tab != nil && tab.meta == nil && !tab.ReadOnly {
				if e := tab.find(k.v, k.hash); e != nil {
					e.val = r[i.c()]
					tab.lacks = 0
					continue
				}
			}
			fr.pc = place(code, pc)
			t.setIndex(r[i.a()], k.v, r[i.c()])
		case opSelf:
			k := constantAt(consts, int(i.d()))
			obj := r[i.b()]
			r[(i.a()+1)&(window-1)] = obj
			if tab := obj.Table(); tab != nil {
				if v := tab.getHashed(k.v, k.hash); !v.IsNil() {
					r[i.a()] = v
					continue
				}
			}
			fr.pc = place(code, pc)
			r[i.a()] = t.index(obj, k.v)
		case opAdd:
			if x, y := &r[i.b()], &r[i.c()]; x.isNumber() && y.isNumber() {
				setNumber(&r[i.a()], x.number()+y.number())
				continue
			}
			fr.pc = place(code, pc)
			r[i.a()] = t.arith(opAdd, r[i.b()], r[i.c()])
		case opSub:
			if x, y := &r[i.b()], &r[i.c()]; x.isNumber() && y.isNumber() {
				setNumber(&r[i.a()], x.number()-y.number())
				continue
			}
			fr.pc = place(code, pc)
			r[i.a()] = t.arith(opSub, r[i.b()], r[i.c()])
		case opMul:
			if x, y := &r[i.b()], &r[i.c()]; x.isNumber() && y.isNumber() {
				setNumber(&r[i.a()], x.number()*y.number())
				continue
			}
			fr.pc = place(code, pc)
			r[i.a()] = t.arith(opMul, r[i.b()], r[i.c()])
		case opDiv:
			if x, y := &r[i.b()], &r[i.c()]; x.isNumber() && y.isNumber() {
				setNumber(&r[i.a()], x.number()/y.number())
				continue
			}
			fr.pc = place(code, pc)
			r[i.a()] = t.arith(opDiv, r[i.b()], r[i.c()])
		case opMod, opPow:
			fr.pc = place(code, pc)
			r[i.a()] = t.arith(i.op(), r[i.b()], r[i.c()])
		case opAddK:
			if x := &r[i.b()]; x.isNumber() {
				setNumber(&r[i.a()], x.number()+constantAt(consts, int(i.d())).v.number())
				continue
			}
			fr.pc = place(code, pc)
			r[i.a()] = t.arith(opAdd, r[i.b()], constantAt(consts, int(i.d())).v)
		case opSubK:
			if x := &r[i.b()]; x.isNumber() {
				setNumber(&r[i.a()], x.number()-constantAt(consts, int(i.d())).v.number())
				continue
			}
			fr.pc = place(code, pc)
			r[i.a()] = t.arith(opSub, r[i.b()], constantAt(consts, int(i.d())).v)
		case opMulK:
			if x := &r[i.b()]; x.isNumber() {
				setNumber(&r[i.a()], x.number()*constantAt(consts, int(i.d())).v.number())
				continue
			}
			fr.pc = place(code, pc)
			r[i.a()] = t.arith(opMul, r[i.b()], constantAt(consts, int(i.d())).v)
		case opDivK:
			if x := &r[i.b()]; x.isNumber() {
				setNumber(&r[i.a()], x.number()/constantAt(consts, int(i.d())).v.number())
				continue
			}
			fr.pc = place(code, pc)
			r[i.a()] = t.arith(opDiv, r[i.b()], constantAt(consts, int(i.d())).v)
		case opModK:
			if x := &r[i.b()]; x.isNumber() {
				f, k := x.number(), constantAt(consts, int(i.d()))
				if n := uint64(int64(f)); n>>32 == 0 && float64(int64(n)) == f && k.inverse != 0 {
					rest, _ := bits.Mul64(k.inverse*n, uint64(k.hash))
					setNumber(&r[i.a()], float64(int64(rest)))
				} else {
					setNumber(&r[i.a()], modulo(f, k.v.number()))
				}
				continue
			}
			fr.pc = place(code, pc)
			r[i.a()] = t.arith(opMod, r[i.b()], constantAt(consts, int(i.d())).v)
		case opPowK:
			fr.pc = place(code, pc)
			r[i.a()] = t.arith(opPow, r[i.b()], constantAt(consts, int(i.d())).v)
		case opUnm:
			if x := &r[i.b()]; x.isNumber() {
				setNumber(&r[i.a()], -x.number())
				continue
			}
			fr.pc = place(code, pc)
			r[i.a()] = t.minus(r[i.b()])
		case opNot:
			r[i.a()] = Bool(!r[i.b()].truth())
		case opLen:
			fr.pc = place(code, pc)
			r[i.a()] = t.length(r[i.b()])
		case opConcat:
			fr.pc = place(code, pc)
			r[i.a()] = t.concat(r[i.b() : int(i.c())+1])
		case opJump:
			pc = unsafe.Add(pc, int(i.d())*wordSize)
		case opLoop:
			pc = unsafe.Add(pc, int(i.d())*wordSize)
			st.turns++
			if st.stop.Load() {
				fr.pc = place(code, pc)
				st.check()
			}
		case opTest:
			if r[i.a()].truth() == (i.b() != 0) {
				pc = unsafe.Add(pc, int(i.d())*wordSize)
			}
		case opEq:
			x, y := r[i.a()], r[i.b()]
			same := equal(x, y)
			if !same && x.n == kindTable && y.n == kindTable {
				fr.pc = place(code, pc)
				same = t.equalTables(x, y)
			}
			if same == (i.c() != 0) {
				pc = unsafe.Add(pc, int(i.d())*wordSize)
			}
		case opLt:
			var less bool
			if x, y := &r[i.a()], &r[i.b()]; x.isNumber() && y.isNumber() {
				less = x.number() < y.number()
			} else {
				fr.pc = place(code, pc)
				less = t.less(*x, *y)
			}
			if less == (i.c() != 0) {
				pc = unsafe.Add(pc, int(i.d())*wordSize)
			}
		case opLe:
			var less bool
			if x, y := &r[i.a()], &r[i.b()]; x.isNumber() && y.isNumber() {
				less = x.number() <= y.number()
			} else {
				fr.pc = place(code, pc)
				less = t.lessEqual(*x, *y)
			}
			if less == (i.c() != 0) {
				pc = unsafe.Add(pc, int(i.d())*wordSize)
			}
		case opEqK:
			if equal(r[i.a()], constantAt(consts, int(i.b())).v) == (i.c() != 0) {
				pc = unsafe.Add(pc, int(i.d())*wordSize)
			}
		case opLtK, opLeK, opGtK, opGeK:
			var yes bool
			if x := &r[i.a()]; x.isNumber() {
				f, k := x.number(), constantAt(consts, int(i.b())).v.number()
				switch i.op() {
				case opLtK:
					yes = f < k
				case opLeK:
					yes = f <= k
				case opGtK:
					yes = f > k
				default:
					yes = f >= k
				}
			} else {
				fr.pc = place(code, pc)
				yes = t.compareK(i.op(), *x, constantAt(consts, int(i.b())).v)
			}
			if yes == (i.c() != 0) {
				pc = unsafe.Add(pc, int(i.d())*wordSize)
			}
		case opForPrep:
			fr.pc = place(code, pc)
			t.forPrep(r[i.a() : int(i.a())+3])
			pc = unsafe.Add(pc, int(i.d())*wordSize)
		case opForLoop:
			x := (*[4]Value)(unsafe.Pointer(&r[i.a()]))
			f, limit, step := x[0].number()+x[2].number(), x[1].number(), x[2].number()
			if step > 0 && f <= limit || step <= 0 && f >= limit {
				x[0].n = math.Float64bits(f)
				setNumber(&x[3], f)
				pc = unsafe.Add(pc, int(i.d())*wordSize)
				st.turns++
				if st.stop.Load() {
					fr.pc = place(code, pc)
					st.check()
				}
			}
		case opForEach:
			x := (*[6]Value)(r[i.a():])
			if f := x[0].Function(); f != nil && f.run != nil && i.b() <= 2 {
				if tab := x[1].Table(); tab != nil {
					switch f {
					case st.next:
						if at := tab.place(x[2]); at >= 0 {
							var ok bool
							if _, x[3], x[4], ok = tab.Next(at); !ok {
								x[3] = Nil
							}
							continue
						}
					case st.inext:
						if x[2].isNumber() {
							n := int(x[2].number()) + 1
							if x[4] = tab.GetInt(n); x[4].IsNil() {
								x[3] = Nil
							} else {
								setNumber(&x[3], float64(n))
							}
							continue
						}
					}
				}
			}
			x[3], x[4], x[5] = x[0], x[1], x[2]
			fr.pc = place(code, pc)
			if nf := t.begin(fr, i.a()+3, 2, i.a()+3, i.b()+1); nf != fr {
				fr = nf
				goto reload
			}
			if t.status == yielding {
				return
			}
		case opForNext:
			if x := (*[4]Value)(r[i.a():]); !x[3].IsNil() {
				x[2] = x[3]
				pc = unsafe.Add(pc, int(i.d())*wordSize)
				st.turns++
				if st.stop.Load() {
					fr.pc = place(code, pc)
					st.check()
				}
			}
		case opCall:
			n := int(i.b())
			fr.pc = place(code, pc)
			// The usual case: a function of the script, with room for it after this
			// frame.
			if v := &r[i.a()]; v.n == kindFunction && v.p != unsafe.Pointer(&numMark) && i.d() == 0 {
				f, nf, base := (*Function)(v.p), fr.next, fr.base+int(i.a())+1
				if p := f.proto; p != nil && !p.vararg && nf != nil && base+n+window <= len(fr.seg) && t.depth < maxFrames-1 {
					if unsafe.SliceData(nf.seg) != unsafe.SliceData(fr.seg) {
						nf.seg = fr.seg
					}
					if nf.fn != f {
						nf.fn = f
					}
					nf.base, nf.pc, nf.tails = base, 0, 0
					nf.dst, nf.want, nf.entry = i.a(), i.c(), false
					t.cur = nf
					t.depth++
					for ; n < p.params; n++ {
						fr.seg[base+n] = Nil
					}
					st.turns++
					if st.stop.Load() {
						st.check()
					}
					fr = nf // everything that depends on it is set there, so the loop can keep that in registers
					goto reload
				}
			}
			if i.d() != 0 {
				t.callMulti(fr, i)
				if t.cur != fr {
					fr = t.cur
					goto reload
				}
			} else if nf := t.begin(fr, i.a(), n, i.a(), i.c()); nf != fr {
				fr = nf
				goto reload
			}
			if t.status == yielding {
				return
			}
		case opTailCall:
			fr.pc = place(code, pc)
			if nf := t.tail(fr, i); nf != nil {
				fr = nf
				goto reload
			}
			if t.status == yielding {
				return
			}
			// A GoFunc has run, and the next instruction returns its results.
		case opReturn:
			if prev := fr.prev; fr.want == 2 && i.c() == 0 && !fr.entry && unsafe.SliceData(fr.seg) == unsafe.SliceData(prev.seg) {
				v := Nil
				if i.b() != 0 {
					v = r[i.a()]
				}
				prev.seg[prev.base+int(fr.dst)] = v
				t.cur = prev
				t.depth--
				fr = prev
				goto reload
			}
			t.cur = fr.prev
			t.depth--
			if i.c() == 0 && !fr.entry && fr.want > 0 && &fr.seg[0] == &t.cur.seg[0] {
				// The usual case: a few values for a frame just below.
				dst := (*[window]Value)(unsafe.Pointer(&fr.seg[t.cur.base]))
				n, want := int(i.b()), int(fr.want)-1
				for j := range min(n, want) {
					dst[(int(fr.dst)+j)&(window-1)] = r[(int(i.a())+j)&(window-1)]
				}
				for j := n; j < want; j++ {
					dst[(int(fr.dst)+j)&(window-1)] = Nil
				}
				fr = t.cur
				goto reload
			}
			t.depth++
			if i.c() != 0 {
				t.multi = prepend(t.multi, r[i.a():int(i.a())+int(i.b())])
			} else {
				t.multi = append(t.multi[:0], r[i.a():int(i.a())+int(i.b())]...)
			}
			if t.finish(fr, t.multi) {
				return
			}
			fr = t.cur
			goto reload
		case opVararg:
			if i.c() != 0 {
				t.multi = append(t.multi[:0], fr.extra...)
				continue
			}
			for j := range int(i.b()) {
				v := Nil
				if j < len(fr.extra) {
					v = fr.extra[j]
				}
				r[(int(i.a())+j)&(window-1)] = v
			}
		case opClosure:
			p := fn.proto.protos[i.d()]
			st.grow(functionSize + 8*len(p.upvals))
			f := st.stock.newClosure(fn.proto, len(p.upvals))
			f.proto, f.env, f.id = p, fn.env, st.newID()
			if len(p.upvals) > 0 {
				for j, u := range p.upvals {
					if u >= 0 {
						f.up[j] = (*Value)(r[u&(window-1)].p)
					} else {
						f.up[j] = fn.up[-1-u]
					}
				}
			}
			r[i.a()] = functionValue(f)
		case opNewTable:
			r[i.a()] = tableValue(st.NewTable(int(i.d()), 1<<i.b()>>1))
		case opSetList:
			tab := r[i.a()].Table()
			for j := range int(i.b()) {
				tab.SetInt(int(i.d())+j+1, r[(int(i.a())+j+1)&(window-1)])
			}
			if i.c() != 0 {
				at := int(i.d()) + int(i.b())
				if need := at + len(t.multi); need > len(tab.arr) {
					st.grow(16 * (need - len(tab.arr)))
					tab.resize(need, len(tab.nodes))
				}
				copy(tab.arr[at:], t.multi)
			}
		}
	}
}

func prepend(list, head []Value) []Value {
	n := len(list)
	list = append(list, head...)
	copy(list[len(head):], list[:n])
	copy(list, head)
	return list
}

// begin calls the function in register a of fr with the n arguments after it. For a
// function of the script it returns the new frame, which the caller must run. Otherwise
// it returns fr, and the results are in place.
func (t *Thread) begin(fr *frame, a uint8, n int, dst, want uint8) *frame {
	at := fr.base + int(a)
	seg := fr.seg
	if at+1+n+window > len(seg) {
		seg = t.segment(fr, at+1, n+1)
		if &seg[0] != &fr.seg[0] {
			copy(seg, fr.seg[at:at+1+n])
			at = 0
		}
	}
	f := seg[at].Function()
	if f == nil {
		n = t.callable(seg, at, n, fr.fn.proto.names[int32(2*(fr.pc-1))])
		f = seg[at].Function()
	}
	nf := t.push(seg, at, n, dst, want)
	if f.run == nil {
		return nf
	}
	if t.st.stop.Load() {
		t.st.check()
	}
	results := f.run(t, seg[at+1:at+1+n:at+1+n])
	t.cur = fr
	t.depth--
	if t.status == yielding {
		t.waitDst, t.waitWant = dst, want
	} else if want == 2 {
		v := Nil
		if len(results) > 0 {
			v = results[0]
		}
		fr.seg[fr.base+int(dst)] = v
	} else if want != 1 {
		t.deliver(fr, results, dst, want)
	}
	return fr
}

// deliver puts results into the registers of fr that wait for them.
func (t *Thread) deliver(fr *frame, results []Value, dst, want uint8) {
	if want == 0 {
		t.multi = append(t.multi[:0], results...)
		return
	}
	r := fr.seg[fr.base+int(dst):]
	n := copy(r[:want-1], results)
	for ; n < int(want)-1; n++ {
		r[n] = Nil
	}
}

// finish ends a frame with results. It returns true if the frame was called from Go.
func (t *Thread) finish(fr *frame, results []Value) (left bool) {
	t.cur = fr.prev
	t.depth--
	if fr.entry {
		return true
	}
	t.deliver(t.cur, results, fr.dst, fr.want)
	return false
}

// callMulti executes opCall with arguments in multi.
func (t *Thread) callMulti(fr *frame, i word) {
	a, n := fr.base+int(i.a()), int(i.b())
	more := len(t.multi)
	seg, at := fr.seg, a
	if a+1+n+more+window > len(seg) {
		if seg = t.segment(fr, a+1, n+more+1); &seg[0] != &fr.seg[0] {
			copy(seg, fr.seg[a:a+1+n])
			at = 0
		}
	}
	copy(seg[at+1+n:], t.multi)
	n += more
	f := seg[at].Function()
	if f == nil {
		n = t.callable(seg, at, n, fr.fn.proto.names[int32(2*(fr.pc-1))])
		f = seg[at].Function()
	}
	nf := t.push(seg, at, n, i.a(), i.c())
	if f.run == nil {
		return
	}
	results := f.run(t, seg[at+1:at+1+n:at+1+n])
	t.cur = nf.prev
	t.depth--
	if t.status == yielding {
		t.waitDst, t.waitWant = i.a(), i.c()
	} else {
		t.deliver(fr, results, i.a(), i.c())
	}
}

// tail makes the call of i replace fr. It returns the frame to continue in, or nil if a
// GoFunc has run, whose results are in multi.
func (t *Thread) tail(fr *frame, i word) *frame {
	a, n := fr.base+int(i.a()), int(i.b())
	if f := fr.seg[a].Function(); f == nil || f.run != nil {
		i &^= 0xff << 24 // all results
		if i.d() != 0 {
			t.callMulti(fr, i)
			if t.cur != fr {
				return t.cur // called through __call: no tail call
			}
		} else if nf := t.begin(fr, i.a(), n, i.a(), 0); nf != fr {
			return nf
		}
		return nil
	}
	more := 0
	if i.d() != 0 {
		more = len(t.multi)
	}
	at := fr.base - 1
	seg := fr.seg
	if at+1+n+more+window > len(seg) {
		if seg = t.segment(fr, at+1, n+more+1); &seg[0] != &fr.seg[0] {
			at = 0
		}
	}
	copy(seg[at:], fr.seg[a:a+1+n])
	copy(seg[at+1+n:], t.multi[:more])
	fr.fn, fr.seg, fr.base, fr.pc = (*Function)(seg[at].p), seg, at+1, 0
	fr.tails++
	if t.st.stop.Load() {
		t.st.check()
	}
	t.arrange(fr, n+more)
	return fr
}
