package clusteradmin

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAMoveWaitsLongerForASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		admin := &tool{ctx: t.Context(), dial: func(context.Context, string) (net.Conn, error) {
			silent, _ := net.Pipe()
			return silent, nil
		}}

		began := time.Now()
		_, err := admin.look("127.0.0.1:7000")
		if took := time.Since(began); err == nil || took > 5*time.Second {
			t.Errorf("look returns %v after %v", err, took)
		}

		began = time.Now()
		_, err = admin.lookBeforeMove("127.0.0.1:7000")
		if took := time.Since(began); err == nil || took < busyTime || took > 2*busyTime {
			t.Errorf("lookBeforeMove returns %v after %v", err, took)
		}
	})
}
