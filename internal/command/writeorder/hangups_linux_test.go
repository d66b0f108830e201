package writeorder

import (
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// connected is a pipeline on a real socket.
type connected struct {
	pipeline
	ends  [2]int // the server's and the client's
	polls atomic.Int32
}

func connect(t *testing.T) *connected {
	ends, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		syscall.Close(ends[0])
		syscall.Close(ends[1])
	})
	return &connected{ends: ends}
}

func (c *connected) Socket() int    { return c.ends[0] }
func (c *connected) Unread() Client { return c }

func (c *connected) GaveUp() bool {
	c.polls.Add(1)
	return c.pipeline.GaveUp()
}

func (c *connected) timeOut() {
	c.gaveUp.Store(true)
	syscall.Shutdown(c.ends[1], syscall.SHUT_WR)
}

// keepMoving lets claims of another key come and go, which are older than those of the test.
func keepMoving(table *Table) (stop func()) { return churn(table, 1) }

func churn(table *Table, rank int64) (stop func()) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for p := new(Place); !stopped.Load(); p.Leave(table) {
			p.Wait(table, keys{99}, rank)
			time.Sleep((claimAtLook + 1) * lookEvery)
		}
	})
	return func() {
		stopped.Store(true)
		running.Wait()
	}
}

// A hot key serves its queue more slowly than a claim is made. If the writes behind it waited for claims, they would get their own.
func TestQueueAtAHotKeyDissolvesAfterAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const clients, rounds, runTime = 200, 10, time.Millisecond
		var table Table
		var clock, claimWaits atomic.Int64
		var writers sync.WaitGroup
		stalled, processor := make(chan struct{}), make(chan struct{}, 1)
		for range clients {
			c, p := connect(t), new(Place)
			writers.Go(func() {
				for round := range rounds {
					since := clock.Add(1)
					table.NoticeHangups()
					p.Wait(&table, c, since)
					<-stalled
					for ahead := table.Ahead(since, 1); ahead != nil; ahead = table.Ahead(since, 1) {
						if round >= rounds/2 {
							claimWaits.Add(1)
						}
						<-ahead
					}
					processor <- struct{}{}
					time.Sleep(runTime)
					<-processor
					p.Leave(&table)
				}
			})
		}

		time.Sleep(2 * time.Second)
		close(stalled)
		writers.Wait()
		if n := claimWaits.Load(); n != 0 {
			t.Errorf("long after the stall, %d writes have waited %d times for a claim", clients*rounds/2, n)
		}
		time.Sleep(2 * lookEvery)
		synctest.Wait()
		if table.Any() || table.hangups.set != nil {
			t.Error("a claim or the set of sockets is left")
		}
	})
}

func TestClaimComesIntoForceAsSoonAsItsClientHangsUp(t *testing.T) {
	for _, tt := range []struct{ running, encrypted bool }{{false, false}, {false, true}, {true, false}} {
		synctest.Test(t, func(t *testing.T) {
			var table Table
			var p, other Place
			stop := keepMoving(&table)
			client, patient := connect(t), connect(t)
			client.encrypted = tt.encrypted
			p.Wait(&table, client, 10)
			other.Wait(&table, patient, 5)
			time.Sleep(time.Minute + lookEvery/2)
			if tt.running {
				p.Resume()
			}
			table.NoticeHangups()
			if table.Ahead(20, 1) != nil {
				t.Errorf("%+v: a write waits for clients that are connected", tt)
			}

			client.timeOut()
			table.NoticeHangups()
			if table.Ahead(20, 1) == nil || table.Ahead(20, 2) == nil || table.Ahead(10, 1) != nil {
				t.Errorf("%+v: the retry does not wait for just that client", tt)
			}
			if waits := table.Ahead(20, 3) != nil; waits != tt.encrypted {
				t.Errorf("%+v: a write of another key waits: %v", tt, waits)
			}
			if n := patient.polls.Load(); n != 0 {
				t.Errorf("%+v: the other client was polled %d times", tt, n)
			}

			stop()
			p.Leave(&table)
			other.Leave(&table)
			time.Sleep(2 * longestRest)
		})
	}
}

// The close may be delayed by a full socket, or by a proxy in between. Younger batches of other keys go on meanwhile.
func TestClaimsOfConnectedClientsComeIntoForceInAStandstill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		var p Place
		stop := keepMoving(&table)
		p.Wait(&table, connect(t), 10)
		time.Sleep(time.Second)
		stop()
		stop = churn(&table, 15)
		time.Sleep((standstillLooks + 2) * lookEvery)
		if table.Ahead(20, 1) == nil || table.Ahead(20, 2) == nil {
			t.Error("a later write does not wait")
		}
		stop()
		p.Leave(&table)
		time.Sleep(2 * lookEvery)
	})
}

// CLIENT KILL closes a socket while its batch waits, and the next connection gets the same number.
func TestReusedSocketNumberStaysWatched(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		var first, second Place
		stop := keepMoving(&table)
		killed, next := connect(t), connect(t)
		first.Wait(&table, killed, 10)
		time.Sleep(time.Second)

		if err := syscall.Dup3(next.ends[0], killed.ends[0], 0); err != nil {
			t.Fatal(err)
		}
		reused := &connected{ends: [2]int{killed.ends[0], next.ends[1]}}
		second.Wait(&table, reused, 20)
		time.Sleep(time.Second)
		first.Leave(&table)

		reused.timeOut()
		table.NoticeHangups()
		if table.Ahead(30, 1) == nil {
			t.Error("the close of the second connection is missed")
		}
		stop()
		second.Leave(&table)
		time.Sleep(2 * longestRest)
	})
}
