package balance

import (
	"fmt"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/base/resp"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/saving"
)

// Values change their size when they move between nodes that differ in string-compression or compress-idle-after
// (idle.go). Hashes grow on a node that does not pack them.

func expands(from, to *health.Node) bool { return from.StringsSaved() > 0 && !to.Compresses() }
func shrinks(from, to *health.Node) bool { return !from.Compresses() && to.Compresses() }

// meanGrowth returns the factor by which all data of a move's source would grow at its target.
func meanGrowth(p *health.Picture, m Move) float64 {
	from, to := p.ByID(m.From), p.ByID(m.To)
	growth := from.HashGrowth(to) + from.Expansion(to)
	return 1 + float64(growth)/float64(max(from.DataSize(), 1))
}

// stringUsage describes the strings and hashes of one database of a node.
type stringUsage struct {
	expansion    Weights // what they would take more without compression
	compressible Weights // the memory of those that sample stands for
	sample       saving.Sample
	share        float64 // of compressible that compression would save
	hashes       Weights // the memory of hashes
	idle         idleUsage
}

// addStrings adds the strings and hashes among some keys, whose memory is in sizes.
func (p *probe) addStrings(db int, keys, sizes []resp.Reply) error {
	u := p.usage[db].strings
	var commands [][]string
	for _, key := range keys {
		commands = append(commands, []string{"TYPE", key.Text()})
	}
	types, err := p.ask(commands)
	if err != nil {
		return err
	}
	var places []int
	commands = commands[:0]
	for i, key := range keys {
		if types[i].Text() == "hash" {
			u.hashes[p.slotOf(db, key.Str)] += float64(sizes[i].Int)
			p.hashBytes += float64(sizes[i].Int)
		}
		p.addShort(db, key.Str, types[i].Text() == "string", sizes[i].Int)
		if types[i].Text() != "string" {
			continue
		}
		if (p.shrinks || p.shrinksIdle) && u.sample.Add(key.Str, nil, sizes[i].Int, 1) {
			u.compressible[p.slotOf(db, key.Str)] += float64(sizes[i].Int)
		}
		if p.expands {
			places, commands = append(places, i), append(commands, []string{"STRLEN", key.Text()})
		}
	}
	lengths, err := p.ask(commands)
	if err != nil {
		return err
	}
	for n, i := range places {
		name, size := keys[i].Str, sizes[i].Int
		if size < int64(len(name))+lengths[n].Int { // so it is compressed
			u.expansion[p.slotOf(db, name)] += float64(saving.PlainSize(name, lengths[n].Int) - size)
		}
	}
	return nil
}

// estimateShare ends the scan of a database. If the values may not be read, they count with their full size.
func (p *probe) estimateShare(u *stringUsage) error {
	err := u.sample.Read(p.conn, replyTime)
	if err == nil {
		u.share, err = u.sample.Share()
	}
	if err == nil {
		err = u.idle.estimateShares(p.conn, u.share)
	}
	u.sample, u.idle.sample, u.idle.leaving = saving.Sample{}, saving.Sample{}, saving.Sample{}
	if err != nil && !client.Refused(err) {
		return fmt.Errorf("estimating compression: %w", err)
	}
	return nil
}

// arriving returns the memory that the keys of a move take at its target, and that of those with a TTL.
// source has measured them.
func (u *usage) arriving(p *health.Picture, m Move, source *probe) (all, expiring float64) {
	before := u.all.sum(m.Slots)
	all = before
	switch from, to := p.ByID(m.From), p.ByID(m.To); {
	case expands(from, to):
		all += u.strings.expansion.sum(m.Slots)
	case shrinks(from, to):
		all -= u.strings.share * u.strings.compressible.sum(m.Slots)
	}
	if u.strings != nil {
		all += u.strings.idle.growth(p.ByID(m.From), p.ByID(m.To), m, source.shortBytes)
	}
	if growth := p.ByID(m.From).HashGrowth(p.ByID(m.To)); growth > 0 && source.hashBytes > 0 {
		all += float64(growth) * u.strings.hashes.sum(m.Slots) / source.hashBytes
	}
	if u.names != nil && p.ByID(m.To).PacksHashes() {
		all += min(u.names.growth(m.Slots), float64(p.ByID(m.From).NameListBytes()))
	}
	return all, u.expiring.sum(m.Slots) * all / max(before, 1)
}
