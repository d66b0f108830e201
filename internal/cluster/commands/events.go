package commands

import (
	"math"

	"github.com/skeindb/skein/internal/base/journal"
	"github.com/skeindb/skein/internal/command"
)

// replyEvents runs CLUSTER EVENTS: it returns the entries of a journal after an id, oldest
// first. It needs no bus, because a standalone server has events too.
func replyEvents(j *journal.Journal, c *command.Ctx) {
	after, count := int64(0), int64(100)
	a := c.ArgsFrom(2)
	for a.More() {
		switch {
		case a.Is("after"):
			after = a.Int()
		case a.Is("count"):
			count = a.Int()
		default:
			a.Syntax()
		}
	}
	if after < 0 || count < 0 {
		a.Fail(command.ErrMustPositive)
	}
	if !a.Done() {
		return
	}
	events := j.After(after, int(min(count, math.MaxInt32)))
	c.Array(len(events))
	for _, e := range events {
		level := "notice"
		if e.Alarm {
			level = "warning"
		}
		texts := [][2]string{{"kind", e.Kind}, {"level", level}, {"text", e.Text}, {"node", e.Node}, {"other", e.Other}}
		if e.Code != "" {
			texts = append(texts, [2]string{"code", e.Code})
		}
		c.Map(2 + len(texts))
		c.BulkString("id")
		c.Int(e.ID)
		c.BulkString("time")
		c.Int(e.At.UnixMilli())
		for _, f := range texts {
			c.BulkString(f[0])
			c.BulkString(f[1])
		}
	}
}
