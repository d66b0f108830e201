package health

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/terminal"
)

// refusal is a reason for which a node refuses its clients, and the remedy.
type refusal struct {
	code    string // the error code for refused writes, maxClientsCode, or ""
	state   string // for the node's row in a table
	text    string // continues a sentence that begins with the node
	writes  bool   // only writes are refused
	advice  string
	command string // for the node itself; "" if none helps
	raise   raise  // in place of a command

	// These say that it also explains why clients wait.
	holdsLocks, pauses bool
}

// maxClientsCode stands for the refusal of connections, which has no error code of its own.
const maxClientsCode = "maxclients"

// defaultMaxClients is the default of maxclients, for a node that cannot be asked for its own.
const defaultMaxClients = 10000

// rejection explains an error reply with which a node has refused even to report its state. It
// returns nil for other errors, after which the node counts as down.
func rejection(err error) *refusal {
	if !client.Refused(err) {
		return nil
	}
	text := err.Error()
	switch code := client.Code(err); {
	case code == "BUSY":
		return busy(client.Is(err, client.FunctionRunning))
	case code == "STUCK":
		return stuck()
	case client.Is(err, client.TooManyClients):
		r := full(clientLimitsOf(nil), defaultMaxClients)
		r.text += ", or its limit on open files"
		r.advice = "Stop one client to free a connection. If the node is out of open files, restart it with a higher limit. Otherwise"
		return r
	case code == "DENIED":
		return &refusal{state: "protected", text: "is in protected mode and refuses clients from other machines",
			advice: "Set requirepass and masterauth in its configuration, and restart it. Then give the password with -a."}
	case code == "NOPERM":
		return &refusal{state: noAccess, text: "denies this user a command: " + text,
			advice: "Log in with --user as a user that may run INFO, PING, CLUSTER NODES and CLUSTER INFO. For a node's dashboard, give these rights to masteruser."}
	case code == "NOAUTH":
		return &refusal{state: noAccess, text: "requires a password (NOAUTH)", advice: passwordAdvice}
	case code == "WRONGPASS", client.Is(err, client.LoginFailed):
		return &refusal{state: noAccess, text: "rejects the login: " + text, advice: passwordAdvice}
	}
	return &refusal{state: "refusing", text: "refuses to report its state: " + text, advice: "Its log has the details."}
}

// noAccess is the state of a node that rejects our login. It may serve other clients well.
const noAccess = "no access"

const passwordAdvice = "Give the password with -a or REDISCLI_AUTH; the dashboard uses masterauth, and for Redis, Valkey and older Skein nodes needs cluster-bus-trusted. All nodes need the same password."

func busy(function bool) *refusal {
	kill := "SCRIPT KILL"
	if function {
		kill = "FUNCTION KILL"
	}
	return &refusal{state: "busy", holdsLocks: true, text: "refuses clients with BUSY: a script has exceeded busy-reply-threshold",
		advice: "A script that has already written can only be stopped by SHUTDOWN NOSAVE. To stop any other", command: kill}
}

func stuck() *refusal {
	return &refusal{state: "stuck", holdsLocks: true, text: "leaves some commands without a reply: a lock has been held for longer than stuck-lock-threshold",
		advice: "If no slow command explains that, send it SIGALRM, which logs what it is doing. Then fail over to a replica or restart it, and report the log."}
}

func full(limits clientLimits, clients int64) *refusal {
	r := &refusal{code: maxClientsCode, state: "max clients", text: "refuses new connections: it has reached maxclients"}
	if limits.files <= limits.setting {
		r.text = "refuses new connections: its limit on open files has room for only " + terminal.Plural(int(limits.files), "client")
	}
	r.advice, r.raise = limits.remedy(clients)
	return r
}

// askRefusals finds out why the node refuses clients, without sending a write: that would wait
// during CLIENT PAUSE, and needs rights that a monitoring user lacks. A cluster_state of fail is
// left to the findings, because its cause is often at another node.
func (s *source) askRefusals(ctx context.Context, o *Options) error {
	s.refusals, s.recovering, s.noPing = nil, false, false
	// A connection that has just been accepted is about to be free again.
	limit := clientLimitsOf(s.info).lowest()
	taken := number(s.info["connected_clients"]) + number(s.info["connected_slaves"])
	atLimit := taken > limit || (taken == limit && s.reused)
	s.full = limit > 0 && (atLimit || s.turnedAway)
	s.notePause()
	if s.paused() || s.loading() {
		s.noteFull()
		return nil
	}
	err := s.askPing(ctx, o)
	s.noteFull()
	if err != nil || s.info["role"] != "master" {
		return err
	}
	s.noteMemory()
	return s.askMinReplicas()
}

// askPing notes why the node refuses PING, if it does. A full Skein node names maxclients only if it has no other reason,
// and then closes the connection.
func (s *source) askPing(ctx context.Context, o *Options) error {
	_, err := s.do("PING")
	switch {
	case client.Is(err, client.TooManyClients):
		s.full = true
		s.hangUp()
		return s.connect(ctx, o)
	case client.Refused(err):
		s.notePing(err)
		return nil
	}
	return err
}

// noteFull notes that the node refuses connections, if it does. Where clients wait, they pile up without any leak, so
// the reason for the wait comes first.
func (s *source) noteFull() {
	if !s.full {
		return
	}
	r := *full(clientLimitsOf(s.info), number(s.info["connected_clients"]))
	if slices.ContainsFunc(s.refusals, func(r refusal) bool { return r.holdsLocks || r.pauses }) {
		r.advice = "Its clients may only be piling up while they wait. " + r.advice
		s.refuse(r)
		return
	}
	r.advice = leakAdvice + r.advice
	s.refusals = slices.Insert(s.refusals, 0, r)
}

// noteMemory notes that a primary refuses writes with OOM, and which limit it has reached. Skein
// reports the refusal in mem_oom, at most one tick late. For other servers it follows from maxmemory.
func (s *source) noteMemory() {
	used, limit := number(s.info["used_memory"])-number(s.info["mem_not_counted_for_evict"]), number(s.info["maxmemory"])
	overLimit := limit > 0 && used > limit
	if s.info["mem_oom"] != "1" && !(overLimit && nothingToEvict(s.info)) {
		return
	}
	switch room, size := number(s.info["mem_container_room"]), number(s.info["maxdisk"]); {
	case buffersFill(s.info):
		s.refuseWrites("OOM", buffersText(s.info), buffersAdvice, "CLIENT LIST")
	case s.info["disk_write_failing"] == "1":
		s.refuseWrites("OOM", "its memory is full, and it cannot write the file of maxdisk", failingDiskAdvice, "")
	case size > 0 && number(s.info["disk_used_bytes"]) > number(s.info["disk_capacity_bytes"])/2 && s.info["disk_nothing_to_move"] != "1":
		s.refuseWrites("OOM", "it has filled its memory and maxdisk, and cannot evict keys", moreDiskAdvice, "").raise = moreDisk(size)
	case room > 0 && (limit == 0 || limit > room):
		s.refuseWrites("OOM", "it has reached the memory limit of its container and cannot evict keys",
			"Delete keys, add a shard, or raise the container's memory limit.", "")
	case limit > 0 && used > limit/10*9: // usage varies with the clients' buffers
		s.refuseWrites("OOM", "it has reached maxmemory and cannot evict keys", moreMemoryAdvice, "").raise = moreMemory(used)
	default:
		s.refuseWrites("OOM", "it has used up the address space for data (memory-reserve, or ulimit -v) and cannot evict keys",
			"Delete keys, add a shard, or restart the node with a higher limit.", "")
	}
}

func (s *source) refuse(r refusal) { s.refusals = append(s.refusals, r) }

func (s *source) refuseWrites(code, reason, advice, command string) *refusal {
	s.refuse(refusal{code: code, state: "refusing writes", text: "refuses writes with " + code + ": " + reason, writes: true, advice: advice, command: command})
	return &s.refusals[len(s.refusals)-1]
}

// paused reports whether CLIENT PAUSE holds all commands but INFO, CLUSTER NODES and CLUSTER INFO.
func (s *source) paused() bool { return s.info["paused_actions"] == "all" }

func (s *source) loading() bool { return s.info["loading"] == "1" }

// notePause notes pauses that last until somebody ends them. Those of a slot migration and of
// CLUSTER FAILOVER end by themselves within moments.
func (s *source) notePause() {
	r := refusal{state: "writes paused", writes: true, pauses: true}
	switch reason, failover := s.info["paused_reason"], s.info["master_failover_state"]; {
	case reason == "client_pause":
		what := "writes"
		if s.paused() {
			r.state, r.writes, what = "paused", false, "all commands"
		}
		r.text = fmt.Sprintf("holds %s for another %d s because of CLIENT PAUSE", what, (number(s.info["paused_timeout_milliseconds"])+999)/1000)
		r.advice, r.command = "To end the pause now", "CLIENT UNPAUSE"
	case reason == "shutdown_in_progress":
		r.text, r.advice, r.command = "holds writes while it shuts down", "To cancel the shutdown", "SHUTDOWN ABORT"
	case failover != "" && failover != "no-failover":
		r.text, r.advice, r.command = "holds writes during a FAILOVER", "If the failover does not finish", "FAILOVER ABORT"
	default:
		return
	}
	s.refuse(r)
}

// notePing interprets an error reply to PING, which a node refuses whenever it refuses reads, and
// also when it cannot persist writes.
func (s *source) notePing(err error) {
	reply := err.Error()
	switch code, text, _ := strings.Cut(reply, " "); {
	case code == "NOPERM": // the other checks still apply
		s.noPing = true
	case code == "BUSY":
		stats, _ := s.tell("FUNCTION", "STATS") // begins with running_script, which is null unless a function runs
		s.refuse(*busy(len(stats.Elems) > 1 && !stats.Elems[1].Null))
	case code == "STUCK":
		s.refuse(*stuck())
	case code == "MISCONF" && client.Is(err, client.SnapshotFailed):
		s.refuseWrites(code, "its last snapshot failed", snapshotAdvice, "BGSAVE")
	case code == "MISCONF" && client.Is(err, client.AOFWriteFailed):
		s.refuseWrites(code, "it cannot write its append-only file", "Fix the disk error ("+strings.TrimPrefix(text, "Errors writing to the AOF file: ")+"). The node retries by itself.", "")
	case code == "MISCONF":
		s.refuseWrites(code, "it cannot persist its data", "The node reports: "+text, "")
	case code == "MASTERDOWN":
		s.refuse(refusal{state: "refusing", text: "refuses reads with MASTERDOWN: its link to the primary is down",
			advice: "Restore the link. To serve possibly stale data meanwhile", command: "CONFIG SET replica-serve-stale-data yes"})
	case code == "LOADING" && s.cluster["cluster_state_reason"] != "": // a restarted primary compares its data
		s.recovering = true
	default:
		s.refuse(refusal{state: "refusing", text: "refuses clients: " + reply, advice: "If this lasts, read its log."})
	}
}

const snapshotAdvice = "Fix the disk error that its log names, then"

// askMinReplicas notes that a primary has too few replicas in sync to accept writes.
func (s *source) askMinReplicas() error {
	good, counted := s.info["min_slaves_good_slaves"]
	if s.safe() {
		good = s.cluster["cluster_safe_members"]
	}
	if counted {
		want, err := s.setting("min-replicas-to-write")
		if err != nil {
			return err
		}
		if need := max(number(want), 1); number(good) < need { // INFO has the count only if the setting is at least 1
			s.refuseWrites("NOREPLICAS", fmt.Sprintf("it needs %s in sync and has %s", terminal.Plural(int(need), "replica"), good),
				"Start or add a replica. To accept writes with fewer copies", fmt.Sprint("CONFIG SET min-replicas-to-write ", number(good)))
		}
	}
	if !s.safe() || good != "0" {
		return nil
	}
	alone, err := s.setting("cluster-safe-alone")
	if alone == "no" || alone == "" && s.cluster["cluster_safe_reason"] != "" {
		s.refuseWrites("NOREPLICAS", "safe writes need a replica in sync",
			"Start or add a replica. To accept writes without a second copy", "CONFIG SET cluster-safe-alone yes")
	}
	return err
}

// downCode returns the error that clients get while the node's cluster_state is fail.
func (s *source) downCode() string {
	if s.recovering {
		return "LOADING"
	}
	return "CLUSTERDOWN"
}

func (s *source) safe() bool { return s.cluster["cluster_safe_writes"] == "yes" }

// setting returns the value of a directive, or "" if the node does not tell.
func (s *source) setting(name string) (string, error) {
	v, err := s.tell("CONFIG", "GET", name)
	if len(v.Elems) < 2 {
		return "", err
	}
	return v.Elems[1].Text(), nil
}

// number returns the value of a numeric INFO field, 0 if it is missing.
func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
