package step

import "github.com/skeindb/skein/internal/cluster/model"

// Effects collects what the parts want done. The machine carries out Todo at the end of each step,
// and hands the rest to the driver.
type Effects struct {
	env *Env

	Ready       model.Ready // without Save and View, which the machine builds once for all parts
	Todo        Todo
	ViewChanged bool

	// Why nodes.conf must be saved.
	SaveNow  bool           // something in it has changed
	SyncNow  bool           // the change must be durable
	ClaimNow bool           // self has a new ID, epoch or slot
	EpochNow bool           // self has a new epoch
	SlotsNow bool           // a slot has been opened or closed, or has a new owner
	Fresh    *model.SlotSet // self's slots that are new since the last durable save
}

// NewEffects returns empty effects.
func NewEffects(env *Env) Effects { return Effects{env: env} }

// Todo is the work that is put off to the end of a step, so that it is done only once.
type Todo uint8

// The kinds of such work.
const (
	TodoManual      Todo = 1 << iota // advance a manual failover
	TodoFailover                     // advance the election
	TodoState                        // evaluate the cluster state
	TodoPong                         // send a PONG to all nodes
	TodoTellPrimary                  // a replica tells its primary what it knows of its slots
)

// Save makes the next Ready ask for nodes.conf to be written, durably if sync is set.
func (fx *Effects) Save(sync bool) {
	fx.SaveNow = true
	fx.SyncNow = fx.SyncNow || sync
}

// Task queues a task.
func (fx *Effects) Task(e model.Task) { fx.Ready.Tasks = append(fx.Ready.Tasks, e) }

// Log queues a line for the log. n may be nil.
func (fx *Effects) Log(l model.EventLevel, what string, n Subject) {
	fx.LogEvent(model.Event{Level: l, What: what, Slot: -1}, n)
}

// LogEvent queues a line for the log with more details. n may be nil.
func (fx *Effects) LogEvent(e model.Event, n Subject) {
	if fx.env.Cfg.NoEvents {
		return
	}
	if n != nil {
		e.Node = n.LogID()
	}
	fx.Task(e)
}

// Subject is the node that an event is about.
type Subject interface{ LogID() model.NodeID }
