package mixed

import (
	"fmt"
	"os"
	"strings"

	"github.com/skeindb/skein/test/proc"
)

// The operator's procedures for a standalone primary with a replica.
var pairProcedures = map[string]func(*site){
	"flush":              flushAll,
	"lose-primary":       losePrimary,
	"restore":            restoreBackup,
	"restore-and-switch": restoreAndSwitch,
	"sentinel-failover":  failOverBySentinel,
	"switch-appendonly":  switchAppendOnly,
	"switch-roles":       switchRoles,
	"wipe-replica":       wipeReplica,
}

func installPair(s *site) {
	s.nodes = []*proc.Node{s.newServer(), s.newServer()}
	setPrimary(s.nodes[1], "127.0.0.1", s.nodes[0].Port)
}

func setPrimary(n *proc.Node, host string, port any) {
	command(n, "REPLICAOF", host, port)
	command(n, "CONFIG", "REWRITE")
}

func switchRoles(s *site) {
	old, next := s.primaries()[0], s.replicas()[0]
	setPrimary(next, "NO", "ONE")
	setPrimary(old, "127.0.0.1", next.Port)
}

// losePrimary promotes the replica after a crash. The old primary boots in its old role, and is then demoted.
func losePrimary(s *site) {
	old, next := s.primaries()[0], s.replicas()[0]
	old.Kill()
	setPrimary(next, "NO", "ONE")
	s.nodes = []*proc.Node{next}
	if s.chance() {
		s.writeAll()
	}
	boot(old)
	setPrimary(old, "127.0.0.1", next.Port)
	s.nodes = append(s.nodes, old)
}

func failOverBySentinel(s *site) {
	old, next := s.primaries()[0], s.replicas()[0]
	sentinel := proc.NewNode(s.t, proc.Redis7.Program(s.t))
	conf := fmt.Sprintf("bind 127.0.0.1\nport %d\nsentinel monitor site 127.0.0.1 %d 1\n", sentinel.Port, old.Port)
	s.check(os.WriteFile(sentinel.Path("sentinel.conf"), []byte(conf), 0o644))
	sentinel.Program.Bare, sentinel.Program.Args = true, []string{sentinel.Path("sentinel.conf"), "--sentinel"}
	sentinel.Start()
	defer sentinel.Kill()
	await("SENTINEL FAILOVER", func() string {
		if _, err := sentinel.Do("SENTINEL", "FAILOVER", "site"); err != nil {
			return err.Error()
		}
		return ""
	})
	awaitTrue("Sentinel demotes the old primary", func() bool {
		conf, _ := os.ReadFile(old.Path("redis.conf"))
		return strings.Contains(string(conf), fmt.Sprint("replicaof 127.0.0.1 ", next.Port))
	})
}
