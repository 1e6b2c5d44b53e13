// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestManagerGraceIncludesACallThatTheAgentMayHoldUp(t *testing.T) {
	tests := map[string]struct {
		attempted bool
		want      time.Duration
	}{
		"a new job has no call":                            {want: 10 * time.Second},
		"a sent job may wait for a poll or a cancellation": {attempted: true, want: 40 * time.Second},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			job := &v1alpha1.Delegation{}
			job.Spec.Attempted = tc.attempted

			assert.Same(t, "the grace", ManagerGrace(job), tc.want)
		})
	}
}
