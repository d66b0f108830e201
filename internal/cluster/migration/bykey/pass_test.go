package bykey

import (
	"testing"

	"github.com/skeindb/skein/internal/data/rdb"
)

// The digest leaves out when the fields of a hash expire.
func TestEqualDigestsProveOnlyPlainHashesEqual(t *testing.T) {
	of := func(t rdb.Type) value { return value{payload: rdb.AppendDumpFooter([]byte{byte(t)}, 0)} }
	for _, tt := range []struct {
		a, b rdb.Type
		want bool
	}{
		{rdb.TypeHash, rdb.TypeHashListpack, true},
		{rdb.TypeHash, rdb.TypeHashTTL, false},
		{rdb.TypeHashTTL, rdb.TypeHash, false},
	} {
		if got := sameValue(of(tt.a), of(tt.b)); got != tt.want {
			t.Errorf("sameValue(%v, %v) = %v, want %v", tt.a, tt.b, got, tt.want)
		}
	}
}
