// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/google/uuid"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/utils/ptr"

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
	// tasks has the ids of all tasks that the probe has made.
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

// run sends the harmless message twice, looks it up, and tests replies. If the agent doesn't take the contextId, the
// trial begins again without one.
func (t *trial) run(ctx context.Context, questionText string) error {
	send := func() wire.Result {
		return t.send(ctx, record.Envelope{MessageID: t.messageID, ContextID: t.contextID}, probeText)
	}
	if t.first = send(); t.first.Outcome == wire.Refused || isInOtherContext(t.first.Task, t.contextID) {
		t.contextRefusal, t.messageID, t.contextID = new(t.first), uuid.NewString(), ""
		t.first = send()
	}
	switch t.first.Outcome {
	case wire.NotSent, wire.WrongEndpoint, wire.Refused, wire.Unauthorized:
		return errors.New("the agent did not take the message: " + describeExchange(t.first))
	}
	if t.first.Task != nil {
		t.shownOnce = countInHistory(t.getTask(ctx, t.first.Task.ID).Task, t.messageID)
	}
	began := time.Now()
	t.second = send()
	t.secondTook = time.Since(began)
	if task := cmp.Or(t.first.Task, t.second.Task); task != nil {
		t.poll = t.getTask(ctx, task.ID)
	}
	if t.canList {
		t.lookUp(ctx)
	}
	t.replies = finding{unclear, "not tested, since first messages aren't known to be deduplicated"}
	if judgeDeduplication(t.evidence).answer == yes {
		t.replies = t.testReplies(ctx, questionText)
	}
	return ctx.Err()
}

// call makes one call within the timeout, and notes the tasks that it shows.
func (t *trial) call(ctx context.Context, f func(context.Context) wire.Result) wire.Result {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	ex := f(ctx)
	t.tasks.Insert(ex.OtherTaskIDs...).Insert(ptr.Deref(ex.Task, wire.Task{}).ID).Delete("")
	return ex
}

// send sends a text as the operator would send it for a Delegation.
func (t *trial) send(ctx context.Context, to record.Envelope, text string) wire.Result {
	d := &v1alpha1.Delegation{}
	d.Spec.Message.Parts, to.Encoding = []v1alpha1.Part{{Text: &text}}, record.LatestEncoding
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

// awaitPause returns the task when it asks or has ended; nil if it doesn't within the timeout.
func (t *trial) awaitPause(ctx context.Context, id string) (paused *wire.Task) {
	_ = wait.PollUntilContextTimeout(ctx, probePollInterval, t.timeout, true, func(ctx context.Context) (bool, error) {
		if task := t.getTask(ctx, id).Task; task != nil && (task.State.Interrupted() || task.State.Terminal()) {
			paused = task
		}
		return paused != nil, nil
	})
	return paused
}

// testReplies finds a question to reply to. The user's text is sent only once, in a context of its own: an agent could
// take a copy for the reply to its question.
func (t *trial) testReplies(ctx context.Context, questionText string) finding {
	ex := t.first
	if questionText != "" {
		to := record.Envelope{MessageID: uuid.NewString()}
		if t.contextID != "" {
			to.ContextID = record.GenerateContextID(t.namespace, to.MessageID)
		}
		if ex = t.send(ctx, to, questionText); ex.Task == nil {
			return finding{unclear, "not tested, since the message of --text made no task: " + describeExchange(ex)}
		}
	}
	switch task := t.awaitPause(ctx, ex.Task.ID); {
	case task == nil || task.State.Terminal():
		return finding{unclear, "not tested, since the agent asked no question"}
	case !asksInPlainText(task):
		return finding{unclear, "not tested, since the question isn't plain text, and a reply could approve something"}
	default:
		return t.replyTwice(ctx, task)
	}
}

// asksInPlainText reports whether a refusal in words answers the task's question. A request for approval comes with
// data, and some agents resume it on any reply.
func asksInPlainText(task *wire.Task) bool {
	parts := slices.Clone(task.MessageParts)
	for _, artifact := range task.Artifacts {
		parts = append(parts, artifact.Parts...)
	}
	return task.State == v1alpha1.TaskStateInputRequired && task.HasStatusMessage() &&
		!slices.ContainsFunc(parts, func(p wire.ArtifactPart) bool { return p.MediaType != "text/plain" })
}

// replyTwice sends the copy of a reply when it could do harm: after the task has moved on.
func (t *trial) replyTwice(ctx context.Context, asking *wire.Task) finding {
	to := record.Envelope{MessageID: uuid.NewString(), ContextID: asking.ContextID, TaskID: asking.ID}
	if ex := t.send(ctx, to, probeReply); ex.Outcome != wire.Accepted {
		return finding{unclear, "the agent didn't accept the reply: " + describeExchange(ex)}
	}
	before := t.awaitPause(ctx, asking.ID)
	if before == nil || !before.State.Terminal() && !asksInPlainText(before) {
		return finding{unclear, "no copy was sent, since the task neither ended nor asked again in plain text"}
	}
	again := t.send(ctx, to, probeReply)
	f := judgeReplyCopy(to.MessageID, before, again, t.awaitPause(ctx, asking.ID))
	if f.answer == yes && before.State.Terminal() {
		to.MessageID = uuid.NewString()
		if t.send(ctx, to, probeReply).Outcome != wire.Refused {
			return finding{unclear,
				"the finished task doesn't refuse a new reply either; try a --text that causes two questions"}
		}
	}
	return f
}

// cancelTask describes its outcome.
func (t *trial) cancelTask(ctx context.Context, id string) string {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	var ex wire.Result
	hasEnded := func() bool { return ex.Task != nil && ex.Task.State.Terminal() }
	_ = wait.ExponentialBackoffWithContext(ctx, probeBackoff, func(ctx context.Context) (bool, error) {
		if ex = t.client.CancelTask(ctx, id); ex.Task == nil { // some agents report an error for a task that has ended
			ex.Task = t.client.GetTask(ctx, id).Task
		}
		return hasEnded() || ex.Outcome == wire.Absent || ex.Outcome == wire.Refused, nil
	})
	switch {
	case hasEnded():
		return "ended as " + string(ex.Task.State)
	case ex.Outcome == wire.Absent:
		return "the agent no longer has it"
	case ex.Outcome == wire.Accepted:
		return "the agent is canceling it"
	}
	return "the agent didn't cancel it (" + describeExchange(ex) + "), so it may still run"
}
