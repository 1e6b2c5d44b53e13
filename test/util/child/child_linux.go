// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package child

import "syscall"

// SignalWhenOrphaned makes the kernel signal the child when this process ends, even if it panics or is killed.
func SignalWhenOrphaned(child *syscall.SysProcAttr, signal syscall.Signal) { child.Pdeathsig = signal }
