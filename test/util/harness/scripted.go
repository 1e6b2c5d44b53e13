// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
)

// ScriptedAgent is an A2A 1.0 JSON-RPC agent in the test's process. It has a card, and keeps a ledger.
//
// The first text part of a message is the script of its task. The first word names the job, and these may follow:
//
//	fail=N       the first N tasks of the job fail before they ask a question
//	failLate=N   the first N tasks of the job fail after the last reply
//	ask=Q1|Q2    the task asks these questions, and works before and after each
//	scan         each question comes with a binary file
//	work=2s      each period of work takes this long; the default is 100ms
//	hold         each period of work lasts until the test calls Release
//	now          the task doesn't work, so the response already shows the question or the end
//	size=N       the result has N more bytes
//
// A completed task has the artifact ScriptedArtifact, with the text "result of <messageId>".
type ScriptedAgent struct {
	// URL serves the card at its well-known path, and JSON-RPC at every other path.
	URL string

	t      testing.TB
	server *http.Server

	mu       sync.Mutex
	switches Switches
	tasks    []*scriptedTask
	accepted map[string]*scriptedTask // by messageId
	ledger   ScriptLedger
}

// ScriptedArtifact is the name of the artifact that a ScriptedAgent produces.
const ScriptedArtifact = "out.txt"

// Switches change how a ScriptedAgent treats all tasks. The zero value is an agent that doesn't deduplicate.
type Switches struct {
	// Deduplicate returns the existing task for a messageId that the agent has accepted before. The card doesn't declare
	// it; see RemoteAgentBuilder.Deduplicates.
	Deduplicate bool
	// RepeatReplies limits Deduplicate to first messages, like kagent.
	RepeatReplies bool
	// ListError is the JSON-RPC error with which the agent refuses ListTasks, and ListStatus a bare HTTP status.
	ListError  string
	ListStatus int
	// ListNothing makes ListTasks show no task.
	ListNothing bool
	// RefuseContexts refuses a first message that has a contextId.
	RefuseContexts bool
	// ReplaceContexts gives each task another contextId than its message has.
	ReplaceContexts bool
	// Script is the script of a message that has only prose: one whose first word begins with a capital letter.
	Script string
	// NoList makes ListTasks an unknown method.
	NoList bool
	// Stamp puts the current time on each response, instead of the time of the task's last change.
	Stamp bool
	// SendStatus is an HTTP status, such as 429, with which the agent refuses each message.
	SendStatus int
	// NoSend makes SendMessage an unknown method.
	NoSend bool
	// RefuseCancel refuses CancelTask, even for a task that is still running.
	RefuseCancel bool
	// FailureText is the status message of a failed task. By default there is none.
	FailureText string
	// DropResponses accepts each message and closes the connection without a response.
	DropResponses bool
	// ResultOnlyInResponse puts the artifact into the response to a reply, even if the task still works, and nowhere else.
	ResultOnlyInResponse bool
	// StatePerContext takes a message without a taskId for the reply to a task that asks in its context.
	StatePerContext bool
}

// UnauthenticatedError is the ListError with which ADK for Go and kagent refuse an anonymous caller.
const UnauthenticatedError = `{"code":-31401,"message":"failed to list tasks: unauthenticated","data":[{` +
	`"@type":"type.googleapis.com/google.rpc.ErrorInfo","domain":"a2a-protocol.org",` +
	`"metadata":{"timestamp":"2026-12-25T21:55:23Z"},"reason":"UNAUTHENTICATED"}]}`

// ScriptLedger is what a ScriptedAgent has done, the oldest first.
type ScriptLedger struct {
	Tasks   []StartedTask
	Replies []AcceptedReply
	// Calls counts the requests by CallName, including those that the agent refused.
	Calls map[string]int
	// Lookups counts the ListTasks requests by contextId.
	Lookups map[string]int
	// MostRunning is the largest number of tasks that were working concurrently.
	MostRunning int
}

// StartedTask is the ledger's entry for one task.
type StartedTask struct {
	Job       string
	ID        string
	MessageID string
	ContextID string
	// Parts has the content of each text or raw part of the message.
	Parts []string
	// References has the referenceTaskIds of the message.
	References []string
	// State is the current state. It is TASK_STATE_CANCELED only after CancelTask.
	State a2a.TaskState
}

// AcceptedReply is the ledger's entry for one reply, with the question that it reached.
type AcceptedReply struct {
	Job       string
	TaskID    string
	MessageID string
	Question  string
	Text      string
}

// StartScriptedAgent runs a ScriptedAgent until the test ends.
func StartScriptedAgent(t testing.TB, switches Switches) *ScriptedAgent {
	a := &ScriptedAgent{
		URL:      "http://" + FreeAddress(t),
		t:        t,
		switches: switches,
		accepted: map[string]*scriptedTask{},
		ledger:   ScriptLedger{Calls: map[string]int{}, Lookups: map[string]int{}},
	}

	a.Up()
	t.Cleanup(func() {
		a.Down()
		if t.Failed() {
			t.Logf("ledger of the scripted agent: %.10000s", fmt.Sprintf("%+v", a.Ledger()))
		}
	})
	return a
}

// Script begins a Delegation for a ScriptedAgent. The job has the Delegation's name.
func (s *Space) Script(name, script string) *DelegationBuilder {
	return s.Message(name, strings.TrimSpace(name+" "+script))
}

// Down closes the agent's port and its connections. The tasks keep running.
func (a *ScriptedAgent) Down() { _ = a.server.Close() }

// Up opens the port again after Down.
func (a *ScriptedAgent) Up() {
	listener, err := new(net.ListenConfig).Listen(a.t.Context(), "tcp", strings.TrimPrefix(a.URL, "http://"))
	must(a.t, err)

	mux := http.NewServeMux()
	mux.Handle(a2asrv.WellKnownAgentCardPath, instantCard(a.URL+"/a2a", a2a.TransportProtocolJSONRPC))
	mux.HandleFunc("/", a.serveRPC)

	server := &http.Server{Handler: mux, ReadHeaderTimeout: Patience}
	a.server = server
	go func() { _ = server.Serve(listener) }()
}

// Set replaces all switches.
func (a *ScriptedAgent) Set(switches Switches) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.switches = switches
}

// Forget makes the agent lose all tasks and messageIds. The ledger keeps them.
func (a *ScriptedAgent) Forget() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.tasks = nil
	clear(a.accepted)
}

// Release waits until a task of the job works, and ends that period of work.
func (a *ScriptedAgent) Release(job string) {
	a.t.Helper()
	Eventually(a.t, Patience, "a task of "+job+" to work", func(context.Context) (bool, string) {
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, task := range a.tasks {
			if task.job == job && task.status.State == a2a.TaskStateWorking {
				a.finishWork(task)
				return true, ""
			}
		}
		return false, "no such task"
	})
}

// Ledger returns a copy of the ledger.
func (a *ScriptedAgent) Ledger() ScriptLedger {
	a.mu.Lock()
	defer a.mu.Unlock()
	return ScriptLedger{
		Tasks:       slices.Clone(a.ledger.Tasks),
		Replies:     slices.Clone(a.ledger.Replies),
		Calls:       maps.Clone(a.ledger.Calls),
		Lookups:     maps.Clone(a.ledger.Lookups),
		MostRunning: a.ledger.MostRunning,
	}
}

// Tasks returns the tasks that the agent has started for a job, the oldest first.
func (a *ScriptedAgent) Tasks(job string) []StartedTask {
	return slices.DeleteFunc(a.Ledger().Tasks, func(task StartedTask) bool { return task.Job != job })
}

// RequireTasks checks that the agent has started exactly one task of the job for each messageId, in this order.
func (a *ScriptedAgent) RequireTasks(job string, messageIDs ...string) {
	a.t.Helper()
	var got []string
	for _, task := range a.Tasks(job) {
		got = append(got, task.MessageID)
	}

	if !slices.Equal(got, messageIDs) {
		a.t.Errorf("the agent started tasks of %s for the messages %q; want %q", job, got, messageIDs)
	}
}

// RequireReplies checks that the agent has accepted exactly these replies, in this order. Each is "QUESTION TEXT".
func (a *ScriptedAgent) RequireReplies(want ...string) {
	a.t.Helper()
	var got []string
	for _, reply := range a.Ledger().Replies {
		got = append(got, reply.Question+" "+reply.Text)
	}

	if !slices.Equal(got, want) {
		a.t.Errorf("the agent accepted the replies %q; want %q", got, want)
	}
}

type scriptedTask struct {
	id        a2a.TaskID
	contextID string
	job       string
	script    map[string]string
	// number counts the tasks of the job, from 1.
	number int
	// entry is the task's index in the ledger.
	entry int
	// questions are those that have no reply yet.
	questions []string
	history   []*a2a.Message
	status    a2a.TaskStatus
}

func (task *scriptedTask) has(word string) bool {
	_, ok := task.script[word]
	return ok
}

func (task *scriptedTask) count(word string) int {
	n, _ := strconv.Atoi(task.script[word]) // 0 if the script doesn't have the word
	return n
}

type scriptedParams struct {
	ID        a2a.TaskID
	ContextID string
	Message   *a2a.Message
}

type rpcError struct {
	Code    int    `json:"code"`
	Message string `json:"message"`
}

var (
	errNoSuchTask    = &rpcError{Code: -32001, Message: "no such task"}
	errTaskEnded     = &rpcError{Code: -32002, Message: "the task has ended"}
	errNotCancelable = &rpcError{Code: -32002, Message: "not cancelable"}
	errNoQuestion    = &rpcError{Code: -32004, Message: "the task asks no question"}
	errNoSuchMethod  = &rpcError{Code: -32601, Message: "no such method"}
	errNoSuchContext = &rpcError{Code: -32602, Message: "no such context"}
)

func (a *ScriptedAgent) serveRPC(w http.ResponseWriter, r *http.Request) {
	var call struct {
		ID     any
		Method string
		Params scriptedParams
	}
	if err := json.NewDecoder(r.Body).Decode(&call); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.ledger.Calls[CallName(call.Method, string(call.Params.ID))]++

	isSend := call.Method == "SendMessage"
	if isSend && a.switches.SendStatus != 0 {
		w.WriteHeader(a.switches.SendStatus)
		return
	}
	isList := call.Method == "ListTasks"
	if isList && a.switches.ListStatus != 0 {
		w.WriteHeader(a.switches.ListStatus)
		return
	}

	envelope := map[string]any{"jsonrpc": "2.0", "id": call.ID}
	if isList && a.switches.ListError != "" {
		envelope["error"] = json.RawMessage(a.switches.ListError)
	} else if result, failure := a.call(call.Method, call.Params); failure != nil {
		envelope["error"] = failure
	} else {
		envelope["result"] = result
	}

	if isSend && a.switches.DropResponses {
		panic(http.ErrAbortHandler)
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(envelope) // the manager may be gone
}

func (a *ScriptedAgent) call(method string, params scriptedParams) (any, *rpcError) {
	switch {
	case method == "SendMessage" && !a.switches.NoSend:
		return a.sendMessage(params.Message)
	case method == "ListTasks" && !a.switches.NoList:
		return a.listTasks(params.ContextID), nil
	case method == "GetTask":
		return a.getTask(params.ID)
	case method == "CancelTask":
		return a.cancelTask(params.ID)
	default:
		return nil, errNoSuchMethod
	}
}

func (a *ScriptedAgent) sendMessage(m *a2a.Message) (any, *rpcError) {
	task, failure := a.accept(m)
	if failure != nil {
		return nil, failure
	}
	return map[string]any{"task": a.view(task, m.TaskID != "")}, nil
}

func (a *ScriptedAgent) listTasks(contextID string) any {
	a.ledger.Lookups[contextID]++

	tasks := []*a2a.Task{}
	for _, task := range a.tasks {
		inContext := contextID == "" || contextID == task.contextID
		if inContext && !a.switches.ListNothing {
			view := a.view(task, false)
			view.Artifacts = nil
			tasks = append(tasks, view)
		}
	}
	return map[string]any{"tasks": tasks, "nextPageToken": ""}
}

func (a *ScriptedAgent) getTask(id a2a.TaskID) (any, *rpcError) {
	task := a.find(id)
	if task == nil {
		return nil, errNoSuchTask
	}
	return a.view(task, false), nil
}

func (a *ScriptedAgent) cancelTask(id a2a.TaskID) (any, *rpcError) {
	task := a.find(id)
	switch {
	case task == nil:
		return nil, errNoSuchTask
	case task.status.State.Terminal():
		return nil, errTaskEnded
	case a.switches.RefuseCancel:
		return nil, errNotCancelable
	}

	a.setState(task, a2a.TaskStateCanceled)
	return a.view(task, false), nil
}

func (a *ScriptedAgent) find(id a2a.TaskID) *scriptedTask {
	if i := slices.IndexFunc(a.tasks, func(task *scriptedTask) bool { return task.id == id }); i >= 0 {
		return a.tasks[i]
	}
	return nil
}

func (a *ScriptedAgent) accept(m *a2a.Message) (*scriptedTask, *rpcError) {
	isFirstMessage := m.TaskID == ""
	deduplicates := a.switches.Deduplicate && (isFirstMessage || !a.switches.RepeatReplies)
	if task := a.accepted[m.ID]; task != nil && deduplicates {
		return task, nil
	}

	if a.switches.RefuseContexts && isFirstMessage && m.ContextID != "" {
		return nil, errNoSuchContext
	}
	return a.startOrContinue(m)
}

func (a *ScriptedAgent) startOrContinue(m *a2a.Message) (*scriptedTask, *rpcError) {
	task := a.find(m.TaskID)
	for _, other := range a.tasks {
		isAsking := other.contextID == m.ContextID && other.status.State == a2a.TaskStateInputRequired
		if a.switches.StatePerContext && m.TaskID == "" && isAsking {
			task = other
		}
	}

	switch {
	case task == nil && m.TaskID == "":
		task = a.startTask(m)
	case task == nil:
		return nil, errNoSuchTask
	case task.status.State != a2a.TaskStateInputRequired:
		return nil, errNoQuestion
	default:
		a.ledger.Replies = append(a.ledger.Replies, AcceptedReply{
			Job:       task.job,
			TaskID:    string(task.id),
			MessageID: m.ID,
			Question:  task.questions[0],
			Text:      m.Parts[0].Text(),
		})
		task.questions = task.questions[1:]
	}

	task.history = append(task.history, m)
	a.accepted[m.ID] = task
	a.beginWork(task)
	return task, nil
}

func (a *ScriptedAgent) startTask(m *a2a.Message) *scriptedTask {
	job, script, _ := strings.Cut(m.Parts[0].Text(), " ")
	isProse := job != strings.ToLower(job)
	if isProse && a.switches.Script != "" {
		script = a.switches.Script
	}

	task := &scriptedTask{
		id:        a2a.TaskID("task-" + rand.Text()),
		contextID: cmp.Or(m.ContextID, rand.Text()),
		job:       job,
		script:    parseScript(script),
		number:    1,
		entry:     len(a.ledger.Tasks),
	}
	if a.switches.ReplaceContexts {
		task.contextID = rand.Text()
	}
	if task.has("ask") {
		task.questions = strings.Split(task.script["ask"], "|")
	}
	for _, earlier := range a.ledger.Tasks {
		if earlier.Job == job {
			task.number++
		}
	}

	a.tasks = append(a.tasks, task)
	a.ledger.Tasks = append(a.ledger.Tasks, newLedgerEntry(task, m))
	return task
}

// parseScript returns the values of a script's words. A word without "=" has an empty value.
func parseScript(script string) map[string]string {
	values := map[string]string{}
	for word := range strings.FieldsSeq(script) {
		key, value, _ := strings.Cut(word, "=")
		values[key] = value
	}
	return values
}

func newLedgerEntry(task *scriptedTask, m *a2a.Message) StartedTask {
	entry := StartedTask{Job: task.job, ID: string(task.id), MessageID: m.ID, ContextID: task.contextID}
	for _, part := range m.Parts {
		entry.Parts = append(entry.Parts, part.Text()+string(part.Raw()))
	}
	for _, id := range m.ReferenceTasks {
		entry.References = append(entry.References, string(id))
	}
	return entry
}

func (a *ScriptedAgent) beginWork(task *scriptedTask) {
	a.setState(task, a2a.TaskStateWorking)
	switch {
	case task.has("now"):
		a.finishWork(task)
	case !task.has("hold"):
		duration, err := time.ParseDuration(cmp.Or(task.script["work"], "100ms"))
		if err != nil {
			a.t.Errorf("script of %s: %v", task.job, err)
		}
		time.AfterFunc(duration, func() {
			a.mu.Lock()
			defer a.mu.Unlock()
			a.finishWork(task)
		})
	}
}

func (a *ScriptedAgent) finishWork(task *scriptedTask) {
	switch {
	case task.status.State != a2a.TaskStateWorking: // canceled meanwhile
	case task.number <= task.count("fail"):
		a.fail(task)
	case len(task.questions) > 0:
		a.setState(task, a2a.TaskStateInputRequired)
		// All questions have the same id, so only their text tells them apart.
		task.status.Message = a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart(task.questions[0]))
		task.status.Message.ID = "question"
		if task.has("scan") {
			task.status.Message.Parts = append(task.status.Message.Parts, a2a.NewRawPart([]byte("\x89PNG")))
		}
	case task.number <= task.count("failLate"):
		a.fail(task)
	default:
		a.setState(task, a2a.TaskStateCompleted)
	}
}

func (a *ScriptedAgent) fail(task *scriptedTask) {
	a.setState(task, a2a.TaskStateFailed)
	if a.switches.FailureText != "" {
		task.status.Message = a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart(a.switches.FailureText))
	}
}

func (a *ScriptedAgent) setState(task *scriptedTask, state a2a.TaskState) {
	now := time.Now().UTC()
	task.status = a2a.TaskStatus{State: state, Timestamp: &now}
	a.ledger.Tasks[task.entry].State = state

	running := 0
	for _, entry := range a.ledger.Tasks {
		if entry.State == a2a.TaskStateWorking {
			running++
		}
	}
	a.ledger.MostRunning = max(a.ledger.MostRunning, running)
}

func (a *ScriptedAgent) view(task *scriptedTask, isResponseToReply bool) *a2a.Task {
	view := &a2a.Task{ID: task.id, ContextID: task.contextID, Status: task.status, History: task.history}
	if a.switches.Stamp {
		now := time.Now().UTC()
		view.Status.Timestamp = &now
	}

	hasResult := task.status.State == a2a.TaskStateCompleted
	if a.switches.ResultOnlyInResponse {
		hasResult = isResponseToReply
	}
	if hasResult {
		part := a2a.NewTextPart("result of " + task.history[0].ID + strings.Repeat("x", task.count("size")))
		view.Artifacts = []*a2a.Artifact{{ID: "result", Name: ScriptedArtifact, Parts: a2a.ContentParts{part}}}
	}
	return view
}
