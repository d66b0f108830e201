package importer

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/keysize"
)

// asker sends commands of one database and passes on the replies: a link to the origin, or a
// writer of the target.
type asker func(cmds [][]string, each func(i int, v resp.Reply)) error

// strict returns an asker that fails if the server does not allow a command, does not have it, or lacks the memory for it.
// Otherwise the same refusal on both sides would count as a match.
func (ask asker) strict() asker {
	return func(cmds [][]string, each func(int, resp.Reply)) error {
		var refusal error
		err := ask(cmds, func(i int, v resp.Reply) {
			if client.HasCode(v.Err(), "NOPERM", "OOM") || client.Is(v.Err(), client.UnknownCommand) {
				refusal = fmt.Errorf("cannot compare %q: %s: %w", keyOf(cmds[i]), cmds[i][0], v.Err())
			}
			each(i, v)
		})
		return cmp.Or(err, refusal)
	}
}

// compare returns those of some keys of one database that differ between origin and target,
// in type, expiry or any part of their value.
func (r *round) compare(ctx context.Context, from *link, to *writer, keys []key) (differ []key, err error) {
	db := keys[0].db
	sides := [2]asker{
		func(cmds [][]string, each func(int, resp.Reply)) error { return from.run(db, cmds, each) },
		func(cmds [][]string, each func(int, resp.Reply)) error { return to.run(ctx, db, cmds, each) },
	}
	var got [2][]state
	for i, ask := range sides {
		if got[i], err = r.states(ask.strict(), keys); err != nil {
			return nil, err
		}
	}
	if err := addMemory(sides[0], keys, got[0]); err != nil {
		return nil, err
	}
	differs := make([]bool, len(keys))
	var parts []part
	for i, k := range keys {
		a, b := got[0][i], got[1][i]
		differs[i] = a.kind != b.kind || a.size != b.size || !near(a.expires, b.expires, r.from.expires)
		if a.unknown() {
			r.noteUnknownType(a.kind)
		}
		for n := 0; !differs[i] && n < a.parts(); n++ {
			parts = append(parts, part{i, n, k.name, a})
		}
	}
	for first := 0; first < len(parts); {
		last, cost := first, int64(0)
		for ; last < len(parts) && (last == first || cost+parts[last].cost() <= partBytes); last++ {
			cost += parts[last].cost()
		}
		var sums [2][]sum
		for side, ask := range sides {
			if sums[side], err = digests(ask.strict(), parts[first:last]); err != nil {
				break
			}
		}
		if client.HasCode(err, "NOPERM") && parts[first].scanned() { // the user may be allowed to read it whole
			parts[first].memory = 0
			continue
		} else if err != nil {
			return nil, err
		}
		for i, p := range parts[first:last] {
			differs[p.key] = differs[p.key] || sums[0][i] != sums[1][i]
		}
		first = last
	}
	for i, k := range keys {
		if differs[i] {
			differ = append(differ, k)
		}
	}
	return differ, nil
}

// noteUnknownType tells the user, once for each type, that its values are compared as payloads.
func (r *round) noteUnknownType(kind string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.Contains(r.unknownTypes, kind) {
		r.unknownTypes = append(r.unknownTypes, kind)
		r.t.say("Values of type %s are compared by their DUMP payloads. Equal values are reported as different if the two servers encode them differently.", kind)
	}
}

// near compares two expiries: Unix times, or the time left, which passes between two looks.
func near(a, b int64, exact bool) bool {
	const slack = 3000 // ms
	return a == b || !exact && a > 0 && b > 0 && max(a-b, b-a) < slack
}

// state is what is looked at of every key, before its value.
type state struct {
	kind    string
	expires int64
	size    int64
	memory  int64 // of a collection at the origin; 0 if that is not known
}

// unknown reports whether the key has a type whose commands this package does not know.
func (s state) unknown() bool {
	return s.kind != "none" && sizeOf[s.kind] == "" && summaryOf[s.kind] == nil
}

// sizeOf are the commands that return the number of elements, or the length of a string.
var sizeOf = map[string]string{"string": "STRLEN", "list": "LLEN", "set": "SCARD", "zset": "ZCARD", "hash": "HLEN", "stream": "XLEN", "array": "ARCOUNT",
	"vectorset": "VCARD"}

// summaryOf are the commands, with their arguments after the key, by which the types of Redis's modules
// are compared. Equal values of these types have different payloads. The filters, suggestions and the count-min sketch
// are compared by their parameters and counts, a vector set by the names of its elements, and a time series by its samples.
var summaryOf = map[string][]string{"ReJSON-RL": {"JSON.GET"}, "MBbloom--": {"BF.DEBUG"}, "MBbloomCF": {"CF.DEBUG"}, "CMSk-TYPE": {"CMS.INFO"},
	"trietype0": {"FT.SUGLEN"}, "TopK-TYPE": {"TOPK.LIST", "WITHCOUNT"}, "vectorset": {"VRANDMEMBER", "4294967295"}, seriesType: {"TS.RANGE", "-", "+"}}

func (r *round) states(ask asker, keys []key) ([]state, error) {
	expiry := r.from.expiryCommand()
	all := make([]state, len(keys))
	var cmds [][]string
	for _, k := range keys {
		cmds = append(cmds, []string{"TYPE", k.name}, []string{expiry, k.name})
	}
	err := ask(cmds, func(i int, v resp.Reply) {
		if i%2 == 0 {
			all[i/2].kind = v.Text()
		} else {
			all[i/2].expires = v.Int
		}
	})
	if err != nil {
		return nil, err
	}
	cmds = nil
	var of []int
	for i, k := range keys {
		if c := sizeOf[all[i].kind]; c != "" {
			cmds, of = append(cmds, []string{c, k.name}), append(of, i)
		}
	}
	if len(cmds) == 0 {
		return all, nil
	}
	return all, ask(cmds, func(i int, v resp.Reply) { all[of[i]].size = v.Int })
}

// addMemory asks for the memory of the collections that can be read in parts.
func addMemory(ask asker, keys []key, states []state) error {
	var cmds [][]string
	var of []int
	for i, s := range states {
		if s.kind != "string" && s.size > 1 {
			cmds, of = append(cmds, keysize.UsageCommand(keys[i].name)), append(of, i)
		}
	}
	if len(cmds) == 0 {
		return nil
	}
	return ask(cmds, func(i int, v resp.Reply) { states[of[i]].memory = v.Int })
}

// A value is read in parts of about partBytes, because a server in a container may have no room for a longer reply.
// A part of a value whose elements have an order has at most partSize of them.
const (
	partSize  = 10_000
	partBytes = 4 << 20
)

// itemBytes returns what an element is taken for.
func (s state) itemBytes() int64 { return max(s.memory/max(s.size, 1), partBytes/partSize) }

// page returns how many elements are read at once.
func (s state) page() int { return int(min(max(partBytes/s.itemBytes(), 1), partSize)) }

// scanOf are the commands for the types whose elements have no order.
var scanOf = map[string]struct {
	command  string
	together int // elements of a reply
}{"set": {"SSCAN", 1}, "hash": {"HSCAN", 2}}

// scanned reports whether the value is read with such a command.
func (s state) scanned() bool { return s.memory > partBytes && scanOf[s.kind].command != "" }

func (s state) parts() int {
	switch s.kind {
	case "string":
		return int((s.size + partBytes - 1) / partBytes)
	case "list", "zset":
		return (int(s.size) + s.page() - 1) / s.page()
	case "none":
		return 0
	}
	return 1 // also for size 0: a stream without entries may still have groups
}

// part is a part of a value.
type part struct {
	key, n int // which of the keys, which of its parts
	name   string
	state
}

// cost estimates the bytes of a part.
func (p part) cost() int64 {
	if p.kind == "string" {
		return min(p.size, partBytes)
	}
	if p.scanned() {
		return p.memory // too much for any other part to be read with it
	}
	if p.unknown() || summaryOf[p.kind] != nil {
		return partBytes // it may have any size
	}
	return min(p.size, int64(p.page())) * p.itemBytes()
}

type sum = [sha256.Size]byte

// digests returns the hashes of parts, whatever the order in which a server keeps them.
func digests(ask asker, parts []part) ([]sum, error) {
	if len(parts) == 1 && parts[0].scanned() {
		one, err := scanElements(ask, parts[0])
		return []sum{one}, err
	}
	cmds := make([][]string, 0, len(parts))
	for _, p := range parts {
		first, last := strconv.Itoa(p.n*p.page()), strconv.Itoa((p.n+1)*p.page()-1)
		switch p.kind {
		case "string":
			cmds = append(cmds, []string{"GETRANGE", p.name, strconv.Itoa(p.n * partBytes), strconv.Itoa((p.n+1)*partBytes - 1)})
		case "list":
			cmds = append(cmds, []string{"LRANGE", p.name, first, last})
		case "zset":
			cmds = append(cmds, []string{"ZRANGE", p.name, first, last, "WITHSCORES"})
		case "set":
			cmds = append(cmds, []string{"SMEMBERS", p.name})
		case "hash":
			cmds = append(cmds, []string{"HGETALL", p.name})
		case "stream":
			cmds = append(cmds, []string{"XINFO", "GROUPS", p.name})
		case "array":
			cmds = append(cmds, []string{"ARNEXT", p.name})
		default:
			if summary := summaryOf[p.kind]; summary != nil {
				cmds = append(cmds, slices.Concat(summary[:1], []string{p.name}, summary[1:]))
			} else {
				cmds = append(cmds, []string{"DUMP", p.name})
			}
		}
	}
	sums := make([]sum, len(parts))
	var bad error
	err := ask(cmds, func(i int, v resp.Reply) {
		if parts[i].unknown() {
			if v.Err() != nil {
				bad = fmt.Errorf("cannot compare %q, of type %s: DUMP: %w", parts[i].name, parts[i].kind, v.Err())
			}
			sums[i] = payloadSum(v.Text())
			return
		}
		if summary := summaryOf[parts[i].kind]; summary != nil && v.Err() != nil {
			bad = fmt.Errorf("cannot compare %q: %s: %w", parts[i].name, summary[0], v.Err())
		}
		switch parts[i].kind {
		case "set", "vectorset":
			sums[i] = unordered(v.Elems, 1)
		case "hash":
			sums[i] = unordered(v.Elems, 2)
		case "stream":
			sums[i] = groups(v)
		case "CMSk-TYPE": // width, depth and count; Redis 8.12 adds the size of a counter
			sums[i] = unordered(v.Elems[:min(len(v.Elems), 6)], 2)
		case "zset":
			for i := 1; i < len(v.Elems); i += 2 { // the same score may be written in several ways
				f, err := strconv.ParseFloat(v.Elems[i].Text(), 64)
				if err != nil {
					bad = fmt.Errorf("ZRANGE: score %q", v.Elems[i].Text())
				}
				v.Elems[i] = resp.Reply{Kind: resp.Integer, Int: int64(math.Float64bits(f))}
			}
			fallthrough
		default:
			sums[i] = sha256.Sum256(flat(nil, v))
		}
	})
	if err = errors.Join(err, bad); err != nil {
		return nil, err
	}
	for i, p := range parts {
		if p.kind == "stream" || p.kind == "array" { // each page starts after the last ID or index of the one before
			all, err := entries(ask, p.kind, p.name, p.page())
			if err != nil {
				return nil, err
			}
			for j := range all {
				sums[i][j] ^= all[j]
			}
		}
	}
	return sums, nil
}

// payloadSum returns the hash of a DUMP payload without its footer, which depends on the server's version.
func payloadSum(payload string) sum {
	const footer = 2 + 8 // RDB version, checksum
	return sha256.Sum256([]byte(payload[:max(len(payload)-footer, 0)]))
}

// unordered returns the hash of elements, so many of which belong together, in any order.
func unordered(elems []resp.Reply, together int) (all sum) {
	for item := range slices.Chunk(elems, together) {
		one := sha256.Sum256(flat(nil, item...))
		for j := range all {
			all[j] ^= one[j] // members are distinct
		}
	}
	return all
}

// scanElements returns the hash of a large set or hash. A scan may return an element twice.
func scanElements(ask asker, p part) (all sum, err error) {
	scan, seen := scanOf[p.kind], map[sum]struct{}{}
	for cursor, done := "0", false; !done; done = cursor == "0" {
		var v resp.Reply
		page := []string{scan.command, p.name, cursor, "COUNT", strconv.Itoa(p.page())}
		if err := ask([][]string{page}, func(_ int, reply resp.Reply) { v = reply }); err != nil {
			return all, err
		}
		if len(v.Elems) != 2 { // the key has just changed
			return sha256.Sum256(flat(nil, v)), nil
		}
		for item := range slices.Chunk(v.Elems[1].Elems, scan.together) {
			seen[unordered(item, scan.together)] = struct{}{}
		}
		cursor = v.Elems[0].Text()
	}
	for one := range seen {
		subtle.XORBytes(all[:], all[:], one[:])
	}
	return all, nil
}

// entries returns the hash of a stream's entries or an array's elements.
func entries(ask asker, kind, name string, count int) (all sum, err error) {
	const lastIndex = math.MaxUint64 - 1
	page := []string{"XRANGE", name, "-", "+", "COUNT", strconv.Itoa(count)}
	if kind == "array" {
		page = []string{"ARSCAN", name, "0", strconv.FormatUint(lastIndex, 10), "LIMIT", strconv.Itoa(count)}
	}
	h := sha256.New()
	for {
		var v resp.Reply
		if err := ask([][]string{page}, func(_ int, reply resp.Reply) { v = reply }); err != nil {
			return all, err
		}
		h.Write(flat(nil, v.Elems...))
		if len(v.Elems) < count {
			break
		}
		last := v.Elems[len(v.Elems)-1].Elems[0].Text()
		if kind != "array" {
			page[2] = "(" + last
			continue
		}
		index, err := strconv.ParseUint(last, 10, 64)
		if err != nil {
			return all, fmt.Errorf("ARSCAN: index %q", last)
		}
		if index == lastIndex {
			break
		}
		page[2] = strconv.FormatUint(index+1, 10)
	}
	h.Sum(all[:0])
	return all, nil
}

// groups returns the hash of what a stream's groups are: their names, how far they have
// read, and how many entries are pending.
func groups(v resp.Reply) sum {
	var b []byte
	for _, g := range v.Elems {
		for i := 0; i+1 < len(g.Elems); i += 2 {
			switch g.Elems[i].Text() {
			case "name", "pending", "last-delivered-id":
				b = flat(b, g.Elems[i+1])
			}
		}
	}
	return sha256.Sum256(b)
}

// flat appends replies so that different ones never give the same bytes.
func flat(b []byte, replies ...resp.Reply) []byte {
	for _, v := range replies {
		text := v.Text()
		b = append(b, byte(v.Kind))
		b = binary.AppendUvarint(b, uint64(len(text)))
		b = append(b, text...)
		b = binary.AppendUvarint(b, uint64(len(v.Elems)))
		b = flat(b, v.Elems...)
	}
	return b
}
