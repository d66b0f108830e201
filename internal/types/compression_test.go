package types

import (
	"testing"

	"github.com/skeindb/skein/internal/testkit/testvalues"
)

func TestCompressedStringsAllocateNothing(t *testing.T) {
	w := newHarness(t)
	st := w.c.DB.Store()
	st.SetCompression(true)
	st.SetLazyDelete(true)
	key, value := []byte("k"), testvalues.JSON(1, 1000)
	for _, argv := range [][][]byte{{[]byte("SET"), key, value}, {[]byte("GET"), key}, {[]byte("MGET"), key, key}, {[]byte("DIGEST"), key}} {
		if n := testing.AllocsPerRun(100, func() { w.run(argv...) }); n != 0 && !raceEnabled {
			t.Errorf("%s allocates %v times", argv[0], n)
		}
	}
	if got := st.Strings.Stats().Values; got != 1 {
		t.Errorf("%d values are compressed, want 1", got)
	}
}
