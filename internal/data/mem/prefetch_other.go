//go:build !amd64 && !arm64

package mem

func Prefetch([]uintptr) {}

func PrefetchRange(uintptr, int) {}

func PrefetchForWrite(uintptr) {}
