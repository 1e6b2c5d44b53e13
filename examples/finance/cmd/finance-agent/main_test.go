// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/examples/finance/server"
)

// TestMain lets the test binary run as the agent, so that every test talks to a real process.
func TestMain(m *testing.M) {
	if os.Getenv("RUN_FINANCE_AGENT") != "" {
		main()
		return
	}
	m.Run()
}

func TestOnlyARejectionTakesFurtherText(t *testing.T) {
	a := startAgent(t)
	task := a.send(newRequest(t), a2a.TaskStateInputRequired, "L-0274")

	approval := newReply(task, "approve")
	approval.Parts = append(approval.Parts, a2a.NewTextPart("but only half"))
	a.send(approval, a2a.TaskStateInputRequired, "not understood")

	rejection := newReply(task, "reject")
	rejection.Parts = append(rejection.Parts, a2a.NewTextPart("There is no receipt"))
	a.send(rejection, a2a.TaskStateCompleted, "L-0274 rejected")
}

func TestWorkedExample(t *testing.T) {
	a := startAgent(t, "--lose-responses=1")

	// The repeated request gets the task whose response was lost.
	request := newRequest(t)
	if _, err := a.trySend(request); err == nil {
		t.Fatal("the first response wasn't lost")
	}
	task := a.send(request, a2a.TaskStateInputRequired, "L-0274")

	// Only a clear reply completes the task, and repeating it changes nothing.
	a.send(newReply(task, "I can't approve this"), a2a.TaskStateInputRequired, "not understood")
	reply := newReply(task, "approve by Ada")
	for range 2 {
		a.send(reply, a2a.TaskStateCompleted, "L-0274 approved by Ada; 4 postings made")
	}

	// A finished task accepts no message, but a new task can revise it.
	_, err := a.trySend(newReply(task, "Leave out bank fees"))
	if !errors.Is(err, a2a.ErrUnsupportedOperation) {
		t.Errorf("a message to the finished task returned %v, want %v", err, a2a.ErrUnsupportedOperation)
	}
	revised := a.send(newRevision(task, "Leave out bank fees"), a2a.TaskStateCompleted, "approved by Ada; revises")
	a.send(newRevision(revised, "And without ADJ-0926-1?"), a2a.TaskStateCompleted, "2 rows left out")
	a.send(newRevision(revised, "without X-1"), a2a.TaskStateFailed, `"X-1"`)

	a.expectCounts(request, server.Record{Received: 2, Bodies: 1, Accepted: 1})
	a.expectCounts(reply, server.Record{Received: 2, Bodies: 1, Continued: 1})
	a.expectPostings(task, 1, 1, 1, 1)
	a.expectMetrics(
		`{result="replay"} 2`,
		`{result="mismatch"} 0`,
		`unsupported_operations_total{principal="single-caller"} 1`,
	)
}

func TestCrashInEachPostingStepPostsOnce(t *testing.T) {
	dir := "--data-dir=" + t.TempDir()
	request := newRequest(t)
	a := startAgent(t, dir, "--crash-in-step=5")
	task := a.send(request, a2a.TaskStateInputRequired, "")

	reply := newReply(task, "approve by Ada")
	_, _ = a.trySend(reply) // the crash may take the response
	expectCrash(t, a.cmd.Wait())
	for step := 6; step <= 8; step++ {
		expectCrash(t, newCommand(a.ctx, dir, fmt.Sprint("--crash-in-step=", step)).Run())
	}
	a = startAgent(t, dir, "--crash-in-step=8")

	for _, message := range []*a2a.Message{request, reply} {
		got := a.send(message, a2a.TaskStateCompleted, "4 postings made")
		if got.ID != task.ID {
			t.Errorf("got the task %s, want %s", got.ID, task.ID)
		}
		if count := countUserMessages(got); count != 2 {
			t.Errorf("the history has %d user messages, want the request and the reply", count)
		}
		if len(got.Artifacts) != 2 {
			t.Errorf("the task has %d artifacts, want 2", len(got.Artifacts))
		}
	}
	a.expectPostings(task, 2, 2, 2, 2)
}

func TestPostingThatCrashInterruptsIsReportedAsTwoCalls(t *testing.T) {
	dir := "--data-dir=" + t.TempDir()
	task := crashInSecondPosting(t, dir)

	a := startAgent(t, dir)
	completed := a.await(task, a2a.TaskStateCompleted, "")

	expectReports(t, completed, "tool_call", "post call-2", "post call-3", "post call-3", "post call-4", "post call-5")
}

func TestCanceledTaskReportsItsOpenCall(t *testing.T) {
	dir := "--data-dir=" + t.TempDir()
	task := crashInSecondPosting(t, dir)

	a := startAgent(t, dir, "--delay=1h")
	canceled := a.cancel(task)

	expectReports(t, canceled, "tool_call", "post call-2", "post call-3")
	expectReports(t, canceled, "tool_result", "reconcile call-1", "post call-2")
}

func TestTaskThatIsCanceledAfterARestartPostsNoMore(t *testing.T) {
	dir := "--data-dir=" + t.TempDir()
	task := crashInSecondPosting(t, dir)

	a := startAgent(t, dir, "--resume-delay=1h")
	canceled := a.cancel(task)

	expectReports(t, canceled, "tool_call", "post call-2", "post call-3")
	a.expectPostings(task, 1, 1)
}

func TestCardDeclaresReportedWorkOnlyWithAHistory(t *testing.T) {
	for flag, want := range map[string]bool{"--history=true": true, "--history=false": false} {
		t.Run(flag, func(t *testing.T) {
			var card a2a.AgentCard
			startAgent(t, flag).getJSON("/.well-known/agent-card.json", &card)

			got := slices.ContainsFunc(card.Capabilities.Extensions, func(e a2a.AgentExtension) bool {
				return e.URI == v1alpha1.ReportedWorkExtensionURI
			})
			if got != want {
				t.Errorf("the card declares reported work: %t, want %t", got, want)
			}
		})
	}
}

func TestSignalsLoseNeitherTaskNorReply(t *testing.T) {
	for _, signal := range []os.Signal{os.Kill, syscall.SIGTERM} {
		t.Run(signal.String(), func(t *testing.T) {
			dir := "--data-dir=" + t.TempDir()
			a := startAgent(t, dir, "--delay=1h")
			task := a.send(newRequest(t), a2a.TaskStateSubmitted, "")
			a.stop(signal)

			a = startAgent(t, dir)
			a.await(task, a2a.TaskStateInputRequired, "")
			a.stop(signal)

			a = startAgent(t, dir, "--delay=1h")
			a.send(newReply(task, "reject"), a2a.TaskStateWorking, "")
			a.stop(signal)

			a = startAgent(t, dir)
			a.await(task, a2a.TaskStateCompleted, "rejected by")
			a.expectPostings(task, 1, 1, 1, 1, 1)
		})
	}
}

func TestCancellationListsPostingThatCrashLeftUnrecorded(t *testing.T) {
	dir := "--data-dir=" + t.TempDir()
	task := crashInSecondPosting(t, dir)

	a := startAgent(t, dir, "--delay=1h")
	a.cancel(task)

	a.await(task, a2a.TaskStateCanceled, "L-0046 450.00 (P-1), B-0166 9110.81 (P-2).")
	a.expectPostings(task, 1, 1)
}

func TestCancellationStopsFurtherPostings(t *testing.T) {
	a := startAgent(t, "--data-dir="+t.TempDir(), "--approval=false")

	// Each extra bank line needs a posting, which keeps the task busy.
	var extraLines strings.Builder
	for i := range 4500 {
		fmt.Fprintf(&extraLines, "X-%d,2026-09-01,,,,1.00\n", i)
	}
	request := newRequest(t)
	bank := request.Parts[2]
	bank.Content = a2a.Text(string(bank.Raw()) + extraLines.String())
	task := a.send(request, a2a.TaskStateWorking, "")
	a.awaitFirstPosting()

	canceled := a.cancel(task)

	listed := strings.Count(canceled.Status.Message.Parts[0].Text(), "(P-")
	a.expectPostings(canceled, slices.Repeat([]int{1}, listed)...)
}

// The SDK's execution lasts until the question's push notification is delivered. The client calls in that window.
func TestCallWaitsForExecutionThatAsked(t *testing.T) {
	a := startAgent(t, "--push")
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		if strings.Contains(string(body), "INPUT_REQUIRED") {
			// This only widens the window. The agent doesn't show that a call is waiting.
			time.Sleep(300 * time.Millisecond)
		}
	}))
	defer receiver.Close()

	ask := func() *a2a.Task {
		config := &a2a.SendMessageConfig{ReturnImmediately: true, PushConfig: &a2a.PushConfig{URL: receiver.URL}}
		result, err := a.SendMessage(a.ctx, &a2a.SendMessageRequest{Message: newRequest(t), Config: config})
		check(t, err)
		return a.await(asTask(t, result), a2a.TaskStateInputRequired, "")
	}

	a.send(newReply(ask(), "approve"), a2a.TaskStateCompleted, "")
	a.cancel(ask())
}

func TestOneOfConcurrentRepliesIsAccepted(t *testing.T) {
	a := startAgent(t)
	task := a.send(newRequest(t), a2a.TaskStateInputRequired, "")

	var accepted atomic.Int32
	var senders sync.WaitGroup
	for range 16 {
		senders.Go(func() {
			_, err := a.trySend(newReply(task, "approve"))
			if err == nil {
				accepted.Add(1)
			} else if !errors.Is(err, a2a.ErrUnsupportedOperation) {
				t.Errorf("a reply returned %v, want success or %v", err, a2a.ErrUnsupportedOperation)
			}
		})
	}
	senders.Wait()

	task = a.await(task, a2a.TaskStateCompleted, "")
	if got := accepted.Load(); got != 1 {
		t.Errorf("%d replies were accepted, want 1", got)
	}
	if count := countUserMessages(task); count != 2 {
		t.Errorf("the history has %d user messages, want the request and one reply", count)
	}
}

func TestWitnessCountsDuplicates(t *testing.T) {
	for _, flag := range []string{"--dedup=false", "--duplicate-tasks"} {
		t.Run(flag, func(t *testing.T) {
			a := startAgent(t, flag, "--reject-first-with=429:1")

			request := newRequest(t)
			_, _ = a.trySend(request) // rejected with 429
			task := a.send(request, a2a.TaskStateInputRequired, "")
			request.Parts[0] = a2a.NewTextPart("another body")
			a.send(request, a2a.TaskStateInputRequired, "")

			reply := newReply(task, "maybe")
			ping := newMessage("ping")
			for range 2 {
				a.send(reply, a2a.TaskStateInputRequired, "not understood")
				_, err := a.trySend(ping)
				check(t, err)
			}

			a.expectCounts(request, server.Record{Received: 3, Bodies: 2, Accepted: 2})
			a.expectCounts(reply, server.Record{Received: 2, Bodies: 1, Continued: 2})
			a.expectCounts(ping, server.Record{Received: 2, Bodies: 1, Replied: 2})
		})
	}
}

func TestRefusedReplyLeavesQuestionOpen(t *testing.T) {
	a := startAgent(t, "--push")
	task := a.send(newRequest(t), a2a.TaskStateInputRequired, "")
	reply := newReply(task, "approve")

	defects := map[string]func(*a2a.SendMessageRequest){
		"another context":  func(r *a2a.SendMessageRequest) { r.Message.ContextID = "other" },
		"the agent's role": func(r *a2a.SendMessageRequest) { r.Message.Role = a2a.MessageRoleAgent },
		"null part":        func(r *a2a.SendMessageRequest) { r.Message.Parts = []*a2a.Part{nil} },
		"push without URL": func(r *a2a.SendMessageRequest) { r.Config = &a2a.SendMessageConfig{PushConfig: &a2a.PushConfig{}} },
	}
	for name, addDefect := range defects {
		req := &a2a.SendMessageRequest{Message: new(*reply)}
		addDefect(req)

		_, err := a.SendMessage(a.ctx, req)
		if !errors.Is(err, a2a.ErrInvalidParams) {
			t.Errorf("a reply with %s returned %v, want %v", name, err, a2a.ErrInvalidParams)
		}
	}

	conflict := newReply(task, "approve")
	conflict.Parts = append(conflict.Parts, a2a.NewTextPart("reject"))
	a.send(conflict, a2a.TaskStateInputRequired, "not understood")

	// The refused messageId is still usable, and the data part outweighs the text.
	reply.Parts = append(reply.Parts, a2a.NewDataPart(map[string]any{"approve": false, "by": "Ada", "note": nil}))
	a.send(reply, a2a.TaskStateCompleted, "rejected by Ada")
}

func TestUnusableRequestIsRejected(t *testing.T) {
	a := startAgent(t)

	twoBankTables := newRequest(t)
	twoBankTables.Parts = append(twoBankTables.Parts, twoBankTables.Parts[2])
	a.send(twoBankTables, a2a.TaskStateRejected, "more than one bank table")

	a.send(newMessage("Reconcile"), a2a.TaskStateRejected, "no ledger table")

	waiting := a.send(newRequest(t), a2a.TaskStateInputRequired, "")
	a.send(newRevision(waiting, "again"), a2a.TaskStateRejected, "not a finished task")
}

func TestUnusableFlagStopsAgent(t *testing.T) {
	usedDir := "--data-dir=" + t.TempDir()
	a := startAgent(t, usedDir)

	tests := map[string]struct {
		argument string
		want     string
	}{
		"the data directory is in use": {argument: usedDir, want: "other agent"},
		"the delay is negative":        {argument: "--delay=-1s", want: "negative"},
		"the method is unknown":        {argument: "--status-for=Get:500:1", want: "A2A method"},
		"the argument is no flag":      {argument: "false", want: "unexpected argument"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			out, err := newCommand(a.ctx, tc.argument).CombinedOutput()

			if err == nil || !strings.Contains(string(out), tc.want) {
				t.Errorf("got the error %v and the output %q, want a failure with %q", err, out, tc.want)
			}
		})
	}
}

func TestEmptyTaskListIsArray(t *testing.T) {
	a := startAgent(t)

	a.expectResponse("/rest/tasks", "", 200, `"tasks":[]`)
	a.expectResponse("/a2a", newCall("ListTasks", `{}`), 200, `"tasks":[]`)
}

func TestJSONRPCEndpointAcceptsTrailingSlash(t *testing.T) {
	startAgent(t).expectResponse("/a2a/", newCall("ListTasks", `{}`), 200, `"tasks"`)
}

func TestWrongPageTokenIsInvalidParams(t *testing.T) {
	for name, dir := range map[string]string{"in memory": "", "on disk": t.TempDir()} {
		t.Run(name, func(t *testing.T) {
			a := startAgent(t, "--data-dir="+dir)

			a.expectResponse("/rest/tasks?pageToken=wrong", "", 400, "INVALID_PARAMS")
			a.expectResponse("/a2a", newCall("ListTasks", `{"pageToken":"wrong"}`), 200, "-32602")
			a.expectResponse("/a2a", newCall("ListTasks", `{"pageSize":101}`), 200, "-32602")
		})
	}
}

func TestUnsupportedVersionIsRefusedEvenForRepeatedMessage(t *testing.T) {
	const ping = `{"message":{"messageId":"m","role":"ROLE_USER","parts":[{"text":"ping"}]}}`
	a := startAgent(t)
	a.expectResponse("/rest/message:send", ping, 200, "pong")

	for _, version := range []string{"", "0.3", "2.0"} {
		a.header.Set("A2A-Version", version)

		a.expectResponse("/rest/message:send", ping, 400, "VERSION_NOT_SUPPORTED")
		a.expectResponse("/a2a", newCall("SendMessage", ping), 200, "-32009")
		a.expectResponse("/a2a", newCall("SendStreamingMessage", ping), 200, "-32009")
	}
}

func TestSubscriptionToWaitingTaskDeliversResult(t *testing.T) {
	a := startAgent(t)
	task := a.send(newRequest(t), a2a.TaskStateInputRequired, "")

	state := task.Status.State
	artifacts := 0
	for event, err := range a.SubscribeToTask(a.ctx, &a2a.SubscribeToTaskRequest{ID: task.ID}) {
		check(t, err)

		switch event := event.(type) {
		case *a2a.Task:
			a.send(newReply(task, "approve"), a2a.TaskStateCompleted, "")
		case *a2a.TaskArtifactUpdateEvent:
			artifacts++
		case *a2a.TaskStatusUpdateEvent:
			state = event.Status.State
		}
	}

	if state != a2a.TaskStateCompleted {
		t.Errorf("the stream ended in %s, want %s", state, a2a.TaskStateCompleted)
	}
	if artifacts != 2 {
		t.Errorf("the stream had %d artifacts, want 2", artifacts)
	}
}

func TestCardIsCacheable(t *testing.T) {
	a := startAgent(t)

	header := a.expectResponse(a2asrv.WellKnownAgentCardPath, "", 200, a.url)
	if got := header.Get("Cache-Control"); !strings.Contains(got, "max-age=") {
		t.Errorf("Cache-Control is %q, want a max-age", got)
	}

	a.header.Set("If-None-Match", header.Get("ETag"))
	a.expectResponse(a2asrv.WellKnownAgentCardPath, "", 304, "")

	// Another agent's card has other URLs, so the ETag doesn't match.
	a.url = startAgent(t).url
	a.expectResponse(a2asrv.WellKnownAgentCardPath, "", 200, a.url)
}

func TestBearerTokenProtectsTasksAndPostings(t *testing.T) {
	a := startAgent(t, "--bearer-token=secret")

	for token, code := range map[string]int{"": 401, "Bearer wrong": 401, "Bearer secret": 200} {
		a.header.Set("Authorization", token)

		a.expectResponse("/a2a", newCall("ListTasks", `{}`), code, "")
		a.expectResponse("/rest/tasks", "", code, "")
		a.expectResponse(server.PostingsPath, "", code, "")
	}
}
