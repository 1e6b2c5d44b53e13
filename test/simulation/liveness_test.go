// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/watch"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

const (
	// recoversWithin is how long the backoffs of a manager may outlast a fault.
	recoversWithin = 2 * time.Minute
	// maxPollInterval is the default of a RemoteAgent, with its jitter.
	maxPollInterval = 66 * time.Second
	// promptPollInterval is the longest interval of a running task at an agent that can take the polls.
	promptPollInterval = 5 * time.Second
	// pollBackoff is how long an error response to a poll lets the intervals grow to maxPollInterval.
	pollBackoff = 10 * time.Minute
	// unknownLookupInterval is how often an Unknown job looks for its task, once that is overdue in the listing.
	unknownLookupInterval = 10 * time.Minute
	// showsWithin is how much later than the poll that is due a change of a task may show in the status.
	showsWithin = 10 * time.Second
	// startShowsWithin is how long a job may look idle after the agent has begun its task.
	startShowsWithin = 6 * time.Second
	// fillsWithin is how long an agent may stay below its task limit while a job is queued.
	fillsWithin = 30 * time.Second
	// runsWithin is how long a schedule that is due every two minutes may create no run.
	runsWithin = 5 * time.Minute
)

// checkLiveness checks what must happen within a bound when the faults have stopped.
func (h *history) checkLiveness() {
	h.checkAllHaveEnded()
	for _, j := range h.jobs {
		h.checkExpiry(j)
		h.checkRepliesAreRemoved(j)
	}

	for _, t := range h.tasks {
		h.checkStartShows(t)
		h.checkDelays(t)
		h.checkDuplicateIsReported(t)
	}

	for _, a := range h.agents {
		h.checkCapacityIsUsed(a)
		h.checkNothingStarves(a)
		h.checkReadiness(a)
	}

	h.checkSchedulesContinue()
}

// recovered returns since when the bounds on delays apply.
func (h *history) recovered() time.Time {
	if h.calm.IsZero() {
		return h.start
	}
	return h.calm.Add(recoversWithin)
}

// recoveredAt is recovered for the work at one agent. A rate limit that isn't declared delays that work as a fault does.
func (h *history) recoveredAt(a *agent) time.Time {
	_, throttled := a.listRequests()
	if a.limits.RequestsPerMinute != 0 || len(throttled) == 0 {
		return h.recovered()
	}

	lastRefusal := throttled[len(throttled)-1].at
	return latest(h.recovered(), lastRefusal.Add(recoversWithin))
}

// checkAllHaveEnded reports the Delegations that the on-call user couldn't bring to an end. It leaves out those that
// only wait behind such a Delegation.
func (h *history) checkAllHaveEnded() {
	var stuck, waiting []*job
	for _, j := range h.jobs {
		d := j.at(h.end)
		if d == nil || hasEnded(d) {
			continue
		}

		switch d.Status.Reason() {
		case v1alpha1.ReasonQueued, v1alpha1.ReasonWaitingForContext, v1alpha1.ReasonWaitingForDelegation:
			waiting = append(waiting, j)
		default:
			stuck = append(stuck, j)
		}
	}

	if len(stuck) == 0 {
		stuck = waiting
	}

	for _, j := range stuck {
		h.violate(promiseEnds, "%s is still %s, and suggests %q", j, describe(j.last()), state.NextStep(state.Prompt{}, j.last(), nil))
	}
}

// checkExpiry checks that both TTLs have taken effect. They wait for other jobs, so all of those must have ended.
func (h *history) checkExpiry(j *job) {
	d := j.at(h.end)
	if d == nil || h.hasUnfinishedJobAt(h.end.Add(-cleanUpTime)) {
		return
	}

	if d.Spec.TTLSecondsAfterFinished != nil {
		h.violate(promiseRetention, "%s still exists after its TTL", j)
		return
	}

	// If a crash has kept a ConfigMap out of the status, only the job's deletion removes it.
	hasConfigMap := h.findVersion(objectKey{configMaps, d.Namespace, d.Name + "-artifacts"}, h.end) != nil
	wasInStatus := j.findFirst(func(d *v1alpha1.Delegation) bool { return d.Status.StoredBytes > 0 }) != nil
	hasResults := d.Status.StoredBytes > 0 || (hasConfigMap && wasInStatus)
	if hasResults && d.Spec.Output.TTLSecondsAfterFinished != nil {
		h.violate(promiseRetention, "%s still has its results after their TTL", j)
	}
}

func (h *history) hasUnfinishedJobAt(at time.Time) bool {
	return slices.ContainsFunc(h.jobs, func(j *job) bool { return j.unfinishedAt(at) != nil })
}

// checkStartShows checks that a job whose task is running doesn't look idle, even if the agent holds its response.
func (h *history) checkStartShows(t *task) {
	if t.isRepeated || t.began().Before(h.recovered()) {
		return
	}

	due := t.began().Add(startShowsWithin + 2*h.maxWatchLag)
	if !t.isOpenAt(due) || !due.Before(h.end) {
		return
	}

	j := h.senderOf(t)
	d := j.unfinishedAt(due)
	if d == nil || d.DeletionTimestamp != nil {
		return
	}

	if d.Status.Phase == "" || d.Status.Phase == v1alpha1.PhasePending {
		h.violate(promiseVisible, "task %s began at %s, and %s is %s at %s", t.id, h.when(t.began()), j, describe(d), h.when(due))
	}
}

// checkDelays checks how soon each question and the end of a task have shown in the status.
func (h *history) checkDelays(t *task) {
	if t.isRepeated {
		return
	}

	for i, s := range t.steps {
		if s.state != working && !t.steps[i-1].at.Before(h.recoveredAt(t.agent)) {
			h.checkStepShows(t, i)
		}
	}
}

// checkStepShows checks that the step with an index is in the status when it is due.
func (h *history) checkStepShows(t *task, index int) {
	s := t.steps[index]
	due := h.whenStepIsDue(t, index)
	isStillCurrent := t.stepAt(due) == s && !t.isForgottenAt(due)
	if !isStillCurrent || due.After(h.end) {
		return
	}

	j := h.senderOf(t)
	d := j.unfinishedAt(due)
	if d == nil || !isFollowing(d, t) || d.DeletionTimestamp != nil {
		return
	}

	earlierQuestions := index / 2 // work precedes each question
	isShown := d.Status.State == s.state && (s.state.Terminal() || len(d.Status.Questions) > earlierQuestions)
	waitsForStore := h.hasUnstoredResults(d, due) && s.at.Before(h.storeDownUntil.Add(recoversWithin))
	if !isShown && !waitsForStore {
		h.violateUnless(h.excuseForUnboundTask(d, t, due), promisePrompt,
			"task %s is %s at %s, and %s is still %s at %s", t.id, s.state, h.when(s.at), j, describe(d), h.when(due))
	}
}

// whenStepIsDue returns by when the step with an index has to show. The bound allows for the poll interval, and for the
// tasks of the job's own namespace, which use up its share of the agent's rate. The work of other namespaces may only
// stretch the interval.
func (h *history) whenStepIsDue(t *task, index int) time.Time {
	changed := t.steps[index].at
	pollInterval := min(changed.Sub(t.began()), h.longestPollInterval(t, changed))
	due := changed.Add(pollInterval + showsWithin + 2*h.maxWatchLag)

	workBegan := t.steps[index-1].at
	neighbors := h.countNeighbors(h.senderOf(t), workBegan.Add(-maxPollInterval), due)
	due = due.Add(t.agent.timeForPolls(neighbors*len(namespaces), changed))

	if d := h.senderOf(t).at(due); d != nil && looksUpRarely(d, due) {
		due = due.Add(unknownLookupInterval)
	}

	// A new manager begins its poll schedule anew.
	return due.Add(h.lastRolloutBetween(changed, due).Sub(changed))
}

// looksUpRarely reports whether a job is Unknown at a time, and the task of its attempt should have been listed by then.
func looksUpRarely(d *v1alpha1.Delegation, at time.Time) bool {
	isOverdue := at.After(journalField(d, "deadline").Time().Add(defaultConsistencyDelay))
	return d.Status.Phase == v1alpha1.PhaseUnknown && d.Status.TaskID == "" && isOverdue
}

// excuseForUnboundTask returns why an unfinished Delegation may not have found its task by a time.
func (h *history) excuseForUnboundTask(d *v1alpha1.Delegation, t *task, at time.Time) excuse {
	if d.Status.TaskID != "" {
		return noExcuse
	}

	// Only a user can find the task of a lost response at an agent that neither deduplicates nor lists.
	isUnrecoverable := !t.agent.deduplicates && t.agent.lookup == v1alpha1.LookupNone && h.wasHarmed(t.messageID, at)
	awaitsResend := mayRunTwice(d) && journalField(d, "started").Time().After(t.began())

	return cmp.Or(
		excuseForced.when(h.isWrittenOff(t, at)),
		excuseSafeToRepeat.when(awaitsResend),
		excuseOnlyResponse.when(isUnrecoverable),
	)
}

// lastRolloutBetween returns when a manager was last terminated during an interval, or its start if none was.
func (h *history) lastRolloutBetween(from, to time.Time) time.Time {
	last := from
	for _, l := range h.lifetimes {
		if l.terminated.After(last) && l.terminated.Before(to) {
			last = l.terminated
		}
	}
	return last
}

// longestPollInterval returns how far apart the polls of a running task may be at a time.
func (h *history) longestPollInterval(t *task, at time.Time) time.Duration {
	lastPoll := at.Add(-maxPollInterval) // at the earliest
	d := h.senderOf(t).at(at)
	isBound := d != nil && d.Status.TaskID == t.id
	isBackingOff := t.agent.hasFailedPoll(lastPoll.Add(-pollBackoff), at)
	if !isBound || isBackingOff || h.hasReplyInFlight(d, lastPoll, at) {
		return maxPollInterval
	}

	// The agent's tasks share 10 polls a second, or a quarter of its rate limit.
	spacing := max(100*time.Millisecond, 2*t.agent.timePerPoll())
	var shared time.Duration
	for _, j := range h.jobs {
		if j.agentKey() == t.agent.key && j.wasUnfinishedDuring(lastPoll, at) {
			shared += spacing
		}
	}

	withJitter := max(promptPollInterval, t.agent.pollInterval, shared) * 11 / 10
	return min(withJitter, maxPollInterval)
}

// hasReplyInFlight reports whether a reply to a job was unfinished during an interval. The manager then expects to learn
// the task's state from that reply's response.
func (h *history) hasReplyInFlight(d *v1alpha1.Delegation, from, to time.Time) bool {
	return slices.ContainsFunc(h.repliesTo(d), func(reply *job) bool { return reply.wasUnfinishedDuring(from, to) })
}

// hasUnstoredResults reports whether a job's results wait for the store. If they came in the response to a reply, that
// reply reports the wait.
func (h *history) hasUnstoredResults(d *v1alpha1.Delegation, at time.Time) bool {
	return isUnstored(d) || slices.ContainsFunc(h.repliesTo(d), func(reply *job) bool {
		unfinished := reply.unfinishedAt(at)
		return unfinished != nil && isUnstored(unfinished)
	})
}

func (h *history) repliesTo(d *v1alpha1.Delegation) []*job {
	var replies []*job
	for _, j := range h.jobs {
		if isReplyTo(j.last(), d) {
			replies = append(replies, j)
		}
	}
	return replies
}

// timePerPoll is the time that one poll takes of the agent's rate limit. Messages may take half of it.
func (a *agent) timePerPoll() time.Duration {
	return 2 * time.Minute / time.Duration(cmp.Or(a.limits.RequestsPerMinute, 12_000))
}

// timeForPolls is how long the agent's rate limit may delay some polls that wait from a time on. While messages or
// cancellations use up a declared limit, only every fifth request is a poll, and a tenth of the limit stays unused.
func (a *agent) timeForPolls(count int, from time.Time) time.Duration {
	usual := time.Duration(count) * a.timePerPoll()

	allowed, _ := a.listRequests()
	isOvertaken := slices.ContainsFunc(allowed, func(r request) bool {
		isUrgent := r.method == methodSendMessage || r.method == methodCancelTask
		return isUrgent && r.at.After(from) && r.at.Before(from.Add(usual+showsWithin))
	})
	if !isOvertaken || a.limits.RequestsPerMinute == 0 {
		return usual
	}

	return time.Duration(count) * 5 * time.Minute / time.Duration(a.limits.RequestsPerMinute) * 10 / 9
}

// countNeighbors counts the jobs of j's namespace and agent that were unfinished during an interval.
func (h *history) countNeighbors(j *job, from, to time.Time) (count int) {
	for _, other := range h.jobs {
		isNeighbor := other.agentKey() == j.agentKey() && other.key.namespace == j.key.namespace
		if isNeighbor && other.wasUnfinishedDuring(from, to) {
			count++
		}
	}
	return count
}

// wasUnfinishedDuring reports whether a job was unfinished at the start of an interval, or was created or retried in it.
func (j *job) wasUnfinishedDuring(from, to time.Time) bool {
	return j.unfinishedAt(from) != nil || slices.ContainsFunc(j.versions, func(v *version) bool {
		isInInterval := !v.at.Before(from) && !v.at.After(to)
		return isInInterval && !v.delegation.Status.Phase.Finished()
	})
}

// checkDuplicateIsReported checks that a job shows the second task that a gateway has caused, if the agent lists it.
func (h *history) checkDuplicateIsReported(t *task) {
	if !t.isRepeated || t.agent.seemsToDeduplicate() {
		return
	}

	isListed := t.agent.lookup != v1alpha1.LookupNone && t.forgottenAt.IsZero()
	if !isListed || t.began().Before(h.recoveredAt(t.agent)) {
		return
	}

	j := h.senderOf(t)
	status := &j.last().Status
	if status.TaskID == t.id && len(status.Delivery.Duplicates) == 0 {
		e := excuseDrain.when(t.agent.limits.RequestsPerMinute > 0 && h.wasDrained(j, t))
		h.violateUnless(e, promiseTruth, "%s doesn't report the second task of a repeated message", j)
	}
}

// wasDrained reports whether a manager that had sent a job got SIGTERM before the job's task was bound.
func (h *history) wasDrained(j *job, t *task) bool {
	bound := j.findFirst(func(d *v1alpha1.Delegation) bool { return d.Status.TaskID == t.id })
	if bound == nil {
		return false
	}

	return slices.ContainsFunc(j.listAttempts(), func(attempt *version) bool {
		terminated := h.lifetimes[attempt.by.name].terminated
		return !terminated.IsZero() && terminated.Before(bound.at)
	})
}

// checkCapacityIsUsed looks for a time in which jobs were queued although the agent was below its limits.
func (h *history) checkCapacityIsUsed(a *agent) {
	if a.limits.MaxActiveTasks == 0 {
		return
	}

	var freeSince time.Time
	for at := h.recoveredAt(a); at.Before(h.end); at = at.Add(2 * time.Second) {
		usage := h.usageAt(a, at)
		isFull := usage.active >= a.limits.MaxActiveTasks || usage.sending >= a.maxInFlight()

		switch {
		case usage.queued == 0 || isFull:
			freeSince = time.Time{}
		case freeSince.IsZero() || h.isBusyAtRateLimit(a, freeSince, at):
			freeSince = at
		case at.Sub(freeSince) > fillsWithin:
			slices.Sort(usage.others)
			h.violate(usage.promiseOfNoQueue(), "%s has had free capacity and a queue from %s to %s; its other jobs are %q",
				a.key, h.when(freeSince), h.when(at), slices.Compact(usage.others))
			return
		}
	}
}

// agentUsage counts the unfinished jobs of an agent, without replies.
type agentUsage struct {
	// active are the jobs that count against the task limit.
	active int32
	// sending are the active jobs that have no task yet.
	sending int32
	queued  int32
	// others describes the jobs that are neither active nor queued.
	others []string
	// hasStalledJob is true if one of the others needs a user.
	hasStalledJob bool
}

// promiseOfNoQueue returns the promise that a queue below the task limit breaks.
func (u agentUsage) promiseOfNoQueue() promise {
	if u.hasStalledJob {
		return promiseUnblocked
	}
	return promiseBusy
}

func (h *history) usageAt(a *agent, at time.Time) agentUsage {
	var usage agentUsage
	for _, j := range h.jobs {
		d := j.unfinishedAt(at)
		if d == nil || j.isReply() || j.agentKey() != a.key {
			continue
		}

		switch {
		case countsAgainstLimit(d):
			usage.active++
			if d.Status.TaskID == "" {
				usage.sending++
			}
		case d.Status.Reason() == v1alpha1.ReasonQueued && !d.Spec.Cancel: // a canceled job only awaits its lookup
			usage.queued++
		default:
			usage.others = append(usage.others, describe(d))
			usage.hasStalledJob = usage.hasStalledJob || needsAttention(d)
		}
	}
	return usage
}

// isBusyAtRateLimit reports whether an agent with a rate limit has begun a task, received a reply or refused a request
// during an interval. Such an agent may never reach its task limit, because its tasks can end faster than the next ones
// may be sent, and replies go first.
func (h *history) isBusyAtRateLimit(a *agent, from, to time.Time) bool {
	if a.limits.RequestsPerMinute == 0 {
		return false
	}

	isDuring := func(at time.Time) bool { return at.After(from) && !at.After(to) }
	allowed, throttled := a.listRequests()

	hasBegunTask := slices.ContainsFunc(h.tasks, func(t *task) bool { return t.agent == a && isDuring(t.began()) })
	hasReply := slices.ContainsFunc(allowed, func(r request) bool { return r.isReply() && isDuring(r.at) })
	hasThrottled := slices.ContainsFunc(throttled, func(r request) bool { return isDuring(r.at) })
	return hasBegunTask || hasReply || hasThrottled
}

// countsAgainstLimit reports whether an unfinished job may have a task that works, as far as the operator knows, and
// doesn't need a user.
func countsAgainstLimit(d *v1alpha1.Delegation) bool {
	status := &d.Status
	if readAttempt(d) > int64(status.Attempts) {
		return true // the status predates the attempt
	}

	if needsAttention(d) || isHeldByBreaker(d) {
		return false
	}

	if status.TaskID == "" {
		return readAttempt(d) > 0 && status.Reason() != v1alpha1.ReasonQueued
	}

	hasTaskEnded := status.State.Terminal() || isUnstored(d)
	return !hasTaskEnded && status.OpenQuestion() == nil
}

func isHeldByBreaker(d *v1alpha1.Delegation) bool {
	return d.Status.Reason() == v1alpha1.ReasonAgentFailing && d.Status.Delivery.Internal.WaitsFor == v1alpha1.WaitsForAdmission
}

// needsAttention reports whether a job is stalled by a problem of its own, rather than of its agent.
func needsAttention(d *v1alpha1.Delegation) bool {
	if d == nil {
		return false
	}
	return d.Status.Phase == v1alpha1.PhaseUnknown || d.Status.Reason() == v1alpha1.ReasonAgentError
}

// checkSchedulesContinue checks that each frequent schedule had recently created a run when a user suspended it.
func (h *history) checkSchedulesContinue() {
	for _, v := range h.versions {
		isChangedByUser := v.event == watch.Modified && !v.by.isManager()
		if v.key.resource != schedules || !isChangedByUser || v.field("spec.schedule").Str != everyTwoMinutes {
			continue
		}

		if h.hasStoppedRunning(v) {
			h.violate(promiseSchedule, "%s has created no run in the %s before %s", v.key, runsWithin, h.when(v.at))
		}
	}
}

// hasStoppedRunning reports whether a schedule's latest run was created long before this version of the schedule,
// although no run held up the next one. Any unfinished run can do that, including an old one that a user has retried.
func (h *history) hasStoppedRunning(schedule *version) bool {
	var latest *job
	for _, j := range h.jobs {
		if j.last().Labels[v1alpha1.ScheduleLabel] != schedule.key.name || !j.created().Before(schedule.at) {
			continue
		}
		latest = j

		wasUnfinished := j.unfinishedAt(schedule.at) != nil || j.unfinishedAt(schedule.at.Add(-runsWithin/2)) != nil
		if wasUnfinished && !allowsOverlap(schedule) {
			return false
		}
	}

	// A scenario may change a schedule before its first run.
	return latest != nil && schedule.at.Sub(latest.created()) > runsWithin
}
