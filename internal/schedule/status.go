// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// setScheduledConditions reports a healthy schedule with the given message, unless a run is waiting for a reply.
func (p *planner) setScheduledConditions(message string) {
	var asking []*record.Summary
	for _, run := range p.active {
		if run.Phase == v1alpha1.PhaseInputRequired || run.Phase == v1alpha1.PhaseAuthRequired {
			asking = append(asking, run)
		}
	}

	if len(asking) > 0 {
		p.setRunAsksConditions(asking)
		return
	}

	if warning := record.DescribeUnknownPlaceholder(p.Status.Internal.UnknownPlaceholder); warning != "" {
		message += "; " + warning
	}
	if warning := p.runWarning(); warning != "" {
		message = warning + "; " + message
	}
	p.setConditions(v1alpha1.ReasonScheduled, "%s", message)
}

// runWarning returns what holds up the last run, or how it has failed. It returns "" if all is well.
func (p *planner) runWarning() string {
	last := p.lastRun()
	if slices.Contains(p.active, last) && record.HoldsUpRun(last.Record.Status.Reason()) {
		return fmt.Sprintf("%s (run %s)", causeOf(last), last.Name)
	}

	if p.Status.Internal.LastRunDeclined {
		return "an approver has rejected the last run"
	}

	switch p.Status.LastRunPhase {
	case v1alpha1.PhaseFailed, v1alpha1.PhaseRejected, v1alpha1.PhaseUndelivered:
		return "last run " + strings.ToLower(string(p.Status.LastRunPhase))
	default:
		return ""
	}
}

// setRunAsksConditions reports the run that has waited longest for a reply.
func (p *planner) setRunAsksConditions(asking []*record.Summary) {
	oldest := slices.MinFunc(asking, func(a, b *record.Summary) int {
		return a.Record.AskedAt().Compare(b.Record.AskedAt())
	})

	message := fmt.Sprintf("a run asks: %s has been waiting for a reply since %s",
		oldest.Name, formatTime(oldest.Record.AskedAt()))
	if len(asking) > 1 {
		message += fmt.Sprintf(", the longest of %d waiting runs", len(asking))
	}

	switch p.spec.ConcurrencyPolicy {
	case v1alpha1.ConcurrencyForbid:
		message += "; no other run starts until it finishes"
	case v1alpha1.ConcurrencyReplace:
		message += "; the next run cancels it and waits for it to finish"
	}

	p.setConditions(v1alpha1.ReasonRunAsks, "%s", message)
}

// setRefusedConditions reports that the API server rejected the run with that label.
func (p *planner) setRefusedConditions(refusal *Refusal, label string) {
	if refusal.Invalid {
		p.setConditions(v1alpha1.ReasonInvalidSpec,
			"invalid run: the API server refuses %s, and the operator keeps trying: %s; "+
				"correct spec.template, unless the cause is a temporary policy",
			label, refusal.Message)
		return
	}

	p.setConditions(v1alpha1.ReasonWriteRefused,
		"creation refused: %s could not be created, and the operator keeps trying: %s", label, refusal.Message)
}

// hasFailureCondition reports whether the Ready condition shows a failure to create a run from the current spec.
func (p *planner) hasFailureCondition() bool {
	reason := v1alpha1.ReadyReason(p.Status.Conditions)
	if reason != v1alpha1.ReasonInvalidSpec && reason != v1alpha1.ReasonWriteRefused {
		return false
	}

	ready := meta.FindStatusCondition(p.Status.Conditions, v1alpha1.ConditionReady)
	return ready.ObservedGeneration == p.Schedule.Generation
}

func (p *planner) setConditions(reason v1alpha1.Reason, format string, args ...any) {
	writer := conditions.Writer{Conditions: &p.Status.Conditions, Generation: p.Schedule.Generation, Now: p.Now}
	writer.Report(reason, fmt.Sprintf(format, args...))
}

func (p *planner) setNextTime(next time.Time, zone *time.Location) {
	p.Status.NextScheduleTime = &metav1.Time{Time: next}
	p.Status.NextLocalTime = next.In(zone).Format(time.RFC3339)
}

// markMissed marks the runs from first through last as missed, and adds one Event for all of them.
func (p *planner) markMissed(first, last time.Time, cause string) {
	p.Status.LastMissedTime = maxTime(p.Status.LastMissedTime, last)

	earlier := ""
	if first.Before(last) {
		earlier = "; so were all runs since " + formatTime(first)
	}
	p.addWarning(EventRunMissed, "%s was missed: %s%s", runLabel(last), cause, earlier)
}

func (p *planner) addWarning(reason, format string, args ...any) {
	p.Events = append(p.Events, record.Event{
		Warning: true,
		Reason:  reason,
		Message: fmt.Sprintf(format, args...),
	})
}

// runLabel identifies a run in a message by its scheduled time.
func runLabel(scheduledAt time.Time) string {
	return "the run of " + formatTime(scheduledAt)
}

func formatTime(t time.Time) string {
	return t.UTC().Format(time.RFC3339)
}

// maxTime returns the later of two times. current may be nil.
func maxTime(current *metav1.Time, candidate time.Time) *metav1.Time {
	if current != nil && !candidate.After(current.Time) {
		return current
	}
	return &metav1.Time{Time: candidate}
}
