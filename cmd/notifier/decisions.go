// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	// maxReplyBytes limits how much of a reply a notification shows.
	maxReplyBytes = 1024
	// maxSkew is how far the manager's clock may be behind the API server's.
	maxSkew = 10 * time.Minute
)

// reply is a decision about a question. The job and the reply each show an accepted one, because either may be deleted
// before the other has recorded it. Both events have the same id, so the notifier sends only the first.
type reply struct {
	name, job, author, content string
	uid                        types.UID
	// digest identifies the question. Its number and its preview are empty until they are known.
	digest, question string
	number           int32
}

// listDecisions returns the decisions of people that a Delegation shows. It leaves out those that are older than the
// object: a restore has brought them back, and they would look like new decisions.
func listDecisions(d *v1alpha1.Delegation) []event {
	events, agent := listReplies(d), d.Spec.AgentRef.Name
	if done := d.Status.Delivery.Resolution; done != nil {
		text := describeDecider(done.Author, "at", done.Time.Time) + fmt.Sprintf("\nattempt: %d", done.Attempt)
		if done.TaskID != "" {
			text += fmt.Sprintf("\ntask: %q", done.TaskID)
		}
		events = append(events, event{
			key: fmt.Sprintf("resolution-%d-%s", done.Attempt, done.Action), trigger: onDecision, time: done.Time.Time,
			title: fmt.Sprintf("a person has resolved the message to agent %s (%s)", agent, done.Action), text: text,
		})
	}
	if journal := record.Read(d); journal.Retry.Request > 0 { // an unreadable journal is a stall
		retry, when := journal.Retry, "at"
		if !retry.Requested { // an automatic retry has followed, and the journal has only its time
			when = "before"
		}
		events = append(events, event{
			key: fmt.Sprintf("retry-request-%d", retry.Request), trigger: onDecision, time: retry.Started,
			title: "a person has retried the work for agent " + agent, text: describeDecider(retry.Author, when, retry.Started),
		})
	}
	return slices.DeleteFunc(events, func(e event) bool { return e.isRestored(d) })
}

// listReplies returns the accepted replies of a job, or the end of a reply.
func listReplies(d *v1alpha1.Delegation) []event {
	var events []event
	status := &d.Status
	accepted := "agent " + d.Spec.AgentRef.Name + " has accepted a reply"
	for _, q := range status.Questions {
		if q.IsReplied() {
			r := &reply{
				name: q.Reply.Name, uid: q.Reply.UID, job: d.Name, author: q.Reply.Author, content: q.Reply.Preview,
				number: q.Number, question: quoteQuestion(d, &q),
			}
			events = append(events, r.newEvent(accepted, q.Reply.Time.Time))
		}
	}
	to := d.Spec.Continues
	if to == nil || status.CompletionTime == nil {
		return events
	}
	r := &reply{
		name: d.Name, uid: d.UID, job: to.Name, author: d.Spec.Author, content: describeContent(d),
		number: status.Delivery.RepliesTo.Number, digest: to.Digest,
	}
	if status.Phase == v1alpha1.PhaseCompleted {
		events = append(events, r.newEvent(accepted, status.CompletionTime.Time))
	}
	if status.Phase == v1alpha1.PhaseRejected {
		refused := fmt.Sprintf("a reply to agent %s was refused (%s)", d.Spec.AgentRef.Name, status.Reason())
		events = append(events, r.newEvent(refused, status.CompletionTime.Time))
	}
	return events
}

func (r *reply) newEvent(title string, at time.Time) event {
	return event{key: "reply-" + string(r.uid), trigger: onDecision, title: title, time: at, reply: r}
}

// describe returns the text of the notification. It reads the other Delegation, because only the reply has all parts,
// and only the job has the question. get returns nil for a Delegation that can't be read.
func (r reply) describe(at time.Time, source types.UID, get func(name string) *v1alpha1.Delegation) string {
	if source != r.uid {
		if d := get(r.name); d != nil && d.UID == r.uid {
			r.content = describeContent(d)
		}
	} else if job := get(r.job); job != nil {
		for _, q := range job.Status.Questions {
			if q.Digest == r.digest {
				r.number, r.question = q.Number, quoteQuestion(job, &q)
			}
		}
	}
	text := describeDecider(r.author, "at", at) + fmt.Sprintf("\nreply %s: %q", r.name, r.content)
	switch {
	case r.question != "":
		text += fmt.Sprintf("\nquestion %d: %q", r.number, r.question)
	case r.number > 0:
		text += fmt.Sprintf("\nquestion %d", r.number)
	}
	return text
}

// quoteQuestion returns the preview of a question; empty if the job's results are confidential.
func quoteQuestion(job *v1alpha1.Delegation, q *v1alpha1.Question) string {
	if explainConfidentiality(job) != "" {
		return ""
	}
	return q.Preview
}

// describeDecider quotes the author. Each value of a decision is quoted, so that it can't imitate another line.
func describeDecider(author, when string, at time.Time) string {
	who := "an unnamed user"
	if author != "" {
		who = fmt.Sprintf("%q", author)
	}
	return fmt.Sprintf("by %s %s %s", who, when, at.UTC().Format(time.RFC3339))
}

// describeContent returns the beginning of a reply as its spec has it. Of a valueFrom it shows only the reference.
func describeContent(d *v1alpha1.Delegation) string {
	var parts []string
	for _, part := range d.Spec.Message.Parts {
		switch {
		case part.Text != nil:
			parts = append(parts, *part.Text)
		case part.Data != nil:
			parts = append(parts, string(part.Data.Raw))
		default:
			text, _ := json.Marshal(part) // it was decoded from JSON
			parts = append(parts, string(text))
		}
	}
	text := strings.Join(parts, " ")
	if len(text) > maxReplyBytes {
		return textutil.Truncate(text, maxReplyBytes) + "…"
	}
	return text
}
