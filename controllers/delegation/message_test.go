// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package delegation

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/message"
)

func TestProblemWithAnInputBeginsWithTheCauseAndEndsWithThePart(t *testing.T) {
	err := &message.PartError{
		Field: "spec.message.parts[1]",
		Err:   newInputError(v1alpha1.ReasonObjectNotFound, "not found", `ConfigMap "ledger" not found`),
	}

	report := explainBuildError(err)

	const want = `ConfigMap "ledger" not found (spec.message.parts[1])`
	if report == nil || report.Message != want {
		t.Errorf("got the report %+v, want the message %q", report, want)
	}
}
