package waits

import "fmt"

// Load says how busy a node has been in the last second, and for whom. The zero value means that this is unknown.
type Load struct {
	Cores, BusyPercent int64
	BytesPerSecond     int64 // from and to clients
	ByTime, ByBytes    Share // the users with the most run time, and the most of those bytes
}

// Share is a user's part of something.
type Share struct {
	User    string
	Percent int64
}

// The loads that are worth a look when commands wait for replicas. The traffic is about a tenth of a gigabit link, and each replica gets a copy of the writes.
const (
	busyPercent  = 85
	heavyTraffic = 10 << 20
)

func (l Load) busy() bool  { return l.BusyPercent >= busyPercent }
func (l Load) heavy() bool { return l.BytesPerSecond >= heavyTraffic }

// WantsLoad reports whether the window has long waits that a Load may explain.
func (l *Ledger) WantsLoad() bool {
	sum := l.recent.sum(l.now())
	_, age := l.present(Replica)
	return sum.causes[Replica].calls > 0 || sum.causes[CPU].calls > 0 || age >= long
}

// SetLoad sets the Load of the next Delays.
func (l *Ledger) SetLoad(load Load) { l.load.Store(&load) }

// describe returns what is remarkable about the load, as sentences that each begin with a full stop.
func (l Load) describe() (text string) {
	if l.busy() {
		text += fmt.Sprintf(". It keeps %s %d%% busy", count(l.Cores, "core"), l.BusyPercent)
		if l.ByTime.User != "" {
			text += fmt.Sprintf(", and user %s has %d%% of the run time", l.ByTime.User, l.ByTime.Percent)
		}
	}
	if l.heavy() {
		text += fmt.Sprintf(". It exchanges %d MB/s with clients, %d%% of that with user %s", l.BytesPerSecond>>20, l.ByBytes.Percent, l.ByBytes.User)
	}
	return text
}
