package zset

import "math"

// STOREDIST keeps every digit of a distance. The sine and arc sine of C's library are almost
// always rounded correctly and Go's are not, so these are computed with twice the precision.

// exactDistance is geoDistance with the digits that Redis gets. It takes about a microsecond.
func exactDistance(a, b geoPoint) float64 {
	lat1, lat2 := radians(a.lat), radians(b.lat)
	v := wideSin((radians(b.lon) - radians(a.lon)) / 2).hi
	if v == 0 {
		return latDistance(a.lat, b.lat)
	}
	u := wideSin((lat2 - lat1) / 2).hi
	x := math.Sqrt(float64(u*u) + float64(wideCos(lat1).hi*wideCos(lat2).hi*v*v))
	angle := math.Asin(x)
	if x < 1 { // one step of Newton's method
		sin := wideSin(angle)
		angle += (x - sin.hi - sin.lo) / math.Cos(angle)
	}
	return 2 * earthRadius * angle
}

// wide is the number hi + lo, where lo is what rounding to hi has lost (Dekker, 1971).
type wide struct{ hi, lo float64 }

func wideSum(a, b float64) wide {
	sum := a + b
	part := sum - a
	return wide{sum, (a - (sum - part)) + (b - part)}
}

func (w wide) plus(x wide) wide {
	sum := wideSum(w.hi, x.hi)
	return wideSum(sum.hi, sum.lo+w.lo+x.lo)
}

func (w wide) times(x float64) wide {
	product := float64(w.hi * x)
	return wideSum(product, math.FMA(w.hi, x, -product)+w.lo*x)
}

func (w wide) over(x float64) wide {
	quotient := w.hi / x
	return wideSum(quotient, (math.FMA(-quotient, x, w.hi)+w.lo)/x)
}

// wideSin and wideCos are for angles between -π and π.
func wideSin(x float64) wide { return taylor(x, wide{hi: x}, 1) }
func wideCos(x float64) wide { return taylor(x, wide{hi: 1}, 0) }

// taylor adds up the series of sine or cosine, whose first term has the power n.
func taylor(x float64, term wide, n float64) wide {
	sum := term
	for ; math.Abs(term.hi) > 1e-25*math.Abs(sum.hi); n += 2 {
		term = term.times(x).times(-x).over((n + 1) * (n + 2))
		sum = sum.plus(term)
	}
	return sum
}
