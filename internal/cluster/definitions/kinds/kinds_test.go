package kinds

import (
	"io/fs"
	"testing"

	"github.com/skeindb/skein/internal/base/clock"
	"github.com/skeindb/skein/internal/cluster/definitions"
	"github.com/skeindb/skein/internal/cluster/model"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/acl"
	"github.com/skeindb/skein/internal/command/function"
	"github.com/skeindb/skein/internal/command/gate"
	"github.com/skeindb/skein/internal/command/route"
	"github.com/skeindb/skein/internal/testkit/labtest"
)

const library = "#!lua name=lib\nredis.register_function('f', function() return 1 end)"

type noFiles struct{ definitions.Files }

func (noFiles) Read(string) (string, error) { return "", fs.ErrNotExist }

func newNode(t *testing.T) Node {
	lab, v := labtest.New(t, labtest.NewDisk(), 16<<20), new(model.View)
	t.Cleanup(lab.Close)
	lab.Serve()
	n := Node{Config: lab.Conf, Log: lab.Log, Engine: lab.E, ACL: acl.New(lab.Conf), Functions: new(function.Libraries),
		Catalog: definitions.New(definitions.Options{Clock: new(clock.Clock), Files: noFiles{}}, nil),
		View:    func() *model.View { return v }, Configured: func() {}}
	n.Catalog.Register(settings(n), users(n), functions(n))
	return n
}

// putsOff reports whether a node leaves an entry for later. Otherwise it must apply it.
func putsOff(t *testing.T, n Node, kind, name, text string) bool {
	t.Helper()
	k := n.Catalog.Kind(kind)
	before, _ := k.Present()
	_, err := k.Apply(name, definitions.Entry{Text: text})
	if after, _ := k.Present(); (after[name] == before[name]) != (err == definitions.ErrLater) {
		t.Errorf("%s %s was %q and is %q; error %v", kind, name, before[name], after[name], err)
	}
	return err != nil
}

// A client's change that is not in the table yet is newer than any entry there.
func TestEntryDoesNotUndoAPendingChange(t *testing.T) {
	for _, d := range [][3]string{{command.SettingKind, "timeout", "7"}, {command.UserKind, "app", "on"}, {command.FunctionKind, "lib", library}} {
		idle, changed := newNode(t), newNode(t)
		changed.Catalog.Changed(d[0], d[1], definitions.Entry{Gone: true}, definitions.ProxyPort)
		if putsOff(t, idle, d[0], d[1], d[2]) || !putsOff(t, changed, d[0], d[1], d[2]) {
			t.Errorf("a %s is not put off exactly while a change is pending", d[0])
		}
	}
}

// The write would hide that another node of the shard has newer data.
func TestNodeThatMayBeBehindLoadsNoLibrary(t *testing.T) {
	for name, doubt := range map[string]func(Node){
		"is a replica":         func(n Node) { n.Engine.SetView(&route.View{Replica: true}) },
		"loads its files":      func(n Node) { n.Engine.Gates.Set(gate.Loading, true) },
		"may not use them yet": func(n Node) { n.Engine.Gates.Set(gate.Recovery, true) },
		"asks its replicas":    func(n Node) { n.View().Recovery.Active = true },
		"lacks safe writes":    func(n Node) { n.View().Safe.Behind = true },
	} {
		n := newNode(t)
		doubt(n)
		if _, ready := n.Catalog.Kind(command.FunctionKind).Present(); ready || !putsOff(t, n, command.FunctionKind, "lib", library) {
			t.Errorf("a node that %s takes libraries", name)
		}
	}
}
