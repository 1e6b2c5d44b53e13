// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"cmp"
	"context"
	"html/template"
	"net/url"
	"slices"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/compose"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// maxFormControls limits the fields and choices of an agent's form.
const maxFormControls = 1000

// item is an open question, an unknown outcome, a failure to verify, a stalled job, or what became of one of them.
type item struct {
	*v1alpha1.Delegation
	Since           metav1.Time
	Sent            []file
	Results         []file
	NeedsDecision   bool
	NeedsCorrection bool
	// AwaitsVerification is true if the job has failed although its work may be done. Only then is Offer set.
	AwaitsVerification bool
	Offer              offer
	correction
	// Decision is set if NeedsDecision is true.
	Decision decisionForm
	// Refusal explains why this user can't reply or decide.
	Refusal string

	// Question is nil unless a question is open.
	Question     *compose.Question
	QuestionText template.HTML
	Evidence     []evidence
	Files        []file
	Controls     []control
	// Input is what the user has entered for a reply that was refused, by this page or by the agent.
	Input url.Values

	// Reply is the latest reply that the agent has received or may still receive.
	Reply *v1alpha1.Delegation
	// FailedReply is a later reply that has ended without being accepted.
	FailedReply *v1alpha1.Delegation

	// HasNextStep is true if the job has ended, and its timeline offers this user an action.
	HasNextStep bool
	// MayRevise is true if this user can ask for a revision of the job.
	MayRevise bool
}

// correction is the advice for a stalled job.
type correction struct {
	// Steps are those that describe suggests.
	Steps []state.Step
	// DependsOnDeclinedJob is true if the job waits for work that an approver has rejected.
	DependsOnDeclinedJob bool
}

func (v *visit) readItem(ctx context.Context, name string) (*item, error) {
	d, err := v.getDelegation(ctx, name)
	if err != nil {
		return nil, err
	}

	it := &item{
		Delegation:         d,
		NeedsDecision:      state.NeedsDecision(d),
		NeedsCorrection:    state.NeedsCorrection(d),
		AwaitsVerification: state.AwaitsVerification(d),
	}

	switch {
	case it.NeedsDecision:
		it.Refusal = v.decisionRefusal(ctx, d)
		it.Decision = v.readDecisionForm(ctx, d)
	case it.AwaitsVerification:
		it.Offer = v.offerActions(ctx, d, "inbox")
	case it.NeedsCorrection:
		it.correction = v.adviseCorrection(d)
	default:
		q, err := compose.ReadQuestion(ctx, v.client, v.bucket, v.Namespace, name)
		if err != nil {
			return nil, err
		}

		for _, part := range q.Parts {
			v.noteReadError(part.Err)
		}

		it.Delegation = q.Delegation
		it.Reply, it.FailedReply = latestReplies(q, v.index.lookUp(byTarget, q.Delegation.Name))
		if q.Check("") == nil {
			it.Question = q
		}
	}

	it.Since = waitingSince(it.Delegation)
	it.Sent = v.loadFiles(ctx, it.Delegation, sentParts)
	if it.Question != nil {
		v.loadQuestion(ctx, it)
	} else {
		it.Results = v.loadFiles(ctx, it.Delegation, finalResults)
	}

	if record.IsFinished(it.Delegation) && !it.AwaitsVerification {
		it.HasNextStep = len(v.offerActions(ctx, it.Delegation, "inbox").Actions) > 0
		it.MayRevise = state.IsRevisable(it.Delegation) && !v.isRevisionForbidden(ctx, it.Delegation)
	}
	return it, nil
}

// decisionRefusal explains why the user can't decide about an unknown outcome, or returns "". The API server would name
// only the first role that the user lacks.
func (v *visit) decisionRefusal(ctx context.Context, d *v1alpha1.Delegation) string {
	refusal := describeRefusal(v.dryRunDecision(ctx, d))
	if refusal == "" || d.Spec.Continues == nil {
		return refusal
	}

	return "A decision about a reply requires the edit role and, with the approver policy, " +
		"the delegation-operator-approver role too. Ask a user who has both."
}

func (v *visit) adviseCorrection(d *v1alpha1.Delegation) correction {
	all := v.listPossibleCauses(d)

	return correction{
		Steps:                []state.Step{state.OverruleStep(v.prompt, d, all), state.NextStep(v.prompt, d, all)},
		DependsOnDeclinedJob: state.DependsOnDeclinedJob(d, all),
	}
}

// listPossibleCauses returns the Delegations that a stalled one may be waiting for.
func (v *visit) listPossibleCauses(d *v1alpha1.Delegation) []*v1alpha1.Delegation {
	related := v.index.relatives(append(state.RelatedNames(d), d.Name)...)

	// Any job of the namespace can keep a context busy.
	if waitsForContext(d) || slices.ContainsFunc(related, waitsForContext) {
		return v.index.list()
	}
	return related
}

func waitsForContext(d *v1alpha1.Delegation) bool {
	return d.Status.Reason() == v1alpha1.ReasonWaitingForContext
}

// loadQuestion adds what the user needs to answer the item's open question.
func (v *visit) loadQuestion(ctx context.Context, it *item) {
	q := it.Question
	it.Refusal = cmp.Or(describeRefusal(v.dryRunReply(ctx, *q)), v.selfApprovalRefusal(ctx, q), v.formSizeRefusal(q))
	if it.Refusal == "" && q.WindowClosed && !canReject(q) {
		it.Refusal = "The agent's form has no rejection. Cancel the job, or move its spec.notAfter."
	}
	if it.Refusal == "" {
		it.Input = v.refusedReply(ctx, it)
		it.Controls = listControls(q, it.Input)
	}

	marked, rows := findEvidence(q.Text, it.Sent)
	it.Evidence = rows
	if !isListOfFields(q) {
		it.QuestionText = renderLiteral(q.Text, marked)
	}

	files := v.loadFiles(ctx, it.Delegation, strconv.Itoa(int(q.Number)))
	it.Files = slices.DeleteFunc(files, func(f file) bool {
		return slices.ContainsFunc(q.Parts, func(p compose.Part) bool { return p.InQuestion && p.Name == f.Name })
	})
	it.Results = v.loadRefinedResults(ctx, it.Delegation)
}

// canReject is false for a form that only asks for values.
func canReject(q *compose.Question) bool {
	return q.Approval || q.Untyped() || len(q.Fields) == 0
}

// refusedReply returns the posted form, or else the input of the user's reply that the agent has refused.
func (v *visit) refusedReply(ctx context.Context, it *item) url.Values {
	failed := it.FailedReply
	if len(v.Request.PostForm) > 0 || failed == nil || failed.Status.Phase != v1alpha1.PhaseRejected {
		return v.Request.PostForm
	}

	reply, err := v.getDelegation(ctx, failed.Name) // the index has only the beginning of its message
	v.noteReadError(err)
	if err != nil || reply.Spec.Author != v.User || !answersQuestion(reply, it.Question) {
		return nil
	}
	return formOf(it.Question, reply)
}

func answersQuestion(reply *v1alpha1.Delegation, q *compose.Question) bool {
	return reply.Spec.Continues != nil && reply.Spec.Continues.Digest == q.Digest
}

// selfApprovalRefusal is empty unless the operator would reject the user's reply to their own job. If the user can't
// read the RemoteAgent, that rejection explains it.
func (v *visit) selfApprovalRefusal(ctx context.Context, q *compose.Question) string {
	if q.Delegation.Spec.Author != v.User {
		return ""
	}

	agent := &v1alpha1.RemoteAgent{}
	if err := v.client.Get(ctx, q.Delegation.AgentKey(), agent); err != nil || !agent.Spec.PreventSelfApproval {
		return ""
	}
	return "You created this job, and its agent prevents self-approval. " +
		"Ask another user who has the delegation-operator-approver role in this namespace to reply."
}

// isListOfFields reports whether the agent wrote no text, in which case the question's text only repeats the form.
func isListOfFields(q *compose.Question) bool {
	hasText := slices.ContainsFunc(q.Parts, func(p compose.Part) bool { return p.InQuestion })
	hasRemarks := len(q.Notes) > 0 || len(q.Warnings) > 0
	return len(q.Fields) > 0 && !hasText && !hasRemarks
}

// formSizeRefusal returns a message if the question's form is too large to display, and "" otherwise.
func (v *visit) formSizeRefusal(q *compose.Question) string {
	controls := 0
	for _, field := range q.Fields {
		controls += max(1, len(field.Choices))
	}

	if controls <= maxFormControls {
		return ""
	}
	return "The agent's form is too large for this page. Use " + v.prompt.Command("reply", q.Delegation)
}

// loadRefinedResults returns the results of the jobs that a message follows up.
func (v *visit) loadRefinedResults(ctx context.Context, d *v1alpha1.Delegation) []file {
	var files []file
	for _, ref := range d.Spec.Refines {
		earlier, err := v.getDelegation(ctx, ref.Name)
		v.noteReadError(err)
		if err != nil || !followsUp(d, earlier) {
			files = append(files, file{Name: ref.Name, Problem: "the task that the message refers to can't be found"})
			continue
		}

		files = append(files, v.loadFiles(ctx, earlier, finalResults)...)
	}

	return files
}

// followsUp compares the agent's IDs, because the name of the earlier Delegation may have been reused.
func followsUp(d, earlier *v1alpha1.Delegation) bool {
	if earlier.AgentKey() != d.AgentKey() {
		return false
	}
	if record.HasDirectResponse(&earlier.Status) {
		return earlier.Status.ContextID == d.Status.ContextID
	}
	return slices.Contains(sentAttempt(d).References, earlier.Status.TaskID)
}

// Limits returns the times that end what the user can do about the open question, the earlier one first.
func (it *item) Limits() []state.QuestionLimit {
	return state.QuestionLimits(it.Delegation)
}

// ReplyNeedsDecision reports whether the job waits for a decision about its reply, whose outcome is unknown.
func (it *item) ReplyNeedsDecision() bool {
	return it.Reply != nil && state.NeedsDecision(it.Reply)
}

// FailedReplyFate tells whether the agent has FailedReply, which must not be nil.
func (it *item) FailedReplyFate() string {
	return state.FailedReplyFate(it.FailedReply)
}

// PreviousReply returns the job's record of the last reply that has taken effect, or nil.
func (it *item) PreviousReply() *v1alpha1.Reply {
	for _, q := range slices.Backward(it.Status.Questions) {
		if q.HasFinalReply() {
			return q.Reply
		}
	}

	return nil
}

// latestReplies returns the values of item.Reply and item.FailedReply. all must be sorted newest first.
func latestReplies(q *compose.Question, all []*v1alpha1.Delegation) (reply, failedReply *v1alpha1.Delegation) {
	if q.Reply != nil {
		return q.Reply, nil // it may not be in the index yet
	}

	for _, d := range all {
		namesJob := d.Spec.Continues != nil && d.Spec.Continues.Name == q.Delegation.Name
		if !namesJob || state.IsForOtherJob(d, q.Delegation) {
			continue
		}

		if !state.HasEndedUnaccepted(d) {
			return d, failedReply
		}
		failedReply = cmp.Or(failedReply, d)
	}

	return nil, failedReply
}
