package model

// A Pool recycles the memory of what machines return, for drivers that give it back when
// nobody uses it any more. Several machines may share one if they are stepped in turn and
// each Ready is dealt with before the next machine is stepped. Then little memory is used,
// and it stays in the processor's cache. With a nil Pool everything is newly allocated.
type Pool struct {
	messages  []*Message
	used      int // how many of them are handed out
	confs     []*NodesConf
	views     []*View
	owners    []*[SlotCount]uint16
	nodeViews []*NodeView
}

// Limits of what a Pool keeps for reuse.
const (
	maxSpare          = 64
	maxSpareNodeViews = 4096
	maxSpareConfNodes = 1 << 17 // 40 MB
)

// FreeMessages says that no message returned so far is used any more.
func (p *Pool) FreeMessages() { p.used = 0 }

// FreeConf gives back the Save of a Ready.
func (p *Pool) FreeConf(c *NodesConf) {
	if len(p.confs)*cap(c.Nodes) < maxSpareConfNodes {
		p.confs = append(p.confs, c)
	}
}

// FreeView gives back old, a view that the same machine's next Ready replaced with now.
// Nobody may still use old, an earlier view, or anything they point to that now does not.
func (p *Pool) FreeView(old, now *View) {
	if old.Owners != now.Owners && len(p.owners) < maxSpare {
		p.owners = append(p.owners, old.Owners)
	}
	if old.TableGen == now.TableGen && len(p.nodeViews) < maxSpareNodeViews {
		for i, nv := range old.Nodes {
			if nv != now.Nodes[i] {
				p.nodeViews = append(p.nodeViews, nv)
			}
		}
	}
	if len(p.views) < maxSpare {
		p.views = append(p.views, old)
	}
}

// Message returns an empty message.
func (p *Pool) Message() *Message {
	if p == nil {
		return new(Message)
	}
	if p.used == len(p.messages) {
		p.messages = append(p.messages, new(Message))
	}
	msg := p.messages[p.used]
	p.used++
	*msg = Message{Gossip: msg.Gossip[:0], PongTimes: msg.PongTimes[:0]}
	return msg
}

// Conf returns memory that the caller must overwrite.
func (p *Pool) Conf() *NodesConf {
	if p == nil {
		return new(NodesConf)
	}
	return taken(&p.confs)
}

// View returns memory that the caller must overwrite.
func (p *Pool) View() *View {
	if p == nil {
		return new(View)
	}
	return taken(&p.views)
}

// OwnerTable returns memory for View.Owners that the caller must overwrite.
func (p *Pool) OwnerTable() *[SlotCount]uint16 {
	if p == nil {
		return new([SlotCount]uint16)
	}
	return taken(&p.owners)
}

// NodeView returns memory that the caller must overwrite.
func (p *Pool) NodeView() *NodeView {
	if p == nil {
		return new(NodeView)
	}
	return taken(&p.nodeViews)
}

// taken removes the last element of a list and returns it, or a new one if the list is
// empty.
func taken[T any](list *[]*T) *T {
	k := len(*list) - 1
	if k < 0 {
		return new(T)
	}
	v := (*list)[k]
	*list = (*list)[:k]
	return v
}
