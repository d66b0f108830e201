package server

import (
	"context"
	"log/slog"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// A client can send CONFIG SET appendonly when the port is open, and the load has not yet begun.
func TestEarlyChangeOfAppendOnlyDoesNotHideTheData(t *testing.T) {
	for before, after := range map[string]string{"yes": "no", "no": "yes"} {
		dir := t.TempDir()
		run := func(appendOnly string, commands ...[]string) (reply string) {
			cfg, port := config.New(), freePort(t)
			for name, value := range map[string]string{"appendonly": before, "dir": dir, "bind": "127.0.0.1", "port": port, "memory-reserve": "1gb", "save": ""} {
				if err := cfg.Assign(name, value); err != nil {
					t.Fatal(err)
				}
			}
			s, err := NewIn(Env{Guest: true}, cfg, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			s.Listening = func() {
				if err := cfg.Set([]string{"appendonly", appendOnly}, true); err != nil {
					t.Error(err)
				}
			}
			ready, ended := make(chan struct{}), make(chan error, 1)
			go func() { ended <- s.Run(context.Background(), func() { close(ready) }) }()
			select {
			case err := <-ended:
				t.Fatal(err)
			case <-ready:
				defer func() { s.Stop(); <-ended }()
			}
			c, err := client.Login{Dial: client.Dial}.Open(t.Context(), "127.0.0.1:"+port)
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			for _, words := range commands {
				v, err := c.Ask(testlimit.Patience, words...)
				if err != nil {
					t.Fatal(words, err)
				}
				reply = v.Text()
			}
			return reply
		}
		writes := [][]string{{"SET", "key", "kept"}}
		if before == "no" {
			writes = append(writes, []string{"SAVE"})
		}
		run(before, writes...)
		if got := run(after, []string{"GET", "key"}); got != "kept" {
			t.Errorf("appendonly changed from %s to %s: the key is %q", before, after, got)
		}
	}
}
