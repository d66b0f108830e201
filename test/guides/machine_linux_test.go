package guides

import (
	"bufio"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// A machine is a root shell in network, mount and process namespaces of its own. It has this
// host's programs, but its changes to /etc, /usr and /var stay in memory, and it reaches only
// the machines that it is connected to.
type machine struct {
	*shell
	pid int // of its first process
}

// boot is a machine's first process. When its input ends, the kernel kills all others.
const boot = `set -e
mount --make-rprivate /
mount -t proc proc /proc
mount -t tmpfs tmpfs /run
for dir in etc usr var; do
	mkdir -p /run/changes/$dir /run/overlay/$dir
	mount -t overlay overlay -o lowerdir=/$dir,upperdir=/run/changes/$dir,workdir=/run/overlay/$dir /$dir
done
install testdata/systemctl /usr/local/bin
ip link set lo up
echo ready
cat
exit`

func newMachine(t *testing.T) *machine {
	sh := bareShell(t)
	cmd := exec.Command("bash", "-c", boot)
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS | syscall.CLONE_NEWPID}
	power, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	console, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		power.Close()
		cmd.Wait()
	})
	if line, _ := bufio.NewReader(console).ReadString('\n'); line != "ready\n" {
		t.Fatalf("a machine does not start: %s", line)
	}
	m := &machine{sh, cmd.Process.Pid}
	sh.env = []string{"PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=" + m.home()}
	sh.wrapper = []string{"nsenter", "--target", strconv.Itoa(m.pid), "--net", "--mount", "--pid", "env", "-C", m.home()}
	return m
}

// home is the shell's working directory, which has the same path on all machines.
func (m *machine) home() string { return filepath.Join(m.dir, "work") }

// do runs a script, which must succeed.
func (m *machine) do(script string) {
	runStep(m.t, m.shell, step{page: "test", script: script}, nil)
}

// until repeats a script until it succeeds.
func (m *machine) until(script string) {
	runStep(m.t, m.shell, step{page: "test", script: script, wait: true}, nil)
}

// newNetwork returns a function that adds a machine with this address to one Ethernet.
func newNetwork(t *testing.T) func(ip string) *machine {
	hub := newMachine(t)
	hub.do("ip link add hub up type bridge")
	return func(ip string) *machine {
		m := newMachine(t)
		cable := exec.Command("nsenter", "--target", strconv.Itoa(hub.pid), "--net", "ip", "link", "add", "to"+ip, "up", "master", "hub",
			"type", "veth", "peer", "name", "eth0", "netns", strconv.Itoa(m.pid))
		if out, err := cable.CombinedOutput(); err != nil {
			t.Fatalf("connect %s: %v\n%s", ip, err, out)
		}
		m.do("ip address add " + ip + "/24 dev eth0; ip link set eth0 up")
		return m
	}
}

// dial opens a connection from this machine to an IP address and port.
func (m *machine) dial(addr string) (conn net.Conn, err error) {
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/ns/net", m.pid))
	if err != nil {
		return nil, err
	}
	defer namespace.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked, so no other goroutine gets this thread
		if err = unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err == nil {
			conn, err = net.DialTimeout("tcp", addr, patience)
		}
	}()
	<-done
	return conn, err
}
