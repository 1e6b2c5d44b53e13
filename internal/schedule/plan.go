// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package schedule decides which runs a DelegationSchedule creates, cancels and deletes. It does no I/O.
//
// Three things make each run happen once. Its name follows from its time. The controller writes the status with
// the resourceVersion before it creates a run, so a plan from an old status fails. And the messageId follows from
// the schedule's name and the time, so a restored cluster repeats the same message.
package schedule

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// The reasons of Events.
const (
	EventRunCreated = "RunCreated"
	EventRunMissed  = "RunMissed"
	EventOtherBody  = "OtherBody"
)

const (
	// maxActive limits the length of status.active.
	maxActive = 100
	// maxSkew is how far a recorded time may be ahead of the clock, since the clocks of managers differ.
	maxSkew = 10 * time.Minute
	// maxLead is how far the time in the name of a run may be ahead of its creation.
	maxLead = 5 * time.Minute
	// The default history limits are those of a CronJob.
	defaultSuccessful, defaultFailed = 3, 1
)

// Input is what the controller knows of a schedule.
type Input struct {
	Now      time.Time
	Schedule *v1alpha1.DelegationSchedule
	// Runs are the Delegations that the schedule controls.
	Runs []*record.Summary
	// Needed is true for the UID of a run that an unfinished Delegation refines, or takes results from.
	Needed map[types.UID]bool
	// Taken is a Delegation that has the name of the run that is due.
	Taken *v1alpha1.Delegation
	// Refused is why the API server didn't create that run.
	Refused *Refusal
}

// Refusal is an error of the API server.
type Refusal struct {
	Message string
	// Final says that the same run would be refused again.
	Final bool
}

// Plan is what the controller does, in the order of the fields. After Create it calls Decide again.
type Plan struct {
	Status v1alpha1.DelegationScheduleStatus
	Events []record.Event
	// Cancel has the runs that a newer one replaces, and Delete those beyond the history limits.
	Cancel, Delete []*record.Summary
	Create         *v1alpha1.Delegation
	// Until is when to decide again without an event; zero for never.
	Until time.Time
}

type planner struct {
	Input
	Plan
	spec *v1alpha1.DelegationScheduleSpec
	// active are the unfinished runs.
	active []*record.Summary
	// succeeded and failed are the runs that count for the history limits.
	succeeded, failed []*record.Summary
}

// Decide returns the plan for a schedule.
func Decide(in Input) Plan {
	p := &planner{Input: in, Plan: Plan{Status: *in.Schedule.Status.DeepCopy()}, spec: &in.Schedule.Spec}
	p.Status.ObservedGeneration, p.Status.Active = p.Schedule.Generation, nil
	p.Runs = sortRuns(p.Schedule, p.Runs)
	for _, run := range p.Runs {
		p.recordRun(run)
	}
	if p.Schedule.DeletionTimestamp == nil {
		p.planNextRun()
		p.pruneHistory(p.succeeded, ptr.Deref(p.spec.SuccessfulRunsHistoryLimit, defaultSuccessful))
		p.pruneHistory(p.failed, ptr.Deref(p.spec.FailedRunsHistoryLimit, defaultFailed))
	}
	return p.Plan
}

// IsSerial reports whether a run of the schedule has to end before the next begins.
func IsSerial(s *v1alpha1.DelegationSchedule) bool {
	policy := s.Spec.ConcurrencyPolicy
	return policy == v1alpha1.ConcurrencyForbid || policy == v1alpha1.ConcurrencyReplace
}

// recordRun updates the status from a run, also if its creator crashed before it recorded the run.
func (p *planner) recordRun(run *record.Summary) {
	if at, ok := timeOf(p.Schedule, run); ok {
		p.Status.LastScheduleTime = maxTime(p.Status.LastScheduleTime, at)
		p.recordTakenMessageID(run, at)
	}
	if run.Phase == v1alpha1.PhaseCompleted && !run.Completed.IsZero() {
		p.Status.LastSuccessfulTime = maxTime(p.Status.LastSuccessfulTime, run.Completed)
	}
	switch {
	case !run.Lifecycle.IsFinished():
		p.active = append(p.active, run)
		active := append(p.Status.Active, v1alpha1.ActiveRun{Name: run.Name, UID: run.UID})
		p.Status.Active = active[:min(len(active), maxActive)]
	case run.IsDeleted, run.Lifecycle == record.CancelingDuplicates, p.Needed[run.UID]:
	case run.Phase == v1alpha1.PhaseCompleted:
		p.succeeded = append(p.succeeded, run)
	default:
		p.failed = append(p.failed, run)
	}
}

// recordTakenMessageID counts a run as missed if it wasn't sent because another message has its messageId.
func (p *planner) recordTakenMessageID(run *record.Summary, at time.Time) {
	missed := p.Status.LastMissedTime
	if run.IsMessageIDTaken && (missed == nil || at.After(missed.Time)) {
		p.recordMissed(at, at, "another message has the messageId of "+run.Name)
	}
}

// planNextRun checks the spec and finds the times that are due.
func (p *planner) planNextRun() {
	p.Status.NextScheduleTime, p.Status.NextLocalTime = nil, ""
	p.recordEdit()
	zone, err := time.LoadLocation(ptr.Deref(p.spec.TimeZone, "UTC"))
	if err != nil {
		p.report(v1alpha1.ReasonInvalidSpec, "no time zone has the name %q; to correct it: %s",
			*p.spec.TimeZone, p.patchCommand(`"timeZone":"Europe/Berlin"`))
		return
	}
	t, err := parse(p.spec.Schedule, zone)
	if err != nil {
		p.report(v1alpha1.ReasonInvalidSpec, "the schedule %q can't be read: %v; to correct it: %s",
			p.spec.Schedule, err, p.patchCommand(`"schedule":"30 6 * * 1-5"`))
		return
	}
	if _, err := renderMessage(p.Schedule, p.Now); err != nil {
		p.report(v1alpha1.ReasonInvalidSpec, "%v; to correct it: %s", err, p.command("edit"))
		return
	}
	settled, what := p.settledUntil()
	switch next := t.next(p.Now); {
	case p.spec.Suspend:
		p.report(v1alpha1.ReasonScheduleSuspended,
			"spec.suspend holds back further runs; to resume: %s", p.patchCommand(`"suspend":false`))
	case next.IsZero():
		p.report(v1alpha1.ReasonInvalidSpec,
			"no day within five years fits the schedule; to correct it: %s", p.command("edit"))
	case settled.Sub(p.Now) > maxSkew:
		// A clock is or was wrong. Starting over could repeat a run, and going on would silently skip runs.
		p.Until = settled.Add(-maxSkew)
		if next = t.next(settled); !next.IsZero() {
			p.Status.NextScheduleTime = &metav1.Time{Time: next}
		}
		p.report(v1alpha1.ReasonClockSkew,
			"%s %s, which is ahead of the manager's clock; if the clock was wrong then and not now, "+
				"delete the schedule and apply it again: %s --cascade=orphan", what, formatTime(settled), p.command("delete"))
	default:
		p.Status.NextScheduleTime, p.Until = &metav1.Time{Time: next}, next
		p.planDueRun(t, settled)
	}
	if next := p.Status.NextScheduleTime; next != nil {
		p.Status.NextLocalTime = next.In(zone).Format(time.RFC3339)
	}
}

// recordEdit notes when the times of the schedule have changed. The new times count from then: a daily run that is
// moved to another time that has passed would otherwise run twice on that day.
func (p *planner) recordEdit() {
	times := p.spec.Schedule + " " + ptr.Deref(p.spec.TimeZone, "UTC")
	if seen := p.Status.ObservedSchedule; seen != "" && seen != times {
		p.Status.LastEditTime = &metav1.Time{Time: p.Now.Truncate(time.Second)}
	}
	p.Status.ObservedSchedule = times
}

// settledUntil returns the time after which runs can be due, and a description of it.
func (p *planner) settledUntil() (at time.Time, what string) {
	at, what = p.Schedule.CreationTimestamp.Time, "the schedule was created at"
	if t := p.Status.LastEditTime; t != nil && !at.After(t.Time) {
		at, what = t.Time, "the schedule was edited at"
	}
	if t := p.Status.LastMissedTime; t != nil && !at.After(t.Time) {
		at, what = t.Time, "the last missed run was due at"
	}
	if t := p.Status.LastScheduleTime; t != nil && !at.After(t.Time) {
		at, what = t.Time, "the last run was due at"
	}
	return at, what
}

// planDueRun plans the run of the latest time that is due. When it begins, the earlier times count as missed.
func (p *planner) planDueRun(t times, settled time.Time) {
	first, due := t.next(settled), t.last(settled, p.Now)
	hasDeadline := p.spec.StartingDeadlineSeconds != nil
	deadline := due.Add(time.Duration(ptr.Deref(p.spec.StartingDeadlineSeconds, 0)) * time.Second)
	run := "the run of " + formatTime(due)
	switch {
	case due.IsZero():
	case hasDeadline && p.Now.After(deadline):
		p.recordMissed(first, due, "it was more than spec.startingDeadlineSeconds late")
	case IsSerial(p.Schedule) && len(p.active) > 0:
		if hasDeadline && deadline.Before(p.Until) {
			p.Until = deadline.Add(time.Second)
		}
		// Replace waits too: the agent may refuse to cancel, and then both runs would work.
		for _, old := range p.active {
			if p.spec.ConcurrencyPolicy == v1alpha1.ConcurrencyReplace && !old.IsStopped {
				p.Cancel = append(p.Cancel, old)
			}
		}
		p.reportRuns(run + " waits for the end of " + p.active[0].Name)
		return
	case p.Taken != nil && !isRunAt(p.Schedule, p.Taken, due):
		p.recordMissed(first, due, "another Delegation has the name "+p.Taken.Name)
	case p.Taken != nil: // that is the run: the schedule was deleted without its runs, and created again
		p.Status.LastScheduleTime = maxTime(p.Status.LastScheduleTime, due)
		old, template := p.Taken.Spec, newRun(p.Schedule, due).Spec
		if old.AgentRef != template.AgentRef || !equality.Semantic.DeepEqual(old.Message, template.Message) {
			p.warn(EventOtherBody, "%s began before this schedule was created, with another message: "+
				"Delegation %s stays as it is; spec.template applies from the next run", run, p.Taken.Name)
		}
	case p.Refused != nil && p.Refused.Final:
		p.report(v1alpha1.ReasonInvalidSpec, "the API server refuses %s: %s; to correct spec.template: %s",
			run, p.Refused.Message, p.command("edit"))
		return
	case p.Refused != nil:
		p.report(v1alpha1.ReasonWriteRefused,
			"%s could not be created, and the operator keeps trying: %s", run, p.Refused.Message)
		return
	default:
		if first.Before(due) {
			p.recordMissed(first, t.last(settled, due.Add(-time.Second)), "a later one begins instead")
		}
		p.Create = newRun(p.Schedule, due)
		// An earlier failure stays in the status until an attempt succeeds, or each attempt would change it twice.
		c := meta.FindStatusCondition(p.Status.Conditions, v1alpha1.ConditionReady)
		reason := v1alpha1.ReadyReason(p.Status.Conditions)
		hasFailed := (reason == v1alpha1.ReasonInvalidSpec || reason == v1alpha1.ReasonWriteRefused)
		if hasFailed && c.ObservedGeneration == p.Schedule.Generation {
			return
		}
	}
	p.reportRuns("runs begin as scheduled")
}

// recordMissed records that the runs from one time to another will not happen.
func (p *planner) recordMissed(first, last time.Time, why string) {
	p.Status.LastMissedTime = maxTime(p.Status.LastMissedTime, last)
	earlier := ""
	if first.Before(last) {
		earlier = "; so were all runs since " + formatTime(first)
	}
	p.warn(EventRunMissed, "the run of %s was missed: %s%s", formatTime(last), why, earlier)
}

// pruneHistory deletes the oldest runs beyond a limit. The latest run in the stored status always stays: its name keeps
// a manager with an old status from creating it again. A manual run stays until there is a newer run, so that its
// results can be read.
func (p *planner) pruneHistory(runs []*record.Summary, limit int32) {
	last := p.Schedule.Status.LastScheduleTime
	for _, run := range runs[:max(0, len(runs)-int(limit))] {
		at, isScheduled := timeOf(p.Schedule, run)
		if isScheduled && last != nil && at.Before(last.Time) || !isScheduled && run != p.Runs[len(p.Runs)-1] {
			p.Delete = append(p.Delete, run)
		}
	}
}

// reportRuns reports that runs begin, unless a run needs a person: one that blocks the schedule with an unknown
// outcome, or the one that has waited longest for a reply.
func (p *planner) reportRuns(text string) {
	var asking []*record.Summary
	for _, run := range p.active {
		switch phase := run.Phase; {
		case phase == v1alpha1.PhaseUnknown && IsSerial(p.Schedule):
			p.report(v1alpha1.ReasonDependencyFailed,
				"the next run waits for %s, whose outcome is unknown; its condition has the commands "+
					"that decide: kubectl describe delegation -n %s %s", run.Name, run.Namespace, run.Name)
			return
		case phase == v1alpha1.PhaseInputRequired, phase == v1alpha1.PhaseAuthRequired:
			asking = append(asking, run)
		}
	}
	if len(asking) == 0 {
		p.report(v1alpha1.ReasonScheduled, "%s", text)
		return
	}
	run := slices.MinFunc(asking, func(a, b *record.Summary) int {
		return a.Record.AskedAt().Compare(b.Record.AskedAt())
	})
	text = fmt.Sprintf("%s has waited for a reply since %s", run.Name, formatTime(run.Record.AskedAt()))
	if len(asking) > 1 {
		text += fmt.Sprintf(", the longest of %d runs that ask", len(asking))
	}
	switch p.spec.ConcurrencyPolicy {
	case v1alpha1.ConcurrencyForbid:
		text += "; no other run begins until it ends"
	case v1alpha1.ConcurrencyReplace:
		text += "; the next run cancels it and waits for its end"
	}
	content := "TEXT"
	if run.Phase == v1alpha1.PhaseAuthRequired {
		content = "--from-secret SECRET/KEY"
	}
	p.report(v1alpha1.ReasonRunAsks,
		"%s; to reply: kubectl delegation reply -n %s %s %s", text, run.Namespace, run.Name, content)
}

func (p *planner) report(reason v1alpha1.Reason, format string, args ...any) {
	w := conditions.Writer{Conditions: &p.Status.Conditions, Generation: p.Schedule.Generation, Now: p.Now}
	w.Report(reason, fmt.Sprintf(format, args...))
}

func (p *planner) warn(reason, format string, args ...any) {
	p.Events = append(p.Events, record.Event{IsWarning: true, Reason: reason, Message: fmt.Sprintf(format, args...)})
}

func (p *planner) command(verb string) string {
	return fmt.Sprintf("kubectl %s delegationschedule -n %s %s", verb, p.Schedule.Namespace, p.Schedule.Name)
}

func (p *planner) patchCommand(field string) string {
	return p.command("patch") + ` --type=merge -p '{"spec":{` + field + `}}'`
}

// sortRuns returns the runs sorted by timeOf.
func sortRuns(s *v1alpha1.DelegationSchedule, runs []*record.Summary) []*record.Summary {
	return slices.SortedFunc(slices.Values(runs), func(a, b *record.Summary) int {
		timeA, _ := timeOf(s, a)
		timeB, _ := timeOf(s, b)
		return cmp.Or(timeA.Compare(timeB), cmp.Compare(a.Name, b.Name))
	})
}

func maxTime(old *metav1.Time, at time.Time) *metav1.Time {
	if old != nil && !at.After(old.Time) {
		return old
	}
	return &metav1.Time{Time: at}
}

func formatTime(at time.Time) string { return at.UTC().Format(time.RFC3339) }
