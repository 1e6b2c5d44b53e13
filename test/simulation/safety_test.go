// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"github.com/tidwall/gjson"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// checkSafety checks what must never happen, whatever the faults are.
func (h *history) checkSafety() {
	for _, refusal := range h.invalid {
		h.violate(promiseValid, "%s", refusal)
	}
	h.checkArrivals()
	for _, a := range h.agents {
		h.checkRate(a)
	}
	for i, t := range h.tasks {
		h.checkNewTask(t, h.tasks[:i])
		h.checkReplies(t)
	}
	for _, j := range h.jobs {
		for _, attempt := range j.listAttempts() {
			h.checkAttempt(j, attempt)
			h.checkReplyIsInTime(j, attempt)
		}
		h.checkUnknown(j)
		h.checkBatch(j)
		h.checkEnd(j)
		h.checkRun(j)
		for i, v := range j.versions[1:] {
			h.checkChange(j, j.versions[i].delegation, v)
			h.checkDeadlines(j, j.versions[i].delegation, v)
			h.checkTimeoutSparesReply(j, j.versions[i].delegation, v)
			h.checkSummary(j, v.delegation)
		}
	}
}

// checkArrivals checks that no message was sent more often than the journal says, and none to a gateway that was down
// before the job existed. The gateway's 503 makes such a message ambiguous.
func (h *history) checkArrivals() {
	sent := map[*job]int{}
	for _, a := range h.arrivals {
		j := h.findSender(a.messageID, a.at)
		journalled := slices.DeleteFunc(j.listAttempts(), func(v *version) bool { return v.at.After(a.at) })
		if sent[j]++; sent[j] > len(journalled) {
			h.violate(promiseJournal, "%s is sent %d times by %s, with %d attempts", j, sent[j], h.when(a.at), len(journalled))
		}
		if sent[j] == 1 && !a.isReply && !a.downSince.IsZero() && a.downSince.Before(j.created()) {
			h.violate(promiseUnknown, "%s is sent at %s to a gateway that has responded with 503 since %s", j, h.when(a.at), h.when(a.downSince))
		}
	}
}

// checkUnknown checks that a message became Unknown only after an outside fault had touched it: one on its way to the
// agent and back, or the crash of a manager that had made an attempt.
func (h *history) checkUnknown(j *job) {
	unknown := j.findFirst(func(d *v1alpha1.Delegation) bool { return d.Status.Phase == v1alpha1.PhaseUnknown })
	if unknown == nil || hasInheritedAttempt(unknown.delegation) {
		return // a deletion may cut an attempt short
	}
	if limit := unknown.delegation.Spec.DeliveryDeadline.Duration; limit > 0 && unknown.at.Sub(j.created()) > limit-time.Second {
		return // so may the user's own deadline
	}

	wasHarmed := slices.ContainsFunc(h.harmed, func(r request) bool {
		return r.subject() == unknown.delegation.Status.Delivery.MessageID && r.at.Before(unknown.at)
	})
	hasLostSender := slices.ContainsFunc(j.listAttempts(), func(attempt *version) bool {
		crashed := h.lifetimes[attempt.by.name].crashed
		return !crashed.IsZero() && crashed.Before(unknown.at)
	})
	if !wasHarmed && !hasLostSender {
		h.violate(promiseHarmless, "%s is %s at %s", j, describe(unknown.delegation), h.when(unknown.at))
	}
}

// checkRate checks that a gateway has refused no request if the RemoteAgent declares its limit. Each manager counts only
// its own requests, so rivals may exceed it. A draining manager and its successor may not.
func (h *history) checkRate(a *agent) {
	declared := a.limits.RequestsPerMinute
	if declared == 0 || declared > a.rateLimit.perMinute || h.hasRivalManagers {
		return
	}

	if _, throttled := a.listRequests(); len(throttled) > 0 {
		first := throttled[0]
		h.violate(promiseRate, "%s refuses %s at %s, and %d requests in all", a.key, first.method, h.when(first.at), len(throttled))
	}
}

// checkNewTask compares a task with those that began before it, whichever Delegation has sent their messages.
func (h *history) checkNewTask(t *task, earlier []*task) {
	var running []*job
	for _, other := range earlier {
		if other.agent != t.agent || h.isWrittenOff(other, t.began()) {
			continue
		}
		if other.messageID == t.messageID {
			if !t.isRepeated || !other.isRepeated {
				h.violate(promiseOneTask, "%s has the tasks %s and %s", h.senderOf(t), other.id, t.id)
			}
			return
		}
		// The operator doesn't know the task of a Delegation that has ended, and rival managers don't see each other in time.
		owner := h.senderOf(other)
		if d := owner.unfinishedAt(t.began()); d == nil || !isFollowing(d, other) || !other.isOpenAt(t.began()) || h.hasRivalManagers {
			continue
		}
		if other.contextID == t.contextID {
			h.violate(promiseContext, "task %s begins at %s while %s is open in the same context", t.id, h.when(t.began()), other.id)
		}
		isAllowed := gjson.GetBytes(h.findVersion(t.agent.key, t.began()).text, "spec.allowedNamespaces.from").Str == "All"
		// The manager may not have noticed yet that a stalled job counts again.
		if needsAttention(owner.at(t.began())) || needsAttention(owner.at(t.began().Add(-h.maxWatchLag-noticesWithin))) {
			continue
		}
		if noticed := owner.at(t.began().Add(-h.maxWatchLag - noticesWithin)); noticed != nil && isPresumedDead(noticed, t.began()) {
			continue
		}
		// A reply may resume a task beyond the limit.
		if isAllowed && other.stepAt(t.began()) == other.steps[0] && !slices.Contains(running, owner) {
			running = append(running, owner)
		}
	}
	if limit := int(t.agent.limits.MaxActiveTasks); limit > 0 && len(running) >= limit {
		h.violate(promiseLimit, "task %s begins at %s beside %v with a limit of %d", t.id, h.when(t.began()), running, limit)
	}
}

// isPresumedDead reports whether a job has been in doubt for more than a minute since its call ended.
func isPresumedDead(d *v1alpha1.Delegation, at time.Time) bool {
	if d.Status.TaskID != "" {
		return false
	}

	callEnd := gjson.Get(d.Annotations[v1alpha1.JournalAnnotation], "deadline").Time()
	if ended := d.Status.Delivery.LastError.EndTime; ended != nil {
		callEnd = ended.Time
	}
	return !at.Before(callEnd.Add(time.Minute))
}

func (h *history) checkReplies(t *task) {
	for _, r := range t.replies {
		if r.text != replyTo(r.question) {
			h.violate(promiseQuestion, "%s gets the reply %q", r.question, r.text)
		}
	}
}

// noticesWithin is how long a manager may take to act on a change of another object that has reached its cache.
const noticesWithin = 2 * time.Second

// checkAttempt checks that nobody had stopped a message when an attempt began.
func (h *history) checkAttempt(j *job, attempt *version) {
	d, at := attempt.delegation, attempt.at
	noticed := at.Add(-h.maxWatchLag - noticesWithin)
	switch {
	case isStopped(d), d.Spec.Suspend:
		h.violate(promiseStop, "%s gets attempt %d at %s, although it is %s", j, readAttempt(d), h.when(at), describe(d))
	case !j.isReply() && isSuspended(h.findVersion(j.agentKey(), noticed)) && isSuspended(h.findVersion(j.agentKey(), at)):
		h.violate(promiseStop, "%s gets attempt %d at %s, although its RemoteAgent is suspended", j, readAttempt(d), h.when(at))
	}
	for _, ref := range d.Spec.Refines {
		target := h.findVersion(objectKey{delegations, d.Namespace, ref.Name}, at)
		if readAttempt(d) == 1 && target != nil && target.delegation.Status.Reason() == v1alpha1.ReasonCanceled {
			h.violate(promiseStop, "%s is sent at %s, although it refines a canceled job", j, h.when(at))
		}
	}
}

// checkBatch checks that a command which stops many jobs doesn't start this one, by freeing capacity before it gets here.
func (h *history) checkBatch(j *job) {
	stop, attempts := j.findFirst(isStopped), j.listAttempts()
	if stop == nil || len(attempts) == 0 {
		return
	}
	began := h.versions[slices.IndexFunc(h.versions, func(v *version) bool { return v.by.command == stop.by.command })].at
	if d := j.at(began); d != nil && d.Status.Reason() == v1alpha1.ReasonQueued && attempts[0].at.After(began.Add(h.maxWatchLag)) {
		h.violate(promiseStop, "%s was queued, and is sent at %s during %q", j, h.when(attempts[0].at), stop.by.command)
	}
}

// checkEnd compares the end of a Delegation with the ledger.
func (h *history) checkEnd(j *job) {
	s := &j.last().Status
	t := h.findTask(s.TaskID)
	isAccepted := slices.ContainsFunc(h.tasks, func(t *task) bool { return t.hasMessage(s.Delivery.MessageID) })
	var lie string
	switch {
	case !s.Phase.Finished():
	case s.Delivery.Resolution != nil && s.Delivery.Resolution.Action.Ends() && s.Delivery.Resolution.Attempt == s.Attempts:
		// A user has ended it.
	case s.Reason() == v1alpha1.ReasonMessageIDInUse && h.findSender(s.Delivery.MessageID, h.end) != j:
	case t == nil && s.RecoveredBy == v1alpha1.RecoveredByReceipt:
		h.checkRecordedOutcome(j)
	case t == nil && (isAccepted || s.Phase == v1alpha1.PhaseCompleted):
		lie = fmt.Sprintf("it has no task, and the agent has accepted the message: %t", isAccepted)
	case t == nil:
	case !t.hasMessage(s.Delivery.MessageID):
		lie = "task " + t.id + " doesn't have its message"
	case j.isReply():
	case s.State.Terminal() && s.State != t.stepAt(h.end).state:
		lie = fmt.Sprintf("task %s is %s", t.id, t.stepAt(h.end).state)
	case s.Reason() == v1alpha1.ReasonTaskNotFound && t.forgottenAt.IsZero():
		lie = "the agent has task " + t.id
	case s.Reason() == v1alpha1.ReasonTaskNotFound && t.stepAt(h.end).state == v1alpha1.TaskStateCompleted && j.findFirst(isUnstored) != nil:
		lie = "the operator has seen task " + t.id + " complete"
	case s.Phase == v1alpha1.PhaseCompleted:
		h.checkResult(j, t)
	}
	if lie != "" {
		h.violate(promiseTruth, "%s is %s, but %s", j, describe(j.last()), lie)
	}
}

func isUnstored(d *v1alpha1.Delegation) bool {
	return d.Status.Reason() == v1alpha1.ReasonResultsNotStored
}

// checkResult checks that a job had the result of its own task when it completed.
func (h *history) checkResult(j *job, t *task) {
	v := j.findFirst(func(d *v1alpha1.Delegation) bool { return d.Status.Phase == v1alpha1.PhaseCompleted })
	s := &v.delegation.Status
	switch {
	case s.OmittedArtifacts != nil && (!t.forgottenAt.IsZero() || v.delegation.DeletionTimestamp != nil): // marked as missing
	case len(s.Artifacts) != 1 || s.Artifacts[0].Digest != fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(t.result()))):
		h.violate(promiseResults, "%s completes without the result of task %s: %+v", j, t.id, s.Results)
	case s.Artifacts[0].ConfigMapRef != nil &&
		h.findVersion(objectKey{configMaps, j.key.namespace, s.Artifacts[0].ConfigMapRef.Name}, v.at) == nil:
		h.violate(promiseResults, "%s completes before its ConfigMap exists", j)
	}
}

// checkChange checks that an end changes only on request, and that nothing expires early.
func (h *history) checkChange(j *job, old *v1alpha1.Delegation, v *version) {
	d := v.delegation
	if old.Status.Phase.Finished() && d.Status.Phase != old.Status.Phase && d.Spec.RetryRequest == nil {
		h.violate(promiseFinal, "%s was %s, and is %s at %s", j, describe(old), describe(d), h.when(v.at))
	}
	isOver := func(seconds *int32) bool {
		end := old.Status.CompletionTime
		return seconds != nil && end != nil && !v.at.Before(end.Add(time.Duration(*seconds)*time.Second))
	}
	isDeletedByManager := v.by.command == "" && old.DeletionTimestamp == nil && (d.DeletionTimestamp != nil || v.event == watch.Deleted)
	if isDeletedByManager {
		h.checkRemoval(j, old, v.at, isOver(d.Spec.TTLSecondsAfterFinished))
	}
	if old.Status.Phase == v1alpha1.PhaseCompleted && d.Status.StoredBytes < old.Status.StoredBytes &&
		!isOver(d.Spec.Output.TTLSecondsAfterFinished) {
		h.violate(promiseResults, "%s loses its results at %s, before their time", j, h.when(v.at))
	}
}

// checkDeadlines checks that no deadline ends a job that is waiting for a user, before its inputTimeout.
func (h *history) checkDeadlines(j *job, old *v1alpha1.Delegation, v *version) {
	d := v.delegation

	question := old.Status.OpenQuestion()
	awaitsReply := question != nil && question.Reply == nil && old.Status.Delivery.Cancellation == ""
	isCutShort := d.Status.Delivery.Cancellation != "" || d.Status.Reason() == v1alpha1.ReasonDeadlineExceeded
	if awaitsReply && isCutShort && !isStopped(d) && !hasTimedOut(d, question, v.at) {
		h.violate(promiseDeadline, "%s is %s at %s, although its question has no reply", j, describe(d), h.when(v.at))
	}

	wasSuspended := !j.isReply() && old.Status.Reason() == v1alpha1.ReasonSuspended
	if wasSuspended && d.Status.Reason() == v1alpha1.ReasonUndelivered && d.Spec.NotAfter == nil {
		h.violate(promiseDeadline, "%s was suspended, and is %s at %s", j, describe(d), h.when(v.at))
	}
}

// checkRun checks that a schedule creates no run beside an unfinished one, unless its policy allows that.
func (h *history) checkRun(j *job) {
	name := j.last().Labels[v1alpha1.ScheduleLabel]
	schedule := h.findVersion(objectKey{schedules, j.key.namespace, name}, j.created())
	if schedule == nil || gjson.GetBytes(schedule.text, "spec.concurrencyPolicy").Str == string(v1alpha1.ConcurrencyAllow) {
		return
	}
	for _, other := range h.jobs {
		if d := other.unfinishedAt(j.created()); d != nil && other != j && d.Labels[v1alpha1.ScheduleLabel] == name {
			h.violate(promiseSchedule, "%s is created while %s is %s", j, other, describe(d))
		}
	}
}
