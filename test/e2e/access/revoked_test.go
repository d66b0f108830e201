package access

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/skeindb/skein/test/e2e"
	"github.com/skeindb/skein/test/proc"
)

// Goal: access that was revoked stays revoked. Method: an operator takes steps on real nodes, and writes down what each
// step grants and revokes. After each, every password and right that was ever revoked is tried at every node.
// The test knows nothing about how a node decides. Every sequence ends with a lockout, and the way back in.
func TestRevokedAccessStaysRevoked(t *testing.T) {
	t.Parallel()
	for name, story := range map[string]struct {
		files fileKind
		steps string
	}{
		"older edit":                  {inConfig, "playbook delete password roll"},
		"older environment":           {inEnvironment, "playbook password roll"},
		"returning node":              {inConfig, "down disable unlist-running up"},
		"rights and password":         {inEnvironment, "restrict chart new"},
		"template again":              {inACLFile, "save delete restrict password save render roll"},
		"included users":              {inInclude, "save roll delete save roll"},
		"edit while down":             {inConfig, "down disable edit"},
		"environment after a restart": {inEnvironment, "password roll update password roll"},
		"rights while down":           {inEnvironment, "down restrict environment"},
		"password at ordinary ports":  {inConfig, "down password-by-call restrict up roll"},
		"second rotation":             {inEnvironment, "password update guide"},
		"unread edits":                {inACLFile, "unread unread-by-some down unread"},
		"many deletions":              {inConfig, "create down delete deletions up"},
		"wrong clock":                 {inConfig, "clock edit create clock disable create"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			newOperator(t, story.files).finish(strings.Fields(story.steps)...)
		})
	}
}

func TestRotationOfTheGuideWithEveryKindOfFile(t *testing.T) {
	t.Parallel()
	for _, files := range fileKinds {
		t.Run(string(files), func(t *testing.T) {
			t.Parallel()
			newOperator(t, files).finish("create", "restrict", "down", "guide", "up", "roll", "update", "roll")
		})
	}
}

// SKEIN_SEEDS sets the number of sequences.
func TestRevokedAccessAfterRandomSteps(t *testing.T) {
	proc.Long(t)
	t.Parallel()
	steps := strings.Fields("guide chart password playbook update restrict create disable delete edit unlist save render roll roll down up new unread unread-by-some deletions clock")
	seeds, _ := strconv.Atoi(os.Getenv("SKEIN_SEEDS"))
	for seed := range max(seeds, len(fileKinds)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			o, rnd := newOperator(t, fileKinds[seed%len(fileKinds)]), rand.New(rand.NewPCG(uint64(seed), 1))
			for range 16 {
				o.take(steps[rnd.IntN(len(steps))])
			}
			o.finish("up", "roll")
		})
	}
}

// step does what an operator would, and writes down the result.
func (o *operator) step(name string) {
	switch name {
	case "guide":
		o.rotateByTheGuide()
	case "chart": // as the Helm chart changes the password
		o.addPassword()
		o.template.password = o.password
		o.deploy()
		o.revokeOtherPasswords("default", o.password)
	case "environment": // a new password without an overlap
		o.password = o.fresh()
		o.template.password = o.password
		o.render(o.nodes...)
		for _, n := range o.nodes {
			o.start(n)
			o.ask(n.Addr(), "DBSIZE") // waits until the node has caught up
		}
		o.awaitMeeting()
		o.revokeOtherPasswords("default", o.password)
	case "password-by-call":
		password := o.fresh()
		for _, n := range o.running() {
			o.must(n.Addr(), "CONFIG SET requirepass "+password)
		}
		o.password = password
		o.revokeOtherPasswords("default", password)
	case "password":
		o.setPassword(o.fresh())
	case "playbook": // it writes the files, and gives the running nodes the same values
		o.template = template{password: o.fresh(), appPassword: o.fresh()}
		o.render(o.running()...)
		o.createApp(o.template.appPassword)
		o.setPassword(o.template.password)
	case "update": // the template gets the present password
		o.template.password = o.password
		o.render(o.running()...)
	case "restrict":
		o.restrictions++
		command := []string{"TIME", "LASTSAVE", "LOLWUT"}[o.restrictions%3]
		o.atProxy("ACL SETUSER default -" + command)
		o.revoked[access{user: "default", command: command}] = true
		if o.appPassword != "" {
			o.atProxy("ACL SETUSER app -" + command)
			o.revoked[access{user: "app", command: command}] = true
		}
	case "create":
		o.createApp(o.fresh())
	case "disable":
		o.atProxy("ACL SETUSER app off")
		o.noteApp("")
	case "delete":
		o.atProxy("ACL DELUSER app")
		o.noteApp("")
	case "edit":
		o.template.appPassword = o.fresh()
		o.deploy()
		o.noteApp(o.template.appPassword)
	case "unread":
		o.restrictAfterEdit()
	case "unread-by-some":
		o.restrictAfterEdit(o.nodes[1])
	case "deletions": // more than a node remembers without a reason
		for range 21 {
			command, prefix := []string{"ACL DELUSER"}, o.fresh()
			for i := range 500 {
				command = append(command, fmt.Sprint(prefix, "-", i))
			}
			o.atProxy(strings.Join(command, " "))
		}
	case "clock": // it becomes wrong, or right again
		o.wrongClock = !o.wrongClock
		o.restart(o.nodes[1])
	case "lockout":
		o.lockOut()
		o.getBackIn()
	case "unlist":
		if o.template.appPassword != "" {
			o.template.appPassword = ""
			o.deploy()
			o.noteApp("")
		}
	case "unlist-running":
		o.template.appPassword = ""
		o.render(o.running()...)
		o.step("roll")
	case "save": // it may fail, and must then do no harm
		for _, n := range o.running() {
			o.ask(n.Addr(), "CONFIG REWRITE")
			o.ask(n.Addr(), "ACL SAVE")
		}
		o.saved = true
	case "share": // what changes.md asks for before a downgrade
		for _, name := range []string{"setting requirepass", "setting masterauth", "user default"} {
			o.call("CLUSTER DEFINITIONS SHARE " + name)
		}
	case "render":
		o.render(o.running()...)
	case "roll":
		for _, n := range o.running() {
			o.restart(n)
		}
	case "down":
		o.nodes[0].Kill()
	case "up":
		o.restart(o.nodes[0])
	case "new":
		o.replaceFirstNode()
	default:
		o.t.Fatalf("unknown step %q", name)
	}
}

// restrictAfterEdit replaces the password of app in the files. When only some nodes have restarted, a command takes a right away.
func (o *operator) restrictAfterEdit(restarted ...*proc.Node) {
	if o.appPassword == "" {
		o.createApp(o.fresh())
	}
	o.template.appPassword = o.fresh()
	o.render(o.nodes...)
	for _, n := range restarted {
		o.restart(n)
	}

	o.atProxy("ACL SETUSER app -time")
	if len(restarted) == 0 && o.works(o.nodes[1], access{user: "app", password: o.template.appPassword}) {
		o.t.Fatalf("an edit takes effect before the restart, after %s", o.taken)
	}
	o.deploy()
	o.noteApp(o.template.appPassword)
	o.revoked[access{user: "app", command: "TIME"}] = true
}

// lockOut takes everything from the default user at once, and leaves no room for a client.
func (o *operator) lockOut() {
	e2e.SayAt(o.t, o.nodes[2].ProxyAddr(), "AUTH "+o.password, "OK", "MULTI", "OK", "CONFIG SET maxclients 1", "QUEUED",
		"ACL SETUSER default off resetpass >forgotten -@all", "QUEUED", "EXEC", "[OK OK]")
	o.revoked[access{user: "default", password: "forgotten"}] = true
}

// getBackIn follows "Undo a setting that locks you out" in docs/oncall/recover.md.
func (o *operator) getBackIn() {
	o.password = o.fresh()
	o.template.password, o.rescuer = o.password, "rescue-"+o.fresh()
	o.render(o.nodes...)
	for _, n := range o.nodes {
		o.start(n)
	}

	for _, n := range o.nodes {
		for _, name := range []string{"user default", "setting masterauth"} {
			proc.Wait(o.t, proc.Patience, fmt.Sprintf("the reset of %s after %s", name, o.taken), func() string {
				_, err := o.askAs(n.Addr(), o.rescuer, o.password, "CLUSTER DEFINITIONS RESET "+name)
				if err != nil {
					return err.Error()
				}
				return ""
			})
		}
	}

	o.revokeOtherPasswords("default", o.password)
	for a := range o.revoked {
		if a.user == "default" && a.command != "" {
			o.revoked[a] = false
		}
	}
}

// rotateByTheGuide runs the commands that the guide has. A node restarts while both passwords are valid.
func (o *operator) rotateByTheGuide() {
	text, err := os.ReadFile("../../../docs/guides/security.md")
	if err != nil {
		o.t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "## Rotate the password")
	section, _, _ = strings.Cut(section, "\n## ")
	first, rest, _ := strings.Cut(section, "\n2. ")
	run := func(part string) {
		for line := range strings.Lines(part) {
			if command, ok := strings.CutPrefix(strings.TrimSpace(line), "skein cluster call :7000 "); ok {
				o.call(strings.ReplaceAll(command, "second-secret", o.password))
			}
		}
	}

	old := o.password
	o.addPassword()
	run(first)
	o.restart(o.nodes[1])
	if !o.works(o.nodes[1], access{user: "default", password: old}) {
		o.t.Fatalf("the old password ends before the rotation does, after %s", o.taken)
	}
	run(rest)
	o.revokeOtherPasswords("default", o.password)
}
