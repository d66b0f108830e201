package main

import (
	"io"
	"net"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/skeindb/skein/test/bench/rig"
)

// dataSets are the rows of the memory benchmark.
var dataSets = []struct {
	name   string
	perKey int // elements
	// In command, I is the number of the element, K that of its key, and V8 is a value of 8 bytes.
	command string
}{
	{"8-byte string", 1, "SET key:I V8"},
	{"64-byte string", 1, "SET key:I V64"},
	{"1000-byte string", 1, "SET key:I V1000"},
	{"8-byte string, expires", 1, "SET key:I V8 EX 100000"},
	{"64-byte string, expires", 1, "SET key:I V64 EX 100000"},
	{"1000-byte string, expires", 1, "SET key:I V1000 EX 100000"},
	{"Hash, 10 fields with unique names", 10, "HSET key:K field:I V8"},
	{"Hash, 100,000 fields", 100000, "HSET key:K field:I V8"},
	{"Hash, BullMQ job", 1, `HSET bull:tasks:I name send_mail data V120 opts {"attempts":0} timestamp 1790000000000 delay 0 priority 0`},
	{"Hash, customer record", 1, "HSET customer:I first_name V8 last_name V8 email V24 join_date 1790000000 age 42 street V16 city V8 postal_code 10115 country DE"},
	{"Set, 100 integers", 100, "SADD key:K I"},
	{"Set, 10 members", 10, "SADD key:K member:I"},
	{"Set, 100,000 members", 100000, "SADD key:K member:I"},
	{"Sorted set, 10 members", 10, "ZADD key:K I member:I"},
	{"Sorted set, 100,000 members", 100000, "ZADD key:K I member:I"},
	{"List, 10 elements", 10, "RPUSH key:K V64"},
	{"List, 100,000 elements", 100000, "RPUSH key:K V64"},
	{"Stream, 10,000 entries", 10000, "XADD key:K * field V8"},
}

// memory measures by how much used_memory and the resident memory of a new server grow.
func memory(r *rig.Rig) {
	count := r.Flags.Int("count", 1_000_000, "keys, or elements in all of a row's collections")
	rows := r.Flags.String("rows", "^(64|Hash|Set, 100 |Sorted|List, 100,|Stream)", "a regular expression for the rows; . selects all")
	r.Parse("--count=20000")
	wanted := rig.Must(regexp.Compile(*rows))
	rig.Caption("Growth of a new server's resident memory with %v keys, or elements of collections, after `MEMORY PURGE`.", *count)
	r.Comparison("Bytes each", "Skein's `used_memory`")
	for _, d := range dataSets {
		if !wanted.MatchString(d.name) {
			continue
		}
		used, resident := make([]float64, len(r.Programs())), make([]float64, len(r.Programs()))
		rig.Together(r.Programs(), func(k int, p rig.Program) {
			s := r.Start(p)
			s.Do("MEMORY", "PURGE") // what was freed goes back to the system
			u, rss := s.Info("used_memory"), s.ResidentData()
			s.Fill(func(send func(...string)) {
				for i := range *count {
					send(elementCommand(d.command, i, i/d.perKey)...)
				}
			})
			s.Do("MEMORY", "PURGE")
			used[k], resident[k] = (s.Info("used_memory")-u)/float64(*count), (s.ResidentData()-rss)/float64(*count)
			s.Kill()
		})
		rig.Lower(d.name, resident, rig.Numbers(used[0])...)
	}
}

// connections measures by how much the resident memory grows with each connection.
func connections(r *rig.Rig) {
	count := r.Flags.Int("count", 10_000, "connections")
	rest := r.Flags.Duration("rest", 7*time.Second, "how long used connections are idle, so that the peers shrink their buffers")
	r.ServerCores = ""
	r.Parse("--count=1000", "--rest=0s")
	var unused, used []float64
	for _, p := range r.Programs() {
		s := r.Start(p, "--maxclients", itoa(*count+100))
		resident := func(after time.Duration) float64 {
			time.Sleep(after)
			return s.ResidentData()
		}
		s.Do("INFO")
		before := resident(time.Second / 2)
		var conns []net.Conn
		for n := 1; n <= *count; n++ {
			conns = append(conns, rig.Must(net.Dial("tcp", s.Addr())))
			if n%400 == 0 || n == *count { // within the listen backlog
				s.AwaitText("connected_clients:"+itoa(n+1)+"\r", "INFO", "clients")
			}
		}
		unused = append(unused, (resident(time.Second/2)-before)/float64(*count))
		for _, c := range conns {
			rig.Must(io.WriteString(c, "*2\r\n$3\r\nGET\r\n$1\r\nk\r\n"))
			rig.Must(io.ReadFull(c, make([]byte, len("$-1\r\n"))))
		}
		used = append(used, (resident(*rest)-before)/float64(*count))
		s.Kill()
		for _, c := range conns {
			c.Close()
		}
	}
	rig.Caption("The same with %v connections, on all cores. Used ones have been idle for %v.", *count, *rest)
	r.Comparison("Bytes each")
	rig.Lower("Unused connection", unused)
	rig.Lower("Connection after one GET", used)
}

func elementCommand(command string, element, key int) []string {
	words := strings.Fields(command)
	for i, w := range words {
		switch stem := w[:len(w)-1]; {
		case w[0] == 'V':
			words[i] = text(rig.Must(strconv.Atoi(w[1:])))
		case w == "I" || strings.HasSuffix(w, ":I"):
			words[i] = stem + itoa(element)
		case strings.HasSuffix(w, ":K"):
			words[i] = stem + itoa(key)
		}
	}
	return words
}
