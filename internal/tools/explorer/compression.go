package explorer

import (
	"slices"

	"github.com/skeindb/skein/internal/base/client"
	"github.com/skeindb/skein/internal/tools/health"
)

func couldCompress(n *health.Node) bool { return n.CanCompress() && !n.Compresses() }

// estimateSaving adds what string-compression would save on the strings that were sampled at a node.
func (a *analyzer) estimateSaving(l *link, n *health.Node) {
	nodes := []*health.Node{n}
	if l.proxied {
		nodes = l.primaries()
	}
	if a.strings.Memory() == 0 || !slices.ContainsFunc(nodes, couldCompress) {
		return
	}
	share := 0.0
	err := a.strings.Read(l.conn, replyTime)
	if err == nil {
		share, err = a.strings.Share()
	}
	switch {
	case client.Refused(err):
		a.SavingError = "GETRANGE was refused with " + client.Code(err)
	case err != nil:
		l.close()
		a.SavingError = err.Error()
	default:
		if a.Saving == nil {
			a.Saving = new(int64)
		}
		*a.Saving += int64(share * a.strings.Memory())
	}
}
