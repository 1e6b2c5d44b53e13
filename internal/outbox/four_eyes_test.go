// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"fmt"
	"slices"
	"testing"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent/wire"
)

// underFourEyes gives a reply its author and its question's digest, at an agent with four eyes and with the policy in force.
func (w *world) underFourEyes(author string) *world {
	job := w.Related.Job
	w.Agent.NeedsFourEyes, w.Related.AuthorPolicy.IsInForce = true, true
	w.Delegation.Spec.Author, w.Delegation.Spec.Continues.Digest = author, job.Status.OpenQuestion().Digest
	return w
}

func TestFourEyes(t *testing.T) {
	reply := func(author string, journals ...Journal) *world {
		w := replyTo(v1alpha1.TaskStateInputRequired).underFourEyes(author)
		w.Related.Job.Spec.Author = "anna"
		for _, j := range journals {
			mustWriteJournal(w.Related.Job, j)
		}
		return w
	}
	resolvedBy := func(author string) Journal {
		return Journal{Resolution: &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionResend, Attempt: 1, Time: *stampTime(start), Author: author}}
	}
	refused := func(name string, w *world, message string) row {
		return resting(name, w, v1alpha1.PhaseRejected, v1alpha1.ReasonFourEyes, names(message))
	}
	withoutPolicy, copyWithoutPolicy := reply("ben"), reply("ben").deduplicating().claimed().journalled(1).at(timeout)
	withoutPolicy.Related.AuthorPolicy, copyWithoutPolicy.Related.AuthorPolicy = PolicyCheck{Detail: "it only warns"}, PolicyCheck{}
	anonymous := unknownFor(0).resolved(v1alpha1.ResolutionResend, "")
	anonymous.Agent.NeedsFourEyes = true
	runRows(t,
		row{name: "a colleague replies", world: reply("ben", resolvedBy("carla")), want: UpdateJob{}},
		refused("a reply needs the digest", reply("ben").withSpec(func(s *v1alpha1.DelegationSpec) { s.Continues.Digest = "" }), "spec.continues.digest"),
		refused("the author of a resolution can't reply", reply("ben", resolvedBy("ben")), "also an author"),
		refused("a colleague's later resolution doesn't change that", reply("ben", resolvedBy("ben"), resolvedBy("carla")), "also an author"),
		refused("no user replies after a resolution without an author", reply("ben", resolvedBy("")), "isn't known"),
		resting("a resolution without an author isn't carried out", anonymous, v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown, names("has no author")),
		resting("no reply is sent without the author policy", withoutPolicy, v1alpha1.PhasePending, v1alpha1.ReasonPolicyMissing, names("it only warns")),
		resting("no copy of a reply is sent without the author policy", copyWithoutPolicy, v1alpha1.PhaseSending, v1alpha1.ReasonPolicyMissing),
	)
}

func TestJournalKeepsABoundedNumberOfAuthors(t *testing.T) {
	job := newWorld().Delegation
	job.Spec.Author = "anna"
	for n := range int32(2 * maxAuthors) {
		mustWriteJournal(job, Journal{Retry: Retry{Number: n + 1, Request: n + 1, Author: fmt.Sprint("user-", n)}})
		authors := ListAuthors(job)
		if isUnknown := slices.Contains(authors, ""); !slices.Contains(authors, "user-0") || isUnknown != (n > maxAuthors) || len(authors) > maxAuthors+4 {
			t.Fatalf("after %d requests the authors are %q", n+1, authors)
		}
	}
}

func TestRecordOfAReplySaysIfItsPreviewIsIncomplete(t *testing.T) {
	w := replyTo(v1alpha1.TaskStateInputRequired)
	w.Delegation.Spec.Message.Parts = []v1alpha1.Part{{Text: new("reject")}}
	plain := Next(w.State).(UpdateJob).Update.Status.Questions[0].Reply
	w.Delegation.Spec.Message.Metadata = &apiextensionsv1.JSON{Raw: []byte(`{"approved":true}`)}
	if reply := Next(w.State).(UpdateJob).Update.Status.Questions[0].Reply; plain.HasMore || !reply.HasMore {
		t.Errorf("the records are %+v and %+v; want hasMore only with metadata", plain, reply)
	}
}

// The lookup has found nothing, and the agent responds with a task whose history has no digests.
func TestFourEyesBindNoTaskThatMayHaveBeenPlanted(t *testing.T) {
	responded := func(context, text string) *world {
		w := newWorld().deduplicating().journalled(1).task(SendMessage, "t-5a", v1alpha1.TaskStateWorking, start)
		w.Result.Task.ContextID, w.Result.Task.UserMessages = context, []wire.UserMessage{{ID: "m-71", Content: wire.Content{Text: text}}}
		w.Agent.NeedsFourEyes, w.Body.Content = true, wire.Content{Message: "sha256:coffee", Text: "coffee"}
		return w.notFound()
	}
	runRows(t,
		resting("a task with the text and the context of the message is bound", responded("c-recon-09", "coffee"), v1alpha1.PhaseWorking, v1alpha1.ReasonWorking),
		resting("a task in another context isn't", responded("c-other", "coffee"), v1alpha1.PhaseRejected, v1alpha1.ReasonMessageIDInUse),
		resting("a task with another text isn't", responded("c-recon-09", "a million"), v1alpha1.PhaseRejected, v1alpha1.ReasonMessageIDInUse),
	)
}
