package feed

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/replclient"
	"github.com/skeindb/skein/internal/command"
	"github.com/skeindb/skein/internal/command/engine"
	"github.com/skeindb/skein/internal/durable/repl/hold"
	"github.com/skeindb/skein/internal/durable/repl/local"
)

// ReplConf implements REPLCONF option value ..., from a replica.
func (r *Replicas) ReplConf(c *command.Ctx) {
	p := r.peerOf(&engine.SessionOf(c).Client)
	for i := 1; i+1 < len(c.Argv); i += 2 {
		if command.Word(c.Arg(i), "ack") { // never answered
			p.readAck(c.Argv[i+1:])
			return
		}
		name, value := strings.ToLower(string(c.Arg(i))), c.Arg(i+1)
		switch name {
		case "listening-port":
			n, ok := command.ParseInt(value)
			if !ok {
				c.Error(command.ErrNotInteger)
				return
			}
			r.mu.Lock()
			p.port = int(n)
			r.mu.Unlock()
		case "ip-address":
			if len(value) >= 256 {
				c.Error("ERR REPLCONF ip-address provided by replica instance is too long: " + strconv.Itoa(len(value)) + " bytes")
				return
			}
			r.mu.Lock()
			p.ip = string(value)
			r.mu.Unlock()
		case "capa":
			r.mu.Lock()
			capa := strings.ToLower(string(value))
			if strings.HasPrefix(capa, skeinCapaPrefix) {
				p.product = skeinProduct
			}
			switch capa {
			case "eof":
				p.eof = true
			case "psync2":
				p.psync2 = true
			case replclient.Unsharded:
				p.unsharded = true
			case replclient.ReadsRDB17:
				p.readsRDB17 = true
			case replclient.Observer:
				p.observer = true
			case replclient.HasCopy:
				p.hasCopy = true
			case replclient.Overflow:
				p.overflows = true
			case replclient.OffersRDBChannel:
				p.offers |= redisWay
			case replclient.OffersDualChannel:
				p.offers |= valkeyWay
			}
			r.mu.Unlock()
		case "version":
			r.mu.Lock()
			p.version = versionNumber(string(value))
			if p.isSide && len(c.Argv) == 3 {
				p.product = skeinProduct
			}
			r.mu.Unlock()
		case "set-cluster-node-id":
			if len(value) != 40 {
				c.Error("ERR Invalid cluster node id")
				return
			}
			r.mu.Lock()
			p.nodeID = string(value)
			r.mu.Unlock()
		case "skein-primary-id":
			if id := r.node.ID(); id != string(value) {
				c.Error(errOtherNode + cmp.Or(id, "not set, since it is not in cluster mode"))
				return
			}
		case "rdb-only":
			n, ok := command.ParseInt(value)
			if !ok {
				c.Error(command.ErrNotInteger)
				return
			}
			r.mu.Lock()
			p.rdbOnly = n == 1
			r.mu.Unlock()
		case "rdb-channel", "main-ch-client-id", "set-rdb-client-id":
			if text := p.sideOption(name, value, c.MayBlock); text != "" {
				c.Error(text)
				return
			}
		case "rdb-no-compress", "rdb-no-checksum": // only hints: the replica reads any snapshot, and several replicas may share one
			r.mu.Lock()
			if command.Word(c.Argv[i], "rdb-no-compress") {
				p.noCompress = string(value) == "1"
			} else {
				p.product = redis88Product
			}
			r.mu.Unlock()
			if n, ok := command.ParseInt(value); !ok {
				c.Error(command.ErrNotInteger)
				return
			} else if n != 0 && n != 1 {
				c.Error("ERR value is out of range, value must between 0 and 1")
				return
			}
		case "rdb-filter-only":
			if text := r.filter(p, string(value)); text != "" {
				c.Error(text)
				return
			}
		case "getack":
			return // only a primary may ask
		default:
			c.Error("ERR Unrecognized REPLCONF option: " + local.Printable(string(c.Arg(i))))
			return
		}
	}
	c.OK()
}

// readAck takes the words after REPLCONF ACK: an offset, and options with their values.
func (p *peer) readAck(words [][]byte) {
	off, ok := command.ParseInt(words[0])
	if !ok || !p.client.IsReplica() {
		return
	}
	fack := int64(-1)
	safe := int64(-1)
	busy, declines := false, false
	for words = words[1:]; len(words) >= 2; words = words[2:] {
		switch n, err := strconv.ParseUint(string(words[1]), 10, 64); {
		case err != nil:
		case command.Word(words[0], "fack"):
			fack = int64(n)
		case command.Word(words[0], "skein-safe"):
			safe = int64(n)
		case command.Word(words[0], "skein-life"):
			p.alive(n)
		case command.Word(words[0], "skein-awaits"):
			hold.Raise(&p.r.safe.owed, min(int64(n), p.r.log.Offset()))
		case command.Word(words[0], "skein-busy"):
			busy = n == 1
		case command.Word(words[0], "skein-no-failover"):
			declines = n == 1
		}
	}
	p.ack(off, fack, busy, declines)
	p.confirm(off, fack, safe)
	p.r.tellIfOwed()
}

// filter records which parts of a snapshot the client wants: the words of
// "rdb-filter-only".
func (r *Replicas) filter(p *peer, words string) (errText string) {
	for _, w := range strings.Fields(words) {
		if w != "functions" {
			return "ERR Unsupported rdb-filter-only option: " + local.Printable(w)
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	p.filter = true
	p.wantFunctions = strings.Contains(words, "functions")
	return ""
}
