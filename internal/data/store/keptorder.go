package store

import "sync/atomic"

// keptOrders remembers the keys whose order a client has just seen, so that Repack leaves it alone. A record has no
// bit left for that. Keys that share a cell only wait for each other.
type keptOrders struct {
	ticks atomic.Uint32
	until [4096]atomic.Uint32 // by the key's hash
}

// OrderTicks is for how many calls of TickOrders an order is kept.
const OrderTicks = 30

// TickOrders advances the time of KeepOrder.
func (st *Store) TickOrders() { st.orders.ticks.Add(1) }

func (k *keptOrders) cell(o *Obj) *atomic.Uint32 { return &k.until[o.hash%uint64(len(k.until))] }

// KeepOrder makes OrderKept true for a while.
func (o *Obj) KeepOrder() {
	k := &o.db.st.orders
	if cell, until := k.cell(o), k.ticks.Load()+OrderTicks; cell.Load() != until {
		cell.Store(until)
	}
}

// OrderKept reports whether the elements of the value must stay in their order.
func (o *Obj) OrderKept() bool {
	k := &o.db.st.orders
	return k.cell(o).Load() > k.ticks.Load()
}
