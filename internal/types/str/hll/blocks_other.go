//go:build !amd64 && !arm64

package hll

func mergeBlocks(*[Registers]uint8, []byte) int { return 0 }
func packBlocks([]byte, *[Registers]uint8) int  { return 0 }
