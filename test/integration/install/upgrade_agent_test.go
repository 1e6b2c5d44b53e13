// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// payer is an agent that reports its calls of the tool pay, and doesn't deduplicate. A message's text is a script: the
// name of its work, and then some of these words. A later task for the same work always pays and completes.
//
//	pay, error      call the tool, which succeeds or returns an error
//	refused, read   call the tool, which returns an HTTP error, or a read-only one, which fails
//	fail, ask, run  leave the task in that state, instead of completing it
//	big, direct     return a large result, or a message instead of a task
//	attach          return data besides the text
//	huge, silent    return a result that the cluster can't store, or none
//	lose, hold      close the connection instead of responding, or wait until the test releases the response
type payer struct {
	// listingURL serves ListTasks, and blindURL doesn't.
	listingURL string
	blindURL   string

	mu     sync.Mutex
	tasks  []*a2a.Task
	ledger map[string]ledgerEntry
	pushes map[string]*a2a.PushConfig
	// holding closes when the held messages may be answered.
	holding chan struct{}
}

// ledgerEntry is what the agent has done for one piece of work.
type ledgerEntry struct{ Starts, Payments int }

func startPayer(t *testing.T) *payer {
	p := &payer{ledger: map[string]ledgerEntry{}, pushes: map[string]*a2a.PushConfig{}, holding: make(chan struct{})}

	listing := httptest.NewServer(p.handler(true))
	blind := httptest.NewServer(p.handler(false))
	t.Cleanup(listing.Close)
	t.Cleanup(blind.Close)

	p.listingURL = listing.URL
	p.blindURL = blind.URL
	return p
}

// rpcParams are the parameters of all methods.
type rpcParams struct {
	ID        a2a.TaskID
	ContextID string
	Message   *a2a.Message
	// Configuration has the push configuration of a release that sends it with the message.
	Configuration struct{ TaskPushNotificationConfig *a2a.PushConfig }
	// TaskID, URL and Token are those of CreateTaskPushNotificationConfig.
	TaskID a2a.TaskID
	URL    string
	Token  string
}

func (p *payer) handler(lists bool) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if r.Method == http.MethodGet {
			_, _ = fmt.Fprintf(w, `{"name": "payer", "version": "1",
				"capabilities": {"pushNotifications": true, "extensions": [{"uri": %q}]},
				"supportedInterfaces": [{"url": "http://%s", "protocolBinding": "JSONRPC", "protocolVersion": "1.0"}]}`,
				v1alpha1.ReportedWorkExtensionURI, r.Host)
			return
		}

		var call struct {
			ID     json.RawMessage
			Method string
			Params rpcParams
		}
		if err := json.NewDecoder(r.Body).Decode(&call); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}

		member, script := p.respond(call.Method, call.Params, lists)
		if slices.Contains(script, "hold") {
			select {
			case <-p.holding:
			case <-r.Context().Done():
			}
		}
		if slices.Contains(script, "lose") {
			panic(http.ErrAbortHandler)
		}
		_, _ = fmt.Fprintf(w, `{"jsonrpc": "2.0", "id": %s, %s}`, call.ID, member)
	}
}

// respond returns the result or the error as a member of the response, and the script that it has played.
func (p *payer) respond(method string, params rpcParams, lists bool) (member string, script []string) {
	p.mu.Lock()
	defer p.mu.Unlock()

	task := p.find(func(task *a2a.Task) bool { return task.ID == params.ID })

	var result any
	switch {
	case method == "SendMessage":
		result, script = p.accept(params)
	case method == "CreateTaskPushNotificationConfig":
		result = p.registerPush(params)
	case method == "ListTasks" && lists:
		inOtherContext := func(task *a2a.Task) bool { return params.ContextID != "" && task.ContextID != params.ContextID }
		result = map[string]any{"tasks": slices.DeleteFunc(append([]*a2a.Task{}, p.tasks...), inOtherContext), "nextPageToken": ""}
	case method != "GetTask" && method != "CancelTask":
		return `"error": {"code": -32601, "message": "no such method"}`, nil
	case task == nil:
		return `"error": {"code": -32001, "message": "no such task"}`, nil
	case method == "CancelTask" && !task.Status.State.Terminal():
		task.Status = a2a.TaskStatus{State: a2a.TaskStateCanceled}
		result = task
	default:
		result = task
	}

	encoded, _ := json.Marshal(result) // the types are those of the SDK
	return `"result": ` + string(encoded), script
}

func (p *payer) accept(params rpcParams) (result any, script []string) {
	message := params.Message
	script = strings.Fields(message.Parts[0].Text())

	if task := p.find(func(task *a2a.Task) bool { return task.ID == message.TaskID }); task != nil {
		task.History = append(task.History, message)
		p.play(task, map[string][]string{"approve": {"pay"}}[script[0]])
		return map[string]any{"task": task}, nil
	}

	work := script[0]
	entry := p.ledger[work]
	entry.Starts++
	p.ledger[work] = entry
	p.pushes[work] = params.Configuration.TaskPushNotificationConfig

	if entry.Starts > 1 {
		script = []string{work, "pay"}
	}
	if slices.Contains(script[1:], "direct") {
		answer := a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart("Hello."))
		answer.ContextID = message.ContextID
		return map[string]any{"message": answer}, nil
	}

	task := &a2a.Task{ID: a2a.NewTaskID(), ContextID: cmp.Or(message.ContextID, a2a.NewContextID()), History: []*a2a.Message{message}}
	p.tasks = append(p.tasks, task)
	p.play(task, script[1:])
	return map[string]any{"task": task}, script[1:]
}

func (p *payer) registerPush(params rpcParams) *a2a.PushConfig {
	config := &a2a.PushConfig{URL: params.URL, Token: params.Token}
	if task := p.find(func(task *a2a.Task) bool { return task.ID == params.TaskID }); task != nil {
		p.pushes[workOf(task)] = config
	}
	return config
}

func (p *payer) play(task *a2a.Task, script []string) {
	say := func(text string) *a2a.Message { return a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart(text)) }
	task.Status = a2a.TaskStatus{State: a2a.TaskStateCompleted}
	report := "Paid."

	for _, word := range script {
		switch word {
		case "pay":
			p.pay(task, map[string]any{"state": "paid"})
		case "error":
			p.pay(task, map[string]any{"error": "the bank timed out"})
		case "refused":
			p.pay(task, map[string]any{"status": 402})
		case "read":
			failToRead(task)
		case "fail":
			task.Status = a2a.TaskStatus{State: a2a.TaskStateFailed, Message: say("The model is overloaded.")}
		case "ask":
			task.Status = a2a.TaskStatus{State: a2a.TaskStateInputRequired, Message: say("Approve the payment?")}
		case "run":
			task.Status = a2a.TaskStatus{State: a2a.TaskStateWorking}
		case "big":
			report = strings.Repeat("Zürich, paid\n", 100_000)
		case "huge":
			report = strings.Repeat("Zürich, paid\n", 400_000)
		case "silent":
			report = ""
		}
	}

	if task.Status.State == a2a.TaskStateCompleted && report != "" {
		task.Artifacts = []*a2a.Artifact{{ID: "report", Parts: a2a.ContentParts{a2a.NewTextPart(report)}}}
	}
	if slices.Contains(script, "attach") {
		data := a2a.NewDataPart(map[string]any{"amount": 3})
		task.Artifacts = append(task.Artifacts, &a2a.Artifact{ID: "receipt", Parts: a2a.ContentParts{data}})
	}
}

func failToRead(task *a2a.Task) {
	call := a2a.NewDataPart(map[string]any{"id": "read", "name": "look"})
	call.Metadata = map[string]any{"type": "tool_call", "readOnly": true}
	result := a2a.NewDataPart(map[string]any{"id": "read", "name": "look", "response": map[string]any{"error": "503"}})
	result.Metadata = map[string]any{"type": "tool_result"}

	task.History = append(task.History, a2a.NewMessage(a2a.MessageRoleAgent, call), a2a.NewMessage(a2a.MessageRoleAgent, result))
}

func (p *payer) pay(task *a2a.Task, response map[string]any) {
	entry := p.ledger[workOf(task)]
	entry.Payments++
	p.ledger[workOf(task)] = entry

	id := fmt.Sprint("call-", len(task.History))
	call := a2a.NewDataPart(map[string]any{"id": id, "name": "pay"})
	call.Metadata = map[string]any{"type": "tool_call"}
	result := a2a.NewDataPart(map[string]any{"id": id, "name": "pay", "response": response})
	result.Metadata = map[string]any{"type": "tool_result"}

	task.History = append(task.History, a2a.NewMessage(a2a.MessageRoleAgent, call, result))
}

func (p *payer) find(matches func(*a2a.Task) bool) *a2a.Task {
	if i := slices.IndexFunc(p.tasks, matches); i >= 0 {
		return p.tasks[i]
	}
	return nil
}

func workOf(task *a2a.Task) string {
	return strings.Fields(task.History[0].Parts[0].Text())[0]
}

// complete ends the running task of a work, and returns its push configuration.
func (p *payer) complete(work string) *a2a.PushConfig {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.play(p.find(func(task *a2a.Task) bool { return workOf(task) == work }), nil)
	return p.pushes[work]
}

func (p *payer) forget(work string) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.tasks = slices.DeleteFunc(p.tasks, func(task *a2a.Task) bool { return workOf(task) == work })
}

func (p *payer) entry(work string) ledgerEntry {
	p.mu.Lock()
	defer p.mu.Unlock()

	return p.ledger[work]
}
