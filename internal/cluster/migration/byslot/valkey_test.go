package byslot

import (
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
)

// The way of a migration whose other side is a Valkey: it refuses CAPA, knows neither marks
// nor REQUEST-RESUME, and is never told FINISH, which to a source means that its writers may
// go on.
func TestGoodWayValkey(t *testing.T) {
	x := NewExport(job(), testLimits, at(0))
	for n, s := range []struct {
		at    int64
		ev    Event
		want  string
		state string
	}{
		{0, Event{Kind: EvConnected}, "", "sending-establish-command"},
		{0, Event{Kind: EvSent}, "", "reading-establish-response"},
		{0, Event{Kind: EvReply, Text: "-ERR syntax error"}, "", "sending-establish-command"}, // without CAPA
		{0, Event{Kind: EvSent}, "", "reading-establish-response"},
		{0, Event{Kind: EvReply, Text: "+OK"}, "send ACK", "waiting-to-snapshot"},
		{0, Event{Kind: EvBegun}, "", "snapshotting"},
		{0, Event{Kind: EvWalked}, "send SNAPSHOT-EOF", "replicating"},
		{0, msg(MsgCapa), "", "replicating"},
		{0, msg(MsgPause), "", "waiting-to-pause"},
		{0, Event{Kind: EvLag}, "freeze", "waiting-to-pause"},
		{0, Event{Kind: EvFrozen}, "", "failover-paused"},
		{0, Event{Kind: EvDrained}, "send PAUSED", "failover-paused"},
		{testLimits.ValkeyPause, Event{Kind: EvTick}, "", "failover-paused"}, // it cannot ask again
		{testLimits.ValkeyPause, msg(MsgFailover), "send FAILOVER-GRANTED", "failover-granted"},
		{testLimits.ValkeyPause, Event{Kind: EvLost}, "probe", "failover-granted"},
		{testLimits.ValkeyPause, Event{Kind: EvProbed, Node: nodeB, Text: probeTaken}, "", "failover-granted"},
		{testLimits.ValkeyPause, Event{Kind: EvOwner, Owner: OwnedByTarget}, "thaw, hangup", "success"},
	} {
		if got := say(x.Step(at(s.at), s.ev)); got != s.want || x.State.String() != s.state {
			t.Fatalf("source, step %d: %q in %s, want %q in %s", n, got, x.State, s.want, s.state)
		}
	}
	if !x.Valkey {
		t.Error("the target is not taken for a Valkey")
	}

	j := job()
	j.Valkey = true
	i := NewImport(j, testLimits, at(0))
	late := testLimits.Silence // more than that without a message
	for n, s := range []struct {
		at    int64
		ev    Event
		want  string
		state string
	}{
		{900, Event{Kind: EvTick}, "", "waiting-for-ack"}, // nothing before the reply is read
		{1000, msg(MsgAck), "send ACK", "receiving-snapshot"},
		{1900, Event{Kind: EvTick}, "", "receiving-snapshot"},
		{2000, Event{Kind: EvTick}, "send ACK", "receiving-snapshot"}, // it sends keys alone now, and times out too
		{late, Event{Kind: EvHeard}, "", "receiving-snapshot"},
		{late + 1100, Event{Kind: EvTick}, "send ACK", "receiving-snapshot"},
		{late + 1100, msg(MsgEOF), "replicas", "waiting-for-paused"},
		{late + 1100, Event{Kind: EvReplicated, Flag: true}, "send REQUEST-PAUSE", "waiting-for-paused"},
		{late + 1200, msg(MsgPaused), "replicas", "waiting-for-paused"},
		{late + 1200, Event{Kind: EvReplicated}, "send REQUEST-FAILOVER", "failover-requested"}, // though they are late
		{late + 1300, msg(MsgGranted), "announce TAKING, replicas", "failover-granted"},
		{late + 1300, Event{Kind: EvReplicated, Flag: true}, "take", "failover-granted"},
		{late + 1300, Event{Kind: EvTaken}, "show, announce FINISH success", "success"},
	} {
		if got := say(i.Step(at(s.at), s.ev)); got != s.want || i.State.String() != s.state {
			t.Fatalf("target, step %d: %q in %s, want %q in %s", n, got, i.State, s.want, s.state)
		}
	}
	if until := i.TakeUntil(); until != late+1200+testLimits.ValkeyGrantTTL {
		t.Errorf("the slots may be taken until %d", until)
	}
}

// Neither side tells a Valkey why it gives up: the connection ends.
func TestGiveUpBesideValkey(t *testing.T) {
	j := job()
	j.Valkey = true
	i := NewImport(j, testLimits, at(0))
	if got := say(i.Step(at(1), Event{Kind: EvCancel})); got != "hangup" {
		t.Errorf("target: %q", got)
	}
	x := toState(t, Replicating)
	x.Valkey = true
	if got := say(x.Step(at(1), Event{Kind: EvCancel})); got != "hangup" {
		t.Errorf("source: %q", got)
	}
	x = toState(t, FailoverGranted)
	x.Valkey = true
	if got := say(x.Step(at(2+testLimits.Hold), Event{Kind: EvTick})); got != "revoke, thaw, hangup" {
		t.Errorf("source of a target that is silent after the grant: %q", got)
	}
	x = toState(t, ReadingEstablish)
	x.Valkey = true
	if x.Step(at(1), Event{Kind: EvReply, Text: "-ERR syntax error"}); x.State != Failed {
		t.Errorf("a target that refuses either form: %s", x.State)
	}
}

// What a Valkey says of its migrations and slots answers the questions that it does not know.
func TestValkeyAnswers(t *testing.T) {
	const other = "1111111111111111111111111111111111111111 127.0.0.1:1@2 master - 0 0 2 connected 0-100\n"
	node := func(role, slots string) string {
		return other + nodeB + " 127.0.0.1:2@3 myself," + role + " - 0 0 1 connected " + slots + "\n"
	}
	probe, inherit := &Msg{Kind: MsgProbe, Name: jobN, Slots: someSlots(1, 2)}, &Msg{Kind: MsgInherit, Name: jobN, Slots: someSlots(1, 2)}
	for _, tt := range []struct {
		name     string
		question *Msg
		state    string // "": it does not know the job
		nodes    string
		want     string
	}{
		{"the target has them", probe, "success", node("master", "1-2 7"), probeTaken},
		{"it was started again and has them", probe, "", node("master", "0-5"), probeTaken},
		{"it is about to take them", probe, "failover-requested", node("master", "7"), probeWait},
		{"it has given up", probe, "failed", node("master", "7 [1-<-"+nodeA+"]"), probeNever},
		{"it was started again without them", probe, "", node("master", ""), probeNever},
		{"it has lost them to another", probe, "success", node("master", "1"), probeWait},
		{"it is a replica", probe, "occurring-on-primary", node("slave", ""), probeWait},
		{"it is a replica and knows nothing", probe, "", node("slave", ""), probeWait},
		{"the source has heard the claim", inherit, "success", node("master", "7"), inheritTaken},
		{"its writers stand still", inherit, "failover-granted", node("master", "1-2"), probeWait},
		{"they go on", inherit, "failed", node("master", "1-2"), inheritNever},
		{"it was started again", inherit, "", node("master", "1-2"), inheritNever},
		{"it was started again and has lost them", inherit, "", node("master", "3"), probeWait},
	} {
		jobs := "*1\r\n*4\r\n$4\r\nname\r\n$40\r\n" + nodeA + "\r\n$5\r\nstate\r\n$7\r\nsuccess\r\n"
		if tt.state != "" {
			jobs = "*2\r\n*4\r\n$4\r\nname\r\n$40\r\n" + jobN + "\r\n$5\r\nstate\r\n+" + tt.state + "\r\n" + jobs[len("*1\r\n"):]
		}
		reply, err := resp.NewReader(strings.NewReader(jobs)).Next()
		if err != nil {
			t.Fatal(err)
		}
		table, err := client.ParseTable(tt.nodes)
		if err != nil {
			t.Fatal(err)
		}
		if got := valkeyAnswer(tt.question, &reply, table.Myself()); got != tt.want {
			t.Errorf("%s: %s, want %s", tt.name, got, tt.want)
		}
	}
}
