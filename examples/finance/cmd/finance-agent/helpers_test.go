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
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2aclient"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/delegation-dev/delegation-operator/examples/finance/server"
	"github.com/delegation-dev/delegation-operator/internal/httpserver"
)

// agent is a running process and its client.
type agent struct {
	*a2aclient.Client
	t      *testing.T
	ctx    context.Context
	cmd    *exec.Cmd
	url    string
	header http.Header // for expectResponse
}

// newCommand returns an agent that resumes its tasks at once, unless the flags set another delay.
func newCommand(ctx context.Context, flags ...string) *exec.Cmd {
	flags = append([]string{"--resume-delay=0"}, flags...)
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
	a.url = readAnnouncedURL(t, output)
	logging.Go(func() { _, _ = io.Copy(io.Discard, output) })

	a.Client, err = a2aclient.NewFromEndpoints(ctx, []*a2a.AgentInterface{
		a2a.NewAgentInterface(a.url+server.JSONRPCPath, a2a.TransportProtocolJSONRPC),
	})
	check(t, err)
	return a
}

func readAnnouncedURL(t *testing.T, output *bufio.Reader) string {
	t.Helper()

	for {
		line, err := output.ReadString('\n')
		check(t, err)

		if url, found := strings.CutPrefix(strings.TrimSpace(line), httpserver.AnnouncePrefix); found {
			return url
		}
	}
}

// stop signals the agent and waits for its end. Unless it is killed, it must exit without an error.
func (a *agent) stop(signal os.Signal) {
	a.t.Helper()

	check(a.t, a.cmd.Process.Signal(signal))
	err := a.cmd.Wait()
	if signal != os.Kill {
		check(a.t, err)
	}
}

func (a *agent) trySend(message *a2a.Message) (a2a.SendMessageResult, error) {
	return a.SendMessage(a.ctx, &a2a.SendMessageRequest{Message: message, Config: &a2a.SendMessageConfig{ReturnImmediately: true}})
}

// send sends a message, and then awaits the state and the text in its task.
func (a *agent) send(message *a2a.Message, state a2a.TaskState, text string) *a2a.Task {
	a.t.Helper()

	result, err := a.trySend(message)
	check(a.t, err)
	return a.await(asTask(a.t, result), state, text)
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

	got := statusText(task)
	if task.Status.State != state || !strings.Contains(got, text) {
		a.t.Fatalf("got %s %q, want %s %q", task.Status.State, got, state, text)
	}
	return task
}

func (a *agent) awaitFirstPosting() {
	a.t.Helper()

	var postings []any
	for len(postings) == 0 {
		a.getJSON(server.PostingsPath, &postings)
	}
}

func (a *agent) cancel(task *a2a.Task) *a2a.Task {
	a.t.Helper()

	canceled, err := a.CancelTask(a.ctx, &a2a.CancelTaskRequest{ID: task.ID})
	check(a.t, err)
	return canceled
}

func (a *agent) getJSON(path string, into any) {
	a.t.Helper()
	resp, err := http.Get(a.url + path)
	check(a.t, err)
	check(a.t, errors.Join(json.NewDecoder(resp.Body).Decode(into), resp.Body.Close()))
}

// expectCounts compares what the agent's witness has counted for a message.
func (a *agent) expectCounts(message *a2a.Message, want server.Record) {
	a.t.Helper()

	var records []server.Record
	a.getJSON(server.LedgerPath, &records)
	i := slices.IndexFunc(records, func(r server.Record) bool { return r.MessageID == message.ID })
	if i < 0 {
		a.t.Fatalf("got the records %+v, want one for the message %s", records, message.ID)
	}
	got := records[i]

	if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(server.Record{}, "MessageID", "TaskIDs")); diff != "" {
		a.t.Errorf("counts (-want, +got):\n%s", diff)
	}
	if len(got.TaskIDs) != want.Accepted {
		a.t.Errorf("got the tasks %q, want %d", got.TaskIDs, want.Accepted)
	}
}

// expectPostings expects the ledger to hold only the task's posting steps, each received so many times.
func (a *agent) expectPostings(task *a2a.Task, received ...int) {
	a.t.Helper()

	const firstPostingStep = 5
	type posting struct {
		Key      string
		Received int
	}
	var want []posting
	for i, times := range received {
		want = append(want, posting{Key: fmt.Sprintf("a2a:%s:step:%d", task.ID, firstPostingStep+i), Received: times})
	}

	var got []posting
	a.getJSON(server.PostingsPath, &got)
	if !slices.Equal(got, want) {
		a.t.Errorf("got postings %v, want %v", got, want)
	}
}

func (a *agent) expectMetrics(wanted ...string) {
	a.t.Helper()

	resp, err := http.Get(a.url + "/metrics")
	check(a.t, err)
	metrics, err := io.ReadAll(resp.Body)
	check(a.t, errors.Join(err, resp.Body.Close()))

	for _, want := range wanted {
		if !strings.Contains(string(metrics), want) {
			a.t.Errorf("the metrics lack %s:\n%s", want, metrics)
		}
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

	exit, ok := errors.AsType[*exec.ExitError](err)
	if !ok || exit.ExitCode() != 3 {
		t.Fatalf("the agent ended with %v, want a crash with exit code 3", err)
	}
}

// crashInSecondPosting returns a task whose agent has crashed after the ledger received its second posting.
func crashInSecondPosting(t *testing.T, dataDirFlag string) *a2a.Task {
	t.Helper()

	a := startAgent(t, dataDirFlag, "--crash-in-step=6")
	task := a.send(newRequest(t), a2a.TaskStateInputRequired, "")
	_, _ = a.trySend(newReply(task, "approve")) // the crash may take the response
	expectCrash(t, a.cmd.Wait())

	return task
}

// expectReports compares the tool's name and the call's id of each report of one type in a task's history.
func expectReports(t *testing.T, task *a2a.Task, reportType string, want ...string) {
	t.Helper()

	var got []string
	for _, message := range task.History {
		for _, part := range message.Parts {
			if report, ok := part.Data().(map[string]any); ok && part.Metadata["type"] == reportType {
				got = append(got, fmt.Sprint(report["name"], " ", report["id"]))
			}
		}
	}

	if !slices.Equal(got, want) {
		t.Errorf("got the %s reports %q, want %q", reportType, got, want)
	}
}

func countUserMessages(task *a2a.Task) int {
	count := 0
	for _, message := range task.History {
		if message.Role == a2a.MessageRoleUser {
			count++
		}
	}
	return count
}

func asTask(t *testing.T, result a2a.SendMessageResult) *a2a.Task {
	t.Helper()

	task, ok := result.(*a2a.Task)
	if !ok {
		t.Fatalf("got the result %+v, want a task", result)
	}
	return task
}

func statusText(task *a2a.Task) string {
	if task.Status.Message == nil {
		return ""
	}
	return task.Status.Message.Parts[0].Text()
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
	message.ContextID = task.ContextID
	message.ReferenceTasks = []a2a.TaskID{task.ID}
	return message
}
