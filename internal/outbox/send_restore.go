// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox/text"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file makes a job Unknown if it was unsent in its backup, and the old cluster may have sent it since.

// requireUnsentSinceBackup records the attempt that the old cluster may have made, instead of making it again. It
// follows the lookups and the waits for inputs, so that attempt is the one that this job would make. From then on, it
// is resolved like any other attempt in doubt.
func (dec jobDecision) requireUnsentSinceBackup() Step {
	if !dec.mayRepeatWorkSinceBackup() {
		return nil
	}

	attempt := dec.nextAttempt()
	attempt.Presumed = true
	attempt.Holder = ""
	attempt.DelegationUID = record.BackupUID
	attempt.Started = dec.Now.UTC()
	attempt.Deadline = attempt.Started
	attempt.Contract = record.Contract{} // the agent's promises don't cover it

	journal := record.Journal{
		Attempt:      &attempt,
		Retry:        dec.retry,
		Resolution:   dec.status.Delivery.Resolution,
		Conversation: dec.record.Conversation.With(dec.Body.EarlierSecrets),
	}
	return PresumeAttempt{Journal: journal}
}

// planUnknownAfterRestore returns the update that reports a presumed attempt.
func (dec *decision) planUnknownAfterRestore() Step {
	draft := dec.newDraft()
	dec.applyAttempt(draft)
	draft.Delivery.State = v1alpha1.DeliveryInDoubt
	draft.Delivery.LastError = v1alpha1.DeliveryError{}
	draft.applyReport(dec.explain(text.UnknownAfterRestore))

	return dec.planUpdate(draft, Wait{})
}
