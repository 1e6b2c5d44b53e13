// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

const awaitResultUsage = "wait for the job and print its result, or with -o the job itself; " +
	"on a terminal, reply to its questions. See kubectl delegation exit-codes"

// awaitResult implements --wait. It follows a job, or a reply and then its job, and lets the user answer each question
// at the terminal. Then it prints the job's main result. Nothing else goes to standard output.
func (p *plugin) awaitResult(ctx context.Context, d *v1alpha1.Delegation) error {
	ctx, cancel := p.applyTimeout(ctx)
	defer cancel()

	w := p.newWatcher(p.ErrOut)
	w.interactive = p.canAsk()
	w.single = true

	job, err := w.followToJob(ctx, d)
	for err == nil && w.shouldAsk(job) {
		next, askErr := p.replyAtTerminal(ctx, job)
		if hasTimedOut(ctx) {
			break // the outcome is the open question
		}
		if errors.Is(askErr, errNoAnswer) {
			p.note("No reply was sent.")
			job, err = w.followToJob(ctx, job) // the job may have progressed while the prompt was open
			break
		}
		if askErr != nil {
			return w.conclude(ctx, askErr)
		}

		job, err = w.followToJob(ctx, next)
	}

	outcome := w.conclude(ctx, err)
	if !isCompleted(outcome) || p.isForProgram() {
		return outcome
	}

	return p.printResult(ctx, job)
}

// isCompleted reports whether a watch has ended with a completed job. Its main result may exist although another is
// missing.
func isCompleted(outcome error) bool {
	return errors.Is(outcome, exitError(state.Done)) || errors.Is(outcome, exitError(state.ResultMissing))
}

// followToJob follows a Delegation until it has finished or needs attention, and returns its last state. If it is a
// reply and the agent accepts it, the watcher continues with the reply's job.
func (w *watcher) followToJob(ctx context.Context, d *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	w.restrictTo(d)
	if err := w.follow(ctx, d); err != nil {
		return nil, err
	}

	d = w.find(d.Namespace, d.Name)
	if d.Spec.Continues == nil || d.Status.Phase != v1alpha1.PhaseCompleted {
		return d, nil
	}

	job := w.find(d.Namespace, d.Spec.Continues.Name) // found even if its TTL has expired in the meantime
	if job == nil {
		return nil, fmt.Errorf("the reply has completed, but %s was deleted", d.Spec.Continues.Name)
	}

	return w.followToJob(ctx, job)
}

// shouldAsk reports whether the user is prompted with the job's question.
func (w *watcher) shouldAsk(job *v1alpha1.Delegation) bool {
	return w.interactive && isWaitingForInput(job) && !w.isDeleted(job)
}

// isWaitingForInput excludes requests for credentials, which belong in a Secret and not in a reply's text.
func isWaitingForInput(job *v1alpha1.Delegation) bool {
	return state.HasOpenQuestion(job) && job.Status.Phase == v1alpha1.PhaseInputRequired
}

// replyAtTerminal prompts the user with a job's question, and creates the reply. It returns the Delegation to follow
// next: the reply, or the job if the question was closed in the meantime. Otherwise it returns errNoAnswer.
func (p *plugin) replyAtTerminal(ctx context.Context, job *v1alpha1.Delegation) (*v1alpha1.Delegation, error) {
	r := &replyCommand{draft: draft{plugin: p}}
	q, err := r.readQuestion(ctx, job.Name)
	if err != nil {
		return nil, err
	}

	switch {
	case q.Reply != nil && !record.IsFinished(q.Reply):
		return q.Reply, nil
	case !isWaitingForInput(q.Delegation):
		return q.Delegation, nil
	case q.Check("") != nil:
		return nil, errNoAnswer
	}

	p.note("\n%s\n", r.describeQuestion(q))
	answer, err := p.askForAnswer(ctx, q)
	if err != nil {
		return nil, err
	}

	// The prompt may have been open for hours, and the operator rejects a reply to a closed question.
	current, err := r.readQuestion(ctx, job.Name)
	if err != nil {
		return nil, err
	}
	if err := current.Check(q.Digest); err != nil {
		p.note("Your reply wasn't sent: %v", err)
		return current.Delegation, nil
	}

	reply, err := r.createReply(ctx, q, answer)
	if err != nil {
		p.note("Your reply wasn't sent: %v", err)
		return nil, errNoAnswer
	}

	return reply, nil
}
