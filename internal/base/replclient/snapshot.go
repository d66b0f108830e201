package replclient

import (
	"bytes"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
)

const markLen = 40

// Snapshot reads the bytes of an RDB, which come as "$SIZE" and that many bytes, or as "$EOF:MARK" and
// everything before the mark. After io.EOF, the connection is at the start of the stream.
type Snapshot struct {
	Size int64 // -1 if it is not known ahead

	c    Conn
	left int64  // bytes that are known to belong to the snapshot
	mark []byte // nil if there is none, or it has been read
}

// OpenSnapshot waits until the primary begins to send a snapshot.
func OpenSnapshot(c Conn) (*Snapshot, error) {
	text, err := Line(c)
	if err != nil {
		return nil, err
	} else if mark, ok := strings.CutPrefix(text, "$EOF:"); ok && len(mark) == markLen {
		return &Snapshot{c: c, Size: -1, mark: []byte(mark)}, nil
	} else if n, err := strconv.ParseInt(text[1:], 10, 64); text[0] == '$' && err == nil && n >= 0 {
		return &Snapshot{c: c, Size: n, left: n}, nil
	}
	return nil, fmt.Errorf("%w: %.100q in place of a snapshot; check the host and the port", resp.ErrReply, text)
}

func (s *Snapshot) Read(p []byte) (n int, err error) {
	if s.left == 0 && s.mark != nil {
		_, err = s.c.Peek(markLen)
		ahead, _ := s.c.Peek(s.c.Buffered())
		if s.left = int64(bytes.Index(ahead, s.mark)); s.left < 0 {
			s.left = int64(max(len(ahead)-markLen+1, 0)) // the rest may be the beginning of the mark
		} else if s.left == 0 {
			_, err = s.c.Read(s.mark)
			s.mark = nil
		}
	}
	if s.left > 0 {
		n, err = s.c.Read(p[:min(int64(len(p)), s.left)])
	} else if err == nil {
		return 0, io.EOF
	}
	if s.left -= int64(n); err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return n, err
}
