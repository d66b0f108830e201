package fault

import (
	"log/slog"
	"strings"
	"time"
)

// A command takes no virtual time unless it waits. A slow script therefore logs how long it wants to
// take, and the node's log sleeps for so long. Faults and all other work go on meanwhile.

const (
	sleepPrefix = "sleep "
	sleepCall   = "redis.log(redis.LOG_WARNING, '" + sleepPrefix + "' .. ARGV[2]) "
	longestCall = 200 * time.Millisecond
)

// useSlowCall writes a pair with a script or a transaction that takes time between its two writes.
func (c *client) useSlowCall() {
	id, set, hash := c.newID("e"), c.key(pairSet), c.key(pairHash)
	length := time.Duration(c.rnd.Int64N(int64(longestCall))).String()
	eval := func(script string) []string { return []string{"EVAL", script, "2", set, hash, id, length} }
	const first, second = "redis.call('SADD', KEYS[1], ARGV[1]) ", "return redis.call('HSET', KEYS[2], ARGV[1], 1)"
	forms := [][][]string{
		{eval(first + sleepCall + second)},
		{eval(first + sleepCall + "return redis.call('HSET', KEYS[2] .. '', ARGV[1], 1)")}, // counts as an undeclared key
		{{"SADD", set, id}, eval(sleepCall + second)},
	}
	c.add(id, []string{pairSet, pairHash}, forms[c.rnd.IntN(len(forms))]...)
}

// sleepInScript reports whether a log record comes from sleepCall. If so, it returns once that time has
// passed and the process is running.
func (p *process) sleepInScript(record slog.Record) bool {
	text, asked := strings.CutPrefix(record.Message, sleepPrefix)
	length, err := time.ParseDuration(text)
	if !asked || err != nil {
		return false
	}
	time.Sleep(length)
	p.net.Wait()
	return true
}
