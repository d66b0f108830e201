package mixed

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/skeindb/skein/test/proc"
)

// The operator's procedures that are the same with and without a cluster.

// restoreBackup saves the primaries' files, goes on writing, stops all servers, and puts those files back.
// Each replica gets them too, or starts without data.
func restoreBackup(s *site) {
	name, seedReplicas := "dump.rdb", s.chance()
	if s.logsWrites {
		name = "appendonlydir"
	}
	primaries, replicas, backups, values := s.primaries(), s.replicas(), map[*proc.Node]string{}, maps.Clone(s.values)
	for _, p := range primaries {
		command(p, "SAVE")
		backups[p] = s.t.TempDir()
		s.copyFiles(p.Path(name), backups[p])
	}
	s.writeAll()
	for _, r := range replicas {
		if seedReplicas {
			backups[r] = backups[s.primaryOf(r)]
		}
	}
	for _, n := range slices.Concat(replicas, primaries) {
		n.Stop()
		s.eraseData(n)
		if backups[n] != "" {
			s.copyFiles(filepath.Join(backups[n], name), n.Dir)
		}
	}
	for _, n := range slices.Concat(primaries, replicas) {
		boot(n)
	}
	s.values = values
}

func (s *site) copyFiles(from, to string) {
	if out, err := proc.Run(s.t, proc.Patience, "", "cp", "-R", from, to); err != nil {
		s.t.Fatal(out, err)
	}
}

// switchAppendOnly switches the append-only file on or off at all servers.
func switchAppendOnly(s *site) {
	s.logsWrites = !s.logsWrites
	value := "no"
	if s.logsWrites {
		value = "yes"
	}
	for _, n := range s.shuffled(s.nodes) {
		command(n, "CONFIG", "SET", "appendonly", value, "appendfsync", "always")
		command(n, "CONFIG", "REWRITE")
	}
}

// restoreAndSwitch is the usual way to restore a snapshot at a site with append-only files.
func restoreAndSwitch(s *site) {
	if s.logsWrites {
		switchAppendOnly(s)
	}
	restoreBackup(s)
	s.settle()
	switchAppendOnly(s)
}

// wipeReplica starts a replica without its data.
func wipeReplica(s *site) {
	if replicas := s.replicas(); len(replicas) > 0 {
		n := oneOf(s, replicas)
		n.Kill()
		s.eraseData(n)
		boot(n)
	}
}

func flushAll(s *site) {
	for _, p := range s.primaries() {
		command(p, "FLUSHALL")
	}
	for key := range s.values {
		s.values[key] = []string{""}
	}
}
