// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// DescribeUnsentInput labels the inputs of a message that the operator has never tried to send. It returns "" if the
// agent has the message, or may have it.
func DescribeUnsentInput(d *v1alpha1.Delegation) string {
	journal := record.Read(d)
	isUnattempted := journal.Delivery == record.Fresh && journal.Attempt == nil && d.Status.Delivery.State == ""
	if !isUnattempted || HasUncomparedTask(d) {
		return ""
	}

	switch d.Status.Phase {
	case "", v1alpha1.PhasePending:
		return "Not sent yet"
	case v1alpha1.PhaseCanceled, v1alpha1.PhaseUndelivered:
		return "Not sent"
	default:
		return ""
	}
}
