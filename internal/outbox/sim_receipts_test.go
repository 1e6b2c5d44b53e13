// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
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
	if s.chance(25) {
		name += "x"
		s.keepCachesFresh()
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
		d.Spec.MessageID, d.Spec.ContextID, d.Spec.Message = first.MessageID, first.ContextID, first.Message
		d.Spec.Message.Parts[0].Text = new(pick(s.simDice, "a", "a", "a", "other"))
	})

	f := s.facts[id]
	f.source = pick(s.simDice, 1, 1, 1, 2)
	f.isRestored = true
	if name != s.server.objects[predecessor].name {
		f.shared, s.facts[predecessor].shared = true, true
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
}
