package explorer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/prompt"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// Input is a line of the console.
type Input struct {
	DB        int
	Node      string // where to send it first; "": to the first primary
	Cluster   bool   // without Node, it goes to the cluster as a whole
	Line      string
	Confirmed bool // the user has agreed to Output.Confirm
}

// Output is the result of a line.
type Output struct {
	Text    string `json:"text"`
	Failed  bool   `json:"failed,omitempty"`
	Node    string `json:"node,omitempty"`    // that has answered
	DB      *int   `json:"db,omitempty"`      // the database that the line has selected
	Confirm string `json:"confirm,omitempty"` // if set, the command has not run, and this is the warning
	// Cluster says that the command takes the path of the proxy port. Node is then the owner of its first key, or else the proxy.
	Cluster bool   `json:"cluster,omitempty"`
	Note    string `json:"note,omitempty"` // says that the command covers less than the user may expect
}

const outputBytes = 256 << 10

// consoleName is the client name for what a user has typed, which counts as an application's command.
const consoleName = "skein-console"

const consoleHelp = `Type a command. Unless you select a node, a cluster answers it as one server, as at the proxy port.

  help COMMAND   describe a command, for example: help set
  help @GROUP    describe a group of commands, for example: help @list
  clear          clear the console

Tab completes a word, the arrow keys recall earlier lines, and Escape stops waiting for a reply.
Each command has its own connection. Use skein cli for transactions, subscriptions and MONITOR.`

// Run runs a line of the console, unless it is destructive and not confirmed.
func (u *User) Run(ctx context.Context, in Input) (out Output, err error) {
	words, ok := resp.SplitWords([]byte(in.Line))
	if !ok || len(words) == 0 {
		return out, errors.New("the line is empty or has unbalanced quotes")
	}
	var args []string
	for _, word := range words {
		args = append(args, string(word))
	}
	selects := len(args) == 2 && strings.EqualFold(args[0], "select")
	if selects {
		in.DB = 0 // the present one may be invalid
	}
	l := u.link(ctx, 0) // the first primary is the same for all databases
	defer l.close()
	l.db = in.DB
	whole := in.Cluster && in.Node == "" && !aboutOneNode(args)
	out.Cluster = whole && l.enter()
	if err := l.connect(cmp.Or(in.Node, l.addr)); err != nil {
		return out, err
	}
	if prompt.IsHelp(args[0]) {
		out.Text, err = l.help(strings.Join(args[1:], " "))
		return out, err
	}
	info := l.commandInfo(args)
	if info.needsConnection() {
		return out, fmt.Errorf("%s needs a connection that stays open, and the console opens one for each command; use skein cli", info.title())
	}
	keys := l.keysOf(info, args)
	if in.Node == "" && !l.proxied && len(keys) == 0 && !selects && !info.has("@search") {
		if out.Note, err = l.chooseShard(info, whole); err != nil {
			return out, err
		}
	}
	if !in.Confirmed {
		if out.Confirm = l.warning(info, keys); out.Confirm != "" {
			out.Node = l.nodeOf(keys)
			return out, nil
		}
	}
	l.name = consoleName
	if _, err := l.do("HELLO", "2", "SETNAME", l.name); err != nil && !client.Refused(err) {
		return out, err
	}
	v, err := l.do(args...)
	if err != nil && v.Err() == nil {
		return out, err
	}
	out.Node, out.Failed = l.nodeOf(keys), err != nil
	if selects && !out.Failed {
		db, _ := strconv.Atoi(args[1]) // the node has accepted it
		out.DB = &db
	}
	if prompt.IsReport(args) && v.Kind == resp.Bulk {
		out.Text = v.Text()
	} else {
		out.Text = prompt.Pretty(v, prompt.Quote)
	}
	if len(out.Text) > outputBytes {
		out.Text = fmt.Sprintf("%s\n… (%s more; use skein cli to see all)", out.Text[:outputBytes], terminal.Size(int64(len(out.Text)-outputBytes)))
	}
	out.Text = strings.TrimSuffix(terminal.EscapeLines(out.Text), "\n")
	return out, nil
}

// chooseShard prepares a command without keys that does not go through the proxy. If it is about an unsharded
// database, the link turns to its owner. Otherwise the result is Output.Note.
func (l *link) chooseShard(info commandInfo, wantedProxy bool) (note string, err error) {
	if l.picture.Cluster && l.db != 0 && slices.Contains(databaseCommands, info.name) {
		pins := l.picture.Pins()
		if v, err := l.do("INFO", "cluster"); err == nil { // the watcher may lack this right
			pins = hashslot.PinsOf(client.Fields(v.Text()))
		}
		if slot, unsharded := pins[l.db]; unsharded {
			if n := l.owner(int(slot)); n != nil {
				return "", l.connect(n.Addr)
			}
			return "", fmt.Errorf("no node serves database %d", l.db)
		}
	}
	for _, s := range l.picture.Shards {
		if s.Count == 0 || l.picture.Nodes[s.Primary].Addr == l.addr {
			continue
		} else if wantedProxy {
			return "This covers only " + l.addr + ", because the dashboard's node cannot forward commands to all shards. Select the other nodes in turn.", nil
		}
		return "This covers only " + l.addr + ".", nil
	}
	return "", nil
}

// nodeOf returns Output.Node.
func (l *link) nodeOf(keys []string) (addr string) {
	if len(keys) > 0 {
		_, addr = l.place([]byte(keys[0]))
	} else if _, unsharded := l.picture.Pins()[l.db]; unsharded {
		_, addr = l.place(nil)
	}
	return cmp.Or(addr, l.addr)
}

// Completion helps with a line that is being typed.
type Completion struct {
	Words []string `json:"words"` // candidates for its last word
	Usage string   `json:"usage"`
}

// Complete returns what "skein cli" offers for the line.
func (u *User) Complete(ctx context.Context, in Input) (Completion, error) {
	l := u.link(ctx, 0)
	defer l.close()
	manual, err := l.manual()
	c := Completion{Words: manual.Complete(in.Line, "help", "clear")}
	if doc := manual.Find(strings.Fields(in.Line)); doc != nil {
		c.Usage = doc.Usage()
	}
	return c, err
}

func (l *link) help(topic string) (string, error) {
	if topic == "" {
		return consoleHelp, nil
	}
	manual, err := l.manual()
	text := strings.Trim(manual.Help(topic), "\n")
	if err == nil && text == "" {
		err = fmt.Errorf("the server has no command or group %q", topic)
	}
	return text, err
}

func (l *link) manual() (prompt.Manual, error) {
	if m := l.user.manual.Load(); m != nil {
		return *m, nil
	}
	v, err := l.askCommand("DOCS")
	if err != nil {
		return nil, fmt.Errorf("help needs the server's COMMAND DOCS: %w", err)
	}
	m := prompt.NewManual(v)
	l.user.manual.Store(&m)
	return m, nil
}

// askCommand runs a subcommand of COMMAND. These describe the server's commands and show no data, so
// the watcher's login stands in for a user who lacks them.
func (l *link) askCommand(args ...string) (resp.Reply, error) {
	args = append([]string{"COMMAND"}, args...)
	v, err := l.do(args...)
	if !client.HasCode(err, "NOPERM") {
		return v, err
	}
	conn, err := l.user.watcher.Connect(l.ctx, l.addr)
	if err != nil {
		return resp.Reply{}, err
	}
	defer conn.Close()
	return conn.Ask(connectTime, args...)
}
