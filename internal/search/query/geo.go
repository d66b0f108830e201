package query

import (
	"math"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/libm"
)

// EarthRadius is in meters, as in the GEO commands.
const EarthRadius = 6372797.560856

// Degree is one degree in radians.
const Degree = math.Pi / 180

// ParsePoint parses "longitude,latitude". A space may replace the comma.
func ParsePoint(s string) (lon, lat float64, ok bool) {
	a, b, ok := strings.Cut(s, ",")
	if !ok {
		a, b, _ = strings.Cut(s, " ")
	}
	lon, errLon := strconv.ParseFloat(strings.TrimSpace(a), 64)
	lat, errLat := strconv.ParseFloat(strings.TrimSpace(b), 64)
	return lon, lat, errLon == nil && errLat == nil && math.Abs(lon) <= 180 && math.Abs(lat) <= 90
}

// Meters returns the distance between two points, by the haversine formula.
func Meters(lon1, lat1, lon2, lat2 float64) float64 {
	u, v := libm.Sin((lat2-lat1)*Degree/2), libm.Sin((lon2-lon1)*Degree/2)
	return 2 * EarthRadius * libm.Asin(min(1, math.Sqrt(float64(u*u)+float64(libm.Cos(lat1*Degree)*libm.Cos(lat2*Degree)*v*v))))
}
