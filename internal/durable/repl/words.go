package repl

import (
	"context"
	"log/slog"
	"strings"
)

// valkeyWords is a log in Valkey's dialect, which says primary where Redis says master.
type valkeyWords struct{ slog.Handler }

var primaryWords = map[string]string{"MASTER": "PRIMARY", "Master": "Primary", "master": "primary"}

// Handle replaces whole words only, so that the name of a host stays as it is.
func (h valkeyWords) Handle(ctx context.Context, r slog.Record) error {
	words := strings.Split(r.Message, " ")
	for i, w := range words {
		bare := strings.TrimRight(w, ".:")
		if to, ok := primaryWords[bare]; ok {
			words[i] = to + w[len(bare):]
		}
	}
	r.Message = strings.Join(words, " ")
	return h.Handler.Handle(ctx, r)
}
