// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file determines whether the limit of spec.retry and spec.notAfter leave room for an automatic retry.

// retryTimeAfterBackoff returns when the retry of a task that has just failed is due. The job must have spec.retry.
func (dec jobDecision) retryTimeAfterBackoff() *metav1.Time {
	return stampTimeRoundedUp(dec.Now.Add(dec.spec.Retry.Backoff.Duration))
}

func (dec jobDecision) hasRetriesLeft() bool {
	policy := dec.spec.Retry
	if policy == nil {
		return false
	}

	exhausted := dec.retry.EarlierTasks >= policy.Limit || dec.retry.Number >= record.MaxRetries
	return !exhausted && !record.MayBeDoneByDuplicate(dec.status)
}

func (dec jobDecision) isTooLateToRetry(at time.Time) bool {
	return dec.spec.NotAfter != nil && !at.Before(dec.spec.NotAfter.Time)
}
