// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build !linux

package child

import "syscall"

// SignalWhenOrphaned does nothing: only Linux has a parent-death signal.
func SignalWhenOrphaned(*syscall.SysProcAttr, syscall.Signal) {}
