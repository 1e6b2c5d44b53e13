// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build unix

package cli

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

// hasPendingLine reports whether a read from a terminal would return immediately.
func hasPendingLine(terminal *os.File) bool {
	var readable unix.FdSet
	readable.Set(int(terminal.Fd()))
	n, err := unix.Select(int(terminal.Fd())+1, &readable, nil, nil, &unix.Timeval{})
	return err == nil && n > 0
}

// isAtEOF reports, without reading, whether a pipe is empty and has no writer. An open pipe may have a slow one.
func isAtEOF(pipe *os.File) bool {
	polled := []unix.PollFd{{Fd: int32(pipe.Fd()), Events: unix.POLLIN}}
	_, err := unix.Poll(polled, 0)
	return err == nil && polled[0].Revents == unix.POLLHUP
}
