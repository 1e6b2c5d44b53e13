// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package compose

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// Two replies to one question exclude each other by their name, even if they come from different releases.
func TestStoredReplyNames(t *testing.T) {
	long := strings.Repeat("a", 221)

	assert.Stored(t, "the first name", replyName("pay", 3, 1), "pay-reply-3")
	assert.Stored(t, "the second name", replyName("pay", 3, 2), "pay-reply-3-2")
	assert.Stored(t, "the longest whole name", replyName(long[:220], 3, 1), long[:220]+"-reply-3")
	assert.Stored(t, "a shortened name", replyName(long, 3, 1), long[:200]+"-5ab16c213b8b-reply-3")
}

// A form that is submitted twice finds its refinement by name, even if another release has created it.
func TestStoredRefinementNames(t *testing.T) {
	long := strings.Repeat("a", 221)
	refinement := func(name string) *v1alpha1.Delegation {
		d := &v1alpha1.Delegation{}
		d.Name = name
		d.Spec.Refines = []v1alpha1.DelegationReference{{Name: "pay"}}
		return d
	}
	job := refinement("pay-refine-7")
	job.Spec.Refines = nil

	assert.Stored(t, "the first name", refinementName(refinement("pay"), 1), "pay-refine-1")
	assert.Stored(t, "the name after a refinement", refinementName(refinement("pay-refine-2"), 1), "pay-refine-3")
	assert.Stored(t, "the name after one that has grown", refinementName(refinement("pay-refine-1-refine-1"), 2), "pay-refine-3")
	assert.Stored(t, "the name after a job that refines nothing", refinementName(job, 1), "pay-refine-7-refine-1")
	assert.Stored(t, "a shortened name", refinementName(refinement(long), 1), long[:200]+"-5ab16c213b8b-refine-1")
}
