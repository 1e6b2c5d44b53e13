// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2aclient"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/examples/finance/server"
	"github.com/delegation-dev/delegation-operator/internal/httpserver"
)

// TestMain lets the test binary run as the agent, so that every test talks to a real process.
func TestMain(m *testing.M) {
	if os.Getenv("RUN_FINANCE_AGENT") != "" {
		main()
		return
	}
	m.Run()
}

func TestWorkedExample(t *testing.T) {
	a := startAgent(t, "--lose-responses=1")
	request := newRequest(t)
	if _, err := a.trySend(request); err == nil {
		t.Fatal("the first response wasn't lost")
	}
	task := a.send(request, a2a.TaskStateInputRequired, "L-0274")
	a.send(newReply(task, "I can't approve this"), a2a.TaskStateInputRequired, "not understood")
	reply := newReply(task, "approve by Ada")
	for range 2 {
		a.send(reply, a2a.TaskStateCompleted, "L-0274 approved by Ada; 4 postings made")
	}
	if _, err := a.trySend(newReply(task, "Leave out bank fees")); !errors.Is(err, a2a.ErrUnsupportedOperation) {
		t.Errorf("a message to the finished task: %v", err)
	}
	revised := a.send(newRevision(task, "Leave out bank fees"), a2a.TaskStateCompleted, "approved by Ada; revises")
	a.send(newRevision(revised, "And without ADJ-0926-1?"), a2a.TaskStateCompleted, "2 rows left out")
	a.send(newRevision(revised, "without X-1"), a2a.TaskStateFailed, `"X-1"`)
	a.expectCounts(request, server.Record{Received: 2, Bodies: 1, Accepted: 1})
	a.expectCounts(reply, server.Record{Received: 2, Bodies: 1, Continued: 1})
	a.expectPostings(task, 1, 1, 1, 1)

	resp, err := http.Get(a.url + "/metrics")
	check(t, err)
	metrics, err := io.ReadAll(resp.Body)
	check(t, errors.Join(err, resp.Body.Close()))
	for _, want := range []string{
		`{result="replay"} 2`,
		`{result="mismatch"} 0`,
		`unsupported_operations_total{principal="single-caller"} 1`,
	} {
		if !strings.Contains(string(metrics), want) {
			t.Errorf("the metrics lack %s:\n%s", want, metrics)
		}
	}
}

func TestCrashInEachPostingStepPostsOnce(t *testing.T) {
	dir, request := "--data-dir="+t.TempDir(), newRequest(t)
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
		if got.ID != task.ID || len(got.History) != 3 || len(got.Artifacts) != 2 {
			t.Errorf("task %s has %d messages and %d artifacts", got.ID, len(got.History), len(got.Artifacts))
		}
	}
	a.expectPostings(task, 2, 2, 2, 2)
}

func TestSignalsLoseNeitherTaskNorReply(t *testing.T) {
	for _, signal := range []os.Signal{os.Kill, syscall.SIGTERM} {
		dir := "--data-dir=" + t.TempDir()
		a := startAgent(t, dir, "--delay=1h")
		restart := func(flags ...string) {
			check(t, a.cmd.Process.Signal(signal))
			if err := a.cmd.Wait(); signal != os.Kill {
				check(t, err)
			}
			a = startAgent(t, append(flags, dir)...)
		}
		task := a.send(newRequest(t), a2a.TaskStateSubmitted, "")
		restart()
		a.await(task, a2a.TaskStateInputRequired, "")
		restart("--delay=1h")
		a.send(newReply(task, "reject"), a2a.TaskStateWorking, "")
		restart()
		a.await(task, a2a.TaskStateCompleted, "rejected by")
		a.expectPostings(task, 1, 1, 1, 1, 1)
	}
}

func TestCancellationListsPostingThatCrashLeftUnrecorded(t *testing.T) {
	dir := "--data-dir=" + t.TempDir()
	a := startAgent(t, dir, "--crash-in-step=6")
	task := a.send(newRequest(t), a2a.TaskStateInputRequired, "")
	_, _ = a.trySend(newReply(task, "approve"))
	expectCrash(t, a.cmd.Wait())
	a = startAgent(t, dir, "--delay=1h")
	_, err := a.CancelTask(a.ctx, &a2a.CancelTaskRequest{ID: task.ID})
	check(t, err)
	a.await(task, a2a.TaskStateCanceled, "L-0046 450.00 (P-1), B-0166 9110.81 (P-2).")
	a.expectPostings(task, 1, 1)
}

func TestCancellationStopsFurtherPostings(t *testing.T) {
	a, request := startAgent(t, "--data-dir="+t.TempDir(), "--approval=false"), newRequest(t)
	var bank strings.Builder
	for i := range 4500 {
		fmt.Fprintf(&bank, "X-%d,2026-09-01,,,,1.00\n", i)
	}
	request.Parts[2].Content = a2a.Text(string(request.Parts[2].Raw()) + bank.String())
	task := a.send(request, a2a.TaskStateWorking, "")
	for postings := []any{}; len(postings) == 0; {
		a.getJSON(server.PostingsPath, &postings)
	}
	task, err := a.CancelTask(a.ctx, &a2a.CancelTaskRequest{ID: task.ID})
	check(t, err)
	a.expectPostings(task, slices.Repeat([]int{1}, strings.Count(task.Status.Message.Parts[0].Text(), "(P-"))...)
}

// The SDK's execution lasts until the question's push notification is delivered. The client calls in that window.
func TestCallWaitsForExecutionThatAsked(t *testing.T) {
	a := startAgent(t, "--push")
	receiver := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if body, _ := io.ReadAll(r.Body); strings.Contains(string(body), "INPUT_REQUIRED") {
			time.Sleep(300 * time.Millisecond) // widens the window
		}
	}))
	defer receiver.Close()
	ask := func() *a2a.Task {
		config := &a2a.SendMessageConfig{ReturnImmediately: true, PushConfig: &a2a.PushConfig{URL: receiver.URL}}
		result, err := a.SendMessage(a.ctx, &a2a.SendMessageRequest{Message: newRequest(t), Config: config})
		check(t, err)
		return a.await(result.(*a2a.Task), a2a.TaskStateInputRequired, "")
	}
	a.send(newReply(ask(), "approve"), a2a.TaskStateCompleted, "")
	_, err := a.CancelTask(a.ctx, &a2a.CancelTaskRequest{ID: ask().ID})
	check(t, err)
}

func TestOneOfConcurrentRepliesIsAccepted(t *testing.T) {
	a := startAgent(t)
	task := a.send(newRequest(t), a2a.TaskStateInputRequired, "")
	var accepted atomic.Int32
	var senders sync.WaitGroup
	for range 16 {
		senders.Go(func() {
			if _, err := a.trySend(newReply(task, "approve")); err == nil {
				accepted.Add(1)
			} else if !errors.Is(err, a2a.ErrUnsupportedOperation) {
				t.Error(err)
			}
		})
	}
	senders.Wait()
	if task = a.await(task, a2a.TaskStateCompleted, ""); accepted.Load() != 1 || len(task.History) != 3 {
		t.Errorf("%d replies accepted, %d messages in the history", accepted.Load(), len(task.History))
	}
}

func TestWitnessCountsDuplicates(t *testing.T) {
	for _, flag := range []string{"--dedup=false", "--duplicate-tasks"} {
		a, request, ping := startAgent(t, flag, "--reject-first-with=429:1"), newRequest(t), newMessage("ping")
		_, _ = a.trySend(request)
		reply := newReply(a.send(request, a2a.TaskStateInputRequired, ""), "maybe")
		request.Parts[0] = a2a.NewTextPart("another body")
		a.send(request, a2a.TaskStateInputRequired, "")
		for range 2 {
			a.send(reply, a2a.TaskStateInputRequired, "not understood")
			_, err := a.trySend(ping)
			check(t, err)
		}
		a.expectCounts(request, server.Record{Received: 3, Bodies: 2, Accepted: 2})
		a.expectCounts(reply, server.Record{Received: 2, Bodies: 1, Continued: 2})
		a.expectCounts(ping, server.Record{Received: 2, Bodies: 1, Replied: 2})
	}
}

func TestRefusedReplyLeavesQuestionOpen(t *testing.T) {
	a := startAgent(t, "--push")
	task := a.send(newRequest(t), a2a.TaskStateInputRequired, "")
	reply := newReply(task, "approve")
	for name, spoil := range map[string]func(*a2a.SendMessageRequest){
		"another context":  func(r *a2a.SendMessageRequest) { r.Message.ContextID = "other" },
		"the agent's role": func(r *a2a.SendMessageRequest) { r.Message.Role = a2a.MessageRoleAgent },
		"null part":        func(r *a2a.SendMessageRequest) { r.Message.Parts = []*a2a.Part{nil} },
		"push without URL": func(r *a2a.SendMessageRequest) { r.Config = &a2a.SendMessageConfig{PushConfig: &a2a.PushConfig{}} },
	} {
		req := &a2a.SendMessageRequest{Message: new(*reply)}
		spoil(req)
		if _, err := a.SendMessage(a.ctx, req); !errors.Is(err, a2a.ErrInvalidParams) {
			t.Errorf("%s: %v", name, err)
		}
	}
	conflict := newReply(task, "approve")
	conflict.Parts = append(conflict.Parts, a2a.NewTextPart("reject"))
	a.send(conflict, a2a.TaskStateInputRequired, "not understood")
	reply.Parts = append(reply.Parts, a2a.NewDataPart(map[string]any{"approve": false, "by": "Ada", "note": nil}))
	a.send(reply, a2a.TaskStateCompleted, "rejected by Ada")
}

func TestUnusableRequestIsRejected(t *testing.T) {
	a, twice := startAgent(t), newRequest(t)
	twice.Parts = append(twice.Parts, twice.Parts[2])
	a.send(twice, a2a.TaskStateRejected, "more than one bank table")
	a.send(newMessage("Reconcile"), a2a.TaskStateRejected, "no ledger table")
	waiting := a.send(newRequest(t), a2a.TaskStateInputRequired, "")
	a.send(newRevision(waiting, "again"), a2a.TaskStateRejected, "not a finished task")
}

func TestUnusableFlagStopsAgent(t *testing.T) {
	dir := "--data-dir=" + t.TempDir()
	a := startAgent(t, dir)
	for flag, want := range map[string]string{
		dir:                      "other agent",
		"--delay=-1s":            "negative",
		"--status-for=Get:500:1": "A2A method",
		"false":                  "unexpected argument",
	} {
		if out, err := newCommand(a.ctx, flag).CombinedOutput(); err == nil || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v: %s", flag, err, out)
		}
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
	for _, dir := range []string{"", t.TempDir()} {
		a := startAgent(t, "--data-dir="+dir)
		a.expectResponse("/rest/tasks?pageToken=wrong", "", 400, "INVALID_PARAMS")
		a.expectResponse("/a2a", newCall("ListTasks", `{"pageToken":"wrong"}`), 200, "-32602")
		a.expectResponse("/a2a", newCall("ListTasks", `{"pageSize":101}`), 200, "-32602")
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
	state, artifacts := task.Status.State, 0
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
	if state != a2a.TaskStateCompleted || artifacts != 2 {
		t.Errorf("the stream ended in %s with %d artifacts", state, artifacts)
	}
}

func TestCardIsCacheable(t *testing.T) {
	a := startAgent(t)
	header := a.expectResponse(a2asrv.WellKnownAgentCardPath, "", 200, a.url)
	if !strings.Contains(header.Get("Cache-Control"), "max-age=") {
		t.Errorf("headers: %v", header)
	}
	a.header.Set("If-None-Match", header.Get("ETag"))
	a.expectResponse(a2asrv.WellKnownAgentCardPath, "", 304, "")
	a.url = startAgent(t).url // its card has other URLs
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

// agent is a running process and its client.
type agent struct {
	*a2aclient.Client
	t      *testing.T
	ctx    context.Context
	cmd    *exec.Cmd
	url    string
	header http.Header // for expectResponse
}

func newCommand(ctx context.Context, flags ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, os.Args[0], flags...)
	cmd.Env = append(os.Environ(), "RUN_FINANCE_AGENT=1")
	return cmd
}

func startAgent(t *testing.T, flags ...string) *agent {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	a := &agent{t: t, ctx: ctx, cmd: newCommand(ctx, flags...), header: http.Header{"A2a-Version": {"1.0"}}}
	var logging sync.WaitGroup
	t.Cleanup(func() {
		cancel()
		_ = a.cmd.Wait()
		logging.Wait()
	})
	pipe, err := a.cmd.StderrPipe()
	check(t, err)
	check(t, a.cmd.Start())
	output := bufio.NewReader(io.TeeReader(pipe, t.Output()))
	for found := false; !found; {
		line, err := output.ReadString('\n')
		check(t, err)
		a.url, found = strings.CutPrefix(strings.TrimSpace(line), httpserver.AnnouncePrefix)
	}
	logging.Go(func() { _, _ = io.Copy(io.Discard, output) })
	a.Client, err = a2aclient.NewFromEndpoints(ctx, []*a2a.AgentInterface{
		a2a.NewAgentInterface(a.url+server.JSONRPCPath, a2a.TransportProtocolJSONRPC),
	})
	check(t, err)
	return a
}

func (a *agent) trySend(message *a2a.Message) (a2a.SendMessageResult, error) {
	return a.SendMessage(a.ctx, &a2a.SendMessageRequest{Message: message, Config: &a2a.SendMessageConfig{ReturnImmediately: true}})
}

func (a *agent) send(message *a2a.Message, state a2a.TaskState, text string) *a2a.Task {
	a.t.Helper()
	result, err := a.trySend(message)
	check(a.t, err)
	return a.await(result.(*a2a.Task), state, text)
}

// await waits for the state, and expects the text in the status message.
func (a *agent) await(task *a2a.Task, state a2a.TaskState, text string) *a2a.Task {
	a.t.Helper()
	for task.Status.State != state && !task.Status.State.Terminal() {
		time.Sleep(5 * time.Millisecond)
		var err error
		task, err = a.GetTask(a.ctx, &a2a.GetTaskRequest{ID: task.ID})
		check(a.t, err)
	}
	got := ""
	if task.Status.Message != nil {
		got = task.Status.Message.Parts[0].Text()
	}
	if task.Status.State != state || !strings.Contains(got, text) {
		a.t.Fatalf("got %s %q, want %s %q", task.Status.State, got, state, text)
	}
	return task
}

func (a *agent) getJSON(path string, into any) {
	a.t.Helper()
	resp, err := http.Get(a.url + path)
	check(a.t, err)
	check(a.t, errors.Join(json.NewDecoder(resp.Body).Decode(into), resp.Body.Close()))
}

func (a *agent) expectCounts(message *a2a.Message, want server.Record) {
	a.t.Helper()
	var records []server.Record
	a.getJSON(server.LedgerPath, &records)
	got := records[slices.IndexFunc(records, func(r server.Record) bool { return r.MessageID == message.ID })]
	want.MessageID, want.TaskIDs = got.MessageID, got.TaskIDs
	if fmt.Sprint(got) != fmt.Sprint(want) || len(got.TaskIDs) != want.Accepted {
		a.t.Errorf("got %+v, want %+v", got, want)
	}
}

// expectPostings expects the ledger to hold only the task's steps 5, 6 and so on, each received so many times.
func (a *agent) expectPostings(task *a2a.Task, received ...int) {
	a.t.Helper()
	type posting struct {
		Key      string
		Received int
	}
	var got, want []posting
	for i, n := range received {
		want = append(want, posting{fmt.Sprintf("a2a:%s:step:%d", task.ID, 5+i), n})
	}
	if a.getJSON(server.PostingsPath, &got); !slices.Equal(got, want) {
		a.t.Errorf("got postings %v, want %v", got, want)
	}
}

// expectResponse sends a POST, or a GET if the body is empty.
func (a *agent) expectResponse(path, body string, code int, text string) http.Header {
	a.t.Helper()
	req, err := http.NewRequestWithContext(a.ctx, http.MethodGet, a.url+path, strings.NewReader(body))
	check(a.t, err)
	req.Header = a.header.Clone()
	if body != "" {
		req.Method = http.MethodPost
		req.Header.Set("Content-Type", "application/json")
	}
	resp, err := http.DefaultClient.Do(req)
	check(a.t, err)
	got, err := io.ReadAll(resp.Body)
	check(a.t, errors.Join(err, resp.Body.Close()))
	if resp.StatusCode != code || !strings.Contains(string(got), text) {
		a.t.Errorf("got %d %s, want %d %s", resp.StatusCode, got, code, text)
	}
	return resp.Header
}

func expectCrash(t *testing.T, err error) {
	t.Helper()
	if exit, ok := errors.AsType[*exec.ExitError](err); !ok || exit.ExitCode() != 3 {
		t.Fatalf("the agent didn't crash: %v", err)
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newCall(method, params string) string {
	return fmt.Sprintf(`{"jsonrpc":"2.0","id":1,"method":%q,"params":%s}`, method, params)
}

func newMessage(text string) *a2a.Message {
	return a2a.NewMessage(a2a.MessageRoleUser, a2a.NewTextPart(text))
}

func newRequest(t *testing.T) *a2a.Message {
	t.Helper()
	message := newMessage("Reconcile September 2026")
	for _, name := range []string{"ledger.csv", "bank.csv"} {
		data, err := os.ReadFile("../../../../config/samples/data/" + name)
		check(t, err)
		message.Parts = append(message.Parts, &a2a.Part{Content: a2a.Raw(data), Filename: name})
	}
	return message
}

func newReply(task *a2a.Task, text string) *a2a.Message {
	return a2a.NewMessageForTask(a2a.MessageRoleUser, task, a2a.NewTextPart(text))
}

func newRevision(task *a2a.Task, text string) *a2a.Message {
	message := newMessage(text)
	message.ContextID, message.ReferenceTasks = task.ContextID, []a2a.TaskID{task.ID}
	return message
}
