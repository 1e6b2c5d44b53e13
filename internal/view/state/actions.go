// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// The actions on a job.
const (
	ActionCancel = "cancel"
	ActionDone   = "done"
	ActionRetry  = "retry"
)

// Actions returns the actions that the job's state allows, the recommended one first.
func Actions(d *v1alpha1.Delegation) []string {
	switch {
	case d.Spec.Continues != nil, d.Spec.Cancel, record.Read(d).HasPendingDone():
		return nil
	case !record.IsFinished(d) && CanMarkFailureDone(d):
		return []string{ActionCancel, ActionDone}
	case !record.IsFinished(d):
		return []string{ActionCancel}
	case IsResultMissing(d) && CanMarkFailureDone(d):
		return []string{ActionDone}
	case !record.CanRetry(d), record.IsDeclined(d), HasUsedMessageID(d):
		return nil
	case NeedsVerification(d):
		return []string{ActionDone, ActionRetry, ActionCancel}
	case CanMarkFailureDone(d):
		return []string{ActionRetry, ActionDone}
	default:
		return []string{ActionRetry}
	}
}
