package engine

import (
	"testing"

	"github.com/skeindb/skein/internal/command/route"

	"github.com/skeindb/skein/internal/command"
)

// These commands lack the flag ReadOnly, and their replies must wait for confirmation all the same.
func TestCommandsThatShowDataWait(t *testing.T) {
	parent := &command.Spec{}
	for _, spec := range []*command.Spec{
		{Full: "fcall", Flags: command.ShowsData, Program: func([][]byte) *command.Program { panic("not called") }},
		{Full: "function|stats", Flags: command.ShowsData, Parent: parent},
		{Full: "cluster|slot-stats", Flags: command.ShowsData, Parent: parent},
		{Full: "cluster|getkeysinslot", Flags: command.ShowsData, Parent: parent},
	} {
		var direct, nested pending
		direct.noteCommand(spec, &route.View{Safe: true}, false)
		nested.noteCommand(spec, &route.View{Safe: true}, true)
		if !direct.usedData() || !nested.usedData() {
			t.Errorf("%s waits: without keys %v, with keys or in a script %v", spec.Full, direct.usedData(), nested.usedData())
		}
	}
}
