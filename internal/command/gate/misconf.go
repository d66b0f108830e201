package gate

// MisconfSource is a part of the server that may report that the data cannot be kept on disk.
type MisconfSource uint8

// The first source with an error gives the reply.
const (
	MisconfRDB MisconfSource = iota
	MisconfAOF
	MisconfLoad
	misconfSources
)

// SetMisconf closes Misconf after a persistence error; text is the reply to writes. An empty text
// means that this source has recovered. The gate opens once all have.
func (t *Table) SetMisconf(source MisconfSource, text string) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if text != "" {
		t.misconf[source].Store(&text)
	} else {
		t.misconf[source].Store(nil)
	}
	t.Set(Misconf, t.MisconfText() != nil)
}

// MisconfText returns the reply to writes while the data cannot be kept, or nil.
func (t *Table) MisconfText() *string {
	for i := range t.misconf {
		if text := t.misconf[i].Load(); text != nil {
			return text
		}
	}
	return nil
}
