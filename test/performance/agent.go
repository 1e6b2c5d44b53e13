// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// behavior is how the agent responds to a message. It is the first segment of the URL's path. A duration such as
// 1s is a task that works for that long.
type behavior string

const (
	instant behavior = "instant" // a completed task with a short result
	polled  behavior = "polled"  // a working task, which the first poll finds completed
	endless behavior = "endless" // a task that works forever
	large   behavior = "large"   // a completed task of 15 MiB
	silent  behavior = "silent"  // no response to a message, or to a request for the card
	mixed   behavior = "mixed"   // a task whose course depends on the beginning of the job's name; see createMixedTask
)

// mixedWork is how long a task of the mixed agent works.
const mixedWork = 200 * time.Millisecond

// agent speaks the JSON-RPC binding of A2A 1.0. It uses no SDK, whose server would take CPU from the manager.
type agent struct {
	// polledResult is the message with which a polled task completes. If it is empty, that is one word.
	polledResult string

	// onMessage receives the first word of each message, except of a retry.
	onMessage func(name string)
	// polls counts the GetTask calls.
	polls atomic.Int64

	mu sync.Mutex
	// tasks are the polled ones, oldest first.
	tasks []task
	// failed has the names of the jobs that have failed once, and replied the ids of the tasks that have got a reply.
	failed, replied sync.Map
}

type object = map[string]any

type task struct {
	ID        string     `json:"id"`
	ContextID string     `json:"contextId,omitempty"`
	Status    taskStatus `json:"status"`
	Artifacts []object   `json:"artifacts,omitempty"`
	History   []object   `json:"history,omitempty"`
}

type taskStatus struct {
	State     v1alpha1.TaskState `json:"state"`
	Timestamp time.Time          `json:"timestamp,omitzero"`
	Message   object             `json:"message,omitempty"`
}

type rpcRequest struct {
	ID     json.RawMessage
	Method string
	Params params
}

// params has the parameters of SendMessage, GetTask and ListTasks.
type params struct {
	Message struct {
		MessageID, ContextID, TaskID string
		Parts                        [1]struct{ Text string }
	}
	ID, ContextID, PageToken string
	StatusTimestampAfter     time.Time
}

func (a *agent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var call rpcRequest
	_ = json.NewDecoder(r.Body).Decode(&call) // a request for the card has no body
	name, _, isMessage := strings.Cut(call.Params.Message.Parts[0].Text, " ")
	if _, isRetry := a.failed.Load(name); isMessage && !isRetry {
		a.onMessage(name)
	}
	w.Header().Set("Content-Type", "application/json")
	response := object{"jsonrpc": "2.0", "id": call.ID}
	switch b := behavior(strings.Split(r.URL.Path, "/")[1]); {
	case b == silent && (call.Method == "SendMessage" || call.Method == ""):
		<-r.Context().Done()
		return
	case b == large && call.Method != "ListTasks":
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":{"task":%s}}`, call.ID, largeTask())
		return
	case call.Params.Message.TaskID != "":
		a.replied.Store(call.Params.Message.TaskID, true)
		response["result"] = object{"task": a.getTask(call.Params.Message.TaskID)}
	case call.Method == "SendMessage" && b == mixed:
		response["result"] = object{"task": a.createMixedTask(name, call.Params.Message.ContextID)}
	case call.Method == "SendMessage":
		t := a.createTask(b, call.Params.Message.ContextID)
		t.History = []object{{"messageId": call.Params.Message.MessageID, "role": "ROLE_USER"}} // as an SDK keeps it
		response["result"] = object{"task": t}
	case call.Method == "GetTask":
		a.polls.Add(1)
		response["result"] = a.getTask(call.Params.ID)
	case call.Method == "ListTasks" && b == polled:
		response["result"] = a.listTasks(call.Params)
	default:
		response["error"] = object{"code": -32601, "message": "method not found"}
	}
	_ = json.NewEncoder(w).Encode(response)
}

func (a *agent) createTask(b behavior, contextID string) task {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := task{ID: uuid.NewString(), ContextID: contextID, Status: taskStatus{State: v1alpha1.TaskStateWorking}}
	done := taskStatus{State: v1alpha1.TaskStateCompleted, Timestamp: time.Now().UTC().Truncate(time.Microsecond)}
	if work, err := time.ParseDuration(string(b)); err == nil {
		t.ID += "@" + time.Now().Add(work).Format(time.RFC3339Nano)
	}
	switch b {
	case instant:
		report := object{"text": strings.Repeat("account 1000: 4 bookings, balanced\n", 8), "mediaType": "text/plain"}
		t.Status = done
		t.Status.Message = finalMessage("all accounts are reconciled")
		t.Artifacts = []object{{"artifactId": "report", "name": "report.txt", "parts": []object{report}}}
	case polled:
		t.Status.Timestamp = done.Timestamp.Add(-time.Microsecond)
		done.Message = finalMessage(cmp.Or(a.polledResult, "Done."))
		a.tasks = append(a.tasks, task{ID: t.ID, ContextID: contextID, Status: done})
	}
	return t
}

func finalMessage(text string) object {
	return object{"messageId": "r-1", "role": "ROLE_AGENT", "parts": []object{{"text": text}}}
}

// createMixedTask returns a task that asks a question for the job "ask-…", fails for "fail-…", fails the first time for
// "retry-…", works for a duration such as that in "long-2m5s", has completed 50 calls for "calls-50", and
// otherwise works for mixedWork.
func (a *agent) createMixedTask(name, contextID string) task {
	t := a.createTask(behavior(mixedWork.String()), contextID)
	switch kind, rest, _ := strings.Cut(name, "-"); kind {
	case "long":
		t = a.createTask(behavior(rest), contextID)
	case "calls":
		t = a.getTask(uuid.NewString() + "@" + rest)
	case "ask":
		t = a.getTask(uuid.NewString() + "@ask")
	case "fail", "retry":
		if _, hasFailed := a.failed.Swap(name, true); !hasFailed || kind == "fail" {
			t.Status.State = v1alpha1.TaskStateFailed
		}
	}
	t.ContextID = contextID
	return t
}

// getTask reports an unknown task as working, since cloned Delegations name tasks that the agent never created.
func (a *agent) getTask(id string) task {
	a.mu.Lock()
	defer a.mu.Unlock()
	if i := slices.IndexFunc(a.tasks, func(t task) bool { return t.ID == id }); i >= 0 {
		return a.tasks[i]
	}
	_, end, _ := strings.Cut(id, "@")
	if calls, err := strconv.Atoi(end); err == nil {
		return taskWithCalls(id, calls)
	}
	_, isReplied := a.replied.Load(id)
	switch at, err := time.Parse(time.RFC3339Nano, end); {
	case isReplied, err == nil && time.Now().After(at):
		return task{ID: id, Status: taskStatus{State: v1alpha1.TaskStateCompleted, Message: finalMessage("Done.")}}
	case end == "ask":
		question := object{"messageId": "q-1", "role": "ROLE_AGENT", "parts": []object{{"text": "Pay 1,200 EUR?"}}}
		return task{ID: id, Status: taskStatus{State: v1alpha1.TaskStateInputRequired, Message: question}}
	}
	return task{ID: id, Status: taskStatus{State: v1alpha1.TaskStateWorking}}
}

// taskWithCalls returns a completed task whose history reports calls with results of 2 KB.
func taskWithCalls(id string, calls int) task {
	t := task{ID: id, Status: taskStatus{State: v1alpha1.TaskStateCompleted, Message: finalMessage("Done.")}}
	report := func(kind string, data object) object {
		return object{"role": "ROLE_AGENT", "parts": []object{{"data": data, "metadata": object{"type": kind}}}}
	}

	for i := range calls {
		t.History = append(t.History,
			report("tool_call", object{"id": fmt.Sprint(i), "name": "query", "args": object{"page": i}}),
			report("tool_result", object{"id": fmt.Sprint(i), "name": "query", "response": strings.Repeat("row ", 500)}))
	}
	return t
}

// listTasks returns one page, newest first. The page token is the number of remaining tasks.
func (a *agent) listTasks(p params) object {
	const pageSize = 100
	a.mu.Lock()
	defer a.mu.Unlock()
	tasks := slices.DeleteFunc(append([]task{}, a.tasks...), func(t task) bool {
		return t.Status.Timestamp.Before(p.StatusTimestampAfter) || p.ContextID != "" && t.ContextID != p.ContextID
	})
	page, next := tasks, ""
	if remaining, err := strconv.Atoi(p.PageToken); err == nil {
		page = tasks[:min(remaining, len(tasks))]
	}
	if remaining := len(page) - pageSize; remaining > 0 {
		page, next = page[remaining:], strconv.Itoa(remaining)
	}
	slices.Reverse(page)
	return object{"tasks": page, "nextPageToken": next, "pageSize": pageSize, "totalSize": len(tasks)}
}

// largeTask is half one text, and half a history of tiny messages, which are expensive to decode.
var largeTask = sync.OnceValue(func() string {
	const half, message = 15 << 20 / 2, `{"messageId":"m"},`
	return fmt.Sprintf(`{"id":"t","status":{"state":"TASK_STATE_COMPLETED"},`+
		`"artifacts":[{"artifactId":"a","parts":[{"text":"%s"}]}],"history":[%s{}]}`,
		strings.Repeat("x", half), strings.Repeat(message, half/len(message)))
})
