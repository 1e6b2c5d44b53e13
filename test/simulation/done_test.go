// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"regexp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file is the oracle for work that the agent has received: it never looks undone.

var (
	// startsWork matches a suggested step that sends a job's message under a new id.
	startsWork = regexp.MustCompile(`new job|delegation (create|retry)`)
	// admitsRepetition matches advice that tells the user that the work would be done twice.
	admitsRepetition = regexp.MustCompile(`again|repeat`)
)

// checkWorkShows compares each status of a job with the task that the agent had for its message at that time.
func (h *history) checkWorkShows(j *job) {
	if j.isReply() {
		return
	}

	for i, v := range j.versions[1:] {
		d := v.delegation
		ends := d.Status.Phase.Finished() && !j.versions[i].delegation.Status.Phase.Finished()
		if !ends && d.Status.Delivery.State != v1alpha1.DeliveryNotAccepted {
			continue
		}

		t := h.findWork(j, v.at)
		if t == nil {
			continue
		}

		h.checkWorkLooksSent(j, v, t)
		if ends {
			h.checkAdviceAdmitsRepetition(v, t)
		}
	}
}

// checkWorkLooksSent checks that a job doesn't report its message as unsent if a task has that message, and either the
// job itself has sent it, or one that was deleted before the job's creation. A forced retry discards that record.
func (h *history) checkWorkLooksSent(j *job, v *version, t *task) {
	d := v.delegation
	isDiscarded := d.Spec.RetryRequest != nil && d.Spec.RetryRequest.Force
	if !looksUnsent(d) || !h.hasSameContent(t, d, v.at) || isDiscarded {
		return
	}

	const format = "%s is %s and unsent at %s, although task %s has its message"
	sender := h.senderOf(t)
	switch {
	case sender == j:
		h.violate(promiseDone, format, j, describe(d), h.when(v.at), t.id)
	case hasInheritedAttempt(d) || sender.isGoneAt(j.created()):
		h.violate(promiseStaysUsed, format, j, describe(d), h.when(v.at), t.id)
	}
}

func (j *job) isGoneAt(at time.Time) bool { return j.created().Before(at) && j.at(at) == nil }

// findWork returns the latest task before a time that has the id of a job's current message, whichever Delegation has
// sent it. It returns nil if there is none.
func (h *history) findWork(j *job, at time.Time) *task {
	d := j.at(at)
	if d == nil {
		return nil
	}

	for _, t := range slices.Backward(h.tasks) {
		isSameID := t.agent.key == j.agentKey() && t.messageID == d.Status.Delivery.MessageID
		if isSameID && t.began().Before(at) {
			return t
		}
	}
	return nil
}

// hasSameContent reports whether a task was started with a job's message, contextId and inputs. A missing input is no
// difference.
func (h *history) hasSameContent(t *task, d *v1alpha1.Delegation, at time.Time) bool {
	sender := h.senderOf(t).last()
	if !equality.Semantic.DeepEqual(sender.Spec.Message, d.Spec.Message) || sender.Spec.ContextID != d.Spec.ContextID {
		return false
	}

	if d.Spec.Message.ResultsOf() != nil {
		return h.hasSameBatch(t, d, at)
	}

	input := h.findInputTask(d, at)
	return input == "" || input == h.findInputTask(sender, t.began())
}

// findInputTask returns the task whose result a job would send at a time, or empty if there is none.
func (h *history) findInputTask(d *v1alpha1.Delegation, at time.Time) string {
	for _, source := range h.listDelegations(d.Namespace, at) {
		if takesResultOf(d, source.Name) && source.Status.Phase == v1alpha1.PhaseCompleted {
			return source.Status.TaskID
		}
	}
	return ""
}

// listDelegations returns the Delegations of a namespace as they were at a time.
func (h *history) listDelegations(namespace string, at time.Time) []*v1alpha1.Delegation {
	var all []*v1alpha1.Delegation
	for _, j := range h.jobs {
		if d := j.at(at); d != nil && d.Namespace == namespace {
			all = append(all, d)
		}
	}
	return all
}

// looksUnsent reports whether a status that is up to date with the journal says that the agent doesn't have the message.
func looksUnsent(d *v1alpha1.Delegation) bool {
	delivery := d.Status.Delivery.State
	isCurrent := int64(d.Status.Attempts) >= readAttempt(d)
	return isCurrent && (delivery == "" || delivery == v1alpha1.DeliveryNotAccepted)
}

// checkAdviceAdmitsRepetition checks the step that describe suggests for a job that has just ended, if its task has
// completed or still may.
func (h *history) checkAdviceAdmitsRepetition(v *version, t *task) {
	isUnsuccessful := !t.isOpenAt(v.at) && t.stepAt(v.at).state != completed
	hasNoWork := v.delegation.Status.Verdict.NoWork && t.failsToRead
	if isUnsuccessful || hasNoWork || !isFollowing(v.delegation, t) {
		return
	}

	next := screen.NextStep(state.Prompt{}, v.delegation, h.listDelegations(v.key.namespace, v.at))
	if startsWork.MatchString(next.Advice+next.Command) && !admitsRepetition.MatchString(next.Advice) {
		h.violate(promiseDone, "%s is %s at %s, and suggests %q despite task %s", v.key, describe(v.delegation), h.when(v.at), next, t.id)
	}
}
