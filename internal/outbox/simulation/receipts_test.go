// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file has the jobs that are deleted and created again with the same messageId, and what the cluster has to remember of them.

// maxRecreations is how many Delegations in a row may have the same messageId.
const maxRecreations = 4

// reapply creates a job that users delete and apply again.
func (s *sim) reapply() {
	id := s.submit("a", func(d *v1alpha1.Delegation) {
		d.Spec.MessageID = "m-a"
		d.Spec.ContextID = pick(s, "", "c-a")
	})
	s.planReplacement(id)
}

// planReplacement deletes a job at some time. Its successor is created once it is gone, or under another name while it is being deleted.
func (s *sim) planReplacement(id int) {
	name := s.server.nameOf(id)
	if s.chance(s.plan.renamePercent) {
		name += "x"
	}

	s.duringFaults(time.Second, func() {
		s.delete(id)
		s.after(s.between(10*time.Millisecond, time.Minute), func() { s.createSuccessor(id, name) })
	})
}

// createSuccessor applies the manifest of a deleted job again, perhaps with another text or input under the same messageId.
func (s *sim) createSuccessor(predecessorID int, name string) {
	if existing := s.server.byName(name); existing != nil {
		if existing.DeletionTimestamp != nil {
			s.after(20*time.Second, func() { s.createSuccessor(predecessorID, name) })
		}
		return
	}

	id := s.submit(name, func(d *v1alpha1.Delegation) {
		original := s.facts[0].manifest.DeepCopy()
		d.Spec.MessageID = original.MessageID
		d.Spec.ContextID = original.ContextID
		d.Spec.Message = original.Message
		d.Spec.Message.Parts[0].Text = new(pick(s, "a", "a", "a", "other"))
	})

	facts := s.facts[id]
	facts.inputVersion = pick(s, 1, 1, 1, 2)
	facts.restored = true
	if name != s.server.nameOf(predecessorID) {
		facts.sharesMessageID = true
		s.facts[predecessorID].sharesMessageID = true
	}

	if len(s.facts) < maxRecreations && s.chance(40) {
		s.planReplacement(id)
	}
}

// restoreReceipts drops what the cluster has learned about deleted jobs since a backup.
func (s *sim) restoreReceipts(backup clusterBackup) {
	s.server.receipts = slices.DeleteFunc(s.server.receipts, func(receipt receiptVersion) bool { return receipt.revision > backup.revision })
}

// receiptVersion is one version of a DelegationReceipt, with the facts about the job that has left it.
type receiptVersion struct {
	revision int
	object   *v1alpha1.DelegationReceipt
	job      groundTruth
}

// receiptFor returns the latest version of the receipt that the decision needs for a job, or the zero value if there is none.
func (srv *fakeServer) receiptFor(d *v1alpha1.Delegation) receiptVersion {
	if !outbox.NeedsReceipt(d) {
		return receiptVersion{}
	}

	name := record.ReceiptName(d)
	for _, receipt := range slices.Backward(srv.receipts) {
		if receipt.object.Name == name {
			return receipt
		}
	}
	return receiptVersion{}
}

// leaveReceipt stores the receipt of a deleted job, and then continues with its finalizer. If the write fails, the reconcile ends.
func (r *fakeReplica) leaveReceipt(scope *reconcileScope, receipt *v1alpha1.DelegationReceipt, then func()) {
	s := r.sim
	receipt.Spec.MessageDigest = s.body(scope.id, record.Envelope{}).Content.Message

	failed := s.faulty(s.plan.apiErrorPercent)
	stored := !failed || s.chance(50)
	if stored {
		s.server.revision++
		s.server.receipts = append(s.server.receipts, receiptVersion{revision: s.server.revision, object: receipt, job: *s.facts[scope.id]})
		s.trace(r.name, scope.delegation.Name, "leaves the receipt %+v", receipt.Spec)
	}

	r.mayCrash()
	r.after(s.apiLatency(), func() {
		if failed {
			r.handleWriteError(scope, &writeRequest{verb: verbRemoveFinalizer, id: scope.id}, errLost)
			return
		}
		then()
	})
}

// inherit runs when a job resumes from a receipt. From then on, the promises about its own attempts also cover those of the deleted job.
func (s *sim) inherit(id int, predecessor *groundTruth) {
	facts := s.facts[id]
	facts.attempts = slices.Clone(predecessor.attempts)
	facts.accepted = s.acceptancesOf(facts.attempts)
	facts.retries = slices.Clone(predecessor.retries)
	facts.replacedIDs = slices.Clone(predecessor.replacedIDs)

	s.extend()
}

// checkRecordedOutcome runs when the journal gets an end. If the job hasn't bound the task that its receipt names, the agent must lack
// that task, and the job may complete only if the task has, or if a user has marked the deleted job as done.
func (s *sim) checkRecordedOutcome(d *v1alpha1.Delegation) {
	inheritedTaskID := record.Read(d).Predecessor().Task
	if inheritedTaskID == "" || d.Status.TaskID != "" || d.Spec.Resolution != nil {
		return
	}

	task := s.task(inheritedTaskID)
	if !task.gone {
		s.violate(promiseFound, "%s ends as %s, and the agent shows task %s of its receipt", d.Name, d.Status.Reason(), task.id)
	}

	claimsSuccess := d.Status.Phase == v1alpha1.PhaseCompleted && !hasJournaledDone(d)
	if claimsSuccess && task.current().state != v1alpha1.TaskStateCompleted {
		s.violate(promiseOwnResult, "%s completes, and task %s of its receipt is %s", d.Name, task.id, task.current().state)
	}
}
