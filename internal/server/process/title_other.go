//go:build !linux

package process

// titleArea returns nil: the command line cannot be changed here.
func titleArea() []byte { return nil }
