package internal

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// wallReadings are the functions that may turn a time into a number of the calendar or
// back, or ask the engine for the wall clock's milliseconds, and what for. Everything else
// compares times as they come from a clock, whose differences are those of the monotonic
// clock: when the wall clock is set no link drops and no failover is late.
const wallReadings = `
	the clocks themselves: engine.New engine.Engine.nowAt engine.Engine.SyncClock bus.inMillis migration.byslot.Mover.now
	shown as a time of day: acl.ACL.showLog admin.admin.ownDebugSubcommands admin.admin.time commands.replyEvents health.Picture.Text health.Picture.setAside health.Picture.gaps aside.shelf.collect health.unixSeconds engine.Session.showAny logfmt.formatTime
	shown by INFO, LATENCY and the status page: observe.Observer.Attach observe.Observer.ResetStat observe.Observer.notePeak observe.Observer.others observe.hotKeys.get observe.Observer.server observe.Recorder.Event
	LASTSAVE: persist.New persist.Saver.end persist.Saver.Collect
	a forged message of the bus, in tests: fakepeer.Peer.Entry
	written into a file: aof.AOF.begin aof.AOF.Append aof.rewriting.writeBase snapshot.Dataset.Write repl.feed.transfer.write repl.feed.peer.sendRest
	when keys expire: migration.bykey.Settler.withKey migration.bykey.Settler.carryOut search.*.Catalog.now expire.Expirer.expireAll expire.Expirer.expireLocalKey expire.Expirer.Awaited expire.Expirer.Help expire.Expirer.Reclaim engine.Engine.collectKeyspace
	when keys of a file expire: aside.Keeper.allExpired aside.Keeper.surveyRDB aof.checker.preamble aof.loader.base persist.Saver.load rdb.CheckMain repl.follow.Replica.loadOptions
	when keys were used: evict.Evictor.makeRoom recompress.Repacker.shrink spill.hand.visit snapshot.Dataset.Begin migration.byslot.Mover.newExporter
	for a command that begins or goes on: engine.Session.retry engine.Session.relock engine.Session.Replay engine.Backlog.admit engine.Session.pauseBatch
	waits, which Engine.deadline makes times of the other clock: engine.Session.ParkUntil engine.Engine.BeginPause engine.Session.PauseClients bus.Bus.pauseWrites repl.feed.Replicas.Confirm repl.Repl.publish
	a deadline that is over: progress.Conn.check netio.longAgo migration.byslot.exporter.connect
	the times of a backup: archive.TimeOf archive.Time.UTC archive.parseTime dataset.openFile dataset.Part.skipRDB restorer.restore.expired restorer.restore.countMissing
	the date functions of FT.AGGREGATE: search.*.timeOf search.*.secondsOf
	when files changed: aof.AOF.ageOf tlsconf.fileStates
	how far the clocks of nodes differ: health.readClock health.examination.clocks
	which of two histories is later: changelog.generationTime
	which of two nodes changed something later: definitions.Catalog.nowMs clusteradmin.setting.since
`

func TestTimeoutsGoByTheMonotonicClock(t *testing.T) {
	check(t, ".", wallReadings, readsWall, "durations are differences of times, or of package clock's stamps")
}

// systemReadings are the functions that go by package time instead of the clock that a node
// is given (moment.Clock), in the packages that have it. A test that moves the clock does
// not change how long these wait. The rooms aof, byslot, migrate and function have none:
// they wait for disks, peers and scripts.
const systemReadings = `
	sockets: netio.Server.watchPatience netio.watchedConn.look netio.deadline.over netio.stream.set netio.Conn.linger netio.Conn.Connected netio.Conn.readSoon netio.Conn.attend netio.Conn.discard netio.Conn.kickAt netio.Server.acceptLoop netio.Server.refuse bus.Bus.accept bus.link.authenticate bus.Bus.withClient bus.Bus.handshakeHangs netio.awaitEnd
	the time to log in: netio.newConn netio.Conn.lateForLogin netio.Conn.limitTrial netio.Conn.checkTrial netio.Server.mayTry web.newHTTPServer
	how long work takes, and how much it may: engine.trimmer.run engine.trimmer.empty engine.trimmer.rest server.engineNode.AwaitLogReaders expire.Expirer.Cycle expire.Expirer.Help defrag.Defragmenter.walk defrag.Defragmenter.Collect defrag.pacer.pause evict.Evictor.makeRoom evict.Evictor.done meter.Stats.OverLimit server.Server.cron memlimit.Limiter.CollapsePages memlimit.Holes.outwait memlimit.Limiter.outwaitSnapshot defrag.Defragmenter.Run
	a moment's patience with running commands: engine.scriptQueue.await locking.StreakLock.startTimer engine.Engine.awaitUnlessBusy server.Server.watchLocks bus.Bus.Current bus.Bus.pauseWrites repl.feed.Replicas.Pace repl.feed.rounds.await netio.New netio.Server.now netio.Conn.raiseFence netio.Server.lookAtFences
	disks: server.Server.beginShortStart server.Server.syncAOF bus.Bus.save bus.Bus.write bus.Bus.saveAgain
	the end of the process: shutdown.Coordinator.Begin shutdown.Coordinator.flushBesideScript shutdown.Coordinator.Restart shutdown.Coordinator.Collect shutdown.Coordinator.endScripts shutdown.Coordinator.awaitCommands shutdown.Coordinator.awaitReplicas shutdown.Coordinator.awaitIndexes shutdown.Coordinator.prepare shutdown.Coordinator.keepRedirecting shutdown.Coordinator.leaveCluster bus.Bus.HandOver
	the process's memory and log: observe.recent.get memlimit.Limiter.LimitOutput tlsconf.failureLog.add
	how fast a bus link sends: bus.link.writeQueue engine.Session.awaitOtherNodes bus.Bus.Flush bus.Bus.hasBacklog
	how long the process has run, whatever its clock has said: definitions.New definitions.Catalog.startBy
	whether a certificate is valid: tlsconf.newTLS
	DEBUG SLEEP: engine.Engine.debugSleep
	a time that byslot gives: bus.Bus.TakeSlots
`

func TestNodesGoByTheirClock(t *testing.T) {
	for _, dir := range []string{"command/engine", "command/admit", "command/clients", "command/locking", "command/meter", "command/parking", "command/effects", "command/expire", "command/acl", "command/observe", "durable/changelog", "durable/repl", "durable/repl/feed", "durable/repl/follow", "durable/repl/hold", "durable/repl/local", "cluster/ondisk", "cluster/bus", "cluster/commands", "cluster/definitions", "server/dataload", "server/shutdown", "server/netio", "server/memlimit", "server/network", "server/tlsconf", "server/web", "server"} {
		var own strings.Builder
		names, rules := parseRules(t, systemReadings)
		for _, name := range names {
			own.WriteString(name + ":")
			for _, f := range rules[name] {
				rest, below := strings.CutPrefix(f, strings.ReplaceAll(shortName(dir), "/", ".")+".")
				next, _, _ := strings.Cut(rest, ".")
				if _, err := os.Stat(filepath.Join(dir, next)); below && err != nil { // else it is in a subpackage
					own.WriteString(" " + f)
				}
			}
			own.WriteString("\n")
		}
		check(t, dir, own.String(), readsSystem, "use the node's clock, or say here why not")
	}
}

// readsSystem reports whether s is something of package time that reads the clock or waits.
func readsSystem(s *ast.SelectorExpr) bool {
	x, ok := s.X.(*ast.Ident)
	return ok && x.Name == "time" && slices.Contains([]string{"Now", "Since", "Until", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick", "Sleep"}, s.Sel.Name)
}

// check reports the functions below root that do what only those in the list may, and those
// in the list that do not. Folders of other packages are skipped if root is a package.
func check(t *testing.T, root, list string, does func(*ast.SelectorExpr) bool, advice string) {
	t.Helper()
	allowed := map[string]bool{} // true: it does
	_, rules := parseRules(t, list)
	for _, functions := range rules {
		for _, f := range functions {
			allowed[f] = false
		}
	}
	filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() && path != root && root != "." {
			return filepath.SkipDir
		}
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		set := token.NewFileSet()
		file, err := parser.ParseFile(set, path, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range file.Decls {
			ast.Inspect(decl, func(n ast.Node) bool {
				s, ok := n.(*ast.SelectorExpr)
				if !ok || !does(s) {
					return true
				}
				f := strings.ReplaceAll(shortName(filepath.ToSlash(filepath.Dir(path))), "/", ".") + "." + funcName(decl)
				if _, ok := allowed[f]; !ok {
					t.Errorf("%v: %s in %s: %s", set.Position(s.Pos()), s.Sel.Name, f, advice)
					return true
				}
				allowed[f] = true
				return true
			})
		}
		return nil
	})
	for f, does := range allowed {
		if !does {
			t.Errorf("%s is listed and does nothing of the kind", f)
		}
	}
}

// readsWall reports whether s is a method that makes a number of a time, or the engine's
// Now.
func readsWall(s *ast.SelectorExpr) bool {
	of := ""
	switch x := s.X.(type) {
	case *ast.Ident:
		of = x.Name
	case *ast.SelectorExpr:
		of = x.Sel.Name
	}
	switch s.Sel.Name {
	case "Unix":
		return of != "conn" // whether it is a unix socket
	case "UnixMilli", "UnixMicro", "UnixNano":
		return true
	case "Round":
		return of != "math" && of != "rounds"
	case "Now":
		return slices.Contains([]string{"e", "eng", "engine", "Engine"}, of)
	}
	return false
}

// funcName is a function's name with its receiver's type, or the name of a variable.
func funcName(d ast.Decl) string {
	f, ok := d.(*ast.FuncDecl)
	if !ok {
		if g, ok := d.(*ast.GenDecl); ok && g.Tok == token.VAR {
			return g.Specs[0].(*ast.ValueSpec).Names[0].Name
		}
		return "a declaration"
	}
	if f.Recv == nil {
		return f.Name.Name
	}
	recv := f.Recv.List[0].Type
	if p, ok := recv.(*ast.StarExpr); ok {
		recv = p.X
	}
	if generic, ok := recv.(*ast.IndexExpr); ok {
		recv = generic.X
	}
	return recv.(*ast.Ident).Name + "." + f.Name.Name
}
