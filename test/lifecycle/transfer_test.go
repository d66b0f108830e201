package lifecycle

import (
	"crypto/sha1"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/skeindb/skein/internal/base/resp"
)

// transfers books a debit in one hash and, about 1 ms later, a credit in another. The field is the
// ID of the transfer. Invariant: both hashes are equal, and agree with the clients' replies.
type transfers struct {
	debits, credits string
	method          method
	naming          naming
	ledger          ledger
}

// A method sends one transfer. The last value in its reply is the number of debits without a credit.
type method func(w *transfers, c *client, id string) result

// A naming is how a script gets the name of the hash of credits.
type naming struct {
	function string
	credits  string // a Lua expression
	keys     int
}

var (
	declared   = naming{"transfer", "KEYS[2]", 3}
	undeclared = naming{"transfer_undeclared", "KEYS[1] .. ':credits'", 1}
)

const luaDebit = "redis.call('HINCRBY', KEYS[1], ARGV[1], 1)\n"

// luaWork takes about 1 ms.
const luaWork = "for i = 1, 1000 do redis.call('TYPE', KEYS[1]) end\n"

func (n naming) luaCredit() string {
	return fmt.Sprintf("redis.call('EXISTS', KEYS[%d]) ", n.keys) +
		fmt.Sprintf("redis.call('HINCRBY', %[1]s, ARGV[1], 1) return redis.call('HLEN', KEYS[1]) - redis.call('HLEN', %[1]s)\n", n.credits)
}

// luaTransfer reports a failure after the debit with the code TORN, which no event expects. The
// data alone may not show it, because a full sync can replace the data.
func (n naming) luaTransfer() string {
	return luaDebit + "local ok, v = pcall(function() " + luaWork + n.luaCredit() + ` end)
		if ok then return v end
		return redis.error_reply('TORN after the debit: ' .. (type(v) == 'table' and v.err or v))`
}

func library() string {
	text := "#!lua name=bank\n"
	for _, n := range []naming{declared, undeclared} {
		text += fmt.Sprintf("redis.register_function('%s', function(KEYS, ARGV) %s end)\n", n.function, n.luaTransfer())
	}
	return text
}

func transfersBy(m method, n naming) func(string) application {
	return func(tag string) application {
		return &transfers{debits: tag + "bank", credits: tag + "bank:credits", method: m, naming: n}
	}
}

func script(w *transfers, c *client, id string) result {
	return c.do(w.debits, w.call("EVAL", w.naming.luaTransfer(), id))
}

func function(w *transfers, c *client, id string) result {
	return c.do(w.debits, w.call("FCALL", w.naming.function, id))
}

func transaction(w *transfers, c *client, id string) result {
	return c.multi(w.debits, command{"HINCRBY", w.debits, id, "1"}, w.call("EVAL", luaWork+w.naming.luaCredit(), id))
}

// cachedScripts calls one script twice, so SCRIPT FLUSH must make both calls fail or neither.
func cachedScripts(w *transfers, c *client, id string) result {
	text := "if ARGV[2] then " + luaDebit + luaWork + " return 0 end " + w.naming.luaCredit()
	credit := w.call("EVALSHA", fmt.Sprintf("%x", sha1.Sum([]byte(text))), id)
	r := c.multi(w.debits, append(slices.Clone(credit), "debit"), credit)
	if strings.HasPrefix(r.failure, "NOSCRIPT") {
		c.exchange(r.node, []command{{"SCRIPT", "LOAD", text}}) // if this fails, the next transfer tries again
	}
	return r
}

func plainTransaction(w *transfers, c *client, id string) result {
	work := slices.Repeat([]command{{"TYPE", w.debits}}, 200)
	r := c.multi(w.debits, slices.Concat([]command{{"HINCRBY", w.debits, id, "1"}}, work,
		[]command{{"HINCRBY", w.credits, id, "1"}, {"HLEN", w.debits}, {"HLEN", w.credits}})...)
	if e := r.Elems; r.failure == "" {
		r.Elems = append(e, resp.Reply{Kind: resp.Integer, Int: e[len(e)-2].Int - e[len(e)-1].Int})
	}
	return r
}

func (w *transfers) call(verb, code, id string) command {
	// The third key never exists, so a node must redirect the whole script once its slot is open.
	keys := command{w.debits, w.credits, w.debits + ":frozen"}[:w.naming.keys]
	return slices.Concat(command{verb, code, strconv.Itoa(len(keys))}, keys, command{id})
}

func (w *transfers) step(c *client) error {
	r := w.ledger.record(func(id string) result { return w.method(w, c, id) })
	if r.failure != "" {
		return nil
	}
	last := r.Reply
	for _, last = range r.Elems {
		if err := last.Err(); err != nil {
			return fmt.Errorf("a transaction failed at %s after its debit: %w", r.node, err)
		}
	}
	if last.Int != 0 {
		return fmt.Errorf("a transfer at %s saw %d debits without a credit", r.node, last.Int)
	}
	return nil
}

func (w *transfers) check(read reader) error {
	booked := func(key string) map[string]int {
		m := map[string]int{}
		for pair := range slices.Chunk(read("HGETALL", key).Elems, 2) {
			m[pair[0].Text()], _ = strconv.Atoi(pair[1].Text())
		}
		return m
	}
	debits, credits := booked(w.debits), booked(w.credits)
	for i, o := range w.ledger.outcomes {
		if id := strconv.Itoa(i); debits[id] != credits[id] {
			return fmt.Errorf("transfer %s (%s) is torn: %d debits, %d credits", id, o, debits[id], credits[id])
		}
	}
	return w.ledger.check(debits)
}
