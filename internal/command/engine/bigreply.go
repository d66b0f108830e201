package engine

import "github.com/skeindb/skein/internal/base/resp"

// valueConn is a Conn that can send a value from where it lies in memory, behind the replies
// in b. If done is false it has done nothing.
type valueConn interface {
	ReplyValue(b, value []byte) (done bool, err error)
}

// SendValue replies with a big string at once, straight from the keyspace, and reports
// whether it has. The caller holds the lock of the value's slot, and the command that runs
// only reads. It is not possible where replies have to wait, or may yet be changed.
func (s *Session) SendValue(v []byte) bool {
	c, ok := s.conn.(valueConn)
	if !ok || s.special != 0 || s.wrote || s.era != 0 || s.multi.inAtomicUnit || s.e.holdAll.Load() != 0 {
		return false
	}
	mark := len(s.out.Buf)
	s.out.Buf = resp.AppendHeader(s.out.Buf, resp.Bulk, int64(len(v)))
	done, err := c.ReplyValue(s.out.Buf, v)
	if !done {
		s.out.Buf = s.out.Buf[:mark]
		return false
	}
	if err != nil {
		s.closing = true
	}
	s.flushed += int64(len(s.out.Buf) + len(v) + 2)
	s.out.Buf = s.out.Buf[:0]
	return true
}
