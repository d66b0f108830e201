package server

import (
	"slices"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/command"
)

// COMMAND INFO does not print these flags, so no comparison with Redis would notice that a
// command has lost one.
func TestUnprintedFlags(t *testing.T) {
	table := startNode(t).engine.Table
	for flag, names := range map[command.Flags]string{
		command.ShowsData:         "fcall cluster|getkeysinslot cluster|countkeysinslot cluster|slot-stats function|list function|dump function|stats",
		command.ShowsNoData:       "lolwut",
		command.CountsKeys:        "dbsize cluster|countkeysinslot cluster|slot-stats",
		command.WritesCache:       "pfcount",
		command.OnlyDeletes:       "del unlink getdel delifeq delex ft.drop ft.dropindex ft.aliasdel ft._deletedocs ft._dropifx ft._dropindexifx ft._aliasdelifx _ft._dropifx _ft._dropindexifx _ft._aliasdelifx",
		command.AllowPaused:       "client|unpause client|kill client|list info replconf psync sync cluster|nodes cluster|info cluster|deliver cluster|forward config|get debug",
		command.AllowSubscribed:   "subscribe unsubscribe psubscribe punsubscribe ssubscribe sunsubscribe ping quit reset",
		command.AllowRecovery:     "cluster|meet cluster|forget cluster|failover cluster|standby cluster|acceptid cluster|voters",
		command.AllowWaiting:      "ping dbsize sync flushall cluster|reset",
		command.AllowFullSync:     "cluster|setslot",
		command.HealthCheck:       "ping",
		command.RepliesByPush:     "subscribe unsubscribe psubscribe punsubscribe ssubscribe sunsubscribe",
		command.FromReplica:       "replconf",
		command.NotQueued:         "exec discard quit reset multi watch",
		command.NoMultiInValkey:   "multi watch client|reply",
		command.DelimitsMulti:     "multi exec discard",
		command.RunsQueue:         "exec",
		command.SelectsDB:         "select",
		command.AllDBs:            "flushall ft._dump cluster|flushslot cluster|migrateslots cluster|cancelslotmigrations cluster|migration trimslots",
		command.LocksLate:         "save bgsave sync psync replicaof slaveof failover cluster|addslots cluster|addslotsrange cluster|delslots cluster|delslotsrange cluster|flushslots cluster|setslot cluster|reset cluster|replicate",
		command.SetsRole:          "replicaof slaveof failover",
		command.ChangesUsers:      "acl|setuser acl|deluser acl|setrole acl|delrole acl|load",
		command.SetsConfig:        "config|set",
		command.SyncsSlots:        "cluster|syncslots",
		command.TrimsSlots:        "trimslots",
		command.RestoresFunctions: "function|restore",
		command.Freezes:           "migrate",
	} {
		var got []string
		for _, spec := range table.All() {
			if spec.Flags&flag != 0 {
				got = append(got, spec.Full)
			}
		}
		slices.Sort(got)
		if want := slices.Sorted(strings.FieldsSeq(names)); !slices.Equal(got, want) {
			t.Errorf("commands with the flag %#x: %v, want %v", flag, got, want)
		}
	}
}
