package archive

import (
	"errors"
	"testing"

	"filippo.io/age"
)

// Whoever can write to the destination could otherwise add commands to an encrypted backup.
func TestUnencryptedLogOfAnEncryptedBackupIsNotRead(t *testing.T) {
	w := trimmable(t)
	key, err := age.NewScryptIdentity("key")
	w.check(err)
	w.a.identities, w.b.Recipients = []age.Identity{key}, []string{"age1recipient"}
	err = w.a.ReadLog(t.Context(), w.b, w.b.LogStart, w.b.To, func(Record) error { return errors.New("a record was read") })
	if !errors.Is(err, ErrNotEncrypted) {
		t.Errorf("got %v", err)
	}
}
