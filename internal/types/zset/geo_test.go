package zset

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/data/mem"
	"github.com/skeindb/skein/internal/data/store"
)

// A search finds exactly the members that lie in its shape, as looking at each of
// them tells, in both encodings, on both sides of the antimeridian.
func TestGeoSearchModel(t *testing.T) {
	ask := newKeyspace(t)
	rnd := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{60, 1500} {
		key := fmt.Sprint("g", n)
		var points []geoPoint
		for i := range n {
			p := geoPoint{rnd.Float64()*360 - 180, rnd.Float64()*120 - 60}
			if i%3 == 0 { // a crowd around the antimeridian
				p = geoPoint{math.Remainder(180+rnd.NormFloat64()*3, 360), rnd.NormFloat64() * 3}
			}
			ask("GEOADD", key, p.lon, p.lat, i)
			points = append(points, geoPosition(float64(geoScore(p))))
		}
		for range 400 {
			s := geoShape{middle: points[rnd.IntN(n)], radius: math.Exp(rnd.Float64()*14 + 1)}
			args := []any{"GEOSEARCH", key, "FROMLONLAT", s.middle.lon, s.middle.lat, "BYRADIUS", s.radius, "m"}
			if rnd.IntN(2) == 0 {
				s.box, s.width, s.height = true, s.radius, s.radius*(0.2+rnd.Float64())
				args = append(args[:5], "BYBOX", s.width, s.height, "m")
			}
			s.settle()
			want := map[string]bool{}
			for i, p := range points {
				if _, ok := s.contains(p); ok {
					want[fmt.Sprint(i)] = true
				}
			}
			if got := ask(args...).Elems; len(got) != len(want) || !maps.Equal(members(got), want) {
				t.Fatalf("%v gives %d members, want %d", args, len(got), len(want))
			}
			// COUNT takes the nearest.
			last := -1.0
			for i, h := range ask(append(args, "COUNT", 7, "WITHDIST")...).Elems {
				var d float64
				fmt.Sscan(h.Elems[1].Text(), &d)
				if d < last || i >= 7 {
					t.Fatalf("%v COUNT 7: member %d at %v after %v", args, i, d, last)
				}
				last = d
			}
		}
	}
}

// A search's window holds every position that is in its shape, also near the poles and the
// antimeridian, and does not hold most of the others.
func TestGeoWindow(t *testing.T) {
	rnd := rand.New(rand.NewPCG(5, 6))
	any := func(around geoPoint, reach float64) geoPoint {
		lon := math.Remainder(around.lon+rnd.NormFloat64()*reach, 360)
		return geoPoint{lon, max(-geoLatMax, min(geoLatMax, around.lat+rnd.NormFloat64()*reach))}
	}
	inside, outside, spared := 0, 0, 0
	for range 3000 {
		reach := math.Exp(rnd.Float64()*12 - 7) // degrees
		metres := reach * math.Pi / 180 * earthRadius
		s := geoShape{middle: any(geoPoint{}, 90), radius: metres}
		switch rnd.IntN(3) {
		case 0:
			s.box, s.width, s.height = true, 2*metres*rnd.Float64(), 2*metres*rnd.Float64()
		case 1:
			s.setPolygon([]geoPoint{any(s.middle, reach), any(s.middle, reach), any(s.middle, reach)})
		}
		s.settle()
		w := s.window()
		for range 100 {
			score := float64(geoScore(any(s.middle, 2*reach/max(0.1, math.Cos(radians(s.middle.lat))))))
			_, ok := s.contains(geoPosition(score))
			switch has := w.has(score); {
			case ok && !has:
				t.Fatalf("%+v contains %v, which is not in %+v", s, geoPosition(score), w)
			case ok:
				inside++
			default:
				outside++
				if !has {
					spared++
				}
			}
		}
	}
	if inside < 10000 || spared < outside/2 {
		t.Errorf("%d positions inside, %d outside of which the window spares %d", inside, outside, spared)
	}
}

// A position comes back from its score within half a cell, everywhere.
func TestGeoScore(t *testing.T) {
	rnd := rand.New(rand.NewPCG(3, 4))
	for range 100000 {
		p := geoPoint{rnd.Float64()*2*geoLonMax - geoLonMax, rnd.Float64()*2*geoLatMax - geoLatMax}
		q := geoPosition(float64(geoScore(p)))
		if math.Abs(p.lon-q.lon) > 1.0001*geoLonMax/(1<<geoSteps) || math.Abs(p.lat-q.lat) > 1.0001*geoLatMax/(1<<geoSteps) {
			t.Fatalf("%v comes back as %v", p, q)
		}
		if v := rnd.Uint32(); gather(spread(v)) != v || gather(spread(v)<<1) != 0 {
			t.Fatalf("bits of %#x do not come back", v)
		}
	}
}

// Whatever the options, the keys of a GEORADIUS are its source and the one that it stores
// to, which is the last that is named.
func TestGeoRadiusKeys(t *testing.T) {
	table := command.NewTable(Type{}.Commands())
	for _, tt := range []struct {
		line string
		keys []string
	}{
		{"GEORADIUS g 1 1 1 m STORE a", []string{"g", "a"}},
		{"GEORADIUS g 1 1 1 m storedist a ASC", []string{"g", "a"}},
		{"GEORADIUS g 1 1 1 m STORE a STORE b", []string{"g", "b"}},
		{"GEORADIUS g 1 1 1 m STORE store STORE b", []string{"g", "b"}},
		{"GEORADIUS g 1 1 1 m STORE", []string{"g"}},
		{"GEORADIUSBYMEMBER g m 1 m COUNT 1 STORE a STOREDIST b", []string{"g", "b"}},
		{"GEOSEARCHSTORE a g FROMMEMBER m BYRADIUS 1 m", []string{"a", "g"}},
	} {
		argv := bytes.Fields([]byte(tt.line))
		s := table.Lookup(argv)
		var got []string
		s.EachKey(argv, func(arg int, _ command.KeyFlags) { got = append(got, string(argv[arg])) })
		if fmt.Sprint(got) != fmt.Sprint(tt.keys) {
			t.Errorf("keys of %s are %v, want %v", tt.line, got, tt.keys)
		}
	}
}

func members(replies []resp.Reply) map[string]bool {
	all := map[string]bool{}
	for _, r := range replies {
		all[r.Text()] = true
	}
	return all
}

// newKeyspace returns a function that runs this type's commands on an empty database.
func newKeyspace(t *testing.T) func(args ...any) resp.Reply {
	heap, err := mem.New(mem.Options{Poison: true, Reserve: 64 << 20})
	if err != nil {
		t.Fatal(err)
	}
	st := store.New(heap, store.NewTypes(Type{}), 1)
	t.Cleanup(func() {
		st.Close()
		heap.Close()
	})
	table := command.NewTable(Type{}.Commands())
	c := &command.Ctx{Writer: &resp.Writer{}, Env: &command.Env{Table: table}, DB: st.DB(0)}
	return func(args ...any) resp.Reply {
		var argv [][]byte
		for _, a := range args {
			argv = append(argv, fmt.Append(nil, a))
		}
		c.Buf = c.Buf[:0]
		c.Reset(table.Lookup(argv), argv)
		c.PlanKeys()
		c.Spec.Run(c)
		r, err := resp.NewReader(bytes.NewReader(c.Buf)).Next()
		if err != nil || c.Failed {
			t.Fatalf("%v: %q, %v", args, c.Buf, err)
		}
		return r
	}
}
