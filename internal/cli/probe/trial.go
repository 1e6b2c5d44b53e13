// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package probe tests how an agent treats a repeated message, for kubectl delegation agent probe. Its findings are
// evidence, not a promise by the agent's owner.
//
// A [Trial] calls the agent and collects its responses. Its [Verdict] describes what the operator would do after a lost
// response, and proposes fields for spec.contract. The package only returns text; the caller prints it.
package probe

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

const (
	messageText = "This is a test of the connection, sent by kubectl delegation agent probe. Please do nothing."
	replyText   = "No. This is only a test; do nothing."
	// clockSkew is how far the agent's clock may be behind, as for the operator.
	clockSkew = 5 * time.Minute
	// pollInterval is the time between polls of a task.
	pollInterval = 250 * time.Millisecond
	// quoteColumns limits a quote of the agent.
	quoteColumns = 200
)

// retryBackoff repeats lookups and cancellations. Some agents list a task late, or can't cancel it while it starts.
var retryBackoff = wait.Backoff{Steps: 5, Duration: time.Second}

// Trial makes the calls of a probe, and collects the evidence.
type Trial struct {
	evidence
	agent   *v1alpha1.RemoteAgent
	options Options
	client  *agentclient.Client
	// tasks holds all tasks that the probe has created, by ID.
	tasks map[string]*startedTask
}

// Options configure a trial.
type Options struct {
	// QuestionText is a message that makes the agent ask a question; empty for none.
	QuestionText string
	// Timeout is how long the trial waits for each response, question or task. It must be positive.
	Timeout time.Duration
}

// NewTrial prepares a trial, and sends nothing. Its ids have the same form as the operator's, because some agents
// accept no others.
func NewTrial(ra *v1alpha1.RemoteAgent, options Options) *Trial {
	t := &Trial{agent: ra, options: options, tasks: map[string]*startedTask{}}
	t.messageID = uuid.NewString()
	t.contextID = record.GenerateContextID(ra.Namespace, t.messageID)
	return t
}

// Plan describes what Run will send, line by line.
func (t *Trial) Plan() []string {
	lines := []string{
		"It sends one message twice:",
		"  message    " + messageText,
		"  messageId  " + t.messageID,
		"  contextId  " + t.contextID,
	}
	if text := t.options.QuestionText; text != "" {
		lines = append(lines, "If the agent deduplicates it, this is sent once, and the agent may act on it: "+text)
	}

	return append(lines,
		"A question in plain text may get this reply: "+replyText,
		"The agent may start a few tasks. The probe waits for them, and cancels one that asks or outlasts --timeout.",
	)
}

// Run sends the harmless message twice, looks it up, tests replies, and waits for its tasks. It fails if the agent
// can't do a job. client must be connected to the endpoint in the RemoteAgent's status. The caller must call CleanUp
// for each task, also after an error.
func (t *Trial) Run(ctx context.Context, client *agentclient.Client) error {
	t.client = client.With(agentclient.CallOptions{Session: record.GenerateSession(t.agent.Namespace, t.contextID)})
	t.canList = agentclient.CanListTasks(*t.agent.Status.Endpoint)

	if err := t.sendFirstCopy(ctx); err != nil {
		return err
	}
	if t.first.Task != nil {
		t.shownOnce = countInHistory(t.getTask(ctx, t.first.Task.ID).Task, t.messageID)
	}

	began := time.Now()
	t.second = t.sendCopy(ctx)
	t.secondTook = time.Since(began)

	if err := t.requireAcceptance(); err != nil {
		return err
	}
	if task := t.harmlessTask(); task != nil {
		t.poll = t.getTask(ctx, task.ID)
	}
	if t.canList {
		t.lookUp(ctx)
		t.listUnusedContext(ctx)
	}

	t.replies = finding{unclear, "not tested, since first messages aren't known to be deduplicated"}
	if assessDeduplication(t.evidence).answer == yes {
		t.replies = t.testReplies(ctx)
	}

	t.awaitTasks(ctx)
	if err := ctx.Err(); err != nil {
		return err
	}
	return t.requirePolling()
}

// requireAcceptance fails unless the agent has accepted a copy of the harmless message.
func (t *Trial) requireAcceptance() error {
	if t.first.Outcome == wire.Accepted || t.second.Outcome == wire.Accepted {
		return nil
	}

	if t.first.Code == wire.CodeTimeout {
		return errors.New("the agent didn't respond within --timeout. Raise it if the agent responds only when " +
			"it is done. " + adviseResponseTime(t.agent))
	}
	return errors.New("the agent accepted neither copy of the message: " + screen.CallResult(t.first))
}

// requirePolling fails if the operator couldn't follow the harmless task. A task that has ended in the response needs
// no poll.
func (t *Trial) requirePolling() error {
	task := t.harmlessTask()
	if task == nil || task.State.Terminal() || t.track(task.ID).polled {
		return nil
	}
	return errors.New("the agent accepted the message, but its task can't be polled: " + screen.CallResult(t.poll))
}

// Warnings describe the problems that may affect only some jobs, and therefore don't fail the trial.
func (t *Trial) Warnings() []string {
	warnings := []string{t.taskWarning(), t.unusedContextWarning()}
	return slices.DeleteFunc(warnings, func(warning string) bool { return warning == "" })
}

// taskWarning reports that the harmless task has failed, and is empty otherwise. The agent may need other input.
func (t *Trial) taskWarning() string {
	started := t.harmlessTask()
	if started == nil {
		return ""
	}

	task := t.track(started.ID).latest
	if task.State != v1alpha1.TaskStateFailed && task.State != v1alpha1.TaskStateRejected {
		return ""
	}

	warning := "the probe's task ended as " + string(task.State) + ", so jobs may fail too"
	if task.Message != "" {
		warning += ". The agent said: " + screen.Line(task.Message, quoteColumns)
	}
	return warning
}

// unusedContextWarning reports that the agent has failed to list an unused context, and is empty otherwise. A refusal
// is no failure, because the operator then sends the job anyway.
func (t *Trial) unusedContextWarning() string {
	harmless := []wire.Outcome{"", wire.Absent, wire.Refused}
	if t.isListingRefused() || slices.Contains(harmless, t.unusedListing.Outcome) {
		return ""
	}
	return "a job with a messageId would stay Pending, because the agent fails to list a context that doesn't " +
		"exist yet: " + screen.CallResult(t.unusedListing)
}

// sendFirstCopy sends the harmless message. If the agent doesn't accept the contextId, it starts over without one.
func (t *Trial) sendFirstCopy(ctx context.Context) error {
	t.first = t.sendCopy(ctx)
	if t.first.Outcome == wire.Refused || isInOtherContext(t.first.Task, t.contextID) {
		t.contextRefusal = new(t.first)
		t.messageID = uuid.NewString()
		t.contextID = ""
		t.first = t.sendCopy(ctx)
	}

	switch t.first.Outcome {
	case wire.NotSent, wire.WrongEndpoint, wire.Refused, wire.Unauthorized:
		return errors.New("the agent didn't accept the message: " + screen.CallResult(t.first))
	}
	return nil
}

func (t *Trial) sendCopy(ctx context.Context) wire.Result {
	return t.send(ctx, record.Envelope{MessageID: t.messageID, ContextID: t.contextID}, messageText)
}

// call makes one call within the timeout, and records the tasks in its result.
func (t *Trial) call(ctx context.Context, f func(context.Context) wire.Result) wire.Result {
	ctx, cancel := context.WithTimeout(ctx, t.options.Timeout)
	defer cancel()

	result := f(ctx)
	for _, id := range result.OtherTaskIDs {
		t.track(id)
	}
	if result.Task != nil && result.Task.ID != "" {
		t.track(result.Task.ID).latest = *result.Task
	}
	return result
}

// send sends a text as the operator would send it for a Delegation.
func (t *Trial) send(ctx context.Context, to record.Envelope, text string) wire.Result {
	d := &v1alpha1.Delegation{}
	d.Spec.Message.Parts = []v1alpha1.Part{{Text: &text}}
	to.Encoding = record.LatestEncoding

	m, err := message.Build(d, to, nil)
	if err != nil {
		return wire.Result{Outcome: wire.NotSent, Code: wire.CodeRequestNotBuilt, Detail: err.Error()}
	}

	return t.call(ctx, func(ctx context.Context) wire.Result {
		return t.client.SendWithoutJournal(ctx, time.Now().Add(t.options.Timeout), m.Request)
	})
}

func (t *Trial) getTask(ctx context.Context, id string) wire.Result {
	result := t.call(ctx, func(ctx context.Context) wire.Result { return t.client.GetTask(ctx, id) })
	if result.Outcome == wire.Accepted {
		t.track(id).polled = true
	}
	return result
}

// lookUp searches as the operator would after a lost response: in the contextId that was sent, or else by time.
func (t *Trial) lookUp(ctx context.Context) {
	query := wire.Query{MessageID: t.messageID, ContextID: t.contextID, OwnsContext: t.contextID != ""}
	if t.contextID == "" {
		query.After = time.Now().Add(-2*t.options.Timeout - clockSkew)
	}

	_ = wait.ExponentialBackoffWithContext(ctx, retryBackoff, func(context.Context) (bool, error) {
		t.lookup = t.call(ctx, func(ctx context.Context) wire.Result { return t.client.FindTask(ctx, query) })
		return t.lookup.Outcome != wire.Absent || len(t.tasks) == 0, nil
	})
}

// listUnusedContext searches a context that doesn't exist yet, as the operator does before it sends a job with a
// messageId. It makes no call if the operator wouldn't.
func (t *Trial) listUnusedContext(ctx context.Context) {
	contract := t.agent.Spec.Contract
	choosesContexts := t.contextID != "" && contract.ContextID != v1alpha1.ContextIDServer
	if !choosesContexts || contract.TaskLookup.Mode == v1alpha1.LookupNone {
		return
	}

	messageID := uuid.NewString()
	query := wire.Query{MessageID: messageID, ContextID: record.GenerateContextID(t.agent.Namespace, messageID)}
	t.unusedListing = t.call(ctx, func(ctx context.Context) wire.Result { return t.client.FindTask(ctx, query) })
}
