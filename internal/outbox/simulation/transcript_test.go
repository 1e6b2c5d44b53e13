// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
)

// trace adds a line to the transcript: when, who, about which Delegation, and what. Frequent callers check s.tracing first, so that
// they don't format arguments for nothing.
func (s *sim) trace(actor, object, format string, args ...any) {
	if !s.tracing {
		return
	}

	line := fmt.Sprintf("%14.6fs  %-7s %-6s %s", s.elapsed.Seconds(), actor, object, fmt.Sprintf(format, args...))
	s.transcript = append(s.transcript, line)
}

func formatStep(step outbox.Step) string {
	switch step := step.(type) {
	case outbox.Call:
		return formatCall(step)
	case outbox.Update:
		return formatUpdate(step)
	case outbox.UpdateJob:
		return fmt.Sprintf("UpdateJob %s: %s", step.Job.Name, formatStatus(&v1alpha1.Delegation{Status: step.Update.Status}))
	case outbox.BeginRetry:
		retry := step.Journal.Retry
		return fmt.Sprintf("BeginRetry %d after %d tasks, request %d", retry.Number, retry.EarlierTasks, retry.Request)
	case outbox.Wait:
		if !step.Until.IsZero() {
			return fmt.Sprintf("Wait until %.6fs", step.Until.Sub(startOfTime).Seconds())
		}
	case outbox.RemoveFinalizer:
		if step.Event != nil {
			return "RemoveFinalizer: " + step.Event.Message
		}
	}

	return strings.TrimPrefix(fmt.Sprintf("%T", step), "outbox.")
}

func formatCall(call outbox.Call) string {
	if call.Operation == wire.SendMessage {
		return fmt.Sprintf("SendMessage %s, attempt %d, task %q", call.Envelope.MessageID, call.Attempt.Number, call.Envelope.TaskID)
	}
	return fmt.Sprintf("%s %s%s", call.Operation, call.TaskID, call.Query.MessageID)
}

func formatUpdate(update outbox.Update) string {
	text := "Update " + formatStatus(&v1alpha1.Delegation{Status: update.Status})
	if update.Journal != nil {
		text += ", writes the journal"
	}
	if update.WritesOutcome {
		text += ", writes the outcome"
	}
	return text
}

func formatStatus(d *v1alpha1.Delegation) string {
	status := &d.Status

	text := fmt.Sprintf("%s/%s attempts=%d", status.Phase, status.Reason(), status.Attempts)
	if delivered := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionDelivered); delivered != nil {
		text += " delivered=" + string(delivered.Status)
	}
	if status.Delivery.Retry > 0 {
		text += fmt.Sprintf(" retries=%d", status.Delivery.Retry)
	}
	if status.TaskID != "" {
		text += fmt.Sprintf(" task=%s %s", status.TaskID, status.State)
	}

	for i := range status.Questions {
		text += " " + formatQuestion(&status.Questions[i])
	}
	if repliesTo := status.Delivery.Internal.RepliesTo; repliesTo.Number > 0 {
		text += fmt.Sprintf(" repliesTo=%s/%d", repliesTo.TaskID, repliesTo.Number)
	}

	for _, artifact := range status.Artifacts {
		text += " " + artifact.ArtifactID
	}
	if d.DeletionTimestamp != nil {
		text += " deleted"
	}
	return text
}

func formatQuestion(question *v1alpha1.Question) string {
	text := fmt.Sprintf("%d:%q", question.Number, question.Preview)
	if question.Repeated {
		text += "/repeated"
	}

	switch {
	case question.IsReplied():
		text += "/replied:" + question.Reply.Name
	case question.Reply != nil:
		text += "/claimed:" + question.Reply.Name
	}
	return text
}

func formatResult(result *outbox.CallResult) string {
	text := fmt.Sprintf("%s %s", result.Operation, formatOutcome(result.Result))
	if result.Operation == wire.SendMessage {
		text += fmt.Sprintf(" for attempt %d", result.Attempt.Number)
	}
	return text
}

func formatOutcome(result wire.Result) string {
	text := strings.TrimSpace(string(result.Outcome) + " " + result.Code)
	if task := result.Task; task != nil {
		text += fmt.Sprintf(" (task %s %s %q, %d artifacts)", task.ID, task.State, task.Message, len(task.Artifacts))
	}
	return text
}

func formatRemoteAgent(remote remoteAgentSettings) string {
	text := fmt.Sprintf("endpoint-%d secret-%d", remote.endpoint, remote.credentials)
	if remote.promisesNothing {
		text += " without promises"
	}
	if remote.problem != nil {
		text += " " + string(remote.problem.Reason)
	}
	return text
}

func formatSpec(spec *v1alpha1.DelegationSpec) string {
	text := fmt.Sprintf("messageId=%q contextId=%q deadline=%s deletion=%s safeToRepeat=%t",
		spec.MessageID, spec.ContextID, spec.DeliveryDeadline.Duration, spec.DeletionPolicy, spec.SafeToRepeat)
	text += fmt.Sprintf(" text=%q parts=%d", *spec.Message.Parts[0].Text, len(spec.Message.Parts))

	if spec.Continues != nil {
		text += fmt.Sprintf(" continues=%s/%s", spec.Continues.Name, spec.Continues.Digest)
	}
	if spec.Retry != nil {
		text += fmt.Sprintf(" retry=%d/%s", spec.Retry.Limit, spec.Retry.Backoff.Duration)
	}
	if spec.Expect != nil {
		text += " expect=" + formatExpectation(spec.Expect)
	}
	if len(spec.Refines) > 0 {
		text += fmt.Sprintf(" refines=%v", spec.Refines)
	}
	if spec.ActiveDeadlineSeconds != nil {
		text += fmt.Sprintf(" active=%ds", *spec.ActiveDeadlineSeconds)
	}
	if spec.NotBefore != nil {
		text += fmt.Sprintf(" notBefore=%.0fs", spec.NotBefore.Sub(startOfTime).Seconds())
	}
	if spec.NotAfter != nil {
		text += fmt.Sprintf(" notAfter=%.0fs", spec.NotAfter.Sub(startOfTime).Seconds())
	}
	return text
}

func formatExpectation(expected *v1alpha1.Expectation) string {
	if len(expected.Tools) > 0 {
		return "tool:" + expected.Tools[0].Name
	}
	return "text:" + expected.Text
}
