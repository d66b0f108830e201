//go:build !linux

package tails

import (
	"errors"
	"time"
)

func takeCore(int) error { return errors.New("-core needs Linux") }

func nap(d time.Duration) { time.Sleep(d) }
