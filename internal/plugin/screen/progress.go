// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/plugin/state"
)

const (
	maxDetail = 1024
	nameWidth = 24
)

// Progress returns one line about a Delegation. It has no elapsed time, so that callers can skip equal lines.
func Progress(d *v1alpha1.Delegation, namespaces bool) string {
	phase := cmp.Or(string(d.Status.Phase), "Pending")
	return strings.TrimRight(fmt.Sprintf("%s  %-13s  %s", pad(label(d, namespaces), nameWidth), phase,
		Line(detail(d), maxDetail)), " ")
}

// Live returns the line with the elapsed time, cut to the terminal's width.
func Live(d *v1alpha1.Delegation, namespaces bool, now time.Time, columns int) string {
	began, end := d.CreationTimestamp.Time, now
	if d.Status.CompletionTime != nil {
		end = d.Status.CompletionTime.Time
	}
	phase := cmp.Or(string(d.Status.Phase), "Pending")
	took := duration.HumanDuration(end.Sub(began))
	return Cut(fmt.Sprintf("%s  %-13s  %5s  %s", pad(label(d, namespaces), nameWidth), phase, took,
		Line(detail(d), maxDetail)), columns)
}

func label(d *v1alpha1.Delegation, namespaces bool) string {
	if namespaces {
		return d.Namespace + "/" + d.Name
	}
	return d.Name
}

func pad(s string, to int) string { return fmt.Sprintf("%-*s", to, s) }

// detail returns the text after the phase.
func detail(d *v1alpha1.Delegation) string {
	st := &d.Status
	switch st.Phase {
	case "", v1alpha1.PhasePending:
		return describeReason(d)
	case v1alpha1.PhaseSending:
		text := state.ReadyReason(d)
		if st.Attempts > 1 {
			text += fmt.Sprintf(", attempt %d", st.Attempts)
		}
		if st.LastError != "" {
			text += ": " + st.LastError
		}
		return text
	case v1alpha1.PhaseInputRequired, v1alpha1.PhaseAuthRequired:
		if by := st.AnsweredBy; by != nil && !state.HasOpenQuestion(d) {
			return "has the reply " + by.Name
		}
		return "asks: " + cmp.Or(st.Question, "(no text)")
	case v1alpha1.PhaseSubmitted, v1alpha1.PhaseWorking:
		return cmp.Or(omitIfEqual(state.ReadyReason(d), string(st.Phase)), st.StateMessage, "task "+st.TaskID)
	case v1alpha1.PhaseCompleted:
		return describeCompletion(d)
	}
	return describeReason(d)
}

// Reason says in words why a Delegation is in its phase.
func Reason(d *v1alpha1.Delegation) string {
	message, _, _ := strings.Cut(state.ReadyMessage(d), "; to remove it: ")
	switch phase := d.Status.Phase; {
	case state.IsBlocked(d):
	case phase == v1alpha1.PhaseUnknown:
		message = describeUnknown(d)
	case phase == v1alpha1.PhaseCompleted, state.IsAsking(d):
		return detail(d)
	case state.ReadyReason(d) == string(phase), message == "": // the agent reported this state
		message = cmp.Or(d.Status.StateMessage, message)
	}
	return cmp.Or(message, state.ReadyReason(d))
}

// Summary lists the Delegations that didn't complete, with their reasons; empty if all completed.
func Summary(list []*v1alpha1.Delegation, namespaces bool) string {
	var rows [][]string
	for _, d := range list {
		if phase := cmp.Or(d.Status.Phase, v1alpha1.PhasePending); phase != v1alpha1.PhaseCompleted {
			rows = append(rows, []string{"", label(d, namespaces), string(phase), Line(Reason(d), maxDetail)})
		}
	}
	if len(rows) == 0 {
		return ""
	}
	return fmt.Sprintf("%d of %d did not complete:\n%s", len(rows), len(list), Table(rows))
}

// describeUnknown says why a Delegation is Unknown, without the condition's long commands.
func describeUnknown(d *v1alpha1.Delegation) string {
	about, _, _ := strings.Cut(state.ReadyMessage(d), ". ")
	return about
}

func describeCompletion(d *v1alpha1.Delegation) string {
	switch n := len(d.Status.Artifacts); {
	case n > 0:
		return Count(n, "artifact", "artifacts")
	case d.Status.Reply != "":
		return "response: " + d.Status.Reply
	}
	return d.Status.StateMessage
}

// describeReason returns the reason and the message of the condition Ready.
func describeReason(d *v1alpha1.Delegation) string {
	reason, why := omitIfEqual(state.ReadyReason(d), string(d.Status.Phase)), state.ReadyMessage(d)
	if d.Status.Phase == v1alpha1.PhaseUnknown {
		why = describeUnknown(d)
	}
	if reason == "" || why == "" {
		return reason + why
	}
	return reason + ": " + why
}

func omitIfEqual(s, from string) string {
	if s == from {
		return ""
	}
	return s
}
