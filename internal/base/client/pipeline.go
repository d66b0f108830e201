package client

import (
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
)

// pipelineDepth is how many commands Pipeline sends before it reads their replies.
const pipelineDepth = 256

// Pipeline sends commands in batches, with a limit on silence (see SetLimit), and returns their replies, including
// error replies. After an error, close the connection. It ignores Renamed.
func (c *Conn) Pipeline(limit time.Duration, commands [][]string) ([]resp.Reply, error) {
	replies := make([]resp.Reply, 0, len(commands))
	var out []byte
	c.SetLimit(limit)
	for batch := range slices.Chunk(commands, pipelineDepth) {
		out = out[:0]
		for _, args := range batch {
			out = resp.AppendCommandStrings(out, args...)
		}
		if _, err := c.Write(out); err != nil {
			return nil, err
		}
		for range batch {
			v, err := c.Next()
			if err != nil {
				return nil, err
			}
			replies = append(replies, v)
		}
	}
	return replies, nil
}
