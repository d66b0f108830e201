//go:build amd64 || arm64

package mem

// Prefetch asks for the cache lines at the given addresses. Unlike loads, prefetches do
// not hold up the instructions after them, so all of them run at once. An address that is
// not mapped does no harm.
//
//go:noescape
func Prefetch(addrs []uintptr)

// PrefetchRange is Prefetch for the lines of n bytes from addr on.
func PrefetchRange(addr uintptr, n int)

// PrefetchForWrite is Prefetch for one line that is about to be changed. It also takes the line from other cores.
func PrefetchForWrite(addr uintptr)
