// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestJobHasNoPredecessorUnlessItsAttemptNamesOne(t *testing.T) {
	for name, d := range map[string]*v1alpha1.Delegation{
		"before its first attempt": newJob(),
		"after its own attempt":    written(t, fullAttempt()),
	} {
		t.Run(name, func(t *testing.T) {
			if got := Read(d).Predecessor(); got != (Predecessor{}) {
				t.Errorf("the predecessor is %+v, want none", got)
			}
		})
	}
}
