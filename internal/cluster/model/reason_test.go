package model

import (
	"strings"
	"testing"
)

func TestReasonOnTheBus(t *testing.T) {
	for _, r := range []Reason{{}, NotConfirmed} {
		if got := DecodeReason(r.Encode()); got != r {
			t.Errorf("%v arrives as %v", r, got)
		}
	}
	if got := DecodeReason([]byte("from an older release")); got != (Reason{Text: "from an older release"}) {
		t.Errorf("a text without a code arrives as %v", got)
	}
}

func FuzzDecodeReason(f *testing.F) {
	f.Add([]byte("two\r\nlines\x85"))
	f.Add([]byte("\xff"))
	f.Fuzz(func(t *testing.T, b []byte) {
		if r := DecodeReason(b); strings.ContainsAny(r.Text, "\r\n") || DecodeReason(r.Encode()) != r {
			t.Errorf("DecodeReason(%q) = %v", b, r)
		}
	})
}
