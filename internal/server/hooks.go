package server

import (
	"context"
	"time"

	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/command/function"
)

// hooks returns the parts that the engine calls.
func (s *Server) hooks() engine.Hooks {
	s.cmdEnv.SlowFunction = s.functions.OldestIsFunction
	h := engine.Hooks{Ack: &s.ack, File: s.aof, Evictor: s.evict, Expirer: s.expirer, LimitOutput: s.memory.LimitOutput, Node: engineNode{s}, Interceptor: interceptor(s.env.Watch),
		Watchdog: &function.Watchdog{Libraries: &s.functions, Engine: s.engine, ThresholdMillis: s.Config.BusyReplyThreshold.Get}}
	if s.logins != nil {
		h.Peers = s.logins
	}
	return h
}

// addWork makes the writes among specs call Env.Work.
func addWork(specs []*command.Spec, work func(argv [][]byte)) {
	for _, spec := range specs {
		if run := spec.Run; run != nil && spec.Flags&command.Write != 0 {
			spec.Run = func(c *command.Ctx) {
				work(c.Argv)
				run(c)
			}
		}
	}
}

// engineNode implements engine.Node.
type engineNode struct{ s *Server }

func (n engineNode) Flushed()               { n.s.saver.Flushed() }
func (n engineNode) ConnectionBytes() int64 { return n.s.net.Held() }
func (n engineNode) Replicas() int          { return n.s.repl.Feed.Count() }

func (n engineNode) AwaitLogReaders(limit time.Duration) bool {
	const aofSlack = 4 << 20
	ctx, cancel := context.WithTimeout(n.s.ctx, limit)
	defer cancel()
	for n.s.aof.Buffered() > aofSlack && ctx.Err() == nil {
		time.Sleep(time.Millisecond)
	}
	return ctx.Err() == nil && (n.Replicas() == 0 || n.s.repl.Feed.Await(ctx, n.s.repl.Offset(), limit, n.s.repl.Feed.Online))
}
