// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package v1alpha1

import (
	"cmp"
	"time"
)

// These defaults aren't in the schema, because the API server would store them in each RemoteAgent, and a better
// default in a later release wouldn't reach existing objects. The doc comments of the fields repeat the values.
const (
	defaultAttemptTimeout  = 5 * time.Minute
	defaultResponseTimeout = time.Hour

	// A fault turns each open send Unknown unless the agent deduplicates, so few jobs are at risk at a time.
	defaultMaxInFlight              = 4
	defaultMaxInFlightDeduplicating = 16

	defaultUpdateMode      = UpdatesAuto
	defaultPollInterval    = 2 * time.Second
	defaultMaxPollInterval = time.Minute
)

// EffectiveDelivery returns spec.delivery with defaults for the fields that are unset.
func (r *RemoteAgent) EffectiveDelivery() Delivery {
	delivery := r.Spec.Delivery
	delivery.AttemptTimeout.Duration = cmp.Or(delivery.AttemptTimeout.Duration, defaultAttemptTimeout)
	delivery.MaxInFlight = cmp.Or(delivery.MaxInFlight, r.defaultMaxInFlight())
	delivery.ReturnImmediately = cmp.Or(delivery.ReturnImmediately, new(true))
	return delivery
}

// ResponseTimeout returns how long a message that was written completely awaits its response. It returns zero if the
// effective attemptTimeout ends that wait: because the field is set, or because a replay can fetch the response.
func (r *RemoteAgent) ResponseTimeout() time.Duration {
	if r.deduplicates() || r.Spec.Delivery.AttemptTimeout.Duration != 0 {
		return 0
	}
	return defaultResponseTimeout
}

func (r *RemoteAgent) defaultMaxInFlight() int32 {
	if r.deduplicates() {
		return defaultMaxInFlightDeduplicating
	}
	return defaultMaxInFlight
}

func (r *RemoteAgent) deduplicates() bool {
	dedup := r.Status.Deduplication
	return dedup != nil && dedup.Mode == DeduplicationMessageID && dedup.Retention != nil
}

// EffectiveUpdates returns spec.updates with defaults for the fields that are unset.
func (r *RemoteAgent) EffectiveUpdates() Updates {
	updates := r.Spec.Updates
	updates.Mode = cmp.Or(updates.Mode, defaultUpdateMode)
	updates.PollInterval.Duration = cmp.Or(updates.PollInterval.Duration, defaultPollInterval)
	updates.MaxPollInterval.Duration = cmp.Or(updates.MaxPollInterval.Duration, defaultMaxPollInterval)
	return updates
}

// IsShared reports whether Delegations in other namespaces may use the agent.
func (r *RemoteAgent) IsShared() bool {
	from := r.Spec.AllowedNamespaces.From
	return from == NamespacesFromAll || from == NamespacesFromSelector
}

// ReportsAllWork reports whether the spec, or else the card, declares that all work happens in reported calls.
func (r *RemoteAgent) ReportsAllWork() bool {
	if declared := r.Spec.Contract.ReportsAllWork; declared != nil {
		return *declared
	}
	return r.Status.Card != nil && r.Status.Card.ReportsAllWork
}
