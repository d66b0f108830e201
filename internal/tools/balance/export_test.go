package balance

import (
	"errors"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
)

// GuessAndAsk returns what cannot move to a disk of a key, by both methods.
func GuessAndAsk(conn *client.Conn, key string, size resp.Reply) (guessed, told int64, err error) {
	p, keys := &probe{conn: conn}, []resp.Reply{{Str: []byte(key)}}
	guessErr := p.guessUnmovable(keys, []resp.Reply{size}, func(_ int, bytes int64) { guessed += bytes })
	askErr := p.askUnmovable(keys, nil, func(_ int, bytes int64) { told += bytes })
	return guessed, told, errors.Join(guessErr, askErr)
}
