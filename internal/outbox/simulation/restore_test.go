// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file has the jobs that were unsent in their backup, and that the old cluster may have sent since.

const veleroLabel = "velero.io/restore-name"

func (r *fakeReplica) presumeAttempt(scope *reconcileScope, step outbox.PresumeAttempt, steps int) {
	desired := scope.delegation.DeepCopy()
	r.sim.abortOnError(caller.ApplyEarlierAttempt(desired, step.Journal))

	r.request(scope, r.newWrite(scope, verbPresume, step, desired), func(*v1alpha1.Delegation) {
		r.sim.extend()
		r.memory(scope.id).Calls = nil
		r.reload(scope.id, steps+1)
	})
}

// checkUnsentSinceBackup runs when an attempt is written to the journal. A job with the mark of a restore may continue where its backup
// ends only if the agent has made a promise, or if the start time in the backup was still ahead at the restore.
func (s *sim) checkUnsentSinceBackup(attempt *sendAttempt, d *v1alpha1.Delegation) {
	backedUp := s.facts[attempt.id].backedUp
	isRestored := d.Labels[veleroLabel] != "" && backedUp != nil && backedUp.UID != d.UID
	if !isRestored || isReply(d) || startsAfter(backedUp, d.CreationTimestamp.Time) {
		return
	}

	saved := record.Read(backedUp)
	current := record.Read(d)
	continuesBackup := current.Retry.Number == saved.Retry.Number && current.LatestAttempt() == saved.LatestAttempt()
	wasNeverSent := saved.IsUnsent() && current.IsUnsent()
	hasPromise := !attempt.Contract.DeduplicatedUntil.IsZero() || !attempt.Contract.ListedUntil.IsZero()

	if wasNeverSent && continuesBackup && !hasPromise {
		s.violate(promiseOneTask, "attempt %d of %s begins, and the old cluster may have made it after the backup", attempt.Number, d.Name)
	}
}
