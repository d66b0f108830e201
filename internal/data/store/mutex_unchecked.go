//go:build go1.28 || skein_unchecked_go

package store

// idle reports whether nobody holds m. It uses only what Go promises, for the price of two atomic writes.
// The tag skein_unchecked_go selects this form on any release, so that it can be tested.
func (m *mutex) idle() bool {
	free := m.mu.TryLock()
	if free {
		m.mu.Unlock()
	}
	return free
}
