// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/test/util/pipe"
)

// This file is an agent that speaks A2A 1.0 over JSON-RPC. Its ledger has what it really did.

// The methods of A2A.
const (
	methodSendMessage = "SendMessage"
	methodGetTask     = "GetTask"
	methodCancelTask  = "CancelTask"
	methodListTasks   = "ListTasks"
)

// The error codes of JSON-RPC and A2A.
const (
	codeTaskNotFound   = -32001
	codeNotCancelable  = -32002
	codeUnsupported    = -32004
	codeMethodNotFound = -32601
	codeInvalidParams  = -32602
	codeInternal       = -32603
	// codeOutcomeUnknown comes with the details by which a deduplicating proxy says that it has lost track of a message.
	codeOutcomeUnknown = -32000
)

const sessionHeader = "X-Session"

// The defaults of a RemoteAgent.
const (
	defaultAttemptTimeout = 5 * time.Minute
	defaultMaxInFlight    = 4
	// deduplicatingMaxInFlight is the default at an agent that deduplicates.
	deduplicatingMaxInFlight = 16
)

// responseLag is long enough for a poll to see the end of a task before the response does.
const responseLag = time.Minute

// invalidReply is a text that the agent refuses as a reply.
const invalidReply = "invalid"

// traits say what kind of agent it is.
type traits struct {
	// holdsResponse makes the agent respond to a job or a reply only when the task asks, ends or is canceled.
	// Such an agent, and a send to it, are called blocking.
	holdsResponse bool
	// concurrency is how many jobs a blocking agent takes at a time. It refuses another with 503. Zero means any number.
	concurrency int
	// worksSerially makes the agent accept every job, but work on only one at a time.
	worksSerially bool
	// sharesNoTasks makes each request reach a new replica, so that only the response to a message shows its task.
	sharesNoTasks bool
	// storesLate makes a blocking agent show a task only from its first question or its end.
	storesLate bool
	// hidesResults makes a blocking agent return a result only in its response, which comes responseLag after the task's end.
	hidesResults bool
	// respondsWithoutHistory makes a blocking agent leave the history out of its response.
	respondsWithoutHistory bool
	// respondsDirectly makes the agent answer a job at once, with a message. Only its ledger has a task for that work.
	respondsDirectly bool
	// asksInHistory makes the agent put a question into the history, word by word, instead of the status message.
	asksInHistory bool
	// asksWithForm makes the agent ask with ADK's tool confirmation. Like ADK, it also continues after any other reply.
	asksWithForm bool
	// asksUntyped makes that form the input of an ADK workflow without a schema, whose code takes any text as a yes.
	asksUntyped bool
	// approvesNewestCall makes that form kagent-langgraph's, whose decisions name no call.
	approvesNewestCall bool
	// completesUnreliably makes a blocking agent act like LangGraph's Agent Server. See completion_test.go.
	completesUnreliably bool
	// private keeps other namespaces from using the RemoteAgent.
	private bool
	// hidesHistory makes the agent return its tasks without a history.
	hidesHistory bool
	// hasHugeHistory makes a poll of a completed task too large, unless it asks for only one message.
	hasHugeHistory bool
	// hasLongHistory makes each task too large to be polled whole while it runs. See long_history_test.go.
	hasLongHistory bool
	// isLocal puts the agent on loopback, where it is polled eagerly.
	isLocal bool
	// screensPushURLs makes the RemoteAgent ask for push notifications, and the agent refuse each request with their URL.
	screensPushURLs bool
	// worksOutsideCalls keeps the RemoteAgent from declaring that the agent reports all of its work.
	worksOutsideCalls bool
	// rateLimit is what the gateway enforces. The operator knows only what limits declares.
	rateLimit    rateLimit
	deduplicates bool
	// promisesInCard gives the RemoteAgent only a card, which promises to deduplicate. If the agent doesn't deduplicate,
	// its proxy is rolled back right before its first message, and the card loses the promise.
	promisesInCard bool
	// shortensRetention makes that card promise only a second, from the agent's first message on.
	shortensRetention bool
	// namesStore gives that card the id of a store, which changes whenever the agent forgets its tasks.
	namesStore bool
	// declaresContract makes a RemoteAgent with that card also declare in its spec whether the agent deduplicates.
	declaresContract bool
	// mayForget lets a random schedule restart the agent, which then loses its tasks.
	mayForget bool
	// lookup is BestEffort if empty.
	lookup     v1alpha1.LookupMode
	cantCancel bool
	// reportsLostAsInternal makes the agent respond with an internal error instead of "task not found".
	reportsLostAsInternal bool
	// namesLostTask is like reportsLostAsInternal, but the error has the text "Task not found: ID", as at ADK JS.
	namesLostTask bool
	// failsPolls makes the agent respond to each GetTask with an internal error.
	failsPolls bool
	// hangsInPolls makes the agent keep the connection of each GetTask for a task open, without a response.
	hangsInPolls bool
	// neverResponds makes the agent accept a message, and then keep the connection open without a response.
	neverResponds bool
	// hasSessions makes a task visible only to requests with the session header that created it.
	hasSessions bool
	limits      v1alpha1.Delivery
	// pollInterval is the RemoteAgent's, or zero for the default.
	pollInterval time.Duration
}

func (t traits) String() string {
	return fmt.Sprintf("blocks=%t storesLate=%t rateLimit=%+v deduplicates=%t lookup=%s cantCancel=%t reportsLostAsInternal=%t "+
		"hasSessions=%t promisesInCard=%t namesStore=%t declaresContract=%t asksWithForm=%t asksUntyped=%t "+
		"isLocal=%t hasLongHistory=%t maxActiveTasks=%d maxInFlight=%d requestsPerMinute=%d",
		t.holdsResponse, t.storesLate, t.rateLimit, t.deduplicates, t.lookup, t.cantCancel, t.reportsLostAsInternal, t.hasSessions,
		t.promisesInCard, t.namesStore, t.declaresContract, t.asksWithForm, t.asksUntyped,
		t.isLocal, t.hasLongHistory, t.limits.MaxActiveTasks, t.limits.MaxInFlight, t.limits.RequestsPerMinute)
}

// maxInFlight returns the limit of the agent's RemoteAgent for open sends.
func (t traits) maxInFlight() int32 {
	if t.deduplicates {
		return cmp.Or(t.limits.MaxInFlight, deduplicatingMaxInFlight)
	}
	return cmp.Or(t.limits.MaxInFlight, defaultMaxInFlight)
}

// responseTimeout returns how long the operator promises to wait for the response to a message.
func (t traits) responseTimeout() time.Duration {
	if t.seemsToDeduplicate() {
		return cmp.Or(t.limits.AttemptTimeout.Duration, defaultAttemptTimeout)
	}
	return cmp.Or(t.limits.AttemptTimeout.Duration, time.Hour)
}

type agent struct {
	traits
	w *world
	// key names the RemoteAgent.
	key     objectKey
	address string
	dial    dialFunc
	// adjustTask lets a new task deviate from its script. It may be nil, and must be set before register is called.
	adjustTask func(*task)
	// sibling is the agent that shares this one's tasks, or nil. Both then have the same mutex.
	sibling *agent

	mu      *sync.Mutex
	gateway gateway
	tasks   []*task
	// lostStores counts how often the agent has forgotten its tasks.
	lostStores int
	// polledBytes is the size of the tasks that polls have returned, if hasLongHistory is set.
	polledBytes int
	// openJobs counts the messages of jobs that await their response.
	openJobs int
	arrivals []arrival
	// allowed are the requests that the rate limit has let through.
	allowed []request
	// throttled are the requests that the rate limit has refused.
	throttled []request
	// harmed are the messages whose outcome a fault outside the operator has obscured.
	harmed   []request
	contacts []contact
}

// startAgent starts an agent. The operator learns of it when register creates its RemoteAgent.
func (w *world) startAgent(namespace, name string, traits traits) *agent {
	a := &agent{traits: traits, w: w, key: objectKey{remoteAgents, namespace, name}, mu: &sync.Mutex{}}
	a.dial = pipe.Serve(w.t, a)
	w.log(name, "starts with %s", traits)

	w.mu.Lock()
	defer w.mu.Unlock()

	w.agents = append(w.agents, a)
	a.address = fmt.Sprintf("192.0.2.%d:80", len(w.agents)) // a name would need a name server
	if traits.isLocal {
		a.address = fmt.Sprintf("127.0.0.%d:80", len(w.agents))
	}
	return a
}

func (w *world) listAgents() []*agent {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.agents
}

// register creates the agent's RemoteAgent.
func (a *agent) register() *agent {
	spec := v1alpha1.RemoteAgentSpec{
		Interfaces: []v1alpha1.AgentInterface{{URL: "http://" + a.address + "/a2a"}},
		Delivery:   a.limits,
	}
	if !a.private {
		spec.AllowedNamespaces.From = v1alpha1.NamespacesFromAll
	}
	spec.Contract.TaskLookup.Mode = a.lookup
	spec.Contract.ReportsAllWork = new(!a.worksOutsideCalls)
	spec.Updates.PollInterval.Duration = a.pollInterval
	if a.promisesInCard {
		spec.Interfaces = nil
		spec.CardURL = "http://" + a.address + "/card.json"
	}
	if a.deduplicates && (a.declaresContract || !a.promisesInCard) {
		spec.Contract.Deduplication = &v1alpha1.Deduplication{Mode: v1alpha1.DeduplicationMessageID}
	}
	if a.screensPushURLs {
		spec.Updates.Mode = v1alpha1.UpdatesPush
	}
	if a.hasSessions {
		spec.SessionHeader = sessionHeader
	}

	a.w.create(remoteAgents, a.key.namespace, a.key.name, nil, spec)
	return a
}

// forgetTasks is the restart of an agent that keeps its tasks in memory. It breaks the calls that block.
func (a *agent) forgetTasks() {
	a.w.log(a.key.name, "restarts and forgets its tasks")

	a.mu.Lock()
	defer a.mu.Unlock()

	a.lostStores++
	if a.namesStore {
		a.w.disturbFor(storeRestartTime)
		a.gateway.restartsUntil = time.Now().Add(storeRestartTime)
	}

	for _, t := range a.tasks {
		if t.forgottenAt.IsZero() {
			t.interrupt()
			t.forgottenAt = time.Now()
		}
	}
}

// listTasks returns copies of the tasks that match.
func (a *agent) listTasks(matches func(*task) bool) []*task {
	a.mu.Lock()
	defer a.mu.Unlock()

	var found []*task
	for _, t := range a.tasks {
		if matches(t) {
			snapshot := *t
			snapshot.steps = slices.Clone(t.steps)
			found = append(found, &snapshot)
		}
	}
	return found
}

func anyTask(*task) bool { return true }

// call is a request to the agent.
type call struct {
	method  string
	session string
	began   time.Time
	params  gjson.Result
	// hangs is true if the call never gets a response.
	hangs bool
}

// subject returns the id that the call is about.
func (c call) subject() string {
	return cmp.Or(c.params.Get("id").Str, c.params.Get("contextId").Str, c.params.Get("message.messageId").Str)
}

// taskID returns the task that the call addresses; empty if there is none.
func (c call) taskID() string {
	return cmp.Or(c.params.Get("id").Str, c.params.Get("message.taskId").Str)
}

func (c call) isMessage() bool { return c.method == methodSendMessage }

func (c call) isPing() bool { return c.subject() == agentclient.PingTaskID }

func (c call) isReply() bool { return c.params.Get("message.taskId").Exists() }

// isBlocking reports whether a message asks the agent to hold its response.
func (c call) isBlocking() bool { return !c.params.Get("configuration.returnImmediately").Bool() }

// isJob reports whether the call is a message that asks for a new task.
func (c call) isJob() bool { return c.isMessage() && !c.isReply() }

// isPoll tells a poll from a ping, which asks for a task that the agent never had.
func (a *agent) isPoll(c call) bool {
	return c.method == methodGetTask && strings.HasPrefix(c.subject(), a.key.name)
}

// handle carries out a call. It returns a result, or an error code. The caller holds the mutex.
func (a *agent) handle(c call) (result any, code int) {
	if a.screensPushURLs && c.hasPushURL() {
		return nil, codeInvalidParams
	}

	switch c.method {
	case methodGetCard:
		return a.card(), 0
	case methodListTasks:
		return a.handleListTasks(c)
	case methodSendMessage:
		return a.handleSendMessage(c)
	case methodGetTask:
		return a.handleGetTask(c)
	case methodCancelTask:
		return a.handleCancelTask(c)
	default:
		return nil, codeMethodNotFound
	}
}

func (a *agent) handleListTasks(c call) (result any, code int) {
	if a.lookup == v1alpha1.LookupNone {
		return nil, codeMethodNotFound
	}

	contextID := c.params.Get("contextId").Str
	tasks := []any{}
	for _, t := range a.tasksVisibleTo(c) {
		if contextID == "" || contextID == t.contextID {
			tasks = append(tasks, t.encode())
		}
	}

	return map[string]any{"tasks": tasks, "nextPageToken": ""}, 0
}

func (a *agent) handleSendMessage(c call) (result any, code int) {
	if a.respondsDirectly {
		t := a.startTask(c)
		message := map[string]any{"messageId": t.id, "contextId": t.contextID, "role": "ROLE_AGENT", "parts": textParts(t.result())}
		return map[string]any{"message": message}, 0
	}
	if c.taskID() == "" {
		return map[string]any{"task": a.startTask(c).encode()}, 0
	}

	t, code := a.findTask(c)
	if t == nil {
		return nil, code
	}

	code = a.acceptReply(t, c.params.Get("message"))
	return map[string]any{"task": t.encode()}, code
}

func (a *agent) handleGetTask(c call) (result any, code int) {
	if a.failsPolls {
		return nil, codeInternal
	}

	t, code := a.findTask(c)
	if t == nil {
		return nil, code
	}
	if a.hasHugeHistory && t.stepAt(time.Now()).state == completed {
		return t.encodeWithHugeHistory(c), 0
	}
	if a.hasLongHistory {
		return t.encodeWithLongHistory(c), 0
	}
	return t.encodeForPoll(), 0
}

func (a *agent) handleCancelTask(c call) (result any, code int) {
	t, code := a.findTask(c)
	if t == nil {
		return nil, code
	}

	if a.cantCancel || !t.isOpenAt(time.Now()) {
		a.w.log(a.key.name, "doesn't cancel task %s", t.id)
		return nil, codeNotCancelable
	}

	a.w.log(a.key.name, "cancels task %s", t.id)
	t.interrupt()
	t.steps = append(t.steps, step{state: canceled, at: time.Now()})
	return t.encode(), 0
}

func (a *agent) tasksVisibleTo(c call) []*task {
	return slices.DeleteFunc(a.storedTasks(), func(t *task) bool {
		return !t.isVisibleAt(time.Now()) || t.session != c.session
	})
}

// findTask returns the task that a call addresses, or else nil and an error code.
func (a *agent) findTask(c call) (_ *task, code int) {
	id := c.taskID()
	for _, t := range a.tasksVisibleTo(c) {
		if t.id == id {
			return t, 0
		}
	}

	if a.reportsLostAsInternal {
		return nil, codeInternal
	}
	return nil, codeTaskNotFound
}

// startTask begins the task for a job's message, unless the agent recognizes a replay.
func (a *agent) startTask(c call) *task {
	if original := a.findOriginal(c); original != nil && a.deduplicates {
		return original
	}

	t := a.newTask(c)
	if a.adjustTask != nil {
		a.adjustTask(t)
	}

	t.resume()
	if a.worksSerially && len(a.tasks) > 0 {
		previous := a.tasks[len(a.tasks)-1]
		wait := max(time.Until(previous.lastStep().at), 0)
		t.steps[1].at = t.steps[1].at.Add(wait)
	}

	a.tasks = append(a.tasks, t)
	a.w.log(a.key.name, "task %s begins for %s, and is %s after %s", t.id, t.Name, t.steps[1].state, t.Work.Round(time.Millisecond))
	return t
}

// findOriginal returns the task that the agent remembers for the messageId of a call, or nil if there is none.
func (a *agent) findOriginal(c call) *task {
	messageID := c.subject()
	for _, t := range a.storedTasks() {
		isSameMessage := t.messageID == messageID && t.session == c.session
		if isSameMessage && t.forgottenAt.IsZero() {
			return t
		}
	}
	return nil
}

func (a *agent) newTask(c call) *task {
	message := c.params.Get("message")
	t := &task{
		agent:       a,
		id:          fmt.Sprintf("%s-%d", a.key.name, len(a.tasks)+1),
		contextID:   message.Get("contextId").Str,
		messageID:   c.subject(),
		session:     c.session,
		history:     []json.RawMessage{json.RawMessage(message.Raw)},
		interrupted: make(chan struct{}),
	}
	must(json.Unmarshal([]byte(message.Get("parts.0.text").Str), &t.script))
	if a.completesUnreliably {
		t.id = t.contextID + ":" + t.id
	}

	earlierTasks := 0
	for _, other := range a.tasks {
		if other.script == t.script {
			earlierTasks++
		}
	}
	t.willFail = earlierTasks < t.Failures
	t.pretends = !t.willFail && earlierTasks < t.Failures+t.Pretenses
	t.failsToRead = !t.willFail && earlierTasks < t.Failures+t.FailedReads

	return t
}

func (a *agent) acceptReply(t *task, message gjson.Result) (code int) {
	r := reply{
		messageID:    message.Get("messageId").Str,
		text:         message.Get("parts.0.text").Str,
		formResponse: formResponse(message),
		formDecision: formDecision(message),
		question:     t.question(),
	}

	if a.deduplicates && t.hasMessage(r.messageID) {
		return 0
	}
	if t.stepAt(time.Now()).state != v1alpha1.TaskStateInputRequired {
		return codeUnsupported
	}
	if r.text == invalidReply {
		a.w.log(a.key.name, "refuses the reply to %s as invalid", r.question)
		return codeInvalidParams
	}

	a.w.log(a.key.name, "%s gets its reply", r.question)
	t.replies = append(t.replies, r)
	t.history = append(t.history, json.RawMessage(message.Raw))
	t.resume()
	return 0
}

// awaitTask returns the response of a blocking agent, when the task no longer works. The task continues if the
// caller hangs up.
func (a *agent) awaitTask(ctx context.Context, id string) (member string, _ loss) {
	hasID := func(t *task) bool { return t.id == id }

	if len(a.listTasks(hasID)) == 0 {
		return a.sibling.awaitTask(ctx, id)
	}

	t := a.listTasks(hasID)[0]
	select {
	case <-time.After(time.Until(t.lastStep().at)):
	case <-t.interrupted:
	case <-ctx.Done():
		return "", callerHungUp
	}

	t = a.listTasks(hasID)[0]
	if t.isForgottenAt(time.Now()) {
		return "", responseLost
	}

	encoded := t.encode()
	if a.completesUnreliably && t.lastStep().state == canceled {
		encoded = t.encodeAsCompleted()
	}
	if a.respondsWithoutHistory {
		delete(encoded, "history")
	}
	if a.hidesResults && t.lastStep().state == completed {
		time.Sleep(responseLag)
		encoded["artifacts"] = t.artifacts()
	}
	return fmt.Sprintf(`"result":{"task":%s}`, mustGet(json.Marshal(encoded))), noLoss
}
