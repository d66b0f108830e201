package definitions

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/skeindb/skein/internal/testkit/testlimit"
)

// ruleModel is the rule in docs/reference/definitions.md and docs/dev/catalog.md for one setting that guards no access. It sees all nodes at
// once, and has no versions or messages. The value "" is a missing line. For users and passwords, see edit_test.go and
// TestRevokedAccessStaysRevoked in test/e2e.
type ruleModel struct {
	shared string // the last change for all nodes
	reset  bool   // it gave the name back to the files
	nodes  [4]modelNode
}

type modelNode struct {
	file, value                  string
	fileThen                     string // at the last action
	stored, byFiles, fromCluster bool
	down, missed                 bool
}

func (n *modelNode) set(value string, store bool) {
	n.value, n.fileThen = value, n.file
	n.stored = store && value != n.file
	n.byFiles, n.fromCluster = false, false
}

func (n *modelNode) takeFile() {
	n.set(n.file, false)
	n.byFiles = true
}

// editedTo reports whether the node has a value from an edit, or will have at its next start.
func (n *modelNode) editedTo(value string) bool {
	if n.file != n.fileThen {
		return n.file == value && (n.byFiles || n.value != value)
	}
	return n.byFiles && n.value == value
}

// inForce returns the value that most running nodes have, and those nodes.
func (m *ruleModel) inForce() (value string, holders map[string][]modelNode) {
	holders = map[string][]modelNode{}
	for _, n := range m.nodes {
		if !n.down && !n.missed {
			holders[n.value] = append(holders[n.value], n)
		}
	}
	value = m.shared
	for _, other := range slices.Sorted(maps.Keys(holders)) {
		if len(holders[other]) > len(holders[value]) {
			value = other
		}
	}
	return value, holders
}

func (m *ruleModel) changeAll(value string, reset bool) {
	m.shared, m.reset = value, reset
	for i := range m.nodes {
		n := &m.nodes[i]
		n.missed = true
		if !n.down {
			m.reach(n, value, false)
		}
	}
}

func (m *ruleModel) reach(n *modelNode, value string, keepsLine bool) {
	n.missed = false
	n.set(value, true)
	n.fromCluster = value == m.shared
	if m.reset || (keepsLine && value != n.file) {
		n.takeFile()
	}
}

func (m *ruleModel) start(n *modelNode, isNew bool) {
	touched := n.file != n.fileThen || isNew
	n.down = false
	if (touched && n.stored) || (!n.stored && n.value != n.file) {
		n.takeFile()
	}
	n.fileThen = n.file
	if !n.missed {
		return
	}

	value, holders := m.inForce()
	withdrawn := value != m.shared && slices.ContainsFunc(holders[value], func(o modelNode) bool { return o.file == value })
	sameEdit := n.file != m.shared && slices.ContainsFunc(m.nodes[:], func(o modelNode) bool {
		return !o.down && !o.missed && o.editedTo(n.file)
	})
	m.reach(n, value, touched && (sameEdit || (withdrawn && n.file != "")))
}

// Goal: catalogs follow the rule. Method: random actions go to the model and to four nodes, which are compared after each.
func TestLastActionWins(t *testing.T) {
	seeds := 600
	if testlimit.Short() {
		seeds = 30
	}
	for seed := 0; seed < seeds && !t.Failed(); seed++ {
		inWorld(t, 4, false, func(w *world, a, _ *node) {
			name := "setting"
			run := modelRun{w: w, name: name, rnd: rand.New(rand.NewPCG(uint64(seed), 1))}
			a.set(ProxyPort, name, "a")
			run.changeAll("a", false)
			var history []string
			for range 60 {
				i, value := run.rnd.IntN(len(w.nodes)), []string{"", "a", "b", "c"}[run.rnd.IntN(4)]
				history = append(history, fmt.Sprintf("node %d, %q: %s", i, value, run.act(i, value)))
				time.Sleep(time.Duration(run.rnd.IntN(3))*round/2 + 10*time.Millisecond)
				synctest.Wait()
				if fault := run.compare(); fault != "" {
					w.t.Errorf("seed %d: %s, after\n%s", seed, fault, strings.Join(history, "\n"))
					return
				}
			}
		})
	}
}

type modelRun struct {
	ruleModel
	w    *world
	name string
	rnd  *rand.Rand
}

// act does something to node i, and describes it. Node 0 is never down or new, so some node knows the last change.
func (r *modelRun) act(i int, value string) string {
	n, m, ctx := r.w.nodes[i], &r.nodes[i], r.w.t.Context()
	edit := func() {
		m.file = value
		r.w.do(func() { n.config = map[string]string{r.name: value} })
	}
	switch action := r.rnd.IntN(15); {
	case action < 2: // with so few values, many edits are roll-backs
		edit()
		return "edit"
	case action < 5 || m.down:
		n.restart()
		r.start(m, false)
		return "restart"
	case action == 5:
		n.set(ProxyPort, r.name, value)
		r.changeAll(value, false)
		return "proxy port"
	case action == 6:
		n.rewrite()
		m.file, m.fileThen = m.value, m.value
		m.stored, m.byFiles = false, !m.fromCluster
		return "rewrite"
	case action == 7 && i > 0:
		n.stop()
		r.w.do(func() { n.away = true })
		m.down = true
		return "crash"
	case action == 8 && i > 0:
		r.w.do(func() { clear(n.files) })
		*m = modelNode{missed: true}
		edit()
		r.w.do(func() { n.alone = r.rnd.IntN(2) == 0 }) // then the others bring it the catalog
		n.restart()
		r.w.do(func() { n.alone = false })
		time.Sleep(5 * round)
		r.start(m, true)
		return "new node"
	case action == 9:
		n.clock.Move(time.Duration(r.rnd.IntN(60)) * time.Minute)
		return "clock jumps"
	case action == 10 && value == "":
		changed, _ := n.reset(n.Kind("user"), r.name)
		n.Confirm(ctx, n.newsOf(changed))
		r.changeAll(m.file, true)
		return "reset"
	case action == 10:
		for _, e := range r.w.nodes[0].Export(ctx).all() {
			changed, _ := n.Catalog.set(n.Kind("user"), r.name, e.Text)
			n.Confirm(ctx, n.newsOf(changed))
			r.changeAll(e.Text, false)
		}
		return "backup and restore"
	}
	n.set(OrdinaryPort, r.name, value)
	m.set(value, m.stored)
	return "ordinary port"
}

func (r *modelRun) compare() string {
	for i, n := range r.w.nodes {
		if got := (userFiles{n}).Current(r.name).Text; got != r.nodes[i].value {
			return fmt.Sprintf("node %d has %q, but the model %+v", i, got, r.ruleModel)
		}
	}
	want, _ := r.inForce()
	if r.reset {
		want = ""
	}
	if got := r.w.nodes[0].Export(r.w.t.Context())["user"][r.name].Text; got != want {
		return fmt.Sprintf("a backup gets %q, but the model has %+v", got, r.ruleModel)
	}
	return ""
}
