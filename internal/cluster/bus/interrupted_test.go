package bus

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/skeindb/skein/internal/base/config"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/cluster/model"
)

// The question to the other node: how many keys of the slot it has, and whether
// clients may still be sent there; an error is no answer.
func TestKeysAtOtherNode(t *testing.T) {
	const line = "a 1.2.3.4:1@2 master - 0 0 1 connected 7\nb 1.2.3.4:3@4 myself,master - 0 0 2 connected 0-5 %s\n"
	type server struct {
		name, refuses string
		oneDatabase   bool
	}
	for _, tt := range []struct {
		name, nodes, count string
		keys               int
		importing, fails   bool
		server             server
	}{
		{"none left", fmt.Sprintf(line, ""), "0", 0, false, false, server{}},
		{"some, importing", fmt.Sprintf(line, "[7-<-a]"), "12", 12, true, false, server{}},
		{"importing another slot", fmt.Sprintf(line, "[77-<-a]"), "3", 3, false, false, server{}},
		{"migrating the slot", fmt.Sprintf(line, "[7->-a]"), "3", 3, false, false, server{}},
		{"some in another database", fmt.Sprintf(line, ""), "0", 5, false, false, server{}},
		{"Redis refuses INFO", fmt.Sprintf(line, ""), "0", 0, false, false, server{"redis", "INFO", true}},
		{"Redis refuses INFO and SELECT", fmt.Sprintf(line, ""), "0", 0, false, false, server{"redis", "INFO SELECT", true}},
		{"Valkey refuses INFO", fmt.Sprintf(line, ""), "0", 0, false, false, server{"valkey", "INFO", false}},
		{"Valkey has some in its last database", fmt.Sprintf(line, ""), "0", 5, false, false, server{"valkey", "INFO", false}},
		{"Valkey calls itself Redis, and has some", fmt.Sprintf(line, ""), "0", 5, false, false, server{"redis", "INFO", false}},
		{"Valkey refuses INFO and SELECT", fmt.Sprintf(line, ""), "0", 0, false, true, server{"valkey", "INFO SELECT", false}},
		{"refuses", "", "", 0, false, true, server{}},
		{"no number", fmt.Sprintf(line, ""), "x", 0, false, true, server{}},
	} {
		asked := make(chan string, 64)
		dial := func(context.Context, model.Addr) (net.Conn, error) {
			near, far := net.Pipe()
			go func() {
				defer far.Close()
				r, count := resp.NewReader(far), tt.count
				for {
					req, err := r.Next()
					if err != nil {
						return
					}
					var words []string
					for _, e := range req.Elems {
						words = append(words, string(e.Str))
					}
					asked <- strings.Join(words, " ")
					switch {
					case tt.nodes == "", strings.Contains(tt.server.refuses, words[0]):
						fmt.Fprint(far, "-NOPERM no\r\n")
					case words[0] == "SELECT" && words[1] != "0" && tt.server.oneDatabase:
						fmt.Fprint(far, "-ERR SELECT is not allowed in cluster mode\r\n")
					case words[0] == "SELECT" && words[1] == "12":
						fmt.Fprint(far, "-ERR DB index is out of range\r\n")
					case words[1] == "NODES":
						fmt.Fprintf(far, "$%d\r\n%s\r\n", len(tt.nodes), tt.nodes)
					case words[0] == "INFO":
						const info = "# Keyspace\r\ndb0:keys=9\r\ndb2:keys=9\r\ndb11:keys=9\r\n"
						fmt.Fprintf(far, "$%d\r\n%s\r\n", len(info), info)
					case words[0] == "HELLO":
						fmt.Fprintf(far, "*2\r\n+server\r\n+%s\r\n", tt.server.name)
					case words[0] == "SELECT":
						if words[1] == "11" {
							count = fmt.Sprint(tt.keys)
						}
						fmt.Fprint(far, "+OK\r\n")
					case tt.count == "x":
						fmt.Fprint(far, "+x\r\n")
					default:
						fmt.Fprintf(far, ":%s\r\n", count)
					}
				}
			}()
			return near, nil
		}
		b := &Bus{opt: Options{Transport: clientPorts{dial: dial}, Config: config.New()}}
		keys, importing, err := b.keysAt(t.Context(), &model.NodeView{}, 7)
		if (err != nil) != tt.fails || !tt.fails && (keys != tt.keys || importing != tt.importing) {
			t.Errorf("%s: %d keys, importing %v, %v", tt.name, keys, importing, err)
		}
		if first := <-asked; first != "CLUSTER NODES" {
			t.Errorf("%s: the first question was %q: a key may be made after the count", tt.name, first)
		}
	}
}
