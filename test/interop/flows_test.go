// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package interop

import (
	"slices"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// send sends one message and expects one artifact.
func send(text, artifact string) func(*testing.T, *bench) string {
	return func(t *testing.T, b *bench) string {
		what, _, _ := strings.Cut("send-"+text, " ")
		b.space.Create(b.message(what, direct, text).Build())

		d := b.awaitEnd(what)
		requireAnswer(t, d, artifact)
		return b.outcome(d)
	}
}

// refuse expects the agent's reason, which is the message of the task's last status.
func refuse(t *testing.T, b *bench) string {
	b.space.Create(b.message("refuse", direct, "refuse").Build())

	d := b.awaitEnd("refuse")
	requireOnlyArtifact(t, d, "message.txt", "This is not for me.")
	return b.outcome(d)
}

func directReply(t *testing.T, b *bench) string {
	b.space.Create(b.message("reply", direct, "reply").Build())

	d := b.awaitEnd("reply")
	if got := d.Status.Result.Preview; got != "pong" {
		t.Errorf("the reply is %q; want pong", got)
	}
	if d.Status.TaskID != "" {
		t.Errorf("the task is %q; want none", d.Status.TaskID)
	}
	return b.outcome(d)
}

func questionAndAnswer(t *testing.T, b *bench) string {
	b.ask(t, "ask", direct)
	return b.answer(t, "answer", "ask", direct)
}

// lostAnswer loses the response to a reply. The task's history shows that the reply arrived.
func lostAnswer(t *testing.T, b *bench) string {
	b.ask(t, "ask2", lossy)
	return b.answer(t, "lost-answer", "ask2", lossy)
}

func refine(t *testing.T, b *bench) string {
	b.space.Create(
		b.message("first", direct, "complete").Build(),
		b.address(b.space.Refinement(b.name("second"), b.name("first"), "complete"), "second", direct).Build(),
	)

	first := b.awaitEnd("first")
	second := b.awaitEnd("second")
	if second.Status.TaskID == first.Status.TaskID {
		t.Errorf("the refinement has the first task, %s; want a new one", second.Status.TaskID)
	}
	if second.Status.ContextID != first.Status.ContextID {
		t.Errorf("the refinement has the context %s; want %s", second.Status.ContextID, first.Status.ContextID)
	}
	return b.outcome(first) + "; " + b.outcome(second)
}

func cancelTask(_ *testing.T, b *bench) string {
	b.space.Create(b.message("cancel", direct, "work 600000").Build())
	b.space.AwaitPhase(b.name("cancel"), v1alpha1.PhaseWorking)

	b.space.Kubectl("patch", "delegation", b.name("cancel"), "--type=merge", "--patch", `{"spec":{"cancel":true}}`)

	return b.outcome(b.awaitEnd("cancel"))
}

// lostResponse loses the first response to a message. A lookup finds the task, if the agent lists tasks.
func lostResponse(t *testing.T, b *bench) string {
	b.space.Create(b.message("lost-send", lossy, "work 300").Build())

	d := b.awaitEnd("lost-send")
	if d.Status.Phase == v1alpha1.PhaseUnknown {
		return b.outcome(d)
	}

	requireAnswer(t, d, "42")
	if tasks := b.agent.Record(d.Spec.MessageID).TaskIDs; !slices.Equal(tasks, []string{d.Status.TaskID}) {
		t.Errorf("the agent started the tasks %q; want only %q", tasks, d.Status.TaskID)
	}
	return b.outcome(d)
}

func throw(_ *testing.T, b *bench) string {
	b.space.Create(b.message("throw", impatient, "throw").Build())
	return b.outcome(b.awaitEnd("throw"))
}

// ask sends a message that makes the agent ask, and waits for the question.
func (b *bench) ask(t *testing.T, what, suffix string) {
	t.Helper()

	b.space.Create(b.message(what, suffix, "ask").Build())

	const want = "Which month?"
	d := b.space.AwaitPhase(b.name(what), v1alpha1.PhaseInputRequired)
	if d.Status.Question != want {
		t.Errorf("the question is %q; want %q", d.Status.Question, want)
	}
}

// answer replies to the question and waits until both Delegations have ended.
func (b *bench) answer(t *testing.T, what, target, suffix string) string {
	t.Helper()

	b.space.Create(b.address(b.space.Reply(b.name(what), b.name(target), "June"), what, suffix).Build())

	reply := b.awaitEnd(what)
	asked := b.awaitEnd(target)
	requireAnswer(t, asked, "The answer is: June")
	if reply.Status.TaskID != asked.Status.TaskID {
		t.Errorf("the reply went to the task %s; want %s, which asked", reply.Status.TaskID, asked.Status.TaskID)
	}
	return b.outcome(asked) + "; " + b.outcome(reply)
}

// requireAnswer requires that the agents' usual artifact is the only one, and has the text.
func requireAnswer(t *testing.T, d *v1alpha1.Delegation, text string) {
	t.Helper()

	requireOnlyArtifact(t, d, "answer.txt", text)
	if id := d.Status.Artifacts[0].ArtifactID; id != "answer" {
		t.Errorf("the artifact of %s has the id %q; want answer", d.Name, id)
	}
}

func requireOnlyArtifact(t *testing.T, d *v1alpha1.Delegation, name, text string) {
	t.Helper()

	if len(d.Status.Artifacts) != 1 {
		t.Fatalf("%s has the artifacts %+v; want only %s", d.Name, d.Status.Artifacts, name)
	}

	got := d.Status.Artifacts[0]
	if got.Name != name || got.Text != text {
		t.Errorf("%s has the artifact %s with %q; want %s with %q", d.Name, got.Name, got.Text, name, text)
	}
}
