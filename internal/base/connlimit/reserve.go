package connlimit

const (
	// filesPerNode are kept for each other node: two links of the bus, and connections to its client port.
	filesPerNode = 4

	// The full reserve, without the part for other nodes.
	fullFiles     = 64
	fullStrangers = 16

	// fullExtra are kept besides, if the limit allows, for connections to a full client port.
	fullExtra = 32

	// The smallest reserve is that of Redis. It has room for the bus links to leastNodes nodes.
	leastFiles     = 32
	leastStrangers = 4
	leastExtra     = 2
	leastNodes     = 5
)

// Reserve is the descriptors that clients cannot have.
type Reserve struct {
	Total     int // for files, listeners, other nodes, Strangers and Extra
	Strangers int // how many have room whatever else is open
	Extra     int // for health checks and administrators at a full client port
}

// ReserveFor returns the reserve of a node that knows so many other nodes. It is a quarter of the
// limit on open files, between the smallest and the full reserve.
func ReserveFor(limit, nodes int) Reserve {
	least := leastFiles + filesPerNode*max(nodes-leastNodes, 0)
	total := min(max(limit/4, least), fullFiles+filesPerNode*nodes)
	strangers := min(leastStrangers+(total-least)/2, fullStrangers)
	extra := min(max(limit/4-total, 0), fullExtra)
	return Reserve{Total: total + extra, Strangers: strangers, Extra: max(extra, strangers/4, leastExtra)}
}
