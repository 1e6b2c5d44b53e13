// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
)

// slowJob is a job for the blockingAgent.
type slowJob struct {
	name string
	// work is how long the agent blocks on the job's message, and again on its approval.
	work          time.Duration
	needsApproval bool
}

// blockingAgent behaves like a typical LLM agent. It responds to a message only when the work is done, lists no tasks,
// and refuses the requests that exceed its rate limit.
type blockingAgent struct {
	jobs []slowJob
	// The agent allows limit requests within any period of the length window.
	limit  int
	window time.Duration

	mu      sync.Mutex
	allowed []time.Time
	// tasks are keyed by their id, which is the job's name.
	tasks  map[string]a2a.Task
	ledger ledger
}

// ledger is what a blockingAgent has observed.
type ledger struct {
	requests   int
	refused    int
	started    int
	duplicates int
	// approvals last from a question until its reply arrives.
	approvals []interval
}

type interval struct{ start, end time.Time }

func (i interval) seconds() float64 {
	return i.end.Sub(i.start).Seconds()
}

func (i interval) overlaps(other interval) bool {
	return i.start.Before(other.end) && other.start.Before(i.end)
}

func (a *blockingAgent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if !a.allowRequest() {
		http.Error(w, "rate limit exceeded", http.StatusTooManyRequests)
		return
	}

	var call rpcRequest
	if err := json.NewDecoder(r.Body).Decode(&call); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	response := a.respond(call)
	response["jsonrpc"] = "2.0"
	response["id"] = call.ID

	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(response)
}

func (a *blockingAgent) allowRequest() bool {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.ledger.requests++
	a.allowed = slices.DeleteFunc(a.allowed, func(at time.Time) bool { return time.Since(at) >= a.window })
	if len(a.allowed) == a.limit {
		a.ledger.refused++
		return false
	}

	a.allowed = append(a.allowed, time.Now())
	return true
}

func (a *blockingAgent) respond(call rpcRequest) object {
	switch call.Method {
	case "SendMessage":
		return object{"result": object{"task": a.run(call.Params)}}
	case "GetTask":
		return a.getTask(call.Params.ID)
	default:
		return object{"error": object{"code": -32601, "message": "method not found"}}
	}
}

// run works on a message, whose first word is the job's name, until the task asks for its approval or completes.
func (a *blockingAgent) run(p params) a2a.Task {
	name, _, _ := strings.Cut(p.Message.Parts[0].Text, " ")
	job := a.jobs[slices.IndexFunc(a.jobs, func(job slowJob) bool { return job.name == name })]
	isApproval := p.Message.TaskID != ""

	a.beginWork(name, p.Message.ContextID, isApproval)
	time.Sleep(job.work)

	if job.needsApproval && !isApproval {
		return a.endWork(name, a2a.TaskStateInputRequired, "Pay 1,200 EUR?")
	}
	return a.endWork(name, a2a.TaskStateCompleted, "All accounts are reconciled.")
}

func (a *blockingAgent) beginWork(id, contextID string, isApproval bool) {
	a.mu.Lock()
	defer a.mu.Unlock()

	now := time.Now()
	task, exists := a.tasks[id]

	switch {
	case !exists:
		a.ledger.started++
		task = a2a.Task{ID: a2a.TaskID(id), ContextID: contextID}
	case isApproval && task.Status.State == a2a.TaskStateInputRequired:
		a.ledger.approvals = append(a.ledger.approvals, interval{start: *task.Status.Timestamp, end: now})
	default:
		a.ledger.duplicates++
	}

	task.Status = a2a.TaskStatus{State: a2a.TaskStateWorking, Timestamp: &now}
	a.tasks[id] = task
}

func (a *blockingAgent) endWork(id string, state a2a.TaskState, text string) a2a.Task {
	a.mu.Lock()
	defer a.mu.Unlock()

	task := a.tasks[id]
	task.Status = a2a.TaskStatus{
		State:     state,
		Timestamp: new(time.Now()),
		Message:   a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart(text)),
	}
	a.tasks[id] = task

	return task
}

func (a *blockingAgent) getTask(id string) object {
	a.mu.Lock()
	defer a.mu.Unlock()

	task, exists := a.tasks[id]
	if !exists {
		return object{"error": object{"code": -32001, "message": "task not found"}}
	}

	return object{"result": task}
}

func (a *blockingAgent) readLedger() ledger {
	a.mu.Lock()
	defer a.mu.Unlock()

	return a.ledger
}
