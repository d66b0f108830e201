//go:build !amd64 && !arm64

package bitvec

func countBlocks([]byte) (ones, done int) { return 0, 0 }
func runBlocks([]byte, byte) int          { return 0 }
func andBlocks(_, _ []byte) int           { return 0 }
func orBlocks(_, _ []byte) int            { return 0 }
func notBlocks([]byte) int                { return 0 }
