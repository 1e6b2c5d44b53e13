// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package compose

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestARefinementKeepsTheOutputSettingsOfItsTarget(t *testing.T) {
	tests := map[string]v1alpha1.Output{
		"results that aren't stored": {Store: v1alpha1.OutputNone},
		"results in a bucket":        {Store: v1alpha1.OutputBucket},
		"results that expire":        {TTLSecondsAfterFinished: new(int32(60))},
	}

	for name, output := range tests {
		t.Run(name, func(t *testing.T) {
			var target, refinement v1alpha1.Delegation
			target.Spec.Output = output

			Refine(&refinement, &target)

			assert.Equal(t, "spec.output", refinement.Spec.Output, output)
		})
	}
}
