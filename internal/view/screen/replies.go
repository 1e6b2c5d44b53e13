// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"cmp"
	"slices"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// ListedReply is a reply with the question that it answers. Its time is when it finished, or else when it was created.
type ListedReply struct {
	*v1alpha1.Reply `json:",inline"`
	Namespace       string `json:"namespace"`
	// Job is the name of the Delegation that asked.
	Job string `json:"job"`
	// Phase is the reply's phase, which is Completed once the agent has accepted it, or it cancels the task.
	Phase string `json:"phase"`
	// Question is the beginning of the question's text. It is empty if the job no longer has the question.
	Question string `json:"question"`
}

// ListReplies returns the replies in a list and those that its jobs record, oldest first. Neither source is complete:
// a reply can be deleted, and a retry clears a job's questions.
func ListReplies(list []*v1alpha1.Delegation) []ListedReply {
	type questionKey struct{ namespace, job, digest string }
	questions := map[questionKey]v1alpha1.Question{}

	var replies []ListedReply
	for _, job := range list {
		for _, q := range job.Status.Questions {
			questions[questionKey{job.Namespace, job.Name, q.Digest}] = q
			if q.HasFinalReply() {
				replies = append(replies, ListedReply{q.Reply, job.Namespace, job.Name, string(v1alpha1.PhaseCompleted), q.Preview})
			}
		}
	}

	for _, d := range list {
		to := d.Spec.Continues
		if to == nil {
			continue
		}

		q := questions[questionKey{d.Namespace, to.Name, to.Digest}]
		if q.HasFinalReply() && q.Reply.Name == d.Name { // a restore changes the UID
			continue
		}

		reply := record.NewReply(d)
		reply.Time = cmp.Or(d.Status.CompletionTime, &d.CreationTimestamp)
		replies = append(replies, ListedReply{reply, d.Namespace, to.Name, state.Phase(d), q.Preview})
	}

	slices.SortStableFunc(replies, func(a, b ListedReply) int { return a.Time.Compare(b.Time.Time) })
	return replies
}

// Replies returns the table of replies.
func Replies(replies []ListedReply, namespaces bool) string {
	rows := [][]string{{"TIME", "JOB", "AUTHOR", "PHASE", "REPLY", "QUESTION"}}
	for _, r := range replies {
		job := r.Job
		if namespaces {
			job = r.Namespace + "/" + job
		}

		rows = append(rows, []string{
			r.Time.UTC().Format(time.RFC3339), job, state.UserName(r.Author), r.Phase,
			Line(QuoteReply(r.Reply), resultColumns), cmp.Or(Line(r.Question, maxQuoted), "-"),
		})
	}

	return Table(rows)
}
