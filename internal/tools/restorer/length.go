package restorer

import "github.com/skeindb/skein/internal/tools/archive"

// lengthCheck follows the length of a value through the commands of rdb.Rewrite.
type lengthCheck struct {
	command  string // that replies with the length; "" until an element is added
	elements int64
}

func (l *lengthCheck) add(argv [][]byte, reply int64) {
	grow := func(command string, n int) { l.command, l.elements = command, l.elements+int64(n) }
	switch name, operands := argv[0], len(argv)-2; {
	case archive.Is(name, "rpush"):
		grow("LLEN", operands)
	case archive.Is(name, "sadd"):
		grow("SCARD", operands)
	case archive.Is(name, "zadd"):
		grow("ZCARD", operands/2)
	case archive.Is(name, "hmset"):
		grow("HLEN", operands/2)
	case archive.Is(name, "armset"):
		grow("ARCOUNT", operands/2)
	case archive.Is(name, "xadd") && !archive.Is(argv[2], "maxlen"): // MAXLEN 0 creates an empty stream
		grow("XLEN", 1)
	case archive.Is(name, "xtrim"), archive.Is(name, "xdel"):
		l.elements -= reply
	}
}
