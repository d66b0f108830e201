package client

import (
	"errors"
	"fmt"
	"net"
	"reflect"
	"slices"
	"testing"

	"github.com/skeindb/skein/internal/base/hashslot"
	"github.com/skeindb/skein/internal/base/resp"
)

const sampleTable = `aa ::1:7000@17000,myself,shard-id=x master,fail? - 0 1 4 disconnected 0-5 9
bb :7001@17001 myself,slave,nofailover aa 0 1 4 connected [7-<-cc] [3->-dd]
cc :0@0 master,fail,noaddr - 0 1 0 disconnected
dd 10.0.0.4:7003@17003 handshake - 0 0 0 connected
`

func TestParseTable(t *testing.T) {
	want := Table{
		{ID: "aa", Addr: "[::1]:7000", BusPort: "17000", Hostname: "myself", Epoch: 4, Primary: true, Suspect: true, Slots: [][2]int{{0, 5}, {9, 9}}},
		{ID: "bb", Addr: ":7001", BusPort: "17001", PrimaryID: "aa", Epoch: 4, Connected: true, Myself: true, Replica: true, NoFailover: true,
			Importing: map[int]string{7: "cc"}, Migrating: map[int]string{3: "dd"}},
		{ID: "cc", Addr: ":0", BusPort: "0", Primary: true, Failed: true, NoAddr: true},
		{ID: "dd", Addr: "10.0.0.4:7003", BusPort: "17003", Connected: true, Handshake: true},
	}
	got, err := ParseTable(sampleTable)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("ParseTable = %+v, %v; want %+v", got, err, want)
	}
	if open := got.Myself().OpenSlots(); !slices.Equal(open, []int{3, 7}) {
		t.Errorf("own open slots = %v, want 3 and 7", open)
	}
	if got, err := ParseTable("too short\n" + sampleTable); err == nil || !reflect.DeepEqual(got, want) {
		t.Errorf("after a bad line: %+v, %v; want the other lines and an error", got, err)
	}
	nodes, _ := ParseNodes(sampleTable, "seed:1")
	if len(nodes) != 3 || nodes[0].Addr != "myself:7000" || nodes[1].Addr != "seed:1" || nodes[2].Addr != "" {
		t.Errorf("ParseNodes = %+v", nodes)
	}
}

// Callers use slots as indexes, also those of a table with errors.
func FuzzParseTable(f *testing.F) {
	f.Add(sampleTable)
	f.Add("aa :1@2 master - 0 0 0 connected 5-99999 9-3 -1 [ [16384->-bb]")
	f.Fuzz(func(t *testing.T, text string) {
		table, _ := ParseTable(text)
		for _, n := range table {
			for _, slot := range n.OpenSlots() {
				n.Slots = append(n.Slots, [2]int{slot, slot})
			}
			for _, r := range n.Slots {
				if r[0] < 0 || r[0] > r[1] || r[1] >= hashslot.Count {
					t.Errorf("slots %v", r)
				}
			}
		}
	})
}

func TestParseRedirect(t *testing.T) {
	for reply, want := range map[resp.ReplyError]Redirect{
		"MOVED 5 10.0.0.2:7000": {false, 5, "10.0.0.2:7000"},
		"ASK 5 ::1:7000":        {true, 5, "[::1]:7000"},
		"MOVED 5 :7000":         {false, 5, "seed:7000"},
		"MOVED 16384 a:1":       {},
		"ERR 5 a:1":             {},
	} {
		if got, ok := ParseRedirect(reply, "seed:1"); got != want || ok != (want != Redirect{}) {
			t.Errorf("ParseRedirect(%q) = %v, %v; want %v", reply, got, ok, want)
		}
	}
}

func TestOnlyTheReplyClassifiesAnError(t *testing.T) {
	err := fmt.Errorf("LOADING Unknown node: %w", resp.ReplyError("ERR This instance has cluster support disabled"))
	if Code(err) != "ERR" || !Is(err, ClusterDisabled) || Is(err, UnknownNode) || Is(errors.New("Unknown node"), UnknownNode) {
		t.Errorf("%v is classified by text outside the reply", err)
	}
}

func TestRenamedCommand(t *testing.T) {
	ours, theirs := net.Pipe()
	defer ours.Close()
	go func() {
		for server := New(theirs); ; {
			switch v, err := server.Next(); {
			case err != nil:
				return
			case v.String() == `["hidden" "server"]`:
				fmt.Fprint(server, "+OK\r\n")
			default:
				fmt.Fprint(server, "-ERR unknown command 'INFO'\r\n")
			}
		}
	}()
	c := New(ours)
	if _, err := c.Call("INFO", "server"); !Is(err, UnknownCommand) {
		t.Errorf("without Renamed: %v", err)
	}
	c.Renamed = func(string) (string, bool) { return "hidden", true }
	if _, err := c.Call("INFO", "server"); err != nil {
		t.Errorf("with Renamed: %v", err)
	}
}
