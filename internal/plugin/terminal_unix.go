// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package plugin

import (
	"os"

	"golang.org/x/sys/unix"
)

// isInForeground reports whether this process may read from a terminal. A background job that reads is stopped.
func isInForeground(terminal *os.File) bool {
	foreground, err := unix.IoctlGetInt(int(terminal.Fd()), unix.TIOCGPGRP)
	own, ownErr := unix.Getpgid(0)
	return err == nil && ownErr == nil && foreground == own
}
