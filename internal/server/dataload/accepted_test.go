package dataload

import (
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
	"testing"

	"github.com/skeindb/skein/internal/cluster/model"
)

// at returns a position without later PINGs, in the history of a generation.
func at(generation, offset uint64) model.Position {
	id := binary.BigEndian.AppendUint64(nil, generation)
	id = append(id, make([]byte, 8)...)
	id = binary.BigEndian.AppendUint32(id, crc32.ChecksumIEEE(id))
	return model.Position{ID: hex.EncodeToString(id), Offset: offset, Changed: offset, Generation: generation, HasKeys: true}
}

// A backup of history 10 at offset 100 was accepted as history 30. Histories 10 and 20 had gone on before that.
func TestAcceptedFilesAreBehindOnlyWhatFollowedThem(t *testing.T) {
	backup, served := at(10, 100), at(30, 100)
	forked := at(31, 100)
	forked.PrevID, forked.Fork = backup.ID, backup.Offset
	undated := model.Position{Generation: 10, HasKeys: true}

	for name, tt := range map[string]struct{ accepted, files model.Position }{
		"the same files":              {backup, backup},
		"a log that continues them":   {backup, forked},
		"a snapshot with only a time": {undated, undated},
	} {
		a := acceptance{tt.accepted.ID, tt.accepted.Offset, tt.accepted.Generation, served.ID}
		own, ok := a.apply(tt.files)
		for _, givenUp := range []model.Position{at(10, 150), at(20, 500)} {
			if !ok || givenUp.Ahead(&own) {
				t.Errorf("%s: %+v is ahead of %+v", name, givenUp, own)
			}
		}
		for _, later := range []model.Position{at(own.Generation, 101), at(40, 101)} {
			if !later.Ahead(&own) {
				t.Errorf("%s: %+v is not ahead of %+v", name, later, own)
			}
		}
	}

	a := acceptance{backup.ID, backup.Offset, backup.Generation, served.ID}
	for _, other := range []model.Position{{}, at(10, 99), at(10, 300), at(30, 120), {Generation: 10}} {
		if own, ok := a.apply(other); ok || own != other {
			t.Errorf("other files at %+v count as %+v", other, own)
		}
	}
}
