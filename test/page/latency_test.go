package page

import (
	"fmt"
	"io"
	"net"
	"testing"
	"time"
)

// A client sleeps under the global lock again and again, while the test load runs.
func TestLatencyShowsWhatClientsWaitFor(t *testing.T) {
	b, port := open(t, "--", "--enable-debug-command", "yes", "--cluster-safe-writes", "no") // so that nobody waits for replicas
	b.see("#verdict.ok", "^Healthy")
	b.press("header button", "Start test load")
	conn, err := net.Dial("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	defer func() {
		conn.Close()
		<-done
	}()
	go func() {
		defer close(done)
		for ok := make([]byte, len("+OK\r\n")); ; time.Sleep(50 * time.Millisecond) {
			io.WriteString(conn, "DEBUG SLEEP 0.3\r\n")
			if _, err := io.ReadFull(conn, ok); err != nil {
				return
			}
		}
	}()

	b.see("#verdict.warning", "But it is slow")
	const causes = `[aria-label="Mean latency by cause"]`
	b.see(causes, `^Running \d.*Locks [1-9]`)
	b.wait("no line for a cause without waits", `!document.querySelector('`+causes+`').textContent.includes("Replicas")`)
	b.wait("the charts in view", `(document.querySelector("#charts").scrollIntoView({block: "end"}), true)`)
	b.screenshot("latency")
	b.fitsPhone()
}
