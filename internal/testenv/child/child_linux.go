// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package child

import (
	"syscall"

	"github.com/delegation-dev/delegation-operator/internal/testenv/child"
)

// SignalWhenOrphaned makes the kernel signal the child when this process ends, even if it panics or is killed.
func SignalWhenOrphaned(child *syscall.SysProcAttr, signal syscall.Signal) { child.Pdeathsig = signal }
