package zset

import (
	"math"

	"github.com/skeindb/skein/internal/base/libm"
)

// A position is stored as the score of a sorted set, a number of 52 bits. Its odd bits,
// counted from bit 1, are the cell of the longitude among 2^26, its even bits that of the
// latitude. The cells of a grid of 2^step by 2^step, step up to 26, are ranges of scores.
const (
	geoSteps  = 26
	geoLonMax = 180
	geoLatMax = 85.05112878 // the limit of the Mercator projection EPSG:900913

	earthRadius = 6372797.560856 // metres, the value that Redis and Valkey use
	mercatorMax = 20037726.37    // metres from the middle of the projection to its edge
)

// geoPoint is a position in degrees.
type geoPoint struct{ lon, lat float64 }

// geoCell is a cell in the grid of a given step.
type geoCell struct {
	x, y uint32 // longitude, latitude
	step uint
}

// cellOf returns the cell of a position, in a grid whose latitudes reach to latMax.
func cellOf(p geoPoint, latMax float64, step uint) geoCell {
	n := float64(uint64(1) << step)
	x := (p.lon + geoLonMax) / (2 * geoLonMax) * n
	y := (p.lat + latMax) / (2 * latMax) * n
	return geoCell{uint32(x), uint32(y), step}
}

// bits returns the cell's number.
func (g geoCell) bits() uint64 { return spread(g.y) | spread(g.x)<<1 }

// scores returns the range of scores of the positions in the cell, from lo up to but not
// including hi.
func (g geoCell) scores() (lo, hi float64) {
	shift := 2 * (geoSteps - g.step)
	b := g.bits()
	return float64(b << shift), float64((b + 1) << shift)
}

// move returns the cell that lies east cells further east and north cells further north.
// The grid has no edge: it continues on the opposite side. Positions at longitude 180 and
// at the greatest latitude have their own cells behind the last one, and continue in the
// same way.
func (g geoCell) move(east, north int) geoCell {
	mask := uint32(1)<<g.step - 1
	if east != 0 {
		g.x = (g.x + uint32(east)) & mask
	}
	if north != 0 {
		g.y = (g.y + uint32(north)) & mask
	}
	return g
}

// bounds returns two opposite corners of the cell.
func (g geoCell) bounds() (min, max geoPoint) {
	share := 1 / float64(uint64(1)<<g.step) // a power of two: no product with it is rounded
	at := func(i, top float64) float64 { return -top + float64(i*share*(2*top)) }
	x, y := float64(g.x), float64(g.y)
	return geoPoint{at(x, geoLonMax), at(y, geoLatMax)}, geoPoint{at(x+1, geoLonMax), at(y+1, geoLatMax)}
}

// geoScore returns the score of a position.
func geoScore(p geoPoint) uint64 { return cellOf(p, geoLatMax, geoSteps).bits() }

// geoPosition returns the middle of the cell that a score stands for.
func geoPosition(score float64) geoPoint {
	b := uint64(1 << 63) // processors differ in how they convert a score that is out of range
	if math.Abs(score) < 1<<63 {
		b = uint64(int64(score))
	}
	min, max := geoCell{gather(b >> 1), gather(b), geoSteps}.bounds()
	middle := func(a, b, top float64) float64 { return math.Max(-top, math.Min(top, (a+b)/2)) }
	return geoPoint{middle(min.lon, max.lon, geoLonMax), middle(min.lat, max.lat, geoLatMax)}
}

// geohashAlphabet holds the digits of a geohash, as on geohash.org.
const geohashAlphabet = "0123456789bcdefghjkmnpqrstuvwxyz"

// geohashText returns the geohash of a position, in which latitudes reach to the poles. 52
// bits make ten digits; the eleventh is 0.
func geohashText(p geoPoint) (text [11]byte) {
	b := cellOf(p, 90, geoSteps).bits()
	for i := range text {
		d := uint64(0)
		if i < 10 {
			d = b >> (52 - 5*(i+1)) & 31
		}
		text[i] = geohashAlphabet[d]
	}
	return text
}

// spread moves bit i of v to bit 2*i.
func spread(v uint32) uint64 {
	x := uint64(v)
	x = (x | x<<16) & 0x0000ffff0000ffff
	x = (x | x<<8) & 0x00ff00ff00ff00ff
	x = (x | x<<4) & 0x0f0f0f0f0f0f0f0f
	x = (x | x<<2) & 0x3333333333333333
	return (x | x<<1) & 0x5555555555555555
}

// gather does the reverse of spread; it ignores the odd bits.
func gather(x uint64) uint32 {
	x &= 0x5555555555555555
	x = (x | x>>1) & 0x3333333333333333
	x = (x | x>>2) & 0x0f0f0f0f0f0f0f0f
	x = (x | x>>4) & 0x00ff00ff00ff00ff
	x = (x | x>>8) & 0x0000ffff0000ffff
	return uint32(x | x>>16)
}

func radians(deg float64) float64 { return float64(deg * (math.Pi / 180)) }
func degrees(rad float64) float64 { return rad / (math.Pi / 180) }

// geoDistance returns the distance between two positions on a sphere, in metres.
func geoDistance(a, b geoPoint) float64 { return distanceFrom(a, libm.Cos(radians(a.lat)), b) }

// distanceFrom is geoDistance for callers that know the cosine of a's latitude.
func distanceFrom(a geoPoint, cosLat float64, b geoPoint) float64 {
	lat1, lat2 := radians(a.lat), radians(b.lat)
	v := libm.Sin((radians(b.lon) - radians(a.lon)) / 2)
	if v == 0 {
		return latDistance(a.lat, b.lat)
	}
	u := libm.Sin((lat2 - lat1) / 2)
	h := float64(u*u) + float64(cosLat*libm.Cos(lat2)*v*v)
	return 2 * earthRadius * libm.Asin(math.Sqrt(h))
}

// latDistance returns the distance between two latitudes, in metres.
func latDistance(a, b float64) float64 { return earthRadius * math.Abs(radians(b)-radians(a)) }

// geoShape is the area of a search: a circle, a box whose sides follow longitudes and
// latitudes, or a polygon whose sides are straight on a map with these as axes.
type geoShape struct {
	middle        geoPoint
	cosLat        float64 // of the middle; see settle
	box           bool
	radius        float64 // metres
	width, height float64 // of a box, metres
	polygon       []geoPoint
}

// settle must be called when the shape is complete, before contains.
func (s *geoShape) settle() { s.cosLat = libm.Cos(radians(s.middle.lat)) }

// setPolygon makes the shape a polygon. Its middle is that of its corners on the sphere:
// the direction of the sum of the vectors to them.
func (s *geoShape) setPolygon(corners []geoPoint) {
	s.polygon = corners
	var x, y, z float64
	for _, p := range corners {
		lon, lat := radians(p.lon), radians(p.lat)
		x += float64(libm.Cos(lat) * libm.Cos(lon))
		y += float64(libm.Cos(lat) * libm.Sin(lon))
		z += libm.Sin(lat)
	}
	s.middle = geoPoint{degrees(libm.Atan2(y, x)), degrees(libm.Atan2(z, math.Sqrt(float64(x*x)+float64(y*y))))}
}

// inPolygon reports whether p is inside the polygon: then a line from p to the east crosses
// an odd number of sides.
func (s *geoShape) inPolygon(p geoPoint) bool {
	inside := false
	from := s.polygon[len(s.polygon)-1]
	for _, to := range s.polygon {
		if (from.lat > p.lat) != (to.lat > p.lat) {
			share := (p.lat - to.lat) / (from.lat - to.lat)
			if p.lon < to.lon+float64(share*(from.lon-to.lon)) {
				inside = !inside
			}
		}
		from = to
	}
	return inside
}

// contains reports whether p is in the shape, and its distance from the middle.
func (s *geoShape) contains(p geoPoint) (distance float64, ok bool) {
	if s.box && (latDistance(p.lat, s.middle.lat) > s.height/2 ||
		geoDistance(p, geoPoint{s.middle.lon, p.lat}) > s.width/2) {
		return 0, false
	}
	if s.polygon != nil {
		if !s.inPolygon(p) {
			return 0, false
		}
		return distanceFrom(s.middle, s.cosLat, p), true
	}
	distance = distanceFrom(s.middle, s.cosLat, p)
	return distance, s.box || distance <= s.radius
}

// geoWindow is a range of cells in the finest grid, both ends included, outside of which no
// position is in a shape. It spares most members near the shape the calculation of their
// distance.
type geoWindow struct{ minX, maxX, minY, maxY uint32 }

// has reports whether the position that a score stands for is in the window.
func (w *geoWindow) has(score float64) bool {
	b := uint64(int64(score))
	if y := gather(b); y < w.minY || y > w.maxY {
		return false
	}
	x := gather(b >> 1)
	return x >= w.minX && x <= w.maxX
}

// window returns the shape's window.
func (s *geoShape) window() (w geoWindow) {
	if s.polygon != nil {
		min, max := s.bounds()
		w.minX, w.maxX = gridRange(min.lon, max.lon, geoLonMax)
		w.minY, w.maxY = gridRange(min.lat, max.lat, geoLatMax)
		return w
	}
	// The longest way along the meridian, and the greatest latitude that it leads to.
	up := s.radius / earthRadius
	if s.box {
		up = s.height / 2 / earthRadius
	}
	lat := math.Abs(radians(s.middle.lat))
	w.minY, w.maxY = gridRange(s.middle.lat-degrees(up), s.middle.lat+degrees(up), geoLatMax)
	w.maxX = math.MaxUint32
	if lat+up >= math.Pi/2 {
		return w // a pole is inside, and so all longitudes
	}
	aside := libm.Asin(math.Min(libm.Sin(up)/libm.Cos(lat), 1)) // where a meridian touches the circle
	if s.box {
		half := s.width / 4 / earthRadius // of the angle to a side
		if half >= math.Pi/2 {
			return w
		}
		aside = 2 * libm.Asin(math.Min(libm.Sin(half)/libm.Cos(lat+up), 1))
	}
	west, east := s.middle.lon-degrees(aside), s.middle.lon+degrees(aside)
	if west > -geoLonMax && east < geoLonMax { // else it continues on the opposite side
		w.minX, w.maxX = gridRange(west, east, geoLonMax)
	}
	return w
}

// gridRange returns the range of cells in the finest grid from one longitude or latitude to
// another. A cell more at both ends makes up for rounding. top is the largest that there is.
func gridRange(from, to, top float64) (first, last uint32) {
	const cells = 1 << geoSteps
	at := func(deg float64) float64 { return float64((deg + top) / (2 * top) * cells) }
	if f := at(from) - 2; f > 0 {
		first = uint32(math.Min(f, cells-2))
	}
	last = math.MaxUint32
	if l := at(to) + 2; l < cells-2 {
		last = uint32(math.Max(l, 0))
	}
	return first, last
}

// bounds returns the corners of an area that contains the shape.
func (s *geoShape) bounds() (min, max geoPoint) {
	if s.polygon != nil {
		min, max = s.polygon[0], s.polygon[0]
		for _, p := range s.polygon {
			min = geoPoint{math.Min(min.lon, p.lon), math.Min(min.lat, p.lat)}
			max = geoPoint{math.Max(max.lon, p.lon), math.Max(max.lat, p.lat)}
		}
		return min, max
	}
	width, height := s.radius, s.radius
	if s.box {
		width, height = s.width/2, s.height/2
	}
	dLat := degrees(height / earthRadius)
	// Nearer to the pole the same distance spans more degrees.
	wide := s.middle.lat + dLat
	if s.middle.lat < 0 {
		wide = s.middle.lat - dLat
	}
	dLon := degrees(width / earthRadius / libm.Cos(radians(wide)))
	return geoPoint{s.middle.lon - dLon, s.middle.lat - dLat}, geoPoint{s.middle.lon + dLon, s.middle.lat + dLat}
}

// geoCells has room for the cells of a search.
type geoCells [9]geoCell

// cells returns the cells that cover the shape, in room. First comes the cell of the
// middle, then the neighbours that the shape reaches. Members of an unsorted result come in
// this order.
func (s *geoShape) cells(room *geoCells) []geoCell {
	reach := s.radius
	if s.box {
		reach = math.Sqrt(float64(s.width/2*(s.width/2)) + float64(s.height/2*(s.height/2)))
	}
	min, max := s.bounds()
	if s.polygon != nil {
		for _, corner := range [...]geoPoint{min, max, {min.lon, max.lat}, {max.lon, min.lat}} {
			reach = math.Max(reach, geoDistance(s.middle, corner))
		}
	}
	step := geoStep(reach, s.middle.lat)
	c := cellOf(s.middle, geoLatMax, step)
	_, north := c.move(0, 1).bounds()
	south, _ := c.move(0, -1).bounds()
	_, east := c.move(1, 0).bounds()
	west, _ := c.move(-1, 0).bounds()
	if step > 1 && (north.lat < max.lat || south.lat > min.lat || east.lon < max.lon || west.lon > min.lon) {
		step-- // the cells were too small
		c = cellOf(s.middle, geoLatMax, step)
	}
	cells := append(room[:0], c)
	from, to := c.bounds()
	for _, d := range [...]struct{ x, y int }{{0, 1}, {0, -1}, {1, 0}, {-1, 0}, {1, 1}, {-1, 1}, {1, -1}, {-1, -1}} {
		if step >= 2 && (d.y < 0 && from.lat < min.lat || d.y > 0 && to.lat > max.lat ||
			d.x < 0 && from.lon < min.lon || d.x > 0 && to.lon > max.lon) {
			continue // the shape does not reach that far
		}
		// Where cells are huge, the neighbours on both sides may be the same cell.
		if next := c.move(d.x, d.y); next != cells[len(cells)-1] {
			cells = append(cells, next)
		}
	}
	return cells
}

// geoStep returns the largest step whose cells are no smaller than the estimated reach of a
// search. It is lower near the poles, where cells get narrow.
func geoStep(reach, lat float64) uint {
	if reach == 0 {
		return geoSteps
	}
	step := 1
	for ; reach < mercatorMax; reach *= 2 {
		step++
	}
	step -= 2
	if math.Abs(lat) > 66 {
		step--
		if math.Abs(lat) > 80 {
			step--
		}
	}
	return uint(max(1, min(step, geoSteps)))
}
