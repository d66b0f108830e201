package main

import (
	"bufio"
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"math"
	mathrand "math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

const (
	diskValueBytes = 1000
	diskHotKeys    = 1000
)

// kvrocksScript starts the program $0 with the port and the folder that the rig has meant for Skein.
const kvrocksScript = `while [ "$1" != --port ]; do shift; done
exec "$0" --port "$2" --bind 127.0.0.1 --dir "$6" --workers 16 --rocksdb.block_cache_size 96 --rocksdb.compression no \
	--rocksdb.write_options.disable_wal yes --rocksdb.write_buffer_size 16 --rocksdb.max_write_buffer_number 3`

// onDisk measures a node that holds ten times its memory with maxdisk, beside Kvrocks.
func onDisk(r *rig.Rig) {
	limitMB := r.Flags.Int("limit", 320, "megabytes of the control group")
	length := r.Flags.Duration("time", 3*time.Second, "the length of each load")
	kvrocks := r.Flags.String("kvrocks", filepath.Join(os.Getenv("PEERS"), "kvrocks"), "the program of Kvrocks")
	r.ServerCores, r.ClientCores = "", ""
	r.Parse("--limit=128", "--time=300ms")
	runtime.GOMAXPROCS(1)

	keys := *limitMB * 10_500
	measure := func(p rig.Program, kind diskKind) *diskRun {
		if kind != allInMemory {
			group := memoryGroup(int64(*limitMB) << 20)
			defer os.Remove(group)
			p = p.Under("sh", "-c", `echo $$ >"$0"/cgroup.procs && exec "$@"`, group)
		}
		d := &diskRun{s: r.Start(p), keys: keys, length: *length}
		defer func() { d.s.Remove() }()
		d.loads(func() {
			if kind != otherServer {
				d.saveAndRestart(r, p)
			}
		})
		if kind == withMaxDisk {
			d.weigh()
		}
		return d
	}
	withDisk := r.Skein.With("--maxdisk", fmt.Sprint(*limitMB*20, "mb"))
	skein := measure(withDisk, withMaxDisk)
	peer := measure(r.Skein.Under("sh", "-c", kvrocksScript, *kvrocks), otherServer)
	slow := measure(withDisk.With("--debug-disk-delay", "100"), withMaxDisk)
	memory := measure(r.Skein, allInMemory)

	rig.Caption("%v strings of %v random bytes in a control group of %v MB. Client and server share the cores, and each load runs once, for %v.", keys, diskValueBytes, *limitMB, *length)
	rig.Header("", "Skein", "Kvrocks", "Ratio", "Skein, 100 µs more for each read", "Skein, all in memory")
	for i, row := range skein.rows {
		results, others := []float64{row.result, peer.rows[i].result}, rig.Numbers(slow.rows[i].result, memory.rows[i].result)
		if row.latency {
			rig.Lower(row.name+", p99 ms", results, others...)
		} else {
			rig.Higher(row.name+", thousands a second ↑", results, others...)
		}
	}
	rig.Header("Seconds", "Skein", "Skein, 100 µs more for each read", "Skein, all in memory")
	rig.Figures("`BGSAVE`", skein.saveSec, slow.saveSec, memory.saveSec)
	rig.Figures("Restart", skein.restartSec, slow.restartSec, memory.restartSec)
	rig.Caption("A key of 16 bytes whose value is on the disk takes %.0f bytes of memory.", skein.coldKeyBytes)
}

// diskKind says where a server keeps its values.
type diskKind uint8

const (
	withMaxDisk diskKind = iota
	allInMemory
	otherServer
)

// memoryGroup makes a control group below that of this process, and returns its folder.
func memoryGroup(limit int64) (dir string) {
	top, file := "", "memory.max"
	for line := range strings.Lines(string(rig.Must(os.ReadFile("/proc/self/cgroup")))) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if f[1] == "memory" {
			top, file = "/sys/fs/cgroup/memory"+f[2], "memory.limit_in_bytes"
			break
		}
		if f[1] == "" {
			top = "/sys/fs/cgroup" + f[2]
		}
	}

	dir = rig.Must(os.MkdirTemp(top, "skein-bench-"))
	if err := os.WriteFile(filepath.Join(dir, file), []byte(strconv.FormatInt(limit, 10)), 0o644); err != nil {
		rig.Check(errors.Join(err, os.Remove(dir)))
	}
	return dir
}

// diskRun is the loads on one server.
type diskRun struct {
	s      *rig.Server
	keys   int
	length time.Duration

	rows                              []diskRow
	saveSec, restartSec, coldKeyBytes float64
}

// diskRow is the rate of a load or, if that is given, its latency.
type diskRow struct {
	name    string
	result  float64
	latency bool
}

// diskLoad is some clients that each send pipelines of one depth.
type diskLoad struct {
	name           string
	clients, depth int
	next           func() (key int, write bool) // a negative key ends the client
	perSecond      float64                      // of all clients; 0 for as fast as they can
}

func (d *diskRun) loads(files func()) {
	hot := func() (int, bool) { return mathrand.IntN(diskHotKeys) * (d.keys / diskHotKeys), false }
	cold := func() (int, bool) { return mathrand.IntN(d.keys), false }
	coldSet := func() (int, bool) { return mathrand.IntN(d.keys), true }
	zipf := func() (int, bool) {
		const rest = 1 - 0.99
		rank := math.Pow((math.Pow(float64(d.keys), rest)-1)*mathrand.Float64()+1, 1/rest)
		return int(rank) * 1_000_003 % d.keys, mathrand.IntN(20) == 0
	}

	made := 0
	d.run(time.Hour, diskLoad{name: "New keys, pipelined", clients: 1, depth: 500, next: func() (int, bool) {
		if made == d.keys {
			return -1, false
		}
		made++
		return made - 1, true
	}})
	d.run(d.length/2, diskLoad{clients: 8, depth: 32, next: hot})
	d.run(d.length, diskLoad{name: "Hot `GET`, 50 clients", clients: 50, depth: 1, next: hot})
	d.run(d.length, diskLoad{name: "Hot `GET`, 8 pipelines of 32", clients: 8, depth: 32, next: hot})
	d.run(d.length, diskLoad{name: "Cold `GET`, one client", clients: 1, depth: 1, next: cold})
	most := d.run(d.length, diskLoad{name: "Cold `GET`, 50 clients", clients: 50, depth: 1, next: cold})
	d.run(d.length, diskLoad{name: "Cold `GET`, 8 pipelines of 32", clients: 8, depth: 32, next: cold})
	d.run(d.length, diskLoad{name: "Hot `GET` beside a third of the cold rate", clients: 1, depth: 1, next: hot, perSecond: 1000},
		diskLoad{clients: 10, depth: 1, next: cold, perSecond: most / 3})
	d.run(d.length, diskLoad{clients: 8, depth: 32, next: zipf})
	d.run(d.length, diskLoad{name: "Zipf 0.99 with 5 % `SET`, 50 clients", clients: 50, depth: 1, next: zipf})
	files()
	d.run(d.length, diskLoad{name: "Cold `SET`, 50 clients", clients: 50, depth: 1, next: coldSet})
	d.run(d.length, diskLoad{name: "Cold `SET`, 8 pipelines of 32", clients: 8, depth: 32, next: coldSet})
}

// run runs loads side by side, records the result of the first if that has a name, and returns its rate.
func (d *diskRun) run(length time.Duration, loads ...diskLoad) (perSecond float64) {
	var clients []*diskClient
	for _, load := range loads {
		for range load.clients {
			clients = append(clients, &diskClient{load: load, conn: rig.Must(net.Dial("tcp", d.s.Addr()))})
		}
	}
	began := time.Now()
	rig.Together(clients, func(_ int, c *diskClient) { c.run(began, length) })
	seconds := time.Since(began).Seconds()

	var millis []float64
	for _, c := range clients[:loads[0].clients] {
		millis = append(millis, c.millis...)
	}
	slices.Sort(millis)
	n := len(millis)
	requests := float64(n * loads[0].depth)
	switch first := loads[0]; {
	case first.name == "":
	case first.perSecond > 0:
		d.rows = append(d.rows, diskRow{first.name, millis[n*99/100], true})
	default:
		d.rows = append(d.rows, diskRow{first.name, requests / seconds / 1000, false})
	}
	return requests / seconds
}

type diskClient struct {
	load   diskLoad
	conn   net.Conn
	millis []float64 // of each pipeline
}

// run checks that each value begins with its key.
func (c *diskClient) run(began time.Time, length time.Duration) {
	defer c.conn.Close()
	noise := make([]byte, 64<<10)
	rand.Read(noise)
	in := bufio.NewReaderSize(c.conn, 64<<10)
	var out []byte
	var reads []int // where the key of each command is in out, or -1 for a write

	for more := true; more && time.Since(began) < length; {
		if c.load.perSecond > 0 {
			due := float64(len(c.millis)*c.load.clients*c.load.depth) / c.load.perSecond
			time.Sleep(time.Duration(due*float64(time.Second)) - time.Since(began))
		}
		for out, reads = out[:0], reads[:0]; len(reads) < c.load.depth; {
			key, write := c.load.next()
			if key < 0 {
				more = false
				break
			}
			if !write {
				out = append(out, "*2\r\n$3\r\nGET\r\n$16\r\n"...)
				reads, out = append(reads, len(out)), append(appendDiskKey(out, key), "\r\n"...)
				continue
			}
			out = append(appendDiskKey(append(out, "*3\r\n$3\r\nSET\r\n$16\r\n"...), key), "\r\n$1000\r\n"...)
			out = append(appendDiskKey(out, key), noise[mathrand.IntN(len(noise)-diskValueBytes):][:diskValueBytes-16]...)
			reads, out = append(reads, -1), append(out, "\r\n"...)
		}

		sent := time.Now()
		rig.Must(c.conn.Write(out))
		for _, at := range reads {
			line := rig.Must(in.ReadSlice('\n'))
			if line[0] == '-' || (at >= 0 && (string(line) != "$1000\r\n" || !bytes.Equal(rig.Must(in.Peek(16)), out[at:at+16]))) {
				rig.Check(fmt.Errorf("%s: a wrong reply that begins with %q", c.load.name, line))
			}
			if at >= 0 {
				rig.Must(in.Discard(diskValueBytes + 2))
			}
		}
		c.millis = append(c.millis, time.Since(sent).Seconds()*1000)
	}
}

// appendDiskKey appends a key of 16 bytes.
func appendDiskKey(dst []byte, n int) []byte {
	return strconv.AppendInt(append(dst, "key:"...), 100_000_000_000+int64(n), 10)
}

func (d *diskRun) saveAndRestart(r *rig.Rig, p rig.Program) {
	dir := d.s.Do("CONFIG", "GET", "dir").Elems[1].Text()
	defer os.RemoveAll(dir)
	began := time.Now()
	d.s.Do("BGSAVE")
	d.s.AwaitText("rdb_bgsave_in_progress:0", "INFO", "persistence")
	d.saveSec = time.Since(began).Seconds()

	d.s.Shutdown()
	began = time.Now()
	d.s = r.Start(p, "--dir", dir)
	d.restartSec = time.Since(began).Seconds()
	if keys := d.s.Do("DBSIZE").Int; keys != int64(d.keys) {
		rig.Check(fmt.Errorf("%d of %d keys are left after the restart", keys, d.keys))
	}
	rig.Check(os.Remove(filepath.Join(dir, "dump.rdb")))
}

// weigh moves all values to the disk, and measures the keys.
func (d *diskRun) weigh() {
	s := d.s
	s.Do("CONFIG", "SET", "maxmemory", fmt.Sprint(40*d.keys))
	rig.Await("all values are on the disk", func() bool { return s.Info("disk_values") == float64(d.keys) })
	d.coldKeyBytes = (s.Info("used_memory") - s.Info("used_memory_startup")) / float64(d.keys)
}
