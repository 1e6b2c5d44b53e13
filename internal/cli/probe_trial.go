// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/google/uuid"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

const (
	probeText = "This is a test of the connection, sent by kubectl delegation agent probe. " +
		"Please do nothing; the task will be canceled."
	probeReply = "No. This is only a test; do nothing."
	// probeClockSkew is how far the agent's clock may be behind, as for the operator.
	probeClockSkew = 5 * time.Minute
	// probePollInterval is the time between polls of a task that may ask a question.
	probePollInterval = 250 * time.Millisecond
)

// probeBackoff repeats lookups and cancellations. Some agents list a task late, or can't cancel it while it starts.
var probeBackoff = wait.Backoff{Steps: 5, Duration: time.Second}

// trial makes the calls of a probe, and collects the evidence.
type trial struct {
	evidence
	client    *agentclient.Client
	namespace string
	timeout   time.Duration
	// tasks holds the IDs of all tasks that the probe has created.
	tasks sets.Set[string]
}

// newTrial chooses ids of the same form as the operator's, because some agents accept no others.
func newTrial(namespace string, timeout time.Duration) *trial {
	t := &trial{namespace: namespace, timeout: timeout, tasks: sets.New[string]()}
	t.messageID = uuid.NewString()
	t.contextID = record.GenerateContextID(namespace, t.messageID)
	return t
}

// attach sets the client for the trial's calls.
func (t *trial) attach(agent *agentclient.Client, endpoint v1alpha1.AgentInterface) {
	t.client = agent.With(agentclient.CallOptions{Session: record.GenerateSession(t.namespace, t.contextID)})
	t.canList = agentclient.CanListTasks(endpoint)
}

// run sends the harmless message twice, looks it up, and tests replies.
func (t *trial) run(ctx context.Context, questionText string) error {
	if err := t.sendFirstCopy(ctx); err != nil {
		return err
	}
	if t.first.Task != nil {
		t.shownOnce = countInHistory(t.getTask(ctx, t.first.Task.ID).Task, t.messageID)
	}

	began := time.Now()
	t.second = t.sendCopy(ctx)
	t.secondTook = time.Since(began)

	if task := cmp.Or(t.first.Task, t.second.Task); task != nil {
		t.poll = t.getTask(ctx, task.ID)
	}
	if t.canList {
		t.lookUp(ctx)
	}

	t.replies = finding{unclear, "not tested, since first messages aren't known to be deduplicated"}
	if assessDeduplication(t.evidence).answer == yes {
		t.replies = t.testReplies(ctx, questionText)
	}
	return ctx.Err()
}

// sendFirstCopy sends the harmless message. If the agent doesn't accept the contextId, it starts over without one.
func (t *trial) sendFirstCopy(ctx context.Context) error {
	t.first = t.sendCopy(ctx)
	if t.first.Outcome == wire.Refused || isInOtherContext(t.first.Task, t.contextID) {
		t.contextRefusal = new(t.first)
		t.messageID = uuid.NewString()
		t.contextID = ""
		t.first = t.sendCopy(ctx)
	}

	switch t.first.Outcome {
	case wire.NotSent, wire.WrongEndpoint, wire.Refused, wire.Unauthorized:
		return errors.New("the agent didn't accept the message: " + describeExchange(t.first))
	}
	return nil
}

func (t *trial) sendCopy(ctx context.Context) wire.Result {
	return t.send(ctx, record.Envelope{MessageID: t.messageID, ContextID: t.contextID}, probeText)
}

// call makes one call within the timeout, and records the tasks in its result.
func (t *trial) call(ctx context.Context, f func(context.Context) wire.Result) wire.Result {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()

	result := f(ctx)
	t.tasks.Insert(result.OtherTaskIDs...)
	if result.Task != nil && result.Task.ID != "" {
		t.tasks.Insert(result.Task.ID)
	}
	return result
}

// send sends a text as the operator would send it for a Delegation.
func (t *trial) send(ctx context.Context, to record.Envelope, text string) wire.Result {
	d := &v1alpha1.Delegation{}
	d.Spec.Message.Parts = []v1alpha1.Part{{Text: &text}}
	to.Encoding = record.LatestEncoding

	m, err := message.Build(d, to, nil)
	if err != nil {
		return wire.Result{Outcome: wire.NotSent, Code: wire.CodeRequestNotBuilt, Detail: err.Error()}
	}

	return t.call(ctx, func(ctx context.Context) wire.Result {
		return t.client.SendWithoutJournal(ctx, time.Now().Add(t.timeout), m.Request)
	})
}

func (t *trial) getTask(ctx context.Context, id string) wire.Result {
	return t.call(ctx, func(ctx context.Context) wire.Result { return t.client.GetTask(ctx, id) })
}

// lookUp searches as the operator would after a lost response: in the contextId that was sent, or else by time.
func (t *trial) lookUp(ctx context.Context) {
	query := wire.Query{MessageID: t.messageID, ContextID: t.contextID, OwnsContext: t.contextID != ""}
	if t.contextID == "" {
		query.After = time.Now().Add(-2*t.timeout - probeClockSkew)
	}

	_ = wait.ExponentialBackoffWithContext(ctx, probeBackoff, func(context.Context) (bool, error) {
		t.lookup = t.call(ctx, func(ctx context.Context) wire.Result { return t.client.FindTask(ctx, query) })
		return t.lookup.Outcome != wire.Absent || t.tasks.Len() == 0, nil
	})
}

// cancelTask cancels a task, and describes the outcome.
func (t *trial) cancelTask(ctx context.Context, id string) (outcome string, ended bool) {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()

	var result wire.Result
	hasEnded := func() bool { return result.Task != nil && result.Task.State.Terminal() }

	_ = wait.ExponentialBackoffWithContext(ctx, probeBackoff, func(ctx context.Context) (bool, error) {
		result = t.client.CancelTask(ctx, id)
		if result.Task == nil { // some agents report an error for a task that has ended
			result.Task = t.client.GetTask(ctx, id).Task
		}
		return hasEnded() || result.Outcome == wire.Absent || result.Outcome == wire.Refused, nil
	})

	switch {
	case hasEnded():
		return "ended as " + string(result.Task.State), true
	case result.Outcome == wire.Absent:
		return "the agent no longer has it", true
	case result.Outcome == wire.Accepted:
		return "the agent is canceling it", false
	}
	return "the agent didn't cancel it (" + describeExchange(result) + "), so it may still run", false
}
