package memlimit

import "testing"

func TestASmallContainerGetsFewProcessors(t *testing.T) {
	for mb, want := range map[int64]int{0: 192, 64: 4, 128: 4, 256: 8, 1024: 32, 8192: 192} {
		if got := min(processorsFor(mb<<20), 192); got != want {
			t.Errorf("a limit of %d MB allows %d of 192 processors, want %d", mb, got, want)
		}
	}
}
