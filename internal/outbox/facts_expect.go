// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import "github.com/delegation-dev/delegation-operator/api/v1alpha1"

// This file determines what a job expects of its task.

func (dec jobDecision) expectedTools() []v1alpha1.ExpectedTool {
	if dec.spec.Expect == nil {
		return nil
	}
	return dec.spec.Expect.Tools
}

func (dec jobDecision) expectsTools() bool {
	return len(dec.expectedTools()) > 0
}

// timesExpected returns how many entries of spec.expect.tools name a tool.
func (dec jobDecision) timesExpected(name string) int32 {
	var times int32
	for _, tool := range dec.expectedTools() {
		if tool.Name == name {
			times++
		}
	}
	return times
}
