// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package state

import (
	"fmt"

	"k8s.io/utils/ptr"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// patchFlags precede the patch in a kubectl patch.
const patchFlags = " --field-manager=" + v1alpha1.FieldManager + " --type=merge -p "

// resumeFlags make kubectl patch unset spec.suspend.
const resumeFlags = patchFlags + `'{"spec":{"suspend":false}}'`

// unfinishedStep returns the step for an unfinished Delegation that isn't waiting for another one.
func (p Prompt) unfinishedStep(d *v1alpha1.Delegation) Step {
	if NeedsDecision(d) {
		return p.resolveStep(d)
	}
	if isTaskStuck(d) && !hasPendingResolution(d) {
		return p.abandonStep(d)
	}

	needsFix := d.Status.Reason().Class() == v1alpha1.ClassNeedsAttention
	if HasOpenQuestion(d) && !isStopping(d) && !needsFix {
		return p.replyStep(d)
	}

	if d.Status.ObservedGeneration != d.Generation || record.IsRetryPending(d) {
		return p.watchStep(d) // the reason is stale
	}
	return p.stepForReason(d)
}

func (p Prompt) stepForReason(d *v1alpha1.Delegation) Step {
	reason := d.Status.Reason()

	switch reason {
	case v1alpha1.ReasonSuspended:
		return p.resumeStep(d)
	case v1alpha1.ReasonWaitingForStart:
		const advice = "The job starts by itself at spec.notBefore, or at once if you remove that field. To wait for it"
		return Step{advice, p.Command("watch", d)}
	case v1alpha1.ReasonNoProgress, v1alpha1.ReasonQueueBlocked:
		return Step{"If the task is stuck, cancel the job, which then can't be retried", p.Command("cancel", d)}
	case v1alpha1.ReasonCanceling, v1alpha1.ReasonCancelBlocked:
		return p.cancelingStep(d)
	case v1alpha1.ReasonObjectNotFound, v1alpha1.ReasonWaitingForObjects:
		return p.missingObjectStep(d)
	case v1alpha1.ReasonAccessDenied:
		return Step{"Have an administrator grant the access. Within a minute, the job continues", p.Command("watch", d)}
	case v1alpha1.ReasonAgentError, v1alpha1.ReasonAuthenticationFailed, v1alpha1.ReasonAgentUnreachable,
		v1alpha1.ReasonAgentFailing, v1alpha1.ReasonEgressDenied, v1alpha1.ReasonCardUntrusted:
		return p.agentStep(d, "check", "describe")
	case v1alpha1.ReasonWrongEndpoint:
		return p.endpointStep(d)
	case v1alpha1.ReasonInputChanged:
		return p.endStep(d, "If you can't restore the input")
	case v1alpha1.ReasonInvalidSpec:
		return p.invalidSpecStep(d)
	case v1alpha1.ReasonJournalInvalid:
		return p.journalStep(d)
	}

	if record.NeedsIntervention(reason) {
		return Step{"Fix the cause, and then follow the progress", p.Command("watch", d)}
	}
	return p.watchStep(d)
}

// StartNowStep returns the step that ends the wait for spec.notBefore. It is never the recommended one.
func (p Prompt) StartNowStep(d *v1alpha1.Delegation) Step {
	command := p.Kubectl("patch delegation", d.Namespace, d.Name) + patchFlags + `'{"spec":{"notBefore":null}}'`
	return Step{"To start it now instead", command}
}

// SetStoreStep returns the step for a job that waits for its spec.output.store.
func (p Prompt) SetStoreStep(job *v1alpha1.Delegation, store v1alpha1.OutputStore) Step {
	patch := `'{"spec":{"output":{"store":"` + string(store) + `"}}}'`
	command := p.Kubectl("patch delegation", job.Namespace, job.Name) + patchFlags + patch
	return Step{"Choose Bucket, None or ConfigMap for the job's results", command}
}

// invalidSpecStep replaces a job that needs an author, because spec.author can't be added.
func (p Prompt) invalidSpecStep(d *v1alpha1.Delegation) Step {
	if d.Status.Delivery.Internal.WaitsFor == v1alpha1.WaitsForOutputStore && d.Spec.Continues == nil {
		return p.SetStoreStep(d, "STORE")
	}
	if d.Status.Delivery.Internal.WaitsFor != v1alpha1.WaitsForAuthor {
		return p.endStep(d, "If you can't correct the cause")
	}

	deletion := p.Kubectl("delete delegation", d.Namespace, d.Name)
	if d.Labels[v1alpha1.ScheduleLabel] != "" {
		return Step{"Set the schedule's template.spec.author, and then delete this run", deletion}
	}
	return Step{"Delete the job, and then apply it again with spec.author", deletion}
}

// cancelingStep suggests abandoning only while the agent doesn't respond, because that leaves the task running.
func (p Prompt) cancelingStep(d *v1alpha1.Delegation) Step {
	delivery := d.Status.Delivery
	if delivery.Cancellation == v1alpha1.CancellationRequested {
		return p.abandonStep(d)
	}
	if delivery.Internal.WaitsFor == v1alpha1.WaitsForResponse {
		const advice = "If you can't wait for the agent's response, stop waiting. The agent may continue the work"
		return Step{advice, p.Command("resolve", d) + " --abandon"}
	}
	return p.watchStep(d)
}

func (p Prompt) missingObjectStep(d *v1alpha1.Delegation) Step {
	if d.Status.Delivery.Internal.WaitsFor == v1alpha1.WaitsForAgent {
		return Step{"Check that the agent exists and is ready", p.Kubectl("delegation agent list", d.Namespace, "")}
	}
	return Step{"Provide what is missing, and then follow the progress", p.Command("watch", d)}
}

// endpointStep offers a resend if the agent didn't act on the message. Correcting the RemoteAgent resends it too.
func (p Prompt) endpointStep(d *v1alpha1.Delegation) Step {
	rec := record.Read(d)
	if rec.ExplainRefusedResolution(rec.NextResolution(v1alpha1.ResolutionResend)) != "" {
		return p.agentStep(d, "check", "describe")
	}

	const advice = "Have the RemoteAgent's endpoint corrected. If the agent was fixed instead, resend the message"
	return Step{advice, p.Command("resolve", d) + " --resend"}
}

func (p Prompt) journalStep(d *v1alpha1.Delegation) Step {
	if record.Read(d).Delivery != record.Unreadable {
		return p.endStep(d, "If an administrator can't undo the cause")
	}

	removal := p.Kubectl("annotate delegation", d.Namespace, d.Name) + " " + v1alpha1.JournalAnnotation + "-"
	return Step{"If the journal can't be restored, have an administrator remove it", removal}
}

// endStep returns the step that ends a Delegation under a precondition. A cancellation would have to reach the agent if
// that may have the message, and a stalled Delegation can't make calls.
func (p Prompt) endStep(d *v1alpha1.Delegation, precondition string) Step {
	if MayBeAtAgent(d) {
		return Step{precondition + ", stop waiting", p.Command("resolve", d) + " --abandon"}
	}
	return Step{precondition + ", cancel the Delegation", p.Command("cancel", d)}
}

func (p Prompt) watchStep(d *v1alpha1.Delegation) Step {
	return Step{"Follow the progress", p.Command("watch", d)}
}

func (p Prompt) abandonStep(d *v1alpha1.Delegation) Step {
	return Step{"If the agent has lost the task or won't end it, stop waiting", p.Command("resolve", d) + " --abandon"}
}

// replyStep returns a command that prompts for the answer. A placeholder would be sent if the user pasted it.
func (p Prompt) replyStep(job *v1alpha1.Delegation) Step {
	step := Step{"Reply to the question", p.Command("reply", job)}
	question := job.Status.LatestQuestion()
	hasForm := question != nil && frameworks.StoredRequest(question) != nil

	switch {
	case HasRepeatedQuestion(job):
		step.Advice = "If the agent hasn't acted on the first reply, reply again"
	case job.Status.Phase == v1alpha1.PhaseAuthRequired && !hasForm:
		step.Advice = "Send the credentials"
		step.Command += " --from-secret SECRET/KEY"
	}

	if question != nil {
		step.Command += " --digest " + question.Digest
	}
	return step
}

// resolveStep leaves the choice of resolution to the user, since only the agent knows which one is correct.
func (p Prompt) resolveStep(d *v1alpha1.Delegation) Step {
	command := p.Command("resolve", d)

	// A reply has no task to adopt, and can't be resent once its question is closed. Abandoning it allows a new reply.
	if d.Spec.Continues != nil {
		const advice = "Check whether the agent received the reply. If it didn't, abandon it and reply again"
		return Step{advice, command + " (--done | --abandon)"}
	}

	place := "at the agent"
	if contextID := SentContextID(d); contextID != "" {
		place = "in the agent's context " + contextID
	}
	messageID := textutil.CleanLine(d.Status.Delivery.MessageID)

	flags := ResolveFlags
	if isStopping(d) {
		flags = "(--adopt TASK | --done | --abandon)" // a canceled message is never resent
	}
	return Step{"Look for message " + messageID + " " + place + ", and then decide", command + " " + flags}
}

// SentContextID returns the contextId of the latest attempt, or "" if it had none. Without it, a user could easily
// adopt another job's task.
func SentContextID(d *v1alpha1.Delegation) string {
	attempt := record.Read(d).Attempt
	if attempt == nil {
		return ""
	}
	return textutil.CleanLine(ptr.Deref(attempt.Context, ""))
}

func (p Prompt) resumeStep(d *v1alpha1.Delegation) Step {
	if !d.Spec.Suspend {
		return p.agentStep(d, "resume", "set --suspend=false")
	}

	return Step{"Resume the Delegation", p.Kubectl("patch delegation", d.Namespace, d.Name) + resumeFlags}
}

// agentStep returns a step on d's RemoteAgent. A tenant usually has no access to an agent in another namespace.
func (p Prompt) agentStep(d *v1alpha1.Delegation, action, subcommand string) Step {
	agent := d.AgentKey()
	if d.UsesCrossNamespaceAgent() {
		return Step{Advice: fmt.Sprintf("Ask the owner of RemoteAgent %s to %s it", agent, action)}
	}

	advice := fmt.Sprintf("To let the job continue, %s the agent", action)
	return Step{advice, p.Kubectl("delegation agent "+subcommand, agent.Namespace, agent.Name)}
}
