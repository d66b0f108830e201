package engine

import (
	"bytes"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/clients"
	"github.com/skeindb/skein/internal/data/store"
)

// This file cuts the input into commands, and finds their specs and first keys.

// maxBatch is how many pipelined commands are planned and prefetched together.
const maxBatch = store.MaxTouch

// planned is one command of a batch.
type planned struct {
	spec *command.Spec
	argv [][]byte
	key  command.Key // first key, if spec's keys are of the simple kind or counted
	has  bool
	n    uint8 // the number of keys, if they are counted

	inMemory bool // touch has seen that the value of its only key is not on the disk
	stalls   bool // readAhead has found that it would wait for a slow disk

	from, to uint16 // where its other keys are in plans.further, if touch has put them there
}

// parse cuts up to maxBatch commands from in and plans them.
func (s *Session) parse(in []byte) (used, cmds int, err error) {
	s.argv, s.plans.source = s.argv[:0], in
	s.parser.Unauthenticated = s.Client.Special&clients.SpecialAuth != 0
	var name []byte // the last one that was looked up: pipelines tend to repeat it
	var spec *command.Spec
	oneByOne := s.Client.Rule().Replies == clients.ReplyEndsLink // the last command decides what becomes of a reply
	for cmds < maxBatch {
		start := len(s.argv)
		args, n, e := s.parser.Next(in[used:], s.argv)
		used += n
		if e != nil {
			return used, cmds, e
		}
		s.argv = args
		p := &s.plans.batch[cmds]
		p.argv = args[start:len(args):len(args)]
		if spec == nil || spec.Parent != nil || len(spec.Subs) > 0 || !bytes.Equal(name, p.argv[0]) {
			name, spec = p.argv[0], s.called(p.argv)
		}
		p.plan(s.e.Table, spec)
		cmds++
		s.plans.used = max(s.plans.used, cmds)
		if s.parser.Unauthenticated || oneByOne {
			break
		}
	}
	return used, cmds, nil
}

// batchBytes returns how many bytes of in the first n commands took.
func (s *Session) batchBytes(in []byte, n int) (used int) {
	s.parser.Reset()
	var argv [][]byte
	for i := 0; i < n; i++ {
		args, k, err := s.parser.Next(in[used:], argv[:0])
		if err != nil {
			panic("engine: batch cannot be cut again: " + err.Error())
		}
		argv = args
		used += k
	}
	return used
}

// eachCommand parses some input once more, without changing the session. It returns what follows the last whole
// command, and the error that has ended the parsing. spec may be nil.
func (s *Session) eachCommand(in []byte, visit func(spec *command.Spec, argv [][]byte)) (cut []byte, err error) {
	var argv [][]byte
	parser := resp.Parser{MaxBulk: -1}
	for {
		var n int
		argv, n, err = parser.Next(in, argv[:0])
		in = in[n:]
		if err != nil {
			return in, err
		}
		visit(s.called(argv), argv)
	}
}

// called returns the command that argv calls, nil if there is none. Between nodes, renamed
// commands keep their own names.
func (s *Session) called(argv [][]byte) *command.Spec {
	t := s.e.Table
	if !t.Renamed() {
		return t.Lookup(argv)
	}
	if !s.Client.Rule().Original {
		return t.Written(argv)
	}
	spec := t.Lookup(argv)
	if spec == nil {
		spec = t.Written(argv)
		if spec != nil && spec.Flags&command.Peers == 0 {
			spec = nil
		}
	}
	return spec
}

// plan notes the command that argv calls. From here on it has its own name, even if the
// client used another: in the log of effects, in MONITOR, and for the handler.
func (p *planned) plan(t *command.Table, spec *command.Spec) {
	p.spec = spec
	p.has, p.n, p.inMemory, p.stalls, p.from, p.to = false, 0, false, false, 0, 0
	if spec == nil {
		return
	}
	if t.Renamed() {
		p.argv[0] = spec.OwnName(p.argv[0])
	}
	first, _, _, simple := p.spec.KeyRange(len(p.argv))
	if simple && first > 0 && first < len(p.argv) && p.spec.Run != nil {
		p.key = command.MakeKey(first, p.argv[first])
		p.has = true
	} else if first, n := p.spec.CountedKeys(p.argv); n > 0 {
		p.key = command.MakeKey(first, p.argv[first])
		p.has, p.n = true, uint8(n)
	}
}

// keyRange returns the arguments that are keys of a command that has any.
func (p *planned) keyRange() (first, last, step int) {
	if p.n > 0 {
		return p.key.Arg, min(p.key.Arg+int(p.n), len(p.argv)) - 1, 1
	}
	first, last, step, _ = p.spec.KeyRange(len(p.argv))
	return first, min(last, len(p.argv)-1), step
}
