// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package compose

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestRevisionKeepsTheTTLAndTheDeadlineUnlessItHasItsOwn(t *testing.T) {
	target := &v1alpha1.Delegation{}
	target.Spec.TTLSecondsAfterFinished = new(int32(3600))
	target.Spec.ActiveDeadlineSeconds = new(int64(900))
	revision := &v1alpha1.Delegation{}
	revision.Spec.ActiveDeadlineSeconds = new(int64(60))

	Refine(revision, target)

	assert.Equal(t, "the TTL", *revision.Spec.TTLSecondsAfterFinished, 3600)
	assert.Equal(t, "the deadline", *revision.Spec.ActiveDeadlineSeconds, 60)
}
