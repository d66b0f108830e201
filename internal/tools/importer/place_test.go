package importer

import (
	"strings"
	"testing"
)

func TestParsePlace(t *testing.T) {
	for _, tt := range []struct {
		text   string
		want   place
		refuse bool
	}{
		{text: "old:7000", want: place{addr: "old:7000", user: "u", password: "p", secure: true}},
		{text: ":7000", want: place{addr: "127.0.0.1:7000", user: "u", password: "p", secure: true}},
		{text: "old", want: place{addr: "old:6379", user: "u", password: "p", secure: true}},
		{text: "redis://old:7000", want: place{addr: "old:7000", user: "u", password: "p"}},
		{text: "rediss://ann:s%40lt@old", want: place{addr: "old:6379", user: "ann", password: "s@lt", secure: true}},
		{text: "valkey://:s@old:1", want: place{addr: "old:1", password: "s"}},
		{text: "redis://old/3", want: place{addr: "old:6379", user: "u", password: "p", db: 3}},
		{text: "redis://old?db=4", want: place{addr: "old:6379", user: "u", password: "p", db: 4}},
		{text: "redis://old/x", refuse: true},
		{text: "http://old:80", refuse: true},
	} {
		got, err := parsePlace(tt.text, "u", "p", true)
		if tt.refuse != (err != nil) || err == nil && (got.addr != tt.want.addr || got.user != tt.want.user || got.password != tt.want.password || got.secure != tt.want.secure || got.db != tt.want.db) {
			t.Errorf("parsePlace(%q) = %+v, %v, want %+v", tt.text, got, err, tt.want)
		}
	}
}

func TestMistakesShowNoPassword(t *testing.T) {
	for _, text := range []string{"redis://u:s3c%zzret@h:1", "redis://u:s3c/ret@h:1", "redis://u:1/s3cret@h:1", "redis://u:1#s3c@h:1", "u:s3cret@h:1", "http://u:s3cret@h:1", "redis://u:s3cret@h:1/x"} {
		if _, err := parsePlace(text, "", "", false); err == nil || strings.Contains(err.Error(), "s3c") {
			t.Errorf("%s: %v", text, err)
		}
	}
}
