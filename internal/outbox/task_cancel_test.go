// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestNothingIsSentAfterACancelOrDeletion(t *testing.T) {
	const unknown, reason = v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown
	// open may have reached an agent that deduplicates, so a replay would follow.
	open := func(lookup v1alpha1.LookupMode) *world {
		return oldWorld().deduplicating().lookup(lookup).recorded(1, wire.Ambiguous).at(timeout + consistencyDelay)
	}
	byOwner := oldWorld().lookup(v1alpha1.LookupNone).recorded(1, wire.Ambiguous).at(time.Minute)
	byOwner.Delegation.Spec.OnUnknown = v1alpha1.UnknownResend
	decided := func() *world { return unknownFor(0).resolved(v1alpha1.ResolutionResend, "").notFound() }
	runRows(t,
		calling("an attempt in doubt is looked up after a cancel",
			open(v1alpha1.LookupBestEffort).withCancel(), wire.ListTasks),
		calling("an attempt in doubt is looked up after a deletion",
			open(v1alpha1.LookupBestEffort).deleted(time.Minute), wire.ListTasks),
		calling("a task that the lookup finds is canceled",
			open(v1alpha1.LookupBestEffort).withCancel().task(wire.ListTasks, "t-5a", v1alpha1.TaskStateWorking, start),
			wire.CancelTask),
		resting("a message that certainly never arrived is Canceled",
			open(v1alpha1.LookupAuthoritative).withCancel().notFound(), v1alpha1.PhaseCanceled, v1alpha1.ReasonCanceled),
		resting("an attempt in doubt is Unknown if no lookup can tell",
			open(v1alpha1.LookupNone).withCancel(), unknown, reason),
		row{
			name:   "a deleted Delegation loses its finalizer if no lookup can tell",
			world:  open(v1alpha1.LookupNone).deleted(time.Minute),
			want:   RemoveFinalizer{},
			writes: 1,
			phase:  unknown,
			reason: reason,
		},
		calling("an agent that asks for the message again gets no replay",
			oldWorld().recorded(1, wire.InProgress).at(time.Minute).withCancel(), wire.ListTasks),
		resting("onUnknown Resend sends no replay", byOwner.withCancel(), unknown, reason),
		resting("a user's Resend is refused", decided().withCancel(), unknown, reason, names("was canceled")),
		resting("a user's Resend from before the cancel sends no replay", decided().advance().withCancel(), unknown, reason),
	)
}

func TestNoReplyIsSentToACanceledOrDeletedJob(t *testing.T) {
	for how, stop := range map[string]func(*v1alpha1.Delegation){
		"canceled": func(job *v1alpha1.Delegation) { job.Spec.Cancel = true },
		"deleted":  func(job *v1alpha1.Delegation) { job.DeletionTimestamp = stampTime(start) },
	} {
		stopped := func(w *world) *world {
			stop(w.Related.Job)
			return w.at(time.Minute).verified()
		}
		reply := func() *world { return replyToJob(askingJob()).deduplicating() }
		runRows(t,
			resting("a reply that has its claim is rejected if the job is "+how, stopped(reply().advance()),
				v1alpha1.PhaseRejected, v1alpha1.ReasonQuestionClosed,
				names("was canceled or deleted")),
			resting("a reply that didn't reach the agent is rejected if the job is "+how,
				stopped(reply().sendNext(wire.NotSent).advance()), v1alpha1.PhaseRejected,
				v1alpha1.ReasonQuestionClosed),
			resting("no replay of a reply is sent if the job is "+how,
				stopped(reply().sendNext(wire.Ambiguous).advance()), v1alpha1.PhaseSending, v1alpha1.ReasonRecovering),
		)
	}
}

func TestACancelEndsAJobThatOnlyWaitsForAReply(t *testing.T) {
	refuse := func(w *world) *world { return w.add(CallKey{wire.CancelTask, "t-5a"}, agentError("not cancelable")) }
	refusedTwice := func(w *world) *world {
		return refuse(refuse(w.withCancel()).advance().at(cancelInterval)).
			add(CallKey{wire.GetTask, "t-5a"}, agentError("lost"))
	}
	replying := askingJob()
	reply := replyToJob(replying).claimed().journalled(1)
	replying.Delegation.Status, replying.Related.Replier = reply.Related.Job.Status, reply.Delegation
	const asking, refused = v1alpha1.PhaseInputRequired, v1alpha1.ReasonCancelRefused
	runRows(t,
		resting("the agent gets a second request", refuse(askingJob().withCancel()), asking, refused),
		resting("then the job is Canceled",
			refusedTwice(askingJob()), v1alpha1.PhaseCanceled, v1alpha1.ReasonCanceled, names("stays open")),
		resting("a reply that may have arrived keeps the job open",
			refusedTwice(replying), asking, refused),
		resting("credentials may come in another way",
			refusedTwice(oldWorld().bound(v1alpha1.TaskStateAuthRequired)), v1alpha1.PhaseAuthRequired, refused),
		resting("a task that works is followed",
			refusedTwice(oldWorld().bound(v1alpha1.TaskStateWorking)), v1alpha1.PhaseWorking, refused),
	)
}
