// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestFromResultsRefusesMoreJobsThanAMessageCanJoin(t *testing.T) {
	batch := &v1alpha1.ResultsReference{Delegations: make([]string, v1alpha1.MaxResultsOf+1)}

	err := checkBatchSize(batch, "books")

	assert.Contains(t, "the error", fmt.Sprint(err), "501 jobs match", "smaller groups")
}
