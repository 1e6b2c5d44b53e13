// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package screen

import (
	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// This file says what an action will do to a job.

// PartlyDoneWarning precedes the retry of a job that may have done work.
const PartlyDoneWarning = "a failed task may have done part of its work, which a retry repeats"

// Consequence is what a user reads before an action.
type Consequence struct {
	// Effects are paragraphs.
	Effects []string
	// Warning has no period at its end, and may be empty.
	Warning string
}

// ConsequenceOfCancel describes the cancellation of a job.
func ConsequenceOfCancel(job *v1alpha1.Delegation) Consequence {
	const final = "This is final: a canceled job can't be retried."

	switch {
	case record.IsFinished(job):
		return Consequence{
			Effects: []string{"Nothing is sent. The job " + job.Name + " stays " + state.Phase(job) + ".", final},
			Warning: "this also ends the jobs that wait for its results",
		}
	case state.NeedsDecision(job):
		return Consequence{
			Effects: []string{"The message of the job " + job.Name + " is never sent again.", final},
			Warning: "the operator has no task to cancel, so work that the agent has begun continues",
		}
	case state.CanMarkFailureDone(job):
		unsent := "The retry of the job " + job.Name + " isn't sent. Work that is done stays done."
		return Consequence{Effects: []string{unsent, final}}
	case !state.MayBeAtAgent(job):
		unsent := "The job " + job.Name + " isn't sent. If it has been sent meanwhile, the agent is asked to stop it."
		return Consequence{Effects: []string{unsent, final}}
	default:
		stop := "The operator asks the agent to stop the job " + job.Name + ". Work that is done stays done."
		return Consequence{Effects: []string{stop, final}}
	}
}

// ConsequenceOfDone describes marking a failed job as done.
func ConsequenceOfDone(job *v1alpha1.Delegation) Consequence {
	check := "Check first that the work of the job " + job.Name + " was done."
	results := "It has no main result, so a job that waits for that will be rejected, and a summary will lack it."
	if job.Status.FindArtifact("") != nil {
		results = "It keeps its results, and jobs that wait for them continue."
	}

	c := Consequence{Effects: []string{check + " Nothing is sent, and it ends as Completed. This is final.", results}}
	if !record.IsFinished(job) {
		c.Effects = append(c.Effects, "Its retry is dropped, unless that has reached the agent meanwhile.")
	}
	if record.HasRejection(&job.Status) {
		c.Warning = "a reply has rejected one of this job's questions"
	}
	return c
}

// ConsequenceOfRetry describes the retry of a failed job.
func ConsequenceOfRetry(job *v1alpha1.Delegation) Consequence {
	restart := "The agent gets the message of the job " + job.Name + " again, and starts from the beginning."
	c := Consequence{Effects: []string{restart}}
	if tools := CalledTools(job); tools != "" {
		c.Effects = append(c.Effects, "These tools were already called, and may run again: "+tools)
	}

	switch record.WorkOf(job) {
	case record.WorkDone:
		c.Warning = "the agent may have done this work already. If you retry, the work may be done twice. Check that first"
	case record.WorkPossible:
		c.Warning = PartlyDoneWarning
	}
	return c
}

// UnknownOutcome explains the phase Unknown.
const UnknownOutcome = "The message was sent, but the operator can't find out whether the agent accepted it. " +
	"Sending it again could do the work twice."

var resolutionEffects = map[v1alpha1.ResolutionAction]string{
	v1alpha1.ResolutionAdopt:   "Nothing is sent. The operator follows that task, with its questions and results.",
	v1alpha1.ResolutionResend:  "If the first one did arrive, the agent does the work twice.",
	v1alpha1.ResolutionDone:    "Nothing is sent. It ends as Completed, without results. This is final.",
	v1alpha1.ResolutionAbandon: "Nothing is sent. It ends as Failed. Work that the agent has begun continues.",
}

// ResolutionEffect describes a decision about a Delegation that is Unknown.
func ResolutionEffect(d *v1alpha1.Delegation, action v1alpha1.ResolutionAction) string {
	if action == v1alpha1.ResolutionAbandon && d.Spec.Continues != nil {
		return resolutionEffects[action] + " You can then reply again."
	}
	if action == v1alpha1.ResolutionAdopt && d.Spec.Cancel {
		return "The operator asks the agent to cancel that task."
	}
	return resolutionEffects[action]
}
