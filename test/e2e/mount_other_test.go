//go:build !linux

package e2e

import "errors"

func mountSmall(string) error { return errors.New("only on Linux") }

func mountSized(dir, _ string) error { return mountSmall(dir) }
