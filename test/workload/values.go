package workload

import (
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/skeindb/skein/internal/testkit/testvalues"
)

// Values are numbered string keys whose values can be computed again.
type Values struct {
	Prefix string
	Kind   testvalues.Kind
	Size   int
	Count  int // written so far
}

const valuesBatch = 100

// Key returns the name of key i.
func (v *Values) Key(i int) string { return v.Prefix + strconv.Itoa(i) }

// Write adds n keys, or fewer if the server runs out of memory.
func (v *Values) Write(t testing.TB, c redis.Cmdable, n int) {
	t.Helper()
	for end := v.Count + n; v.Count < end; {
		pipe := c.Pipeline()
		for i := v.Count; i < min(v.Count+valuesBatch, end); i++ {
			pipe.Set(t.Context(), v.Key(i), v.Kind(i, v.Size), 0)
		}
		replies, _ := pipe.Exec(t.Context())
		for _, r := range replies {
			if err := r.Err(); err != nil && strings.HasPrefix(err.Error(), "OOM") {
				return
			} else if err != nil {
				t.Fatal(err)
			}
			v.Count++
		}
	}
}

// Check reads all keys.
func (v *Values) Check(t testing.TB, c redis.Cmdable) {
	t.Helper()
	for first := 0; first < v.Count; first += valuesBatch {
		pipe := c.Pipeline()
		for i := first; i < min(first+valuesBatch, v.Count); i++ {
			pipe.Get(t.Context(), v.Key(i))
		}
		replies, _ := pipe.Exec(t.Context())
		for i, r := range replies {
			if got, want := r.(*redis.StringCmd).Val(), v.Kind(first+i, v.Size); got != string(want) {
				t.Fatalf("%s is %.80q (%v), want %.80q", v.Key(first+i), got, r.Err(), want)
			}
		}
	}
}
