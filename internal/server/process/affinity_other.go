//go:build !linux

package process

import "errors"

func setAffinity([]int) error {
	return errors.New("server: this system cannot bind a process to processors")
}
