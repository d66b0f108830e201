package peers_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/cluster/nodelogin"
	"github.com/skeindb/skein/internal/cluster/peers"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

var other = model.NodeID{1}

// besideSkein is besideNode for a member that accepts the login between nodes.
func besideSkein(t *testing.T, answer func(command string) string) *peers.Peers {
	return besideNode(t, &model.NodeView{ID: other, Login: model.LoginPresent, Answers: true}, answer)
}

// besideNode returns the Peers of a node with a password. The other member replies with the line that answer returns, or hangs
// up if that is empty. It pauses for a second after each ~. Unless that line is an error, AUTH gets the reply of a real login.
func besideNode(t *testing.T, member *model.NodeView, answer func(command string) string) *peers.Peers {
	n := labtest.New(t, labtest.NewDisk(), 16<<20)
	t.Cleanup(n.Close)
	n.Serve()
	users := acl.New(n.Conf)
	if err := n.Conf.Set([]string{"requirepass", "password", "masterauth", "password"}, true); err != nil {
		t.Fatal(err)
	}
	v, theirs := &model.View{Nodes: []*model.NodeView{{}, member}}, &model.View{Nodes: []*model.NodeView{member, {}}}
	n.E.Peers = nodelogin.New(nodelogin.Options{Config: n.Conf, ACL: users, Engine: n.E, View: func() *model.View { return theirs }})
	view := func() *model.View { return v }
	dial := func(context.Context, string, string, bool, bool) (net.Conn, error) {
		near, far := net.Pipe()
		t.Cleanup(func() { far.Close() })
		login := n.Client()
		go func() {
			defer far.Close()
			for in := resp.NewReader(far); ; {
				command, err := in.Next()
				if err != nil {
					return
				}
				line := answer(command.String())
				if line == "" {
					return
				}
				if args := command.Elems; args[0].Text() == "AUTH" && line[0] != '-' {
					login.S.Feed(resp.AppendCommand(nil, args[0].Str, args[1].Str, args[2].Str))
					far.Write(login.Take())
					continue
				}
				for part := range strings.SplitAfterSeq(line+"\r\n", "~") {
					fmt.Fprint(far, part)
					if strings.HasSuffix(part, "~") {
						time.Sleep(time.Second)
					}
				}
			}
		}()
		return near, nil
	}
	logins := nodelogin.New(nodelogin.Options{Config: n.Conf, ACL: users, Engine: n.E, View: view})
	return peers.New(t.Context(), peers.Options{Config: n.Conf, Engine: n.E, Logins: logins, View: view, Dial: dial})
}

// While a node joins, the members hear of it one after another.
func TestStrangerReportsNoRefusedLogin(t *testing.T) {
	for refusal, reported := range map[string]bool{string(nodelogin.ErrStranger): false, "NODELOGIN The password is wrong": true} {
		synctest.Test(t, func(t *testing.T) {
			member := &model.NodeView{ID: other, Addr: model.Addr{IP: "10.0.0.2", Port: 6379}, Login: model.LoginPresent, Answers: true}
			p := besideNode(t, member, func(string) string { return "-" + refusal })
			go p.Run()
			conn, err := p.Dial(t.Context(), other, peers.Internal)
			if err != nil {
				t.Fatal(err)
			}
			p.LogInAs(t.Context(), conn, other, "")
			time.Sleep(5 * time.Second)
			if got := p.Refusing(); (got != nil) != reported {
				t.Errorf("after %q, the refusing nodes are %v", refusal, got)
			}
		})
	}
}

func TestNothingIsSentToANodeThatIsNotTrusted(t *testing.T) {
	p := besideNode(t, &model.NodeView{ID: other, Login: model.LoginAbsent, Answers: true}, func(command string) string {
		t.Errorf("the node got %s", command)
		return "+OK"
	})
	for _, tt := range []struct {
		id     model.NodeID
		rights peers.Rights
		want   error
	}{{other, peers.Internal, nodelogin.ErrUnsupported}, {other, peers.Trusted, nodelogin.ErrUnsupported}, {other, peers.Replication, nodelogin.ErrOpenBus}, {model.NodeID{2}, peers.Partner, nodelogin.ErrNotMember}} {
		if _, err := p.Ask(t.Context(), tt.id, tt.rights, "PING"); !errors.Is(err, tt.want) {
			t.Errorf("rights %d: got %v, want %v", tt.rights, err, tt.want)
		}
	}
}

// Each row sends more requests than a pool has connections, in virtual time.
func TestRequestEndsOnlyOnSilence(t *testing.T) {
	const hung, busy, never, requests = 2 * time.Second, 10 * time.Second, time.Hour, 40
	for _, tt := range []struct {
		name        string
		work, other time.Duration // before the reply to the request, and to anything else
		reply       string
		failsAfter  time.Duration // 0: it succeeds
	}{
		{"a slow reply", 0, 0, "+" + strings.Repeat("~", 30), 0},
		{"a busy node", busy - time.Second, 0, "+OK", 0},
		{"a node that only answers pings", never, 0, "+OK", busy},
		{"a node that hangs", never, never, "+OK", hung},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := besideSkein(t, func(command string) string {
					delay, reply := tt.other, "+OK"
					if strings.Contains(command, "work") {
						delay, reply = tt.work, tt.reply
					}
					select {
					case <-time.After(delay):
					case <-t.Context().Done():
					}
					return reply
				})

				began := time.Now()
				peers.Each(make([]int, requests), func(int) error {
					_, err := p.Do(t.Context(), other, peers.Request{Lane: peers.Searches, HungAfter: hung, BusyFor: busy}, "work")
					var failedAfter time.Duration
					if err != nil {
						failedAfter = time.Since(began).Round(time.Second)
					}
					if failedAfter != tt.failsAfter || (err != nil && !errors.As(err, new(peers.SilenceError))) {
						t.Errorf("got %v after %v", err, time.Since(began))
					}
					return err
				})
			})
		})
	}
}

func TestEachRequestGetsItsOwnReply(t *testing.T) {
	impatient, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	var hangUp sync.Once
	p := besideSkein(t, func(command string) (line string) {
		switch line = "+" + command; {
		case strings.Contains(command, "slow"):
			giveUp()
			<-t.Context().Done()
		case strings.Contains(command, "refused"):
			line = "-ERR no"
		case strings.Contains(command, "again"):
			hangUp.Do(func() { line = "" })
		}
		return line
	})
	works := func(command string) {
		if reply, err := p.Ask(t.Context(), other, peers.Internal, command); err != nil || !strings.Contains(reply.Text(), command) {
			t.Errorf("%s: got %v, %v", command, reply, err)
		}
	}
	if _, err := p.Ask(impatient, other, peers.Internal, "slow"); !errors.Is(err, context.Canceled) {
		t.Errorf("a request that was given up: %v", err)
	}
	works("first")
	if reply, err := p.Do(t.Context(), other, peers.Request{Caller: peers.Caller{"refused"}}, "PING"); err == nil {
		t.Errorf("a client that the node has refused gets %v", reply)
	}
	works("second")
	works("again") // the idle connection breaks
}
