package lua

import "slices"

// Site is a place where a chunk calls a function of a global table, such as
// redis.call("set", KEYS[1], x).
type Site struct {
	Table, Function string
	Args            []SiteArg
	// Open is set if the last argument may stand for any number of values.
	Open bool
}

// SiteArg is what is known about an argument without running anything.
type SiteArg struct {
	Const   string // its text, if it is constant
	IsConst bool
	Of      string // the global table of which it is an element, else ""
}

// Inspect returns all calls of the functions of some global tables in a chunk. plain
// reports that the chunk only reads elements of these tables, and of the other watched
// ones, and creates no code at run time. Then it can make no other calls of these
// functions. Whatever Inspect cannot follow makes plain false: callers rely on that to decide
// which locks a script needs.
func Inspect(src string, tables, watched []string) (sites []Site, plain bool) {
	defer func() {
		if recover() != nil {
			sites, plain = nil, false // it does not compile
		}
	}()
	in := &inspector{plain: true, tables: tables, others: watched, means: map[*local]expr{}, changed: map[*local]bool{}, callbacks: map[*funcExpr]bool{}}
	f := parse(src, "", func() {})
	in.pass = 1 // find out which variables change
	in.block(f.body)
	in.pass, in.plain = 2, true
	in.block(f.body)
	return in.sites, in.plain
}

// opensGlobals reports whether a global variable gives access to the others without naming them.
func opensGlobals(name string) bool {
	return name == "_G" || name == "load" || name == "loadstring" || name == "getfenv" || name == "setfenv"
}

type inspector struct {
	sites          []Site
	plain          bool
	pass           int
	tables, others []string        // the watched tables: those with functions, and the rest
	means          map[*local]expr // the expression that a variable which never changes was set to
	changed        map[*local]bool
	callbacks      map[*funcExpr]bool // functions that a library registers
}

func (in *inspector) hasFunctions(table string) bool { return slices.Contains(in.tables, table) }

func (in *inspector) watches(table string) bool {
	return in.hasFunctions(table) || slices.Contains(in.others, table)
}

// resolve replaces a variable that never changes by the expression that it stands for.
func (in *inspector) resolve(e expr) expr {
	for {
		var v *local
		switch x := e.(type) {
		case *parenExpr:
			e = x.e
			continue
		case *localExpr:
			v = x.v
		case *upvalExpr:
			v = x.v
		default:
			return e
		}
		m, ok := in.means[v]
		if !ok || in.changed[v] {
			return e
		}
		e = m
	}
}

// escapes reports whether the value of e must not be passed on, because calls of it could no
// longer be followed: a watched table, a function of one that takes keys, or a callback.
func (in *inspector) escapes(e expr) bool {
	switch e := in.resolve(e).(type) {
	case *globalExpr:
		return in.watches(e.name)
	case *funcExpr:
		return in.callbacks[e]
	}
	table, key := in.element(e)
	if k, ok := key.(*constExpr); ok && in.hasFunctions(table) {
		name, _ := k.v.Str()
		return name == "call" || name == "pcall" || name == "register_function"
	}
	return false
}

// element returns the table name and the key if e is an element of a global table.
func (in *inspector) element(e expr) (table string, key expr) {
	if x, ok := in.resolve(e).(*indexExpr); ok {
		if g, ok := in.resolve(x.obj).(*globalExpr); ok {
			return g.name, x.key
		}
	}
	return "", nil
}

// outlivesCall reports whether e takes its value from a variable of an enclosing function, in a
// library. The inner function may be kept, and then sees the value of an earlier call.
func (in *inspector) outlivesCall(e expr) bool {
	for len(in.callbacks) > 0 {
		switch x := e.(type) {
		case *parenExpr:
			e = x.e
		case *localExpr:
			e = in.means[x.v]
		case *upvalExpr:
			return true
		default:
			return false
		}
	}
	return false
}

func (in *inspector) block(list []stat) {
	for i := range list {
		in.stat(list[i].s)
	}
}

func (in *inspector) exprs(list []expr) {
	for _, e := range list {
		in.expr(e)
	}
}

func (in *inspector) stat(s interface{}) {
	switch s := s.(type) {
	case *localStat:
		for i, val := range s.vals {
			if i >= len(s.vars) || multiple(val) {
				in.expr(val)
				continue
			}
			in.means[s.vars[i]] = val
			// local call = redis.call: the uses of the variable are followed instead.
			if table, _ := in.element(val); !in.hasFunctions(table) || !in.escapes(val) || in.changed[s.vars[i]] {
				in.expr(val)
			}
		}
	case *localFuncStat:
		in.means[s.v] = s.f
		in.block(s.f.body)
	case *assignStat:
		in.exprs(s.vals)
		for _, t := range s.targets {
			switch t := t.(type) {
			case *localExpr:
				in.changed[t.v] = true
			case *upvalExpr:
				in.changed[t.v] = true
			case *globalExpr:
				if in.watches(t.name) {
					in.plain = false
				}
			case *indexExpr:
				if g, ok := in.resolve(t.obj).(*globalExpr); ok && in.watches(g.name) {
					in.plain = false
				}
				in.expr(t.obj)
				in.expr(t.key)
			}
		}
	case *callStat:
		in.expr(s.call)
	case *doStat:
		in.block(s.body)
	case *whileStat:
		in.expr(s.cond)
		in.block(s.body)
	case *repeatStat:
		in.block(s.body)
		in.expr(s.cond)
	case *ifStat:
		in.exprs(s.conds)
		for _, b := range s.bodies {
			in.block(b)
		}
	case *numForStat:
		in.expr(s.from)
		in.expr(s.to)
		if s.step != nil {
			in.expr(s.step)
		}
		in.block(s.body)
	case *genForStat:
		// for i, key in ipairs(KEYS)
		if c, ok := s.vals[0].(*callExpr); ok && len(s.vals) == 1 && len(c.args) == 1 && len(s.vars) > 1 {
			if f, ok := c.fn.(*globalExpr); ok && (f.name == "ipairs" || f.name == "pairs") {
				if g, ok := in.resolve(c.args[0]).(*globalExpr); ok && in.watches(g.name) && !in.hasFunctions(g.name) {
					in.means[s.vars[1]] = &indexExpr{obj: g, key: &constExpr{}}
					in.block(s.body)
					return
				}
			}
		}
		in.exprs(s.vals)
		in.block(s.body)
	case *returnStat:
		in.exprs(s.vals)
	}
}

func (in *inspector) expr(e expr) {
	switch e := e.(type) {
	case *globalExpr:
		if in.watches(e.name) || opensGlobals(e.name) {
			in.plain = false // it is passed on, and can no longer be followed
		}
	case *localExpr, *upvalExpr:
		if in.escapes(e) {
			in.plain = false
		}
	case *indexExpr:
		if g, ok := in.resolve(e.obj).(*globalExpr); !ok || !in.watches(g.name) {
			in.expr(e.obj)
		} else if in.hasFunctions(g.name) {
			if _, ok := e.key.(*constExpr); !ok || in.escapes(e) {
				in.plain = false
			}
		}
		in.expr(e.key)
	case *callExpr:
		in.call(e)
	case *unaryExpr:
		if g, ok := in.resolve(e.e).(*globalExpr); e.op != "#" || !ok || !in.watches(g.name) || in.hasFunctions(g.name) {
			in.expr(e.e)
		}
	case *binaryExpr:
		in.expr(e.l)
		in.expr(e.r)
	case *logicExpr:
		in.expr(e.l)
		in.expr(e.r)
	case *parenExpr:
		in.expr(e.e)
	case *tableExpr:
		in.exprs(e.items)
		for _, p := range e.pairs {
			in.expr(p.k)
			in.expr(p.v)
		}
	case *funcExpr:
		in.block(e.body)
	}
}

// register inspects the arguments of register_function, and records that the first parameter
// of the callback has the role that KEYS has in a script.
func (in *inspector) register(args []expr) {
	var f expr
	if len(args) == 2 {
		in.expr(args[0])
		f = args[1]
	} else if t, ok := only(args).(*tableExpr); ok {
		in.exprs(t.items)
		for _, p := range t.pairs {
			k, ok := p.k.(*constExpr)
			switch {
			case !ok:
				in.plain = false
			case equal(k.v, String("callback")) && f == nil:
				f = p.v
			default:
				in.expr(p.v)
			}
		}
	}
	fn, ok := in.resolve(f).(*funcExpr)
	if !ok || len(fn.params) == 0 {
		in.plain = false
		return
	}
	in.callbacks[fn] = true
	in.means[fn.params[0]] = &globalExpr{"KEYS"}
	if fn.params[0].shared {
		in.plain = false // an inner function may keep the keys of one call for the next
	}
	if _, named := f.(*localExpr); !named {
		in.expr(f)
	}
}

// only returns the single element of a list, or nil.
func only(list []expr) expr {
	if len(list) != 1 {
		return nil
	}
	return list[0]
}

func (in *inspector) call(c *callExpr) {
	table, key := in.element(c.fn)
	if !in.hasFunctions(table) || c.method != "" {
		in.expr(c.fn)
		if g, ok := c.fn.(*globalExpr); ok && g.name == "unpack" && len(c.args) > 0 {
			if t, ok := in.resolve(c.args[0]).(*globalExpr); ok && in.watches(t.name) && !in.hasFunctions(t.name) {
				in.exprs(c.args[1:])
				return
			}
		}
		in.exprs(c.args)
		return
	}
	site := Site{Table: table}
	if k, ok := key.(*constExpr); ok {
		site.Function, _ = k.v.Str()
	}
	if site.Function == "register_function" {
		in.register(c.args)
		return
	}
	for i, a := range c.args {
		arg := SiteArg{}
		r := in.resolve(a)
		if k, ok := r.(*constExpr); ok {
			arg.Const, arg.IsConst = toText(k.v)
		}
		if !in.outlivesCall(a) {
			arg.Of, _ = in.element(a)
		}
		if i == len(c.args)-1 && multiple(a) {
			site.Open = true
			if u, ok := a.(*callExpr); ok && len(u.args) > 0 {
				if f, ok := u.fn.(*globalExpr); ok && f.name == "unpack" {
					if g, ok := in.resolve(u.args[0]).(*globalExpr); ok {
						arg.Of = g.name
					}
				}
			}
		}
		site.Args = append(site.Args, arg)
		in.expr(a)
	}
	if in.pass == 2 {
		in.sites = append(in.sites, site)
	}
}
