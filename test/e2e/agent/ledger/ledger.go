// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package ledger defines the data that the agent of the end-to-end tests serves at /ledger.
package ledger

import "time"

// Ledger is what the agent has received and done since its start.
type Ledger struct {
	// Arrivals has the times at which messages arrived, by the text of their first part. Each arrival made a task.
	Arrivals map[string][]time.Time
	// Notifications are the notifier's requests, the oldest first.
	Notifications []Notification
	// FloodRequests counts the unfinished requests that the agent has begun, by target.
	FloodRequests map[string]int
}

// Notification names the trigger and the Delegation of a request of the notifier.
type Notification struct{ Trigger, Name string }
