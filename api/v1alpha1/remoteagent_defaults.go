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
	defaultAttemptTimeout    = 5 * time.Minute
	defaultMaxInFlight       = 16
	defaultRequestsPerMinute = 12_000

	defaultUpdateMode      = UpdatesAuto
	defaultPollInterval    = 2 * time.Second
	defaultMaxPollInterval = time.Minute
)

// EffectiveDelivery returns spec.delivery with defaults for the fields that are unset.
func (r *RemoteAgent) EffectiveDelivery() Delivery {
	delivery := r.Spec.Delivery
	delivery.AttemptTimeout.Duration = cmp.Or(delivery.AttemptTimeout.Duration, defaultAttemptTimeout)
	delivery.MaxInFlight = cmp.Or(delivery.MaxInFlight, defaultMaxInFlight)
	delivery.RequestsPerMinute = cmp.Or(delivery.RequestsPerMinute, defaultRequestsPerMinute)
	return delivery
}

// EffectiveUpdates returns spec.updates with defaults for the fields that are unset.
func (r *RemoteAgent) EffectiveUpdates() Updates {
	updates := r.Spec.Updates
	updates.Mode = cmp.Or(updates.Mode, defaultUpdateMode)
	updates.PollInterval.Duration = cmp.Or(updates.PollInterval.Duration, defaultPollInterval)
	updates.MaxPollInterval.Duration = cmp.Or(updates.MaxPollInterval.Duration, defaultMaxPollInterval)
	return updates
}
