// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file has the jobs that are deleted and created again with the same messageId, and what the cluster has to remember of them.

// simMaxLives is how many Delegations in a row may have the same messageId.
const simMaxLives = 4

// reapply creates a job that users delete and apply again.
func (s *sim) reapply() {
	id := s.submit("a", func(d *v1alpha1.Delegation) {
		d.Spec.MessageID, d.Spec.ContextID = "m-a", pick(s.simDice, "", "c-a")
	})
	s.planReplacement(id)
}

// planReplacement deletes a job at some time. Its successor is created once it is gone, or under another name while it is being deleted.
func (s *sim) planReplacement(id int) {
	name := s.server.objects[id].name
	if s.chance(s.plan.renames) {
		name += "x"
	}

	s.after(s.between(time.Second, s.plan.calm), func() {
		s.delete(id)()
		s.after(s.between(10*time.Millisecond, time.Minute), func() { s.createSuccessor(id, name) })
	})
}

// createSuccessor applies the manifest of a deleted job again, perhaps with another text or input under the same messageId.
func (s *sim) createSuccessor(predecessor int, name string) {
	if d := s.byName(name); d != nil {
		if d.DeletionTimestamp != nil {
			s.after(20*time.Second, func() { s.createSuccessor(predecessor, name) })
		}
		return
	}

	s.extend()
	id := s.submit(name, func(d *v1alpha1.Delegation) {
		first := s.facts[0].manifest.DeepCopy()
		d.Spec.MessageID = first.MessageID
		d.Spec.ContextID = first.ContextID
		d.Spec.Message = first.Message
		d.Spec.Message.Parts[0].Text = new(pick(s.simDice, "a", "a", "a", "other"))
	})

	f := s.facts[id]
	f.source = pick(s.simDice, 1, 1, 1, 2)
	f.isRestored = true
	if name != s.server.objects[predecessor].name {
		f.shared = true
		s.facts[predecessor].shared = true
	}

	if len(s.facts) < simMaxLives && s.chance(40) {
		s.planReplacement(id)
	}
}

// simDeletion is a job that has disappeared, with the attempts that the cluster has to remember from then on. It doesn't depend on
// whether the product has written a receipt.
type simDeletion struct {
	rev      int
	attempts []*simAttempt
}

// noteDeletion runs when a deleted Delegation disappears. Only a job with a user's messageId is remembered.
func (s *sim) noteDeletion(id int) {
	if f := s.facts[id]; f.manifest.MessageID != "" && f.manifest.Continues == nil {
		s.deletions = append(s.deletions, simDeletion{rev: s.server.rev, attempts: slices.Clone(f.attempts)})
	}
}

// isRemembered reports whether the cluster has to know about an attempt of a deleted job.
func (s *sim) isRemembered(a *simAttempt) bool {
	return slices.ContainsFunc(s.deletions, func(d simDeletion) bool { return slices.Contains(d.attempts, a) })
}

// restoreReceipts drops what the cluster has learned about deleted jobs since a backup.
func (s *sim) restoreReceipts(b simBackup) {
	s.deletions = slices.DeleteFunc(s.deletions, func(d simDeletion) bool { return d.rev > b.rev })
	s.server.receipts = slices.DeleteFunc(s.server.receipts, func(r simReceipt) bool { return r.rev > b.rev })
}

// simReceipt is one version of a DelegationReceipt, with the facts about the job that has left it.
type simReceipt struct {
	rev    int
	object *v1alpha1.DelegationReceipt
	job    simFacts
}

// receipt returns the latest version of a receipt, or the zero value if there is none.
func (a *simServer) receipt(name string) simReceipt {
	for _, r := range slices.Backward(a.receipts) {
		if r.object.Name == name {
			return r
		}
	}
	return simReceipt{}
}

// readReceipt reads the receipt for a job from the API server, if the decision needs it.
func (r *simReplica) readReceipt(sc *simScope) {
	if NeedsReceipt(sc.d) {
		sc.receipt = r.s.server.receipt(record.ReceiptName(sc.d))
	}
}

// leaveReceipt stores the receipt of a deleted job, and then continues with its finalizer. If the write fails, the reconcile ends.
func (r *simReplica) leaveReceipt(sc *simScope, receipt *v1alpha1.DelegationReceipt, then func()) {
	s := r.s
	receipt.Spec.MessageDigest = s.body(sc.id, record.Envelope{}).Content.Message
	failed := s.faulty(s.plan.apiErrors)

	if !failed || s.chance(50) {
		s.server.rev++
		s.server.receipts = append(s.server.receipts, simReceipt{rev: s.server.rev, object: receipt, job: *s.facts[sc.id]})
		s.tell(r.name, sc.d.Name, "leaves the receipt %+v", receipt.Spec)
	}

	s.mayCrash(r)
	s.after(s.apiLatency(), r.guard(func() {
		if failed {
			r.wrote(sc, &simWrite{verb: verbRemoveFinalizer, id: sc.id}, nil, errSimLost, nil)
			return
		}
		then()
	}))
}

// inherit runs when a job resumes from a receipt. From then on, the promises about its own attempts also cover those of the deleted job.
func (s *sim) inherit(id int, from *simFacts) {
	f := s.facts[id]
	f.attempts = slices.Clone(from.attempts)
	f.accepted = slices.DeleteFunc(s.ledger(), func(c *simAcceptance) bool { return !slices.Contains(f.attempts, c.message.sentBy) })
	f.retries = slices.Clone(from.retries)
	f.forced = append(f.forced, from.forced...)
	f.replaced = append(f.replaced, from.replaced...)
	f.hasLostJournal = f.hasLostJournal || from.hasLostJournal
	s.extend()
}

// checkRecordedOutcome runs when the journal gets an end. If the job hasn't bound the task that its receipt names, the agent must lack
// that task, and the job may complete only if the task has.
func (s *sim) checkRecordedOutcome(d *v1alpha1.Delegation) {
	inherited := record.Read(d).Predecessor()
	if inherited.Task == "" || d.Status.TaskID != "" || d.Spec.Resolution != nil {
		return
	}

	t := s.taskOf(&v1alpha1.Delegation{Status: v1alpha1.DelegationStatus{TaskID: inherited.Task}})
	if !t.gone && len(s.agents) == 1 {
		s.violate(promiseFound, "%s ends as %s, and the agent shows task %s of its receipt", d.Name, d.Status.Reason(), t.id)
	}
	if d.Status.Phase == v1alpha1.PhaseCompleted && t.now().state != v1alpha1.TaskStateCompleted {
		s.violate(promiseTruth, "%s completes, and task %s of its receipt is %s", d.Name, t.id, t.now().state)
	}
}
