package lua

import "strings"

// call notes a call of one of some functions, and returns its results.
func (f *flow) call(callees objects, args values) values {
	// The methods of strings are not followed, so any call may be one of gsub, which calls its third argument with strings.
	for _, o := range args.at(2) {
		f.enter(o)
	}

	results := make(values, len(object{}.results))
	for _, o := range callees {
		if !f.spend(16) {
			break
		}
		got, last := f.callOne(o, args), len(results)-1
		for i := range last {
			results[i] = f.union(results[i], got.at(i))
		}
		results[last] = f.union(results[last], f.merge(got.from(last)))
	}
	return results
}

func (f *flow) callOne(o *object, args values) values {
	switch {
	case o.global != "":
		return f.callGlobal(o, args)
	case o.tree == nil:
		return values{f.foreign}
	}

	f.enter(o)
	f.bind(o.tree.params, args)
	if o.tree.f.vararg {
		f.add(&o.varargs, f.merge(args.from(len(o.tree.params))))
	}
	if o.tree.arg != nil {
		list := f.site(o.tree.f)
		f.put(list, key{}, o.varargs)
		f.add(&f.variable(o.tree.arg).other, list.alone)
	}
	return o.results[:]
}

// callGlobal describes the functions of Lua's library.
func (f *flow) callGlobal(o *object, args values) values {
	first := args.at(0)
	switch o.global {
	case "type", "tostring", "tonumber", "rawequal", "collectgarbage", "gcinfo", "table.concat", "table.getn", "table.maxn":
	case "assert":
		return args
	case "select":
		return values{f.merge(args)}
	case "unpack", "table.unpack", "rawget":
		return values{f.get(first, key{})}
	case "pairs", "ipairs":
		return values{f.global("next"), first, nil}
	case "next":
		var keys objects
		for _, t := range first {
			keys = f.union(keys, t.keys)
		}
		return values{keys, f.get(first, key{}), nil}
	case "rawset":
		f.store(first, key{}, args.at(1), args.at(2))
		return values{first}
	case "table.insert":
		f.store(first, key{}, nil, f.merge(args.from(1)))
	case "table.remove":
		f.store(first, key{}, nil, nil)
		return values{f.get(first, key{})}
	case "table.sort":
		f.store(first, key{}, nil, nil)
		f.callFrom(o, args.at(1), values{f.get(first, key{})})
	case "setmetatable":
		f.setMeta(first, args.at(1))
		return values{first}
	case "error":
		f.add(&f.thrown, first)
	case "pcall":
		results := f.callFrom(o, first, args.from(1))
		return append(values{nil, f.union(results.at(0), f.caught())}, results.from(1)...)
	case "xpcall":
		results, handled := f.callFrom(o, first, values{nil}), f.callFrom(o, args.at(1), values{f.caught()})
		return values{f.union(f.merge(results), f.merge(handled))}
	default:
		f.lost = true
	}
	return values{nil}
}

// callFrom is call for a global that calls its argument. It does not follow pcall(pcall, ...), which might never end.
func (f *flow) callFrom(global *object, callees objects, args values) values {
	if global.called {
		f.lost = true
		return values{nil}
	}

	global.called = true
	results := f.call(callees, args)
	global.called = false
	return results
}

// caught returns what pcall may return after an error. A program's own pcall may unwrap it.
func (f *flow) caught() objects {
	return f.union(f.foreign, f.union(f.thrown, f.get(f.thrown, key{})))
}

// setMeta follows metatables that only let tables inherit from other tables.
func (f *flow) setMeta(tables, metas objects) {
	f.store(tables, key{}, nil, nil)
	for _, meta := range metas {
		f.lost = f.lost || meta.global != "" || len(meta.other) > 0
		f.spend(len(meta.named))
		for name, handlers := range meta.named {
			if name == "__index" {
				f.inherit(tables, *handlers)
			} else if strings.HasPrefix(name, "__") {
				f.lost = true
			}
		}
	}
}

// inherit gives the tables what their parents hold. A foreign parent may be a plain function, whose results are among what it holds.
func (f *flow) inherit(tables, parents objects) {
	for _, parent := range parents {
		isFunction := parent.tree != nil || parent.global != ""
		f.lost = f.lost || isFunction
		if !f.spend(len(tables) * len(parent.named)) {
			return
		}

		f.store(tables, key{}, nil, parent.other)
		for name, held := range parent.named {
			f.store(tables, key{name, true}, nil, *held)
		}
	}
}
