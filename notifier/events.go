// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// trigger is a kind of event that recipients subscribe to.
type trigger string

const (
	onQuestion trigger = "on-question"
	onUnknown  trigger = "on-unknown"
	onFailure  trigger = "on-failure"
)

var allTriggers = []trigger{onQuestion, onUnknown, onFailure}

// event is something that happened to a Delegation.
type event struct {
	// key is unique among the events of one Delegation, such as question-2 or retry-1-failure.
	key     string
	trigger trigger
	// title has nothing that an agent wrote; text may.
	title, text string
	// isWaiting says that the Delegation waits for a person.
	isWaiting bool
	// time is zero for Unknown, which is an event only while it waits.
	time time.Time
}

// listEvents returns the events that a Delegation's status shows, the oldest first.
func listEvents(d *v1alpha1.Delegation) []event {
	var events []event
	status, agent := &d.Status, d.Spec.AgentRef.Name
	// With each retry the numbers of the questions start again, and the job can fail again.
	prefix := ""
	if status.Delivery.Retry > 0 {
		prefix = fmt.Sprintf("retry-%d-", status.Delivery.Retry)
	}
	open := status.OpenQuestion()
	for _, q := range status.Questions {
		e := event{
			key: fmt.Sprintf("%squestion-%d", prefix, q.Number), trigger: onQuestion, time: q.Time.Time,
			title: "agent " + agent + " asked a question that is closed now", text: q.Preview,
		}
		if q.Repeated { // if the agent was only slow, its next question takes this number
			e.key += "-repeated"
		}
		if open != nil && open.Number == q.Number {
			e.title, e.isWaiting = "agent "+agent+" waits for a reply", true
		}
		events = append(events, e)
	}

	ready := ptr.Deref(meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionReady), metav1.Condition{})
	switch {
	case status.Phase == v1alpha1.PhaseUnknown && status.CompletionTime == nil:
		events = append(events, event{
			key: fmt.Sprintf("unknown-%d", status.Attempts), trigger: onUnknown, isWaiting: true,
			title: "it is unknown whether agent " + agent + " has the message", text: ready.Message,
		})
	case hasFailed(d):
		events = append(events, event{
			key: prefix + "failure", trigger: onFailure, time: ptr.Deref(status.CompletionTime, d.CreationTimestamp).Time,
			title: fmt.Sprintf("the work for agent %s ended as %s", agent, status.Phase), text: ready.Message,
		})
	}
	return events
}

// hasFailed reports whether a Delegation ended without a result although its owner still wanted one.
func hasFailed(d *v1alpha1.Delegation) bool {
	if d.Status.Phase == v1alpha1.PhaseCanceled {
		return !d.Spec.Cancel && d.DeletionTimestamp == nil
	}
	return d.Status.Phase.Finished() && d.Status.Phase != v1alpha1.PhaseCompleted
}

// describe returns the variables for templates. docs/operate.md lists them.
func (e event) describe(d *summary, uiURL string) map[string]any {
	page, link := "conversation", ""
	if e.isWaiting {
		page = "inbox"
	}
	if uiURL != "" {
		link = strings.Join([]string{strings.TrimRight(uiURL, "/"), page, d.Namespace, d.Name}, "/")
	}
	return map[string]any{
		"id":        string(d.UID) + "/" + e.key,
		"trigger":   string(e.trigger),
		"namespace": d.Namespace,
		"name":      d.Name,
		"title":     fmt.Sprintf("%s/%s: %s", d.Namespace, d.Name, e.title),
		"text":      cmp.Or(strings.TrimSpace(e.text), "(no text)"), // Slack refuses an empty block
		"link":      link,
		// Not the command that replies: by the time it is run, another question may be open.
		"command": fmt.Sprintf("kubectl delegation get %s -n %s", d.Name, d.Namespace),
	}
}
