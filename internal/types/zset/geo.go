package zset

import (
	"cmp"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/ds"
	"github.com/skeindb/skein/internal/data/store"
	"github.com/skeindb/skein/internal/types/collection"
	"github.com/skeindb/skein/internal/types/zset/zpack"
)

// Positions are members of a sorted set. Their scores are described in geohash.go.

const (
	errGeoUnit   = "ERR unsupported unit provided. please use M, KM, FT, MI"
	errGeoMember = "ERR could not decode requested zset member"
)

func geoSpecs() []*command.Spec {
	const (
		logN      = "O(log(N)) for each member, N being the number of members of the sorted set."
		search    = "O(N+log(M)), N being the number of members in and around the shape, M the number of members in the shape."
		options   = "[WITHCOORD] [WITHDIST] [WITHHASH] [count-block: COUNT count [ANY@6.2.0]] [order: ASC | DESC]"
		units     = "<unit: M | KM | FT | MI>"
		byMember  = "key member radius " + units + " " + options
		byCoord   = "key longitude latitude radius " + units + " " + options
		storing   = " [store: STORE storekey/key | STOREDIST storedistkey/key]"
		searching = "[from: FROMMEMBER member | FROMLONLAT {fromlonlat: longitude latitude}] <by: {circle: BYRADIUS radius " + units +
			"} | {box: BYBOX width height " + units + "} | {polygon@9.0.0: BYPOLYGON num-vertices:integer {vertices: longitude latitude}...}>"
	)
	read := func() []command.KeySpec { return command.OneKey(command.RO | command.Access) }
	stores := func(base int) []command.KeySpec {
		out := command.OW | command.Update
		return append(read(), command.KeySpec{Flags: out, Keyword: "STORE", StartFrom: base, Step: 1},
			command.KeySpec{Flags: out, Keyword: "STOREDIST", StartFrom: base, Step: 1})
	}
	find := func(base int) func([][]byte, func(int, command.KeyFlags)) bool {
		return func(argv [][]byte, visit func(int, command.KeyFlags)) bool { return geoKeys(argv, base, visit) }
	}
	return []*command.Spec{
		{Name: "geoadd", Group: geoGroup, Since: "3.2.0", Arity: -5, Complexity: logN,
			Summary: "Adds members to a geospatial index, or updates their coordinates.",
			Syntax:  "key [condition@6.2.0: NX | XX] [change=CH@6.2.0] {data: longitude latitude member}...",
			Flags:   command.Write | command.DenyOOM, Keys: command.OneKey(command.RW | command.Update), Run: geoadd},
		{Name: "geopos", Group: geoGroup, Since: "3.2.0", Arity: -2, Complexity: "O(1) for each member.",
			Summary: "Returns the longitude and latitude of members of a geospatial index.", Syntax: "key [member...]",
			Flags: command.ReadOnly, Keys: read(), Run: geopos},
		{Name: "geohash", Group: geoGroup, Since: "3.2.0", Arity: -2, Complexity: "O(1) for each member.",
			Summary: "Returns the positions of members of a geospatial index as geohash strings.", Syntax: "key [member...]",
			Flags: command.ReadOnly, Keys: read(), Run: geohash},
		{Name: "geodist", Group: geoGroup, Since: "3.2.0", Arity: -4, Complexity: "O(1)",
			Summary: "Returns the distance between two members of a geospatial index.", Syntax: "key member1 member2 [unit: M | KM | FT | MI]",
			Flags: command.ReadOnly, Keys: read(), Run: geodist},
		{Name: "geosearch", Group: geoGroup, Since: "6.2.0", Arity: -7, Complexity: search,
			Summary: "Returns the members of a geospatial index within a circle, box or polygon.", Syntax: "key " + searching + " [order: ASC | DESC] [count-block: COUNT count [ANY]] [WITHCOORD] [WITHDIST] [WITHHASH]",
			Flags: command.ReadOnly, Keys: read(), Run: func(c *command.Ctx) { geoSearch(c, geoQuery{src: 1, opts: 2}) }},
		{Name: "geosearchstore", Group: geoGroup, Since: "6.2.0", Arity: -8, Complexity: search,
			Summary: "Finds the members of a geospatial index within a circle, box or polygon, and stores them in a key.",
			Syntax:  "destination source " + searching + " [order: ASC | DESC] [count-block: COUNT count [ANY]] [STOREDIST]",
			Flags:   command.Write | command.DenyOOM,
			Keys:    []command.KeySpec{command.KeyAt(1, command.OW|command.Update), command.KeyAt(2, command.RO|command.Access)},
			Run:     func(c *command.Ctx) { geoSearch(c, geoQuery{src: 2, opts: 3, storeArg: 1}) }},
		{Name: "georadius", Group: geoGroup, Since: "3.2.0", Deprecated: "6.2.0 GEOSEARCH and GEOSEARCHSTORE", Arity: -6, Complexity: search,
			Summary: "Returns or stores the members within a radius of a coordinate. Superseded by GEOSEARCH and GEOSEARCHSTORE.", Syntax: byCoord + storing,
			Flags: command.Write | command.DenyOOM, Keys: stores(6), FindKeys: find(6),
			Run: func(c *command.Ctx) { geoSearch(c, geoQuery{src: 1, opts: 6, mayStore: true}) }},
		{Name: "georadius_ro", Group: geoGroup, Since: "3.2.10", Deprecated: "6.2.0 GEOSEARCH", Arity: -6, Complexity: search,
			Summary: "Returns the members within a radius of a coordinate. Read-only form of GEORADIUS.", Syntax: byCoord,
			Flags: command.ReadOnly, Keys: read(), Run: func(c *command.Ctx) { geoSearch(c, geoQuery{src: 1, opts: 6}) }},
		{Name: "georadiusbymember", Group: geoGroup, Since: "3.2.0", Deprecated: "6.2.0 GEOSEARCH and GEOSEARCHSTORE", Arity: -5, Complexity: search,
			Summary: "Returns or stores the members within a radius of another member. Superseded by GEOSEARCH and GEOSEARCHSTORE.", Syntax: byMember + storing,
			Flags: command.Write | command.DenyOOM, Keys: stores(5), FindKeys: find(5),
			Run: func(c *command.Ctx) { geoSearch(c, geoQuery{src: 1, opts: 5, mayStore: true}) }},
		{Name: "georadiusbymember_ro", Group: geoGroup, Since: "3.2.10", Deprecated: "6.2.0 GEOSEARCH", Arity: -5, Complexity: search,
			Summary: "Returns the members within a radius of another member. Read-only form of GEORADIUSBYMEMBER.", Syntax: byMember,
			Flags: command.ReadOnly, Keys: read(), Run: func(c *command.Ctx) { geoSearch(c, geoQuery{src: 1, opts: 5}) }},
	}
}

// geoKeys visits the source and the destination of GEORADIUS, whose options start at base.
// The key specifications would find the first STORE, but the last one counts, and an
// option's argument may itself be called "store".
func geoKeys(argv [][]byte, base int, visit func(arg int, f command.KeyFlags)) bool {
	if len(argv) < base {
		return false
	}
	at := 0
	for i := base; i+1 < len(argv); i++ {
		switch {
		case command.Word(argv[i], "store"), command.Word(argv[i], "storedist"):
			i++
			at = i
		case command.Word(argv[i], "count"):
			i++
		}
	}
	visit(1, command.RO|command.Access)
	if at != 0 {
		visit(at, command.OW|command.Update)
	}
	return true
}

// parsePosition reads a longitude and a latitude. If ok is false, it has replied with an
// error.
func parsePosition(c *command.Ctx, args [][]byte) (p geoPoint, ok bool) {
	lon, ok1 := command.ParseFloat(args[0])
	lat, ok2 := command.ParseFloat(args[1])
	if !ok1 || !ok2 {
		c.Error(command.ErrNotFloat)
		return p, false
	}
	if math.Abs(lon) > geoLonMax || math.Abs(lat) > geoLatMax {
		c.Error("ERR invalid longitude,latitude pair " + fixed(lon, 6) + "," + fixed(lat, 6))
		return p, false
	}
	return geoPoint{lon, lat}, true
}

// fixed returns what printf's %.nf prints.
func fixed(f float64, n int) string {
	switch {
	case math.IsInf(f, 1):
		return "inf"
	case math.IsInf(f, -1):
		return "-inf"
	}
	return strconv.FormatFloat(f, 'f', n, 64)
}

// parseUnit returns the number of metres in a unit. If ok is false, it has replied with an
// error.
func parseUnit(c *command.Ctx, arg []byte) (metres float64, ok bool) {
	switch {
	case command.Word(arg, "m"):
		return 1, true
	case command.Word(arg, "km"):
		return 1000, true
	case command.Word(arg, "ft"):
		return 0.3048, true
	case command.Word(arg, "mi"):
		return 1609.34, true
	}
	c.Error(errGeoUnit)
	return 0, false
}

func geoadd(c *command.Ctx) {
	at, flags := 2, 0
	for ; at < len(c.Argv); at++ {
		if arg := c.Argv[at]; command.Word(arg, "nx") {
			flags |= zaddNX
		} else if command.Word(arg, "xx") {
			flags |= zaddXX
		} else if command.Word(arg, "ch") {
			flags |= zaddCH
		} else {
			break
		}
	}
	if (len(c.Argv)-at)%3 != 0 || flags&zaddNX != 0 && flags&zaddXX != 0 {
		c.Error(command.ErrSyntax)
		return
	}
	// The command is carried out and propagated as the ZADD that it amounts to.
	argv := append(make([][]byte, 0, len(c.Argv)), []byte("zadd"))
	argv = append(argv, c.Argv[1:at]...)
	for i := at; i < len(c.Argv); i += 3 {
		p, ok := parsePosition(c, c.Argv[i:])
		if !ok {
			return
		}
		argv = append(argv, strconv.AppendUint(nil, geoScore(p), 10), c.Argv[i+2])
	}
	own := c.Argv
	c.Argv = argv
	zaddFrom(c, at, flags)
	c.Argv = own
	if c.Dirty != 0 {
		c.Propagate(argv...)
	}
}

// geoMember returns the position of a member; o may be on no key.
func geoMember(o *store.Obj, member []byte) (p geoPoint, ok bool) {
	if !o.Exists() {
		return p, false
	}
	score, ok := zsetScore(o, member)
	return geoPosition(score), ok
}

// replyPosition replies with a longitude and a latitude.
func replyPosition(c *command.Ctx, p geoPoint) {
	c.Array(2)
	for _, f := range [...]float64{p.lon, p.lat} {
		text := strings.TrimRight(fixed(f, 17), "0")
		text = strings.TrimSuffix(text, ".")
		if c.RESP3() {
			if c.Fits(len(text)) {
				c.RawString("," + text + "\r\n")
			}
		} else {
			c.BulkString(text)
		}
	}
}

func geopos(c *command.Ctx) {
	o := c.Obj(0)
	if !findZSet(c, 1, o) {
		return
	}
	c.Array(len(c.Argv) - 2)
	for _, m := range c.Argv[2:] {
		if p, ok := geoMember(o, m); ok {
			replyPosition(c, p)
		} else {
			c.NullArray()
		}
	}
}

func geohash(c *command.Ctx) {
	o := c.Obj(0)
	if !findZSet(c, 1, o) {
		return
	}
	c.Array(len(c.Argv) - 2)
	for _, m := range c.Argv[2:] {
		if p, ok := geoMember(o, m); ok {
			text := geohashText(p)
			c.Bulk(text[:])
		} else {
			c.Null()
		}
	}
}

func geodist(c *command.Ctx) {
	unit := 1.0
	if len(c.Argv) == 5 {
		var ok bool
		if unit, ok = parseUnit(c, c.Argv[4]); !ok {
			return
		}
	} else if len(c.Argv) > 5 {
		c.Error(command.ErrSyntax)
		return
	}
	o := c.Obj(0)
	if !findZSet(c, 1, o) {
		return
	}
	a, ok1 := geoMember(o, c.Argv[2])
	b, ok2 := geoMember(o, c.Argv[3])
	if !ok1 || !ok2 {
		c.Null()
		return
	}
	c.BulkString(fixed(geoDistance(a, b)/unit, 4))
}

// geoQuery is a search with its options.
type geoQuery struct {
	src, opts, storeArg int  // positions of the source, the first option, and the destination (0: none)
	mayStore            bool // the destination is given by an option

	shape                         geoShape
	unit                          float64 // metres
	withCoord, withDist, withHash bool
	storeDist                     bool
	asc, desc, any                bool
	count                         int64 // 0: all
}

// distance reads the number of a length, without its unit. what names it in the error
// reply.
func (q *geoQuery) distance(c *command.Ctx, arg []byte, what string) (f float64, ok bool) {
	f, ok = command.ParseFloat(arg)
	if !ok {
		c.Error("ERR need numeric " + what)
	}
	return f, ok
}

// circle reads a radius and its unit.
func (q *geoQuery) circle(c *command.Ctx, args [][]byte) (ok bool) {
	r, ok := q.distance(c, args[0], "radius")
	if !ok {
		return false
	}
	if r < 0 {
		c.Error("ERR radius cannot be negative")
		return false
	}
	if q.unit, ok = parseUnit(c, args[1]); ok {
		q.shape.box, q.shape.radius = false, r*q.unit
	}
	return ok
}

// box reads a width, a height and their unit.
func (q *geoQuery) box(c *command.Ctx, args [][]byte) (ok bool) {
	w, ok := q.distance(c, args[0], "width")
	if !ok {
		return false
	}
	h, ok := q.distance(c, args[1], "height")
	if !ok {
		return false
	}
	if w < 0 || h < 0 {
		c.Error("ERR height or width cannot be negative")
		return false
	}
	if q.unit, ok = parseUnit(c, args[2]); ok {
		q.shape.box, q.shape.width, q.shape.height = true, w*q.unit, h*q.unit
	}
	return ok
}

// corners reads the number of corners of a polygon and their positions. It returns the
// number of arguments read, or 0 if it has replied with an error.
func (q *geoQuery) corners(c *command.Ctx, args [][]byte) int {
	n, ok := command.ParseInt(args[0])
	switch {
	case !ok || int64(int32(n)) != n:
		c.Error("ERR invalid number of vertices")
		return 0
	case n < 3 || n > int64(len(args)-1)/2:
		c.Error("ERR GEOSEARCH BYPOLYGON must have at least 3 vertices")
		return 0
	}
	corners := make([]geoPoint, n)
	for i := range corners {
		if corners[i], ok = parsePosition(c, args[1+2*i:]); !ok {
			return 0
		}
	}
	q.unit = 1
	q.shape.setPolygon(corners)
	return 1 + 2*int(n)
}

// member makes a member's position the middle of the shape.
func (q *geoQuery) member(c *command.Ctx, o *store.Obj, member []byte) (ok bool) {
	if q.shape.middle, ok = geoMember(o, member); !ok {
		c.Mismatch(c.Env.Say(errGeoMember, "ERR member "+string(member)+" does not exist"))
	}
	return ok
}

// parse reads what follows the source o, which may be on no key. If it returns false, it
// has replied with an error.
func (q *geoQuery) parse(c *command.Ctx, o *store.Obj) (ok bool) {
	search := q.opts <= 3 // GEOSEARCH and GEOSEARCHSTORE
	fixedDest := q.storeArg != 0
	switch {
	case q.opts == 6:
		if q.shape.middle, ok = parsePosition(c, c.Argv[2:]); !ok || !q.circle(c, c.Argv[4:]) {
			return false
		}
	case q.opts == 5 && o.Exists():
		if !q.member(c, o, c.Argv[2]) || !q.circle(c, c.Argv[3:]) {
			return false
		}
	}
	var fromMember, fromPosition, byRadius, byBox, byPolygon bool
	for i := q.opts; i < len(c.Argv); i++ {
		left := len(c.Argv) - i - 1
		switch is := func(word string) bool { return command.Word(c.Argv[i], word) }; {
		case is("withdist"):
			q.withDist = true
		case is("withhash"):
			q.withHash = true
		case is("withcoord"):
			q.withCoord = true
		case is("any"):
			q.any = true
		case is("asc"):
			q.asc, q.desc = true, false
		case is("desc"):
			q.asc, q.desc = false, true
		case is("count") && left > 0:
			i++
			if q.count, ok = command.ParseInt(c.Argv[i]); !ok {
				c.Error(command.ErrNotInteger)
				return false
			}
			if q.count <= 0 {
				c.Error("ERR COUNT must be > 0")
				return false
			}
		case q.mayStore && left > 0 && (is("store") || is("storedist")):
			q.storeDist = is("storedist")
			i++
			q.storeArg = i
		case search && is("frommember") && left > 0 && !fromPosition && !byPolygon:
			i++
			if o.Exists() && !q.member(c, o, c.Argv[i]) {
				return false
			}
			fromMember = true
		case search && is("fromlonlat") && left > 1 && !fromMember && !byPolygon:
			if q.shape.middle, ok = parsePosition(c, c.Argv[i+1:]); !ok {
				return false
			}
			fromPosition = true
			i += 2
		case search && is("byradius") && left > 1 && !byBox && !byPolygon:
			if !q.circle(c, c.Argv[i+1:]) {
				return false
			}
			byRadius = true
			i += 2
		case search && is("bybox") && left > 2 && !byRadius && !byPolygon:
			if !q.box(c, c.Argv[i+1:]) {
				return false
			}
			byBox = true
			i += 3
		case search && is("bypolygon") && left > 1 && !byRadius && !byBox && !fromMember && !fromPosition:
			n := q.corners(c, c.Argv[i+1:])
			if n == 0 {
				return false
			}
			byPolygon = true
			i += n
		case fixedDest && is("storedist"):
			q.storeDist = true
		default:
			c.Error(command.ErrSyntax)
			return false
		}
	}
	name := string(c.Argv[0])
	switch {
	case q.storeArg != 0 && (q.withDist || q.withHash || q.withCoord):
		what := "STORE option in GEORADIUS"
		if fixedDest {
			what = "GEOSEARCHSTORE"
		}
		c.Error("ERR " + what + " is not compatible with WITHDIST, WITHHASH and WITHCOORD options")
	case search && !fromMember && !fromPosition && !byPolygon:
		c.Error("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for " + name)
	case search && !byRadius && !byBox && !byPolygon:
		c.Error("ERR exactly one of " + c.Env.Say("BYRADIUS and BYBOX", "BYRADIUS, BYBOX and BYPOLYGON") + " can be specified for " + name)
	case q.any && q.count == 0:
		c.Error("ERR the ANY argument requires COUNT argument")
	default:
		return true
	}
	return false
}

// geoHit is a member found by a search. The member is a view of the source.
type geoHit struct {
	member   ds.Elem
	score    float64
	at       geoPoint
	distance float64 // in the unit of the query
}

// each visits the members of o that are in the shape, until visit returns false.
func (q *geoQuery) each(o *store.Obj, visit func(h geoHit) bool) {
	var room geoCells
	q.shape.settle()
	w := q.shape.window()
	geoRanges(o, q.shape.cells(&room), &w, func(member ds.Elem, score float64) bool {
		p := geoPosition(score)
		d, ok := q.shape.contains(p)
		return !ok || visit(geoHit{member, score, p, d / q.unit})
	})
}

// ordered reports whether the order of the members, or which ones are wanted, depends on
// their distance.
func (q *geoQuery) ordered() bool { return q.asc || q.desc || q.count != 0 && !q.any }

// run returns the members of o that are in the shape, sorted by distance if need be.
func (q *geoQuery) run(o *store.Obj) []geoHit {
	hits := make([]geoHit, 0, 16)
	q.each(o, func(h geoHit) bool {
		hits = append(hits, h)
		return !q.any || int64(len(hits)) < q.count
	})
	switch {
	case q.desc:
		slices.SortStableFunc(hits, func(a, b geoHit) int { return cmp.Compare(b.distance, a.distance) })
	case q.ordered():
		slices.SortStableFunc(hits, func(a, b geoHit) int { return cmp.Compare(a.distance, b.distance) })
	}
	if q.count != 0 && int64(len(hits)) > q.count {
		hits = hits[:q.count]
	}
	return hits
}

// geoRanges visits the members that are in the cells and in the window, until visit returns
// false: one cell after the other, and in order of their scores in each.
func geoRanges(o *store.Obj, cells []geoCell, w *geoWindow, visit func(member ds.Elem, score float64) bool) {
	if o.Layout() == listpack {
		geoSmall(o.Bytes(), cells, w, visit)
		return
	}
	z := zsetTree(o)
	for _, cell := range cells {
		lo, hi := cell.scores()
		for it := z.SeekScore(lo, false); it.Valid(); it.Next() {
			score := it.Score()
			if score >= hi {
				break
			}
			if w.has(score) && !visit(ds.Elem{Str: it.Member()}, score) {
				return
			}
		}
	}
}

// geoSmall is geoRanges for a listpack. One pass finds where all cells begin, so that only
// members of the cells are read again.
func geoSmall(p ds.LP, cells []geoCell, w *geoWindow, visit func(member ds.Elem, score float64) bool) {
	type span struct {
		lo, hi float64
		from   int // position of the first member that is not below lo
	}
	var spans [len(geoCells{})]span
	var order [len(geoCells{})]*span // by lo
	for i, cell := range cells {
		spans[i].lo, spans[i].hi = cell.scores()
		at := i
		for ; at > 0 && order[at-1].lo > spans[i].lo; at-- {
			order[at] = order[at-1]
		}
		order[at] = &spans[i]
	}
	next, end := order[:len(cells)], p.End()
	for off := p.First(); off >= 0 && off < end && len(next) > 0; {
		scoreOff := p.After(off)
		for score := zpack.Score(p, scoreOff); len(next) > 0 && next[0].lo <= score; next = next[1:] {
			next[0].from = off
		}
		off = p.After(scoreOff)
	}
	for _, s := range next {
		s.from = end
	}
	for i := range cells {
		for off := spans[i].from; off < end; {
			scoreOff := p.After(off)
			score := zpack.Score(p, scoreOff)
			if score >= spans[i].hi {
				break
			}
			if w.has(score) && !visit(p.Get(off), score) {
				return
			}
			off = p.After(scoreOff)
		}
	}
}

func geoSearch(c *command.Ctx, q geoQuery) {
	o := c.Obj(0)
	if !findZSet(c, q.src, o) || !q.parse(c, o) {
		return
	}
	if q.storeArg != 0 {
		q.store(c, o)
		return
	}
	if !o.Exists() {
		c.Array(0)
		return
	}
	if q.ordered() {
		hits := q.run(o)
		c.Array(len(hits))
		for i := range hits {
			q.reply(c, &hits[i])
		}
		return
	}
	mark, n := c.Defer(), int64(0)
	q.each(o, func(h geoHit) bool {
		q.reply(c, &h)
		n++
		return !q.any || n < q.count
	})
	c.EndArray(mark, int(n))
}

// reply replies with a member and what the query wants to know of it.
func (q *geoQuery) reply(c *command.Ctx, h *geoHit) {
	if fields := 1 + int(command.BoolInt(q.withDist)+command.BoolInt(q.withHash)+command.BoolInt(q.withCoord)); fields > 1 {
		c.Array(fields)
	}
	collection.ReplyElem(c, h.member)
	if q.withDist {
		c.BulkString(fixed(h.distance, 4))
	}
	if q.withHash {
		c.Int(int64(h.score))
	}
	if q.withCoord {
		replyPosition(c, h.at)
	}
}

// store stores the members that the query finds in o, which may be on no key.
func (q *geoQuery) store(c *command.Ctx, o *store.Obj) {
	var hits []geoHit
	if o.Exists() {
		hits = q.run(o)
	}
	var r zsetResult
	for _, h := range hits {
		if q.storeDist {
			h.score = geoDistance(q.shape.middle, h.at) / q.unit
		}
		r.add(h.member, h.score)
	}
	event := "georadiusstore"
	if !q.mayStore {
		event = "geosearchstore"
	}
	r.storeAsZadds(c, q.storeArg, event)
}
