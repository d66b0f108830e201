package repl

import (
	"context"
	"errors"
	"io"
	"testing"

	"github.com/skeindb/skein/internal/durable/repl/follow"
)

// fullStorage has no room to set the old data aside.
type fullStorage struct{}

func (fullStorage) KeepSnapshot(io.Reader) func(bool)                 { return func(bool) {} }
func (fullStorage) Protect(context.Context, follow.Replacement) error { return errors.New("no room") }
func (fullStorage) BeforeLoad(follow.Replacement)                     {}
func (fullStorage) Promoted(bool)                                     {}
func (fullStorage) AfterLoad(bool)                                    {}

func TestReplicaKeepsItsDataAndAsksAgain(t *testing.T) {
	t.Parallel()
	snapshot := "$EOF:" + mark + "\r\n" + string(snapshotOf(t, nil)) + mark
	for name, tt := range map[string]struct {
		answer  string
		storage Storage
	}{
		"the old data cannot be set aside": {"+FULLRESYNC " + idA + " 100\r\n" + snapshot, fullStorage{}},
		"an unknown history is continued":  {"+CONTINUE " + idA + "\r\n" + set("other", "1"), nil},
		"the snapshot has no valid ID":     {"+FULLRESYNC short 100\r\n" + snapshot, nil},
		"the snapshot has no valid offset": {"+FULLRESYNC " + idA + " -5\r\n" + snapshot, nil},
		"the snapshot has no valid size":   {"+FULLRESYNC " + idA + " 100\r\n$-5\r\n", nil},
	} {
		t.Run(name, func(t *testing.T) {
			for _, diskless := range []bool{false, true} {
				a := newNodeWith(t, func(o *Options) { o.Storage = tt.storage }, func(s *Settings) { s.LoadFromSocket = diskless })
				f := newFakePrimary(t)
				a.client().want("SET mine 1", "+OK")
				a.repl.Follow("127.0.0.1", f.port, true)
				w := f.accept()
				w.shake(a.port)
				w.expect("PSYNC ? -1")
				w.send(tt.answer)
				f.accept()
				if got := a.content(); len(got) != 1 {
					t.Errorf("the replica has %v; diskless: %v", got, diskless)
				}
			}
		})
	}
}
