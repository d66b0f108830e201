package ft_test

import (
	"flag"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/testkit/dialogue"
	"github.com/skeindb/skein/internal/testkit/testlimit"
	"github.com/skeindb/skein/skeintest"
)

// The dialogues are the files testdata/*.txt, in the format of package dialogue. Each runs on a new server and,
// unless its name ends in .single.txt, at the proxy port of a new cluster, which must give the same replies.
//
//	>~ FT._LIST        the elements of the reply are sorted
//	! proto 3          changes the protocol
//	! time +3600000    moves the clock, in milliseconds; it also runs by itself, so use long times
//	! fields a b       shows only these fields of the next reply, which is a map or a list of pairs
//
// The word <cursor> stands for the ID of the latest cursor, in requests and in replies.
var update = flag.Bool("update", false, "rewrite the dialogues from the replies of a single server")

const cursorWord = "<cursor>"

func TestDialogues(t *testing.T) {
	for _, f := range dialogues(t) {
		t.Run(filepath.Base(f.Path), func(t *testing.T) {
			f.Check(t, *update, connect(t, skeintest.Server(t, settings())).answer)
		})
	}
}

func TestDialoguesInACluster(t *testing.T) {
	for _, f := range dialogues(t) {
		if strings.HasSuffix(f.Path, ".single.txt") {
			continue
		}
		t.Run(filepath.Base(f.Path), func(t *testing.T) {
			f.Check(t, false, connect(t, skeintest.Cluster(t, 2, 0, settings()).Nodes()[0]).answer)
		})
	}
}

func TestEveryCommandHasADialogue(t *testing.T) {
	sent := map[string]bool{}
	for _, f := range dialogues(t) {
		for _, s := range f.Steps {
			if len(s.Argv) > 0 {
				sent[strings.ToLower(string(s.Argv[0]))] = true
			}
		}
	}

	commands := connect(t, skeintest.Server(t)).ask("COMMAND", "LIST", "FILTERBY", "PATTERN", "ft.*").Elems
	if len(commands) == 0 {
		t.Fatal("the server lists no search commands")
	}
	for _, command := range commands {
		name, _, _ := strings.Cut(command.Text(), "|")
		betweenNodes := strings.HasPrefix(name, "ft._") && name != "ft._list"
		if !sent[name] && !betweenNodes {
			t.Errorf("no dialogue sends %s", name)
		}
	}
}

func dialogues(t *testing.T) (all []*dialogue.File) {
	paths, _ := filepath.Glob("testdata/*.txt")
	if len(paths) == 0 {
		t.Fatal("no dialogues")
	}
	for _, path := range paths {
		all = append(all, dialogue.Read(t, path))
	}
	return all
}

// settings keep a busy machine from timing a query out.
func settings() skeintest.Settings {
	return skeintest.Settings{"search-timeout": "0", "enable-debug-command": "yes"}
}

// session is the client of one dialogue.
type session struct {
	t      *testing.T
	node   *skeintest.Node
	conn   *client.Conn
	cursor string   // the ID of the latest one
	fields []string // to show of the next reply; nil: all
}

func connect(t *testing.T, node *skeintest.Node) *session {
	conn, err := client.Dial(t.Context(), node.ProxyAddr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return &session{t: t, node: node, conn: client.New(conn)}
}

func (s *session) ask(args ...string) resp.Reply {
	s.conn.SetDeadline(time.Now().Add(testlimit.Patience))
	r, err := s.conn.Send(args...)
	if err != nil {
		s.t.Fatalf("%q: %v", args, err)
	}
	return r
}

// answer runs a step, and returns the lines of its reply.
func (s *session) answer(step *dialogue.Step) []string {
	if step.Directive != "" {
		s.follow(step)
		return nil
	}

	var args []string
	for _, arg := range step.Argv {
		args = append(args, strings.ReplaceAll(string(arg), cursorWord, s.cursor))
	}
	r := s.ask(args...)
	if s.fields != nil {
		r.Elems, s.fields = onlyFields(r.Elems, s.fields), nil
	}
	return []string{s.hideCursor(r, dialogue.Show(r, step.Mark == '~'))}
}

func (s *session) follow(step *dialogue.Step) {
	switch name, arg, _ := strings.Cut(step.Directive, " "); name {
	case "proto":
		if err := s.ask("HELLO", arg).Err(); err != nil {
			s.t.Fatalf("line %d: %v", step.Line, err)
		}
	case "time":
		ms, err := strconv.Atoi(arg)
		if err != nil {
			s.t.Fatalf("line %d: %v", step.Line, err)
		}
		s.node.Advance(time.Duration(ms) * time.Millisecond)
	case "fields":
		s.fields = strings.Fields(arg)
	default:
		s.t.Fatalf("line %d: unknown directive %q", step.Line, name)
	}
}

func onlyFields(pairs []resp.Reply, names []string) (kept []resp.Reply) {
	for pair := range slices.Chunk(pairs, 2) {
		if slices.Contains(names, pair[0].Text()) {
			kept = append(kept, pair...)
		}
	}
	return kept
}

// hideCursor replaces the random ID at the end of a page or an error. line shows r.
func (s *session) hideCursor(r resp.Reply, line string) string {
	isPage := len(r.Elems) == 2 && len(r.Elems[0].Elems) > 0 && r.Elems[1].Kind == resp.Integer
	if isPage && r.Elems[1].Int != 0 {
		s.cursor = r.Elems[1].Text()
		return strings.TrimSuffix(line, ":"+s.cursor+"]") + cursorWord + "]"
	}
	if text, found := strings.CutSuffix(line, "id: "+s.cursor); found {
		return text + "id: " + cursorWord
	}
	return line
}
