// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package compose

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// CanCancel reports whether spec.cancel has an effect. It stops an unfinished Delegation, and a failed job's retries.
func CanCancel(d *v1alpha1.Delegation) bool { return !d.Status.Phase.Finished() || record.CanRetry(d) }

// CanResend reports whether the operator would send the message again after the resolution Resend.
func CanResend(d *v1alpha1.Delegation) bool {
	return !d.Spec.Cancel && Decision{Action: v1alpha1.ResolutionResend}.Check(d) == nil
}

// Choices returns the decisions about an Unknown outcome that the operator accepts. job is the job that d replies to,
// or nil.
func Choices(d, job *v1alpha1.Delegation) []v1alpha1.ResolutionAction {
	var choices []v1alpha1.ResolutionAction
	if d.Spec.Continues == nil {
		choices = append(choices, v1alpha1.ResolutionAdopt)
	}

	if CanResend(d) && (job == nil || !job.Spec.Cancel) {
		choices = append(choices, v1alpha1.ResolutionResend)
	}
	return append(choices, v1alpha1.ResolutionDone, v1alpha1.ResolutionAbandon)
}

// Cancel sets spec.cancel in the author's name, and returns the patch. The patch has the UID and no resourceVersion:
// a task's progress must not prevent its cancellation.
func Cancel(d *v1alpha1.Delegation, author string) client.Patch {
	before := d.DeepCopy()
	before.UID = ""

	if !d.Spec.Cancel {
		d.Spec.Cancel = true
		d.Spec.CanceledBy = author
	}
	return client.MergeFrom(before)
}

// IsCanceled reads d again, to tell whether a refused cancellation has only lost a race with another one.
func IsCanceled(ctx context.Context, c client.Reader, d *v1alpha1.Delegation) bool {
	current, _ := Find(ctx, c, d.Namespace, d.Name) // nil after an error
	return current != nil && current.UID == d.UID && current.Spec.Cancel
}

// NeedsMissingResult reports whether d is waiting for a result that the source doesn't have in full. The operator
// rejects d if the source is marked as done.
func NeedsMissingResult(d, source *v1alpha1.Delegation) bool {
	if d.Namespace != source.Namespace || record.IsFinished(d) || state.MayBeAtAgent(d) {
		return false
	}

	return slices.ContainsFunc(d.Spec.Message.Parts, func(part v1alpha1.Part) bool {
		from := part.ValueFrom
		if from == nil || from.ArtifactRef == nil || from.ArtifactRef.Delegation != source.Name {
			return false
		}

		result := results.Find(&source.Status, from.ArtifactRef.Name)
		return result == nil || result.Truncated || result.Expired
	})
}

// Decision is what a user enters to resolve a Delegation.
type Decision struct {
	Action v1alpha1.ResolutionAction
	// TaskID is the task to adopt; empty for the other actions.
	TaskID string
	// Note and Author are recorded with the decision.
	Note   string
	Author string
}

// buildResolution returns a resolution that names the attempt and the task that d shows.
func (dec Decision) buildResolution(d *v1alpha1.Delegation) v1alpha1.Resolution {
	want := record.Read(d).NextResolution(dec.Action)
	want.TaskID = cmp.Or(dec.TaskID, want.TaskID)
	want.Note = dec.Note
	want.Author = dec.Author
	return want
}

// Check returns an error if the operator would ignore the decision.
func (dec Decision) Check(d *v1alpha1.Delegation) error {
	if why := record.Read(d).ExplainRefusedResolution(dec.buildResolution(d)); why != "" {
		return fmt.Errorf("%s isn't resolved: %s", d.Name, why)
	}
	return nil
}

// IsInSpec reports whether spec.resolution is this decision about the attempt.
func (dec Decision) IsInSpec(d *v1alpha1.Delegation, attempt int32) bool {
	have := d.Spec.Resolution
	if have == nil {
		return false
	}

	return *have == v1alpha1.Resolution{
		Action:  dec.Action,
		TaskID:  cmp.Or(dec.TaskID, have.TaskID),
		Attempt: attempt,
		Note:    dec.Note,
		Author:  dec.Author,
	}
}

// Apply checks the decision and sets spec.resolution. It returns a patch that fails if d has changed, so that the
// decisions of two users are never merged.
func (dec Decision) Apply(d *v1alpha1.Delegation) (client.Patch, error) {
	if err := dec.Check(d); err != nil {
		return nil, err
	}

	patch := client.MergeFromWithOptions(d.DeepCopy(), client.MergeFromWithOptimisticLock{})
	d.Spec.Resolution = new(dec.buildResolution(d))
	return patch, nil
}

// Errors returned by Retry.Request. Each message follows the job's name.
var (
	// ErrInProgress means that the job runs, or that a retry is about to begin.
	ErrInProgress = errors.New("is in progress and isn't retried")
	// ErrRetried means that the failure that the user saw isn't the job's latest state.
	ErrRetried = errors.New("was retried or replaced meanwhile, and isn't retried again")
	// ErrNeedsForce means that the user has to accept that the work may be done twice.
	ErrNeedsForce = errors.New("isn't retried, because its work may have been done")
)

// FailureID returns a string that changes if the job is retried, or if another job takes its name.
func FailureID(d *v1alpha1.Delegation) string {
	return retriedFailure(d, record.Read(d).NextRetryRequest())
}

func retriedFailure(d *v1alpha1.Delegation, request v1alpha1.RetryRequest) string {
	return fmt.Sprintf("%s/%d/%s", d.UID, request.Number, request.MessageID)
}

// Retry is a user's request to run a failed job again.
type Retry struct {
	// Failure is what FailureID returned for the job that the user saw.
	Failure string
	// Force accepts that the work may be done twice.
	Force  bool
	Author string
	// Prompt is for the commands that errors suggest.
	Prompt state.Prompt
}

// IsInSpec reports whether spec.retryRequest is the author's request for this failure.
func (r Retry) IsInSpec(d *v1alpha1.Delegation) bool {
	have := d.Spec.RetryRequest
	return have != nil && have.Author == r.Author && retriedFailure(d, *have) == r.Failure
}

// Request sets spec.retryRequest, and calls write with the job and the patch. If another user's request comes first,
// it requests no retry, even if that retry has failed again by now.
func (r Retry) Request(
	ctx context.Context, c client.Reader, d *v1alpha1.Delegation, write func(*v1alpha1.Delegation, client.Patch) error,
) error {
	key := client.ObjectKeyFromObject(d)
	for FailureID(d) == r.Failure {
		if err := r.checkRetryable(d); err != nil {
			return err
		}

		patch := client.MergeFromWithOptions(d.DeepCopy(), client.MergeFromWithOptimisticLock{})
		d.Spec.RetryRequest = new(record.Read(d).NextRetryRequest())
		d.Spec.RetryRequest.Force = r.Force
		d.Spec.RetryRequest.Author = r.Author
		if err := write(d, patch); !apierrors.IsConflict(err) {
			return err
		}

		d = &v1alpha1.Delegation{}
		if err := c.Get(ctx, key, d); err != nil {
			return err
		}
	}

	return fmt.Errorf("%s %w", d.Name, ErrRetried)
}

// checkRetryable returns an error with the next step if a Delegation can't be retried.
func (r Retry) checkRetryable(d *v1alpha1.Delegation) error {
	newJob := &metav1.ObjectMeta{Namespace: d.Namespace, Name: "NEW-NAME"}
	create := r.Prompt.Command("create", newJob) + " --from " + d.Name
	rerun := "To rerun it as a new job, which repeats what was done: " + create

	switch {
	case d.Spec.Continues != nil:
		return fmt.Errorf("%s is a reply to one question: reply again, or retry its job %s", d.Name, d.Spec.Continues.Name)
	case d.DeletionTimestamp != nil:
		return fmt.Errorf("%s is being deleted: create a new Delegation", d.Name)
	case state.NeedsDecision(d):
		return fmt.Errorf("%s is Unknown, so its task may be running. Decide first: %s", d.Name,
			state.SuggestCommand(r.Prompt, d))
	case !record.IsFinished(d):
		return fmt.Errorf("%s %w", d.Name, ErrInProgress)
	case !d.Status.Phase.Retryable():
		return fmt.Errorf("%s is %s, and only failed jobs can be retried. %s", d.Name, d.Status.Phase, rerun)
	case d.Spec.Cancel && d.Labels[v1alpha1.ScheduleLabel] != "":
		return fmt.Errorf("%s was canceled, which is final. To find or start the run that replaces it: %s --current-template",
			d.Name, r.Prompt.Command("retry", d))
	case d.Spec.Cancel:
		return fmt.Errorf("%s was canceled, which is final. %s", d.Name, rerun)
	case record.Read(d).HasPendingDone():
		return fmt.Errorf("%s isn't retried, because it is being marked as done", d.Name)
	case record.WorkOf(d) == record.WorkDone && !r.Force:
		return r.explainMissingForce(d)
	}
	return nil
}

// explainMissingForce returns the refusal of a retry that isn't forced. If there is a safer step, that comes first.
func (r Retry) explainMissingForce(d *v1alpha1.Delegation) error {
	force := r.Prompt.Command("retry", d) + " --force"
	refusal := fmt.Errorf("%s %w (%s)", d.Name, ErrNeedsForce, d.Status.Reason())

	switch {
	case record.IsDeclined(d):
		return fmt.Errorf("%s isn't retried, because a reply has rejected it. To start it over anyway: %s", d.Name, force)
	case state.HasUsedMessageID(d):
		return fmt.Errorf("%w. For the remedy, see %s", refusal, r.Prompt.Command("describe", d))
	case state.HasLostTask(d):
		download := state.NextStep(r.Prompt, d, nil).Command
		return fmt.Errorf("%w. Before you add --force, ask the agent for the task again: %s", refusal, download)
	case state.NeedsVerification(d):
		done := state.OverruleStep(r.Prompt, d, nil).Command
		return fmt.Errorf("%w.\nIf it was, mark the job as done: %s\nIf it wasn't, or is safe to repeat: %s",
			refusal, done, force)
	default:
		return fmt.Errorf("%w. To retry it anyway: %s", refusal, force)
	}
}
