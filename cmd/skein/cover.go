//go:build cover

package main

import (
	"os"
	"os/signal"
	"syscall"
)

// Go writes coverage counters when a program exits, so a killed server would leave none. Under
// "make cover" the tests send SIGVTALRM instead, which ends the process without a shutdown.
func init() {
	killed := make(chan os.Signal, 1)
	signal.Notify(killed, syscall.SIGVTALRM)
	go func() {
		<-killed
		os.Exit(128 + int(syscall.SIGKILL))
	}()
}
