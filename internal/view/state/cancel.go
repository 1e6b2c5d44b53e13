// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// CancelRequest is what the API server has recorded about the write that set spec.cancel. It has no user.
type CancelRequest struct {
	// Client is the field manager. It is empty if metadata.managedFields is lost.
	Client string
	// Time is when that client last changed the Delegation. It is zero if Client is empty.
	Time time.Time
	// Exact is true if that change was the cancellation, which may otherwise be older.
	Exact bool
}

// ReadCancelRequest returns the record of a Delegation's cancellation.
func ReadCancelRequest(d *v1alpha1.Delegation) CancelRequest {
	for _, entry := range d.ManagedFields {
		if entry.FieldsV1 == nil || entry.Time == nil {
			continue
		}
		if !gjson.GetBytes(entry.FieldsV1.GetRawBytes(), "f:spec.f:cancel").Exists() {
			continue
		}

		// After a cancellation, the plugin and the web UI write nothing but a resolution.
		applied := d.Status.Delivery.Resolution
		resolvedEarlier := applied != nil && applied.Time.Before(entry.Time) && UnappliedResolution(d) == nil
		exact := entry.Manager == v1alpha1.FieldManager && (d.Spec.Resolution == nil || resolvedEarlier)

		return CancelRequest{Client: entry.Manager, Time: entry.Time.Time, Exact: exact}
	}

	return CancelRequest{}
}

// CancelStep returns the alternative to both [OverruleStep] and a retry. It is the zero value unless d needs
// verification.
func CancelStep(p Prompt, d *v1alpha1.Delegation) Step {
	if !NeedsVerification(d) {
		return Step{}
	}
	return Step{"If the work is no longer needed, cancel the job, which then can't be retried", p.Command("cancel", d)}
}
