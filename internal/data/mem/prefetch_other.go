//go:build !amd64 && !arm64

package mem

func Prefetch([]uintptr) {}

func PrefetchForWrite(uintptr) {}
