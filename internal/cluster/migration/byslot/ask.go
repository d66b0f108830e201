package byslot

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/command"
)

// dial connects to a node.
func (m *Mover) dial(ctx context.Context, node string, limit time.Duration) (net.Conn, error) {
	n, ok := m.o.Cluster.Node(node)
	if !ok {
		return nil, errors.New("the node is not known any more")
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return m.o.Dial(ctx, n.Host, n.Port)
}

// logInAsNode runs Options.LogIn, for at most limit.
func (m *Mover) logInAsNode(ctx context.Context, nc net.Conn, node string, internal bool, limit time.Duration) (done bool, err error) {
	if m.o.LogIn == nil {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	return m.o.LogIn(ctx, nc, node, internal)
}

// auth logs in to a node with the rights of masteruser. If that takes Redis's AUTH, it returns that
// command for the caller to send.
func (m *Mover) auth(ctx context.Context, nc net.Conn, node string, limit time.Duration) ([]byte, error) {
	if done, err := m.logInAsNode(ctx, nc, node, false, limit); done || err != nil {
		return nil, err
	}
	s := m.o.Settings()
	args := resp.AuthArgs(s.User, s.Password)
	if args == nil {
		return nil, nil
	}
	return resp.AppendCommandStrings(nil, args...), nil
}

// ask asks a node a question over a new connection and returns its one-word answer. If the
// answer is not an expected one, ask again. A Valkey does not know these questions; its
// lists of migrations and slots then give the answer.
func (m *Mover) ask(ctx context.Context, node string, question *Msg) string {
	if question.Task != "" {
		return m.askInternally(ctx, node, question)
	}
	nc, err := m.dial(ctx, node, askTime)
	if err != nil {
		return ""
	}
	defer nc.Close()
	nc.SetDeadline(time.Now().Add(askTime))
	cmd, err := m.auth(ctx, nc, node, askTime)
	if err != nil {
		return ""
	}
	replies := 1
	if cmd != nil {
		replies = 2
	}
	if _, err := nc.Write(question.Append(cmd)); err != nil {
		return ""
	}
	c := client.New(nc)
	var answer resp.Reply
	for range replies {
		if answer, err = c.Next(); err != nil {
			return ""
		}
	}
	if answer.Kind != resp.Error || answer.Text() != command.ErrSyntax {
		return answer.Text()
	}
	jobs, err := c.Call("CLUSTER", "GETSLOTMIGRATIONS")
	if err != nil {
		return ""
	}
	nodes, err := c.Table()
	if err != nil {
		return ""
	}
	return valkeyAnswer(question, &jobs, nodes.Myself())
}

// askInternally asks the question over an internal connection, which needs no user's password. Jobs of
// CLUSTER MIGRATION use it.
func (m *Mover) askInternally(ctx context.Context, node string, question *Msg) string {
	p, err := m.logIn(ctx, node, askTime)
	if err != nil {
		return ""
	}
	defer p.Close()
	if n, _ := m.o.Cluster.Node(node); n.Redis {
		return p.askRedis(question)
	}
	answer, _ := p.SendEncoded(question.Append(nil)) // without one, the caller asks again
	return answer.Text()
}

// valkeyAnswer returns what a Valkey would answer to a question, given its migrations and
// its view of the cluster.
func valkeyAnswer(question *Msg, jobs *resp.Reply, node client.Node) string {
	state := ""
	for i := range jobs.Elems {
		if job := &jobs.Elems[i]; field(job, "name") == question.Name {
			state = field(job, "state")
		}
	}
	return answerByLists(question, state, node)
}

// answerByLists answers a question from the state that a node reports for the migration, and its
// CLUSTER NODES. A migration that it no longer knows ("") ended with an earlier process; then the
// owner of the slots decides. A replica may be succeeding its primary, so it must be asked again.
func answerByLists(question *Msg, state string, node client.Node) string {
	taken, never := probeTaken, probeNever
	if question.Kind == MsgInherit {
		taken, never = inheritTaken, inheritNever
	}
	owns := question.Slots.All(node.Owns)
	switch {
	case state != "" && !stateByName(state).Final() || !node.Primary:
		return probeWait
	case question.Kind == MsgProbe && owns, question.Kind == MsgInherit && state == Success.String():
		return taken
	case question.Kind == MsgProbe && state != Success.String(), question.Kind == MsgInherit && owns:
		return never
	}
	return probeWait // the cluster's view will tell
}

const askTime = 500 * time.Millisecond
