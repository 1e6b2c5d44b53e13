// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/results"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

func (p *plugin) result() *cobra.Command {
	return &cobra.Command{
		Use:   "result NAME",
		Short: "Print the result of a completed job",
		Long: `Print the main result of a completed job. A file or a pipe receives its exact bytes.
To list or save everything that the agent returned, use kubectl delegation artifacts.

If the job has failed its expectation, the command prints the result with a warning, and exits with 2. For any other
job that hasn't completed, standard output stays empty. See kubectl delegation exit-codes.`,
		Example:           "  kubectl delegation result review > review.md",
		SuggestFor:        []string{"output"},
		RunE:              p.action(1, 1, p.runResult),
		ValidArgsFunction: p.completeDelegations(1, hasPrintableResult),
	}
}

func isCompletedJob(d *v1alpha1.Delegation) bool {
	return d.Spec.Continues == nil && d.Status.Phase == v1alpha1.PhaseCompleted
}

// hasUnverifiedResult reports whether a job has a main result, although it has failed for lack of evidence.
func hasUnverifiedResult(d *v1alpha1.Delegation) bool {
	main := d.Status.FindArtifact("")
	hasWholeResult := main != nil && !main.Truncated
	return hasWholeResult && record.IsFinished(d) && !isCompletedJob(d) && state.CanMarkFailureDone(d)
}

func hasPrintableResult(d *v1alpha1.Delegation) bool {
	return isCompletedJob(d) || hasUnverifiedResult(d)
}

func (p *plugin) runResult(ctx context.Context, names []string) error {
	job, err := p.getDelegation(ctx, names[0])
	if err != nil {
		return p.explainNotFound(ctx, names[0], err)
	}
	if !hasPrintableResult(job) {
		return p.reportNoResult(ctx, job)
	}

	p.printWarnings(job)
	if hasUnverifiedResult(job) {
		return p.printUnverifiedResult(ctx, job)
	}
	return p.printResult(ctx, job)
}

// printUnverifiedResult always returns the exit code of a failure, so that a script never takes the result for proof.
func (p *plugin) printUnverifiedResult(ctx context.Context, job *v1alpha1.Delegation) error {
	p.note("warning: %s has failed, so don't rely on its result: %s", job.Name, job.Status.Summary)

	if err := p.printArtifact(ctx, job, job.Status.FindArtifact("")); err != nil {
		p.note("error: the result can't be printed: %v", err)
	}
	return exitError(state.Unsuccessful)
}

// reportNoResult explains why a Delegation has no result, and returns the exit code of its state.
func (p *plugin) reportNoResult(ctx context.Context, d *v1alpha1.Delegation) error {
	if d.Spec.Continues != nil {
		job := &metav1.ObjectMeta{Namespace: d.Namespace, Name: d.Spec.Continues.Name}
		return fmt.Errorf("%s is a reply. For the result of its job: %s", d.Name, p.prompt.Command("result", job))
	}

	outcome := p.exitWithOutcome(ctx, []*v1alpha1.Delegation{d})
	p.note("error: %s has no result, because its status is %s", d.Name, state.Label(d))
	if errors.Is(outcome, exitError(state.Timeout)) {
		p.note("To wait for it: %s", p.prompt.Command("watch", d))
	} else {
		p.note("For details: %s", p.prompt.Command("describe", d))
	}

	return outcome
}

// printResult prints the main result of a completed job.
func (p *plugin) printResult(ctx context.Context, job *v1alpha1.Delegation) error {
	entry := job.Status.FindArtifact("")
	if output := job.Status.Output(); entry == nil && len(output) == 1 {
		entry = &output[0] // a file or a link is never marked as the main result
	}
	if entry == nil || entry.Truncated {
		return p.reportNoMainResult(job)
	}

	if job.Status.Result.HasOtherTexts {
		p.note("The agent returned more texts than this one. To list them: %s", p.prompt.Command("artifacts", job))
	}
	if err := p.printArtifact(ctx, job, entry); err != nil {
		p.note("error: %s completed, but its result %s can't be printed: %v", job.Name, entry.Name, err)
		return exitError(state.ResultMissing)
	}

	return nil
}

func (p *plugin) reportNoMainResult(job *v1alpha1.Delegation) error {
	if state.DescribeMissingResults(job.Status.Results) != "" { // printWarnings has reported what is missing
		return exitError(state.ResultMissing)
	}
	if len(job.Status.Output()) > 0 {
		p.note("error: %s has several results, and none is the main one. To list them: %s",
			job.Name, p.prompt.Command("artifacts", job))
		return exitError(state.ResultMissing)
	}

	p.note("%s completed without a result.", job.Name)
	return nil
}

// printArtifact prints an artifact's content, or its URL if it is a link. A pipe receives the exact bytes.
func (p *plugin) printArtifact(ctx context.Context, job *v1alpha1.Delegation, entry *v1alpha1.ArtifactStatus) error {
	if entry.URL != "" {
		return p.printContent(entry.URL+"\n", "")
	}

	content, err := results.NewReader(p.client, p.openBucket(), job.Namespace).Read(ctx, *entry)
	if err != nil {
		return err
	}

	if !isTerminal(p.Out) {
		return p.printContent(string(content), "")
	}
	if !utf8.Valid(content) {
		p.note("The result %s isn't text. To save it: %s > FILE", entry.Name, p.prompt.Command("result", job))
		return nil
	}

	return p.printContent(strings.TrimSuffix(string(content), "\n")+"\n", "")
}

// openBucket returns the bucket, with the user's own credentials.
func (p *plugin) openBucket() *results.Bucket {
	return results.OpenUserBucket(p.forwarder().Transport)
}

// printWarnings prints the caveats about a job's result that the exit code doesn't convey.
func (p *plugin) printWarnings(d *v1alpha1.Delegation) {
	hasTaskFailed := d.Status.State == v1alpha1.TaskStateFailed || d.Status.State == v1alpha1.TaskStateRejected

	if state.HasUncomparedTask(d) {
		p.note("warning: %s has the task that the agent already had for messageId %s, and the messages can't be "+
			"compared. A changed message needs a new messageId", d.Name, d.Status.Delivery.MessageID)
	}
	if slices.ContainsFunc(d.Status.Output(), func(result v1alpha1.ArtifactStatus) bool { return result.Redacted }) {
		p.note("warning: a result of %s is redacted, because it quoted a credential or a Secret's value", d.Name)
	}
	if state.IsOverruled(d) && hasTaskFailed {
		p.note("warning: %s was marked as done after its task had failed, so its result may be an error message", d.Name)
	}
	if missing := state.DescribeMissingJobResults(p.prompt, d); missing != "" && record.IsFinished(d) {
		p.note("warning: %s: %s", d.Name, missing)
	}
}
