package explorer

import (
	"slices"
	"time"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/health"
	"github.com/skeindb/skein/internal/tools/saving"
)

func couldCompress(n *health.Node) bool     { return n.CanCompress() && !n.Compresses() }
func couldCompressIdle(n *health.Node) bool { return n.CanCompressIdle() && !n.CompressesIdle() }

// estimateSaving adds what string-compression and compress-idle-after would each save on the keys that were sampled at a node.
func (a *analyzer) estimateSaving(l *link, n *health.Node) {
	nodes := []*health.Node{n}
	if l.proxied {
		nodes = l.primaries()
	}

	var onStrings float64
	var problem string
	if a.strings.Memory() > 0 && slices.ContainsFunc(nodes, couldCompress) {
		onStrings, problem = estimate(l, &a.strings, a.strings.Read, "GETRANGE")
		addSaving(&a.Saving, &a.SavingError, onStrings, problem)
	}
	if (a.records.Memory() == 0 && onStrings == 0) || !slices.ContainsFunc(nodes, couldCompressIdle) {
		return
	}

	var onRecords float64
	if problem == "" {
		onRecords, problem = estimate(l, &a.records, a.records.ReadRecords, "DUMP")
	}
	addSaving(&a.IdleSaving, &a.IdleSavingError, onRecords+onStrings*a.strings.ShortShare(), problem)
}

// estimate returns the bytes that compression saves on the keys of a sample, or why that is unknown. read sends the named command.
func estimate(l *link, s *saving.Sample, read func(*client.Conn, time.Duration) error, command string) (bytes float64, problem string) {
	share := 0.0
	err := read(l.conn, replyTime)
	if err == nil {
		share, err = s.Share()
	}
	switch {
	case client.Refused(err):
		return 0, command + " was refused with " + client.Code(err)
	case err != nil:
		l.close()
		return 0, err.Error()
	}
	return share * s.Memory(), ""
}

func addSaving(sum **int64, sumProblem *string, bytes float64, problem string) {
	if problem != "" {
		*sumProblem = problem
		return
	}
	if *sum == nil {
		*sum = new(int64)
	}
	**sum += int64(bytes)
}
