// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// recentReplies is the number of answered questions that the inbox lists.
const recentReplies = 5

// inbox is the "Waiting for you" page: the queues, and the selected item beside them.
type inbox struct {
	Queues          []queue
	ShowsNamespaces bool
	Item            *item
}

type queue struct {
	Name    string
	Count   int
	Entries []queueEntry
}

type queueEntry struct {
	*v1alpha1.Delegation
	Since metav1.Time
	Text  string
	// LimitLead and Limit give the first limit of an open question, if it has one.
	LimitLead string
	Limit     time.Time
}

func (v *visit) showInbox(ctx context.Context) error {
	waitingHere := v.index.waiting()
	open := openQueues(slices.Concat(waitingHere, v.waitingElsewhere))
	page := inbox{
		Queues:          append(open, repliedQueue(v.index, waitingHere)),
		ShowsNamespaces: len(v.waitingElsewhere) > 0,
	}

	// page.js passes the item on display, so that a refresh doesn't advance to the next one.
	name := cmp.Or(v.Request.PathValue("name"), v.Request.Form.Get("item"), firstName(open, v.Namespace))
	if unchanged := v.setVersion(v.inboxVersion(ctx, page, name)); unchanged {
		return v.sendNotModified()
	}

	if name != "" {
		selected, err := v.readItem(ctx, name)
		if err != nil {
			return err
		}
		page.Item = selected
	}

	return v.render("inbox", "Waiting for you", page)
}

// inboxVersion covers the queues and the item, whose name may be empty. It returns nil if the item is unknown.
func (v *visit) inboxVersion(ctx context.Context, page inbox, name string) pageVersion {
	version := pageVersion{name, page.ShowsNamespaces, v.InboxIncomplete}
	for _, q := range page.Queues {
		version.add(q.Count)
		for _, entry := range q.Entries {
			version.addDelegations(entry.Delegation)
			version.add(entry.Text, entry.LimitLead, ageAt(entry.Since, coarseNow()))
		}
	}
	if name == "" {
		return version
	}

	summary := v.index.find(name)
	if summary == nil {
		return nil
	}

	version.addDelegations(v.index.relatives(name)...)
	if !state.NeedsCorrection(summary) {
		return version
	}

	// The advice depends on the jobs whose results the message includes, and a summary doesn't name them.
	d, err := v.getDelegation(ctx, name)
	if err != nil {
		return nil
	}

	version.add(v.adviseCorrection(d))
	return version
}

// firstName returns the name of the first entry in a namespace, or "".
func firstName(queues []queue, namespace string) string {
	for _, q := range queues {
		for _, entry := range q.Entries {
			if entry.Namespace == namespace {
				return entry.Name
			}
		}
	}
	return ""
}

// openQueues groups Delegations by what they need from the user.
func openQueues(delegations []*v1alpha1.Delegation) []queue {
	var questions, unknown, unverified, stalled []queueEntry
	for _, d := range delegations {
		entry := queueEntry{Delegation: d, Since: waitingSince(d)}

		switch {
		case state.NeedsDecision(d):
			unknown = append(unknown, entry)
		case state.AwaitsVerification(d):
			unverified = append(unverified, entry)
		case state.NeedsCorrection(d):
			stalled = append(stalled, entry)
		default:
			questions = append(questions, entry)
		}
	}

	return []queue{
		oldestFirst("Questions", questions),
		oldestFirst("Outcome unknown", unknown),
		oldestFirst("Failed, but may be done", unverified),
		oldestFirst("Needs a correction", stalled),
	}
}

// oldestFirst returns a queue in which a new entry doesn't move the others.
func oldestFirst(name string, entries []queueEntry) queue {
	slices.SortFunc(entries, func(a, b queueEntry) int {
		return cmp.Or(a.Since.Compare(b.Since.Time), state.CompareAge(a.Delegation, b.Delegation))
	})

	shown := entries[:min(len(entries), pageSize)]
	for i, entry := range shown {
		shown[i].Text = screen.Line(state.Summary(entry.Delegation), screen.PreviewWidth)

		if limits := state.QuestionLimits(entry.Delegation); len(limits) > 0 {
			shown[i].LimitLead = limits[0].Lead(time.Now())
			shown[i].Limit = limits[0].Time
		}
	}

	return queue{Name: name, Count: len(entries), Entries: shown}
}

// repliedQueue returns the most recently answered jobs, except those that are waiting again.
func repliedQueue(x *index, stillWaiting []*v1alpha1.Delegation) queue {
	listed := sets.KeySet(state.MapByName(stillWaiting))

	var entries []queueEntry
	for _, reply := range x.replies() {
		if state.HasEndedUnaccepted(reply) {
			continue
		}

		job := x.find(reply.Spec.Continues.Name)
		if job == nil || listed.HasAny(job.Name, reply.Name) || state.IsForOtherJob(reply, job) {
			continue
		}

		listed.Insert(job.Name)
		entries = append(entries, repliedEntry(job, reply))
		if len(entries) == recentReplies {
			break
		}
	}

	return queue{Name: "Replied", Count: len(entries), Entries: entries}
}

// repliedEntry prefers the job's record of the accepted reply, because anyone could create another reply later.
func repliedEntry(job, reply *v1alpha1.Delegation) queueEntry {
	if q := job.Status.LatestQuestion(); q != nil && q.HasFinalReply() {
		text := introduceReply(q.Reply.Author) + screen.QuoteReply(q.Reply)
		return queueEntry{Delegation: job, Since: *q.Reply.Time, Text: strings.TrimSpace(text) + "."}
	}

	text := introduceReply(reply.Spec.Author) + "“" + jobTitle(reply) + "”."
	return queueEntry{Delegation: job, Since: reply.CreationTimestamp, Text: text}
}

func waitingSince(d *v1alpha1.Delegation) metav1.Time {
	if state.AwaitsVerification(d) {
		return ptr.Deref(d.Status.CompletionTime, d.CreationTimestamp)
	}

	if state.NeedsCorrection(d) {
		stalled := meta.FindStatusCondition(d.Status.Conditions, v1alpha1.ConditionStalled)
		return ptr.Deref(stalled, state.Ready(d)).LastTransitionTime
	}

	if q := d.Status.LatestQuestion(); q != nil {
		return q.Time
	}
	return ptr.Deref(d.Status.Delivery.LastAttemptTime, d.CreationTimestamp)
}
