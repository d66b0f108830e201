package aof

import "testing"

// commandLen agrees with nextRecord on commands, and makes progress within any other input.
func FuzzCommandLen(f *testing.F) {
	const set = "*3\r\n$3\r\nSET\r\n$0\r\n\r\n$12\r\n*1\r\n$1\r\n\r\n\r\n\r\n"
	for _, seed := range []string{set, set + set, set[:20], "*", "*99999999999999999999\r\n$-1\r\n", "PING\r\n"} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, p []byte) {
		if len(p) == 0 {
			return
		}
		got := commandLen(p)
		if want, err := nextRecord(p); got < 1 || got > len(p) || err == nil && p[0] == '*' && got != want {
			t.Errorf("commandLen = %d of %d; nextRecord = %d, %v", got, len(p), want, err)
		}
	})
}
