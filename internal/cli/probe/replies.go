// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"context"
	"slices"

	"github.com/google/uuid"
	"k8s.io/apimachinery/pkg/util/wait"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
)

// This file tests whether the agent deduplicates replies.

// testReplies finds a question to reply to. The user's text is sent only once, in a context of its own: an agent could
// take a copy for the reply to its question.
func (t *Trial) testReplies(ctx context.Context) finding {
	result := t.first
	if t.options.QuestionText != "" {
		to := record.Envelope{MessageID: uuid.NewString()}
		if t.contextID != "" {
			to.ContextID = record.GenerateContextID(t.agent.Namespace, to.MessageID)
		}

		result = t.send(ctx, to, t.options.QuestionText)
		if result.Task == nil {
			return finding{unclear, "not tested, since the --text message created no task: " + screen.CallResult(result)}
		}
	}

	task := t.awaitPause(ctx, result.Task.ID)
	if task == nil || task.State.Terminal() {
		return finding{unclear, "not tested, since the agent asked no question"}
	}
	if !asksInPlainText(task) {
		return finding{unclear, "not tested, since the question isn't plain text, and a reply could approve something"}
	}

	return t.replyTwice(ctx, task)
}

// asksInPlainText reports whether a refusal in words answers the task's question. A request for approval comes with
// data, and some agents resume it on any reply.
func asksInPlainText(task *wire.Task) bool {
	parts := slices.Clone(task.MessageParts)
	for _, artifact := range task.Artifacts {
		parts = append(parts, artifact.Parts...)
	}
	hasData := slices.ContainsFunc(parts, func(p wire.ArtifactPart) bool { return p.MediaType != "text/plain" })

	return task.State == v1alpha1.TaskStateInputRequired && task.HasStatusMessage() && !hasData
}

// replyTwice sends the copy of a reply when it could do harm: after the task has moved on.
func (t *Trial) replyTwice(ctx context.Context, asking *wire.Task) finding {
	to := record.Envelope{MessageID: uuid.NewString(), ContextID: asking.ContextID, TaskID: asking.ID}
	result := t.send(ctx, to, replyText)
	if result.Outcome != wire.Accepted {
		return finding{unclear, "the agent didn't accept the reply: " + screen.CallResult(result)}
	}

	before := t.awaitPause(ctx, asking.ID)
	isCopyHarmless := before != nil && (before.State.Terminal() || asksInPlainText(before))
	if !isCopyHarmless {
		return finding{unclear, "the reply wasn't replayed, since the task neither ended nor asked again in plain text"}
	}

	again := t.send(ctx, to, replyText)
	after := t.awaitPause(ctx, asking.ID)
	found := assessResentReply(to.MessageID, before, again, after)
	if found.answer != yes || !before.State.Terminal() {
		return found
	}

	// A finished task that ignores every reply hasn't shown that it recognized the copy.
	to.MessageID = uuid.NewString()
	control := t.send(ctx, to, replyText)
	if control.Outcome != wire.Refused {
		return finding{unclear, "the finished task doesn't refuse a new reply either; try a --text that causes two questions"}
	}
	return found
}

// awaitPause returns the task when it asks or has ended, or nil if neither happens within the timeout.
func (t *Trial) awaitPause(ctx context.Context, id string) (paused *wire.Task) {
	_ = wait.PollUntilContextTimeout(ctx, pollInterval, t.options.Timeout, true, func(ctx context.Context) (bool, error) {
		task := t.getTask(ctx, id).Task
		if task != nil && (task.State.Interrupted() || task.State.Terminal()) {
			paused = task
		}
		return paused != nil, nil
	})
	return paused
}
