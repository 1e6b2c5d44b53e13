// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// Event is one entry of a Delegation's timeline.
type Event struct {
	// Time is zero if the status doesn't have it.
	Time time.Time
	// Label is one word, such as "sent". Text has the details in one line, and may be empty.
	Label, Text string
}

// Timeline returns what has happened to a Delegation, the oldest event first. The questions and replies come from the
// job's status, because a reply's Delegation can be deleted, and another can take its name.
func Timeline(d *v1alpha1.Delegation) []Event {
	st := &d.Status
	events := []Event{{d.CreationTimestamp.Time, "created", nameAuthor(d.Spec.Author)}}
	for _, earlier := range st.RetryHistory {
		events = append(events, Event{earlier.Time.Time, "retried", describeRetry(earlier)})
	}
	if retry := record.Read(d).Retry; retry.Request > 0 {
		request := Event{Label: "decided", Text: nameUser(retry.Author) + " requested a retry"}
		at := len(events)
		if retry.Requested { // otherwise the time is that of a later, automatic retry
			request.Time, at = retry.Started.Truncate(time.Second), max(1, at-1) // like the times of the status
		}
		events = slices.Insert(events, at, request)
	}
	if st.Attempts > 0 || st.StartTime != nil {
		first := cmp.Or(st.Delivery.FirstAttemptTime, st.StartTime, &metav1.Time{})
		events = append(events, Event{first.Time, "sent", describeDelivery(d)})
	}
	for i := range st.Questions {
		events = append(events, listQuestionEvents(st, i)...)
	}
	if done := st.Delivery.Resolution; done != nil {
		decided := Event{done.Time.Time, "decided", describeResolution(done)}
		at := slices.IndexFunc(events, func(e Event) bool { return e.Time.After(decided.Time) })
		events = slices.Insert(events, cmp.Or(max(at, 0), len(events)), decided)
	}
	if record.IsFinished(d) && st.CompletionTime != nil {
		events = append(events, Event{st.CompletionTime.Time, "ended",
			state.Label(d) + " after " + duration.HumanDuration(state.Duration(d, st.CompletionTime.Time))})
	}
	for i := range events {
		events[i].Text = joinLines(events[i].Text)
	}
	return events
}

func nameAuthor(author string) string {
	if author == "" {
		return ""
	}
	return "by " + author
}

func nameUser(author string) string { return cmp.Or(author, "an unnamed user") }

// describeRetry says how a job had ended before a retry.
func describeRetry(r v1alpha1.RetryRecord) string {
	return join(": ", "after "+string(r.Reason), r.Message)
}

// describeDelivery says how the message reached the agent if the first attempt wasn't enough.
func describeDelivery(d *v1alpha1.Delegation) string {
	var facts []string
	if d.Status.Attempts > d.Status.Delivery.Retry+1 { // the attempts count on across retries
		facts = append(facts, fmt.Sprintf("%d attempts", d.Status.Attempts))
	}
	if d.Status.RecoveredBy != "" {
		facts = append(facts, "recovered by "+string(d.Status.RecoveredBy))
	}
	return strings.Join(append(facts, TaskWarnings(d)...), ", ")
}

// listQuestionEvents returns a question and its reply. The text isn't cut, since a question comes at a text's end.
func listQuestionEvents(st *v1alpha1.DelegationStatus, i int) []Event {
	q := &st.Questions[i]
	asked := Event{q.Time.Time, "asked", cmp.Or(q.Preview, "(no text)")}
	switch {
	case q.HasExpired():
		asked.Text = "(expired)"
	case q.Repeated:
		asked.Text = "(still) " + asked.Text
	}
	if q.Reply == nil {
		return []Event{asked}
	}
	// The reply's text comes last, so that it can't imitate the author.
	who := q.Reply.Name + " by " + nameUser(q.Reply.Author)
	if q.Reply.Time == nil {
		who += ", not confirmed by the agent"
	}
	return []Event{asked, {ptr.Deref(q.Reply.Time, metav1.Time{}).Time, "replied", join(": ", who, QuoteReply(q.Reply))}}
}

// describeResolution reads the status and not the spec, which may have changed since.
func describeResolution(done *v1alpha1.ResolutionStatus) string {
	text := fmt.Sprintf("%s chose %s", nameUser(done.Author), done.Action)
	if done.Action == v1alpha1.ResolutionAdopt {
		text += " for task " + done.TaskID
	}
	return join(": ", text, done.Note)
}

// Replies is the table of the replies that agents have accepted at a matching time, the oldest first.
func Replies(jobs []*v1alpha1.Delegation, namespaces bool, matches func(time.Time) bool) string {
	var rows [][]string
	for _, job := range jobs {
		for _, q := range job.Status.Questions {
			if q.IsReplied() && matches(q.Reply.Time.Time) {
				rows = append(rows, []string{
					q.Reply.Time.UTC().Format(time.RFC3339), formatName(job, namespaces), nameUser(q.Reply.Author),
					Line(QuoteReply(q.Reply), resultColumns), cmp.Or(Line(q.Preview, maxQuoted), "-"),
				})
			}
		}
	}
	slices.SortStableFunc(rows, func(a, b []string) int { return strings.Compare(a[0], b[0]) })
	return Table(slices.Insert(rows, 0, []string{"TIME", "JOB", "AUTHOR", "REPLY", "QUESTION"}))
}

// Fact is a named value.
type Fact struct{ Name, Value string }

// Metadata returns the entries of the metadata that the agent gave the task, such as its cost. The members of an
// object have names such as usage.tokens.
func Metadata(d *v1alpha1.Delegation) []Fact {
	if d.Status.TaskMetadata == nil {
		return nil
	}
	return listMembers("", gjson.ParseBytes(d.Status.TaskMetadata.Raw))
}

func listMembers(prefix string, object gjson.Result) (facts []Fact) {
	for name, value := range object.ForEach {
		if value.IsObject() {
			facts = append(facts, listMembers(prefix+name.Str+".", value)...)
		} else {
			facts = append(facts, Fact{Line(prefix+name.Str, maxQuoted), Line(value.String(), maxQuoted)})
		}
	}
	return facts
}
