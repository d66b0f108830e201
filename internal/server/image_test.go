package server

import (
	"strings"
	"syscall"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/disk/disktest"
)

func prepared(t *testing.T, variant image, options string, diskErr error) (*config.Config, error) {
	t.Helper()
	cfg := config.New()
	if err := (config.Loader{}).Load(cfg, config.CommandLine{Options: options}, nil); err != nil {
		t.Fatal(err)
	}
	fsys := disktest.New()
	fsys.Mkdir(cfg.Dir.Get())
	fsys.Fail(func(string, string) error { return diskErr })
	return cfg, variant.prepare(cfg, fsys)
}

func TestImageThatMustSaveAndCannotDoesNotStart(t *testing.T) {
	for _, tt := range []struct {
		name    string
		variant image
		options string
		diskErr error
		refused bool
	}{
		{"a folder of another user", "small", "", syscall.EACCES, true},
		{"a read-only mount", composeImage, "", syscall.EROFS, true},
		{"its own folder", "small", "", nil, false},
		{"a full disk", "small", "", syscall.ENOSPC, false},
		{"a cache", "small", `save ""`, syscall.EACCES, false},
		{"failed saves are accepted", "small", "stop-writes-on-bgsave-error no", syscall.EACCES, false},
		{"outside the image", noImage, "", syscall.EACCES, false},
	} {
		_, err := prepared(t, tt.variant, tt.options, tt.diskErr)
		if (err != nil) != tt.refused || (err != nil && !strings.Contains(err.Error(), "chown")) {
			t.Errorf("%s: %v", tt.name, err)
		}
	}
}

func TestOnlyTheComposeImageDefaultsToNoProtectedMode(t *testing.T) {
	for _, tt := range []struct {
		variant   image
		options   string
		protected bool
	}{{composeImage, "", false}, {composeImage, "protected-mode yes", true}, {"small", "", true}, {"shell", "", true}, {noImage, "", true}} {
		if cfg, _ := prepared(t, tt.variant, tt.options, nil); cfg.ProtectedMode.Get() != tt.protected {
			t.Errorf("%q with %q: want protected-mode %v", tt.variant, tt.options, tt.protected)
		}
	}
}
