//go:build !linux

package mem

// Commitable returns false, since the system does not limit address space.
func Commitable() (n int64, strict bool) { return 0, false }

// Mappable returns false, since the system does not limit address space.
func Mappable() (n int64, limited bool) { return 0, false }
