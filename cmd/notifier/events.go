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
	onQuestion  trigger = "on-question"
	onStalled   trigger = "on-stalled"
	onFailure   trigger = "on-failure"
	onDecision  trigger = "on-decision"
	onCompleted trigger = "on-completed"
)

var allTriggers = []trigger{onQuestion, onStalled, onFailure, onDecision, onCompleted}

// event is something that happened to a Delegation.
type event struct {
	// key is unique among the events of one Delegation, such as question-2 or retry-1-failure.
	key     string
	trigger trigger
	// title has no free text of an agent or a user; text may.
	title, text string
	// isWaiting says that the Delegation waits for a person.
	isWaiting bool
	// time is zero for onStalled, which is an event only while it waits.
	time time.Time
	// reply replaces text if the event is a decision about a question.
	reply *reply
	// job names the job if the Delegation is a reply. The job's spec decides whether text may be shown.
	job string
}

// listEvents returns the events that a Delegation's status and journal show.
func listEvents(d *v1alpha1.Delegation) []event {
	events := append(listQuestionsAndProblems(d), listCompletion(d)...)
	for i := range events {
		events[i].text = cmp.Or(explainConfidentiality(d), events[i].text)
		if d.Spec.Continues != nil {
			events[i].job = d.Spec.Continues.Name
		}
	}
	return append(listDecisions(d), events...)
}

// listQuestionsAndProblems returns the questions of a Delegation, and its stall or failure.
func listQuestionsAndProblems(d *v1alpha1.Delegation) []event {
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
		if q.NumberUncertain { // a question before a restore may have had this number
			e.key += fmt.Sprintf("-at-%d", q.Time.Unix())
		}
		if open != nil && open.Number == q.Number {
			e.title, e.isWaiting = "agent "+agent+" waits for a reply", true
		}
		events = append(events, e)
	}

	ready := ptr.Deref(meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionReady), metav1.Condition{})
	switch reason := status.Reason(); {
	case reason.Class() == v1alpha1.ClassNeedsPerson:
		// The operator repeats other attempts without being asked, such as those with a wrong token. After an unknown
		// outcome only a person can, and then has to decide again.
		key := prefix + "stalled-" + string(reason)
		if status.Phase == v1alpha1.PhaseUnknown {
			key += fmt.Sprintf("-%d", status.Attempts)
		}
		events = append(events, event{
			key: key, trigger: onStalled, isWaiting: true,
			title: fmt.Sprintf("the work for agent %s needs a person (%s)", agent, reason), text: ready.Message,
		})
	case reason.Class() == v1alpha1.ClassFailed && reason != v1alpha1.ReasonAbandoned: // a person has decided that
		events = append(events, event{
			key: prefix + "failure", trigger: onFailure, time: ptr.Deref(status.CompletionTime, d.CreationTimestamp).Time,
			title: fmt.Sprintf("the work for agent %s has failed (%s)", agent, reason), text: ready.Message,
		})
	}
	return events
}

// isRestored reports whether an event is older than its Delegation, which means that a restore has brought it back.
func (e event) isRestored(d *v1alpha1.Delegation) bool {
	return d.CreationTimestamp.Sub(e.time) > maxSkew
}

// id is the same for each repetition of an event.
func (e event) id(d *summary) string {
	if e.reply != nil {
		return string(e.reply.uid) + "/reply"
	}
	return string(d.UID) + "/" + e.key
}

// describe returns the variables for templates. docs/operate.md lists them.
func (e event) describe(d *summary, uiURL string, get func(name string) *v1alpha1.Delegation) map[string]any {
	name, page, link := d.Name, "conversation", ""
	if e.reply != nil {
		name, e.text = e.reply.job, e.reply.describe(e.time, d.UID, get)
	}
	if e.job != "" { // the reason for refusing a reply can quote the job's question
		e.text = cmp.Or(explainConfidentiality(get(e.job)), e.text)
	}
	if e.isWaiting {
		page = "inbox"
	}
	if uiURL != "" {
		link = strings.Join([]string{strings.TrimRight(uiURL, "/"), page, d.Namespace, name}, "/")
	}
	return map[string]any{
		"id":        e.id(d),
		"trigger":   string(e.trigger),
		"namespace": d.Namespace,
		"name":      name,
		"title":     fmt.Sprintf("%s/%s: %s", d.Namespace, name, e.title),
		"text":      cmp.Or(strings.TrimSpace(e.text), "(no text)"), // Slack refuses an empty block
		"link":      link,
		// Not the command that replies: by the time it is run, another question may be open.
		"command": fmt.Sprintf("kubectl delegation get %s -n %s", name, d.Namespace),
	}
}
