package skeintest_test

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/skeindb/skein/skeintest"
)

func TestMain(m *testing.M) {
	flag.Parse()
	flag.Set("test.parallel", "20") // however few processors there are
	os.Exit(m.Run())
}

// Twenty tests at once have clusters and servers of their own, and nothing of them is left.
func TestNothingIsLeft(t *testing.T) {
	tests := 20
	if testing.Short() {
		tests = 4
	}
	round := func(tests int) {
		t.Run("all", func(t *testing.T) {
			for i := range tests {
				t.Run(strconv.Itoa(i), func(t *testing.T) {
					t.Parallel()
					c, s := skeintest.Cluster(t, 3, 1), skeintest.Server(t)
					rdb := clusterClient(t, c)
					set(t, rdb, "k", strconv.Itoa(i))
					s.Delay("get", time.Hour, -1)
					conn, err := s.Dial(t.Context(), "", "")
					if err != nil {
						t.Fatal(err)
					}
					fmt.Fprint(conn, "GET k\r\n") // is answered only by the end
					c.Owner("k").Kill()
					if v := c.Value("k"); v != strconv.Itoa(i) {
						t.Errorf("the value is %v, want %d: a cluster of another test?", v, i)
					}
					c.Nodes()[0].Pause()
					c.Partition(c.Nodes()[1])
				})
			}
		})
	}
	round(1) // what is made once and kept
	goroutines, files := runtime.NumGoroutine(), openFiles()
	round(tests)
	for end := time.Now().Add(10 * time.Second); runtime.NumGoroutine() > goroutines || openFiles() > files; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			buf := make([]byte, 1<<20)
			t.Fatalf("%d goroutines, were %d; %d open files, were %d\n%s", runtime.NumGoroutine(), goroutines, openFiles(), files, buf[:runtime.Stack(buf, true)])
		}
	}
}

// openFiles returns the number of open files of this process, 0 where that is unknown.
func openFiles() int {
	files, _ := os.ReadDir("/proc/self/fd")
	return len(files)
}
