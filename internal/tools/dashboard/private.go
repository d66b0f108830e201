package dashboard

import (
	"net/http"
	"strings"

	"github.com/skeindb/skein/internal/command/audit"
	"github.com/skeindb/skein/internal/tools/health"
)

// hidesData reports whether keys and values must be left out of a response: the nodes demand a
// password from their clients, and the reader has shown neither a login nor the buttons' token.
func (p *Page) hidesData(r *http.Request) bool {
	if p.o.Private == nil || !p.o.Private() || p.hasToken(r) {
		return false
	}
	return !p.login().Admits(r)
}

const hidden = "(hidden)"

// redactDetails removes the names of keys and clients, and the arguments of commands.
func redactDetails(d *health.Details) {
	d.Redacted = true
	d.Hot = []health.Heat{}
	for i := range d.Big {
		d.Big[i].Name = hidden
	}
	for i := range d.Clients {
		d.Clients[i].Name = ""
	}
	for i := range d.Slow {
		d.Slow[i].Command, _, _ = strings.Cut(d.Slow[i].Command, " ")
	}
}

// redactSettings removes the values of settings, which clients cannot read without the password.
func redactSettings(all []health.Difference) {
	for _, d := range all {
		for addr := range d.Values {
			d.Values[addr] = hidden
		}
	}
}

// redactEvents reduces the events about slow commands, which quote arguments, to the command's name. Those about
// administrative commands name users and settings.
func redactEvents(events []health.Event) {
	for i, e := range events {
		switch e.Kind {
		case "slow":
			name, _, _ := strings.Cut(e.Text, " ")
			events[i].Text = name + " was slow"
		case audit.Kind:
			events[i].Text, events[i].Summary = "A user ran an administrative command", ""
		}
	}
}
