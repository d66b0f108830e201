package engine

// idleGroups counts the commands of a waiting list by their command.Block.IdleGroup. If thousands of consumers of one
// group wait for a stream, a new entry then visits two of them: one takes it, and the next finds the group idle.
type idleGroups struct {
	byName   map[string]*idleGroup // nil until a command with Idle joins
	commands int32                 // in the list, with or without a group
	idle     int32                 // how many of them the present walk knows to be idle
	walk     uint64                // counts the walks over the list
}

type idleGroup struct {
	commands int32
	idleIn   uint64 // the last walk that has found the group idle
}

// join and leave follow each change of the list. No command joins during a walk.
func (g *idleGroups) join(p *parked) {
	g.commands++
	if p.idle == nil {
		return
	}

	if g.byName == nil {
		g.byName = map[string]*idleGroup{}
	}
	group := g.byName[p.idleGroup]
	if group == nil {
		group = new(idleGroup)
		g.byName[p.idleGroup] = group
	}
	group.commands++
}

func (g *idleGroups) leave(p *parked) {
	g.commands--
	if p.idle == nil {
		return
	}

	group := g.byName[p.idleGroup]
	group.commands--
	if group.idleIn == g.walk {
		g.idle--
	}
	if group.commands == 0 {
		delete(g.byName, p.idleGroup)
	}
}

func (g *idleGroups) beginWalk() { g.walk, g.idle = g.walk+1, 0 }

// markIdle notes that the key has nothing for the group of p, which may have left the list.
func (g *idleGroups) markIdle(p *parked) {
	if group := g.byName[p.idleGroup]; group != nil && group.idleIn != g.walk {
		group.idleIn = g.walk
		g.idle += group.commands
	}
}

func (g *idleGroups) allIdle() bool { return g.idle == g.commands }
