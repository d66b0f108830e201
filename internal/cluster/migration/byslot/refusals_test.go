package byslot

import (
	"testing"

	"github.com/skeindb/skein/internal/command"
)

// unsettled are reasons for which neither end may begin a migration.
var unsettled = variants{
	{"a recovery", func(s *scene) { s.recovering = true }, "has restarted"},
	{"keys arrive one by one", func(s *scene) { s.importing = true }, "manually imported"},
	{"keys leave one by one", func(s *scene) { s.migrating = true }, "manually migrated"},
}

// An import begins by deleting the keys of its slots, so a refusal must come first.
func TestTargetRefusesAnImport(t *testing.T) {
	play(t, func(s *scene, change func()) string {
		change()
		reply := s.n.Client().Do("CLUSTER SYNCSLOTS ESTABLISH SOURCE " + nodeA + " NAME " + nodeC + " CAPA skein1 SLOTSRANGE 15495 15496")
		if reply != "+OK" && s.key() == "deleted" {
			return "the key is deleted"
		}
		return reply
	}, append(variants{
		{"no reason", (*scene).unchanged, "+OK"},
		{"a replica", (*scene).demote, errOnlyPrimary},
		{"safe writes differ", func(s *scene) { s.settings.Safe = true }, errSafeDiffers},
		{"the source is a replica", func(s *scene) { s.nodes[nodeA].Primary = false }, "does not agree"},
		{"it lacks one slot", func(s *scene) { s.owners[1] = nodeC }, "does not agree"},
		{"it lacks all", (*scene).ownAll, "does not agree"},
		{"a replica could not follow", func(s *scene) { s.unaware = true }, errUnawareReplica},
		{"an inherited import is unsettled", (*scene).track, "already being imported"},
		{"a demotion during the copy", func(s *scene) { s.m.o.BeforeDelete = func(int) { s.demote() } }, errOnlyPrimary},
		{"a slot opens during the copy", func(s *scene) { s.m.o.BeforeDelete = func(int) { s.importing = true } }, "manually imported"},
	}, unsettled...))
}

func TestSourceRefusesAnExport(t *testing.T) {
	play(t, func(s *scene, change func()) string {
		s.ownAll()
		change()
		return s.n.Client().Do("CLUSTER MIGRATESLOTS SLOTSRANGE 15495 15496 NODE " + nodeA)
	}, append(variants{
		{"a replica", (*scene).demote, errOnlyPrimary},
		{"a slot has no owner", func(s *scene) { s.owners[0] = "" }, "has no node"},
		{"a slot has another", func(s *scene) { s.owners[0] = nodeC }, "multiple shards"},
		{"all have another", func(s *scene) { s.owners = [2]string{nodeC, nodeC} }, "not served by this node"},
		{"the target is a replica", func(s *scene) { s.nodes[nodeA].Primary = false }, "must be a primary"},
		{"the target is unfit", func(s *scene) { s.nodes[nodeA].Refusal = "ERR unfit" }, "ERR unfit"},
		{"the slots are moving", func(s *scene) { s.export(Snapshotting) }, "already migrating"},
	}, unsettled...))
}

func TestSourceAwaitsItsTargetBeforeItChecksAnything(t *testing.T) {
	for _, request := range []string{"CLUSTER MIGRATESLOTS SLOTSRANGE 15495 15496 NODE " + nodeA, "CLUSTER SYNCSLOTS SYNC " + jobN + " 15495 15496"} {
		play(t, func(s *scene, change func()) string {
			s.ownAll()
			s.nodes[nodeA].Refusal = "ERR not confirmed"
			s.m.o.AwaitTargets = func(_ *command.Ctx, ids ...[]byte) {
				if string(ids[len(ids)-1]) == nodeA {
					change()
				}
			}

			c := s.n.Client()
			c.S.LogInInternal(func(*command.Spec) bool { return true })
			c.Do("CLUSTER SYNCSLOTS CONF NODE-ID " + nodeA)
			return c.Do(request)
		}, variants{
			{"nothing changes", (*scene).unchanged, "ERR not confirmed"},
			{"the refusal changes", func(s *scene) { s.nodes[nodeA].Refusal = "ERR unfit" }, "ERR unfit"},
			{"the slots leave", func(s *scene) { s.owners = [2]string{nodeC, nodeC} }, "his node"},
		})
	}
}

// An export that has ended stays in the list while it cleans up.
func TestOnlyARunningExportIsCancelled(t *testing.T) {
	play(t, func(s *scene, change func()) string {
		change()
		return s.n.Client().Do("CLUSTER CANCELSLOTMIGRATIONS")
	}, variants{
		{"it runs", func(s *scene) { s.export(Snapshotting) }, "+OK"},
		{"it has failed", func(s *scene) { s.export(Failed) }, "No migrations ongoing"},
		{"there is none", (*scene).unchanged, "No migrations ongoing"},
	})
}

func TestSourceRefusesATask(t *testing.T) {
	var v visitor
	play(t, func(s *scene, change func()) string {
		v = visitor{node: nodeA, job: jobN}
		s.ownAll()
		change()
		return s.m.mayServe(&v, []byte(jobN), &s.slots)
	}, append(variants{
		{"no reason", (*scene).unchanged, ""},
		{"a replica", (*scene).demote, "not allowed on replica"},
		{"a second request", func(*scene) { v.x = new(exporter) }, "already in progress"},
		{"an importing slot", func(s *scene) { s.marked, s.importing = true, true }, "STABLE"},
		{"a migrating slot", func(s *scene) { s.marked, s.migrating = true, true }, "STABLE"},
		{"a slot has no owner", func(s *scene) { s.owners[0] = "" }, "has no owner"},
		{"a slot has another", func(s *scene) { s.owners[0] = nodeC }, "different source"},
		{"all have another", func(s *scene) { s.owners = [2]string{nodeC, nodeC} }, "not the owner"},
		{"the target is a replica", func(s *scene) { s.nodes[nodeA].Primary = false }, "not a master"},
		{"the target is the source", func(*scene) { v.node = nodeB }, "not a master"},
		{"the target is unfit", func(s *scene) { s.nodes[nodeA].Refusal = "ERR unfit" }, "ERR unfit"},
		{"safe writes differ", func(s *scene) { s.settings.Safe = true }, errSafeDiffers},
		{"a Redis", func(*scene) { v.job = "" }, ""},
		{"a Redis and safe writes", func(s *scene) { v.job, s.settings.Safe = "", true }, errSafeWithRedis},
		{"a Redis and database 1", func(s *scene) { v.job = ""; s.n.Client().Send("SELECT 1", "SET a 1") }, errOtherDatabases},
	}, unsettled...))
}

func TestTaskDoesNotBeginBesideAnother(t *testing.T) {
	play(t, func(s *scene, change func()) string {
		s.ownAll()
		c := s.n.Client()
		c.S.LogInInternal(func(*command.Spec) bool { return true })
		c.Do("CLUSTER SYNCSLOTS CONF NODE-ID " + nodeA)
		change()
		return c.Do("CLUSTER SYNCSLOTS SYNC " + jobN + " 15495 15496")
	}, append(variants{
		{"the slots are moving", func(s *scene) { s.export(Snapshotting) }, "already in progress"},
		{"another task runs", func(s *scene) { s.m.newTaskLocked(nodeC, false, new(Slots), nodeB, nodeC) }, "already in progress"},
	}, unsettled...))
}

func TestOnlyKeysOfOtherShardsAreTrimmed(t *testing.T) {
	all := variants{
		{"another node owns the slot", (*scene).unchanged, "deleted"},
		{"this node does", func(s *scene) { s.owners[0] = nodeB }, "visible"},
		{"a replica", (*scene).demote, "visible"},
		{"keys arrive one by one", func(s *scene) { s.importing = true }, "visible"},
		{"the slot arrives", (*scene).track, "hidden"},
	}
	play(t, func(s *scene, change func()) string {
		change()
		if reply := s.n.Client().Do("TRIMSLOTS RANGES 1 15495 15496"); (reply == "+OK") != (s.key() == "deleted") {
			return reply
		}
		return s.key()
	}, all)
	play(t, func(s *scene, change func()) string {
		change()
		s.m.dropTaken(&s.slots)
		return s.key()
	}, append(variants{{"nobody owns it", func(s *scene) { s.owners[0] = "" }, "visible"}}, all...))
}
