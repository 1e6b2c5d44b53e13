// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// maxReplyBytes limits how much of a reply a notification shows.
const maxReplyBytes = 1024

// reply is a user's answer to a question. Both the job and the reply's own Delegation report an accepted reply, because
// either may be deleted before the other has recorded it. The two events share an ID, so only the first is sent.
type reply struct {
	name    string
	uid     types.UID
	job     string
	author  string
	content string

	// digest identifies the question. Its number and preview are zero until they are known.
	digest   string
	number   int32
	question string
}

// answeredQuestionEvents returns the final replies that a job's status records.
func answeredQuestionEvents(job *v1alpha1.Delegation) []event {
	var events []event
	for _, q := range job.Status.Questions {
		if !q.HasFinalReply() {
			continue
		}

		r := &reply{
			name:     q.Reply.Name,
			uid:      q.Reply.UID,
			job:      job.Name,
			author:   q.Reply.Author,
			content:  q.Reply.Preview,
			number:   q.Number,
			question: questionPreview(job, &q),
		}
		events = append(events, r.newEvent(replyTitle(job, q.CancelsTask()), q.Reply.Time.Time))
	}
	return events
}

// finishedReplyEvents returns an event if d is a reply that was accepted or refused.
func finishedReplyEvents(d *v1alpha1.Delegation) []event {
	target := d.Spec.Continues
	if target == nil || d.Status.CompletionTime == nil {
		return nil
	}

	var title string
	switch d.Status.Phase {
	case v1alpha1.PhaseCompleted:
		title = replyTitle(d, d.IsUnsentRejection())
	case v1alpha1.PhaseRejected:
		title = fmt.Sprintf("a reply to agent %s was refused (%s)", d.Spec.AgentRef.Name, d.Status.Reason())
	default:
		return nil
	}

	r := &reply{
		name:    d.Name,
		uid:     d.UID,
		job:     target.Name,
		author:  d.Spec.Author,
		content: messagePreview(d),
		digest:  target.Digest,
		number:  d.Status.Delivery.Internal.RepliesTo.Number,
	}
	return []event{r.newEvent(title, d.Status.CompletionTime.Time)}
}

// replyTitle is for a reply that has taken effect. d is that reply or its job.
func replyTitle(d *v1alpha1.Delegation, cancelsTask bool) string {
	if cancelsTask {
		return "a rejection cancels the task at agent " + d.Spec.AgentRef.Name
	}
	return "agent " + d.Spec.AgentRef.Name + " has accepted a reply"
}

func (r *reply) newEvent(title string, at time.Time) event {
	return event{key: "reply-" + string(r.uid), trigger: onDecision, title: title, time: at, reply: r}
}

// withDetails fills in what the event's source lacks: only the reply has all parts, and only the job has the question.
func (r reply) withDetails(source types.UID, get getter) reply {
	if source != r.uid {
		d := get(r.name)
		if d != nil && d.UID == r.uid {
			r.content = messagePreview(d)
		}
		return r
	}

	job := get(r.job)
	if job == nil {
		return r
	}

	for _, q := range job.Status.Questions {
		if q.Digest == r.digest {
			r.number = q.Number
			r.question = questionPreview(job, &q)
		}
	}
	return r
}

// describe returns the notification text.
func (r reply) describe(at time.Time) string {
	text := attribution(r.author, "at", at) + fmt.Sprintf("\nreply %s: %q", r.name, textutil.MaskCredentials(r.content))

	if r.question != "" {
		return text + fmt.Sprintf("\nquestion %d: %q", r.number, textutil.MaskCredentials(r.question))
	}
	if r.number > 0 {
		return text + fmt.Sprintf("\nquestion %d", r.number)
	}
	return text
}

// questionPreview returns the start of a question, or an empty string if the job's results are confidential.
func questionPreview(job *v1alpha1.Delegation, q *v1alpha1.Question) string {
	if redactionNotice(job) != "" {
		return ""
	}
	return q.Preview
}

// messagePreview returns the start of the message in d's spec. It shows valueFrom references without resolving them.
func messagePreview(d *v1alpha1.Delegation) string {
	var parts []string
	for _, part := range d.Spec.Message.Parts {
		switch {
		case part.Text != nil:
			parts = append(parts, *part.Text)
		case part.Data != nil:
			parts = append(parts, string(part.Data.Raw))
		default:
			text, _ := json.Marshal(part) // can't fail, since the part was decoded from JSON
			parts = append(parts, string(text))
		}
	}

	text := strings.Join(parts, " ")
	if len(text) > maxReplyBytes {
		return textutil.Truncate(text, maxReplyBytes) + "…"
	}
	return text
}
