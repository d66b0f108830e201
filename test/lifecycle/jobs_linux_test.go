package lifecycle

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/skeindb/skein/internal/testkit/testport"
	"github.com/skeindb/skein/test/proc"
)

// A jobQueue is a program that uses a real queue library. It prints "adding N" before it adds a job, then
// "added N" or "failed N", and "ran N" whenever a worker begins the job.
//
// Invariant: a job that was added runs. It runs once, and adding it does not fail, unless it was under way during
// a crash: the libraries then repeat requests and jobs whose outcome they do not know.
type jobQueue struct {
	name  string
	t     *testing.T
	input io.Closer
	kill  func() error

	counting, crashing atomic.Bool

	mu      sync.Mutex
	jobs    map[int]*job // those that began while counting was set
	lastRun time.Time
	longest time.Duration // without a run, since the last call of longestPause
}

type job struct {
	added, metCrash bool
	runs            int
}

// startQueues starts BullMQ in database 1 and asynq in database 2.
func startQueues(t *testing.T, addr string) []*jobQueue {
	asynq := filepath.Join(t.TempDir(), "asynqsteady")
	if out, err := proc.Run(t, proc.ToolPatience, "", "go", "build", "-C", "../apps", "-o", asynq, "./asynqsteady"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	url := "redis://jobs:secret@" + addr
	return []*jobQueue{startQueue(t, "BullMQ", proc.Tool(t, "node"), "../apps/node/bullmq-steady.js", url+"/1"), startQueue(t, "asynq", asynq, url+"/2")}
}

func startQueue(t *testing.T, name string, argv ...string) *jobQueue {
	cmd := exec.Command(argv[0], argv[1:]...)
	input, errIn := cmd.StdinPipe()
	output, errOut := cmd.StdoutPipe()
	if err := cmp.Or(errIn, errOut); err != nil {
		t.Fatal(err)
	}
	q := &jobQueue{name: name, t: t, input: input, jobs: map[int]*job{}, lastRun: time.Now()}
	var reading sync.WaitGroup
	t.Cleanup(reading.Wait)
	runUntilEnd(t, cmd)
	q.kill = cmd.Process.Kill
	reading.Go(func() {
		for lines := bufio.NewScanner(output); lines.Scan(); {
			q.note(lines.Text())
		}
	})
	return q
}

func runUntilEnd(t *testing.T, cmd *exec.Cmd) {
	cmd.Stderr = t.Output()
	if err := proc.Start(cmd); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
}

func (q *jobQueue) note(line string) {
	var what string
	var number int
	fmt.Sscan(line, &what, &number)
	q.mu.Lock()
	defer q.mu.Unlock()
	if what == "adding" && q.counting.Load() {
		q.jobs[number] = &job{}
	} else if what == "ran" {
		q.longest, q.lastRun = max(q.longest, time.Since(q.lastRun)), time.Now()
	}
	j := q.jobs[number]
	if j == nil {
		return
	}
	j.metCrash = j.metCrash || j.runs == 0 && q.crashing.Load()
	switch what {
	case "added":
		j.added = true
	case "ran":
		j.runs++
	}
	if !j.metCrash && (what == "failed" || what == "ran" && j.runs > 1) {
		q.t.Errorf("%s, without a crash: %s (%d runs)", q.name, line, j.runs)
	}
}

// longestPause waits for another job to run, and returns the longest time without one since its last call.
func (q *jobQueue) longestPause() (pause time.Duration) {
	asked := time.Now()
	proc.Wait(q.t, patience, q.name+" to run a job", func() string {
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.lastRun.Before(asked) {
			return "none has run"
		}
		pause, q.longest = q.longest, 0
		return ""
	})
	return pause
}

// After a crash, the libraries need up to two minutes to give a job to another worker.
const redeliveryTime = 4 * time.Minute

// drain stops the producer, and waits until all jobs have run.
func (q *jobQueue) drain() {
	q.input.Close()
	proc.Wait(q.t, redeliveryTime, "all jobs of "+q.name+" to run", func() string {
		q.mu.Lock()
		defer q.mu.Unlock()
		repeated := 0
		for number, j := range q.jobs {
			if j.added && j.runs == 0 {
				return fmt.Sprint("job ", number, " has not")
			}
			repeated += max(j.runs-1, 0)
		}
		q.t.Logf("%s: %d jobs, of which %d ran again after a crash", q.name, len(q.jobs), repeated)
		return ""
	})
}

// startHAProxy balances the proxy ports, and returns its address. It checks the ordinary port, because the
// nodes begin with a release that lacks INFO proxy-health.
func startHAProxy(d *deployment) string {
	addr := fmt.Sprint("127.0.0.1:", testport.Free(d.t))
	conf := fmt.Sprintf(`listen skein
	mode tcp
	bind %s
	balance roundrobin
	option redispatch 1
	timeout connect 2s
	timeout client 24d
	timeout server 24d
	option tcp-check
	tcp-check send "AUTH app secret\r\nCLUSTER INFO\r\n"
	tcp-check expect string cluster_state:ok
	default-server ssl check-ssl ca-file %s check inter 1s fall 4 rise 2 on-marked-down shutdown-sessions
`, addr, d.program.TLS.CertFile)
	for _, n := range d.nodes {
		conf += fmt.Sprintf("\tserver node%d %s port %[1]d\n", n.Port, n.ProxyAddr())
	}
	path := filepath.Join(d.t.TempDir(), "haproxy.cfg")
	if err := os.WriteFile(path, []byte(conf), 0o600); err != nil {
		d.t.Fatal(err)
	}
	runUntilEnd(d.t, exec.Command(proc.Tool(d.t, "haproxy"), "-db", "-f", path))
	return addr
}
