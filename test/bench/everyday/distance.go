package everyday

import (
	"bytes"
	"net"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/skeindb/skein/test/bench/rig"
)

// Distance measures the rate and the latency of SET on three nodes that are not on the same machine.
func Distance(r *rig.Rig) {
	r.ServerCores, r.ClientCores = "", ""
	rounds := r.Flags.Int("rounds", 5, "rounds, of which the one with the median rate is shown")
	length := r.Flags.Duration("time", time.Second, "how long a measurement lasts")
	trip := r.Flags.Duration("round-trip", time.Millisecond, "what is added to a round trip between nodes")
	r.Parse("--rounds=1", "--time=200ms")
	r.NeedPeer()
	runtime.GOMAXPROCS(32) // a relay keeps its processor while it sleeps
	s, via := newSetups(r), func(port string) string { return relay(port, *trip/2) }
	primary, replica := s.three(r.Skein, via)
	peer, _ := s.three(r.Peers[0], via)
	rows := []struct {
		name    string
		target  target
		then    [][]string
		results [2][][]float64 // of each round, by the number of clients
	}{
		{name: "Skein, at the primary", target: primary},
		{name: "Skein, forwarded by a replica", target: replica},
		{name: r.Peers[0].Name + " with `WAIT 2 0`", target: peer, then: [][]string{{"WAIT", "2", "0"}}},
		{name: r.Peers[0].Name + ", which does not wait", target: peer},
	}
	for range *rounds {
		for i := range rows {
			for j, clients := range []int{1, 50} {
				rows[i].results[j] = append(rows[i].results[j], writeFor(*length, rows[i].target, clients, rows[i].then))
			}
		}
	}
	rig.Caption("Relays hold all data between the nodes for %v each way. They share the cores with the nodes and the clients. "+
		"Each result is the round with the median rate, of %v.", (*trip / 2).String(), *rounds)
	rig.Header("", "One client: SET/s ↑", "Median ms", "p99 ms", "50 clients: SET/s ↑", "Median ms", "p99 ms")
	for _, row := range rows {
		var cells []float64
		for _, all := range row.results {
			slices.SortFunc(all, slices.Compare)
			cells = append(cells, all[len(all)/2]...)
		}
		rig.Figures(row.name, cells...)
	}
}

// writeFor returns the writes a second, and their median and p99 in milliseconds. More commands may follow each SET.
func writeFor(length time.Duration, t target, clients int, then [][]string) []float64 {
	conns, closeAll := t.dialMany(clients)
	defer closeAll()
	waits, began := make([][]float64, clients), time.Now()
	rig.Together(conns, func(i int, c conn) {
		for sent := time.Now(); sent.Sub(began) < length; sent = time.Now() {
			c.do(append([][]string{request("SET", i+clients*len(waits[i]))}, then...)...)
			waits[i] = append(waits[i], time.Since(sent).Seconds()*1000)
		}
	})
	took, all := time.Since(began), slices.Concat(waits...)
	slices.Sort(all)
	return []float64{float64(len(all)) / took.Seconds(), all[len(all)/2], all[len(all)*99/100]}
}

// relay returns a port that leads to the given one, with a delay in each direction. It connects from another
// loopback address, because Skein treats replicas on its own address differently.
func relay(port string, delay time.Duration) string {
	own := rig.FreePort()
	l := rig.Must(net.Listen("tcp", "127.0.0.1:"+own))
	dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}
	go func() {
		for {
			near, err := l.Accept()
			if err != nil {
				return
			}
			far, err := dialer.Dial("tcp", "127.0.0.1:"+port)
			if err != nil {
				near.Close()
				continue
			}
			go copyLate(far, near, delay)
			go copyLate(near, far, delay)
		}
	}()
	return own
}

func copyLate(to, from net.Conn, delay time.Duration) {
	type piece struct {
		data []byte
		due  time.Time
	}
	underWay := make(chan piece, 1024)
	defer close(underWay)
	go func() {
		defer to.Close()
		for p := range underWay {
			sleepUntil(p.due)
			to.Write(p.data) // if that fails, the other direction ends too
		}
	}()
	for buf := make([]byte, 64<<10); ; {
		n, err := from.Read(buf)
		if err != nil {
			return
		}
		underWay <- piece{bytes.Clone(buf[:n]), time.Now().Add(delay)}
	}
}

// sleepUntil is more exact than Go's timers, which round up to a millisecond.
func sleepUntil(t time.Time) {
	for left := time.Until(t); left > 0; left = time.Until(t) {
		unix.Select(0, nil, nil, nil, new(unix.NsecToTimeval(int64(left))))
	}
}
