// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/pipe"
)

// This file is an agent that speaks A2A 1.0 over JSON-RPC, behind a gateway. Its ledger has what it really did.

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

var outcomeUnknown = fmt.Sprintf(`"error":{"code":%d,"message":"the outcome is unknown","data":[`+
	`{"@type":"type.googleapis.com/google.rpc.ErrorInfo","reason":"MESSAGE_OUTCOME_UNKNOWN","domain":"a2a.delegation.dev"}]}`,
	codeOutcomeUnknown)

const sessionHeader = "X-Session"

// The defaults of a RemoteAgent.
const (
	defaultAttemptTimeout = 5 * time.Minute
	defaultMaxInFlight    = 4
	// deduplicatingMaxInFlight is the default at an agent that deduplicates.
	deduplicatingMaxInFlight = 16
)

// script is what the agent does with a job. It travels as the text of the job's message.
type script struct {
	Name string `json:"name"`
	// Work is how long the task works before each question, and before its end.
	Work      time.Duration `json:"work"`
	Questions int           `json:"questions,omitempty"`
	// Failures is how many of the job's first tasks fail.
	Failures int `json:"failures,omitempty"`
	// HasLargeResult makes the result too large for the status, so that it needs a store.
	HasLargeResult bool `json:"large,omitempty"`
}

// invalidReply is a text that the agent refuses as a reply.
const invalidReply = "invalid"

// traits say what kind of agent it is.
type traits struct {
	// blocks makes the agent respond to a job or a reply only when the task asks, ends or is canceled.
	blocks bool
	// concurrency is how many jobs a blocking agent takes at a time. It refuses another with 503. Zero means any number.
	concurrency int
	// worksSerially makes the agent accept every job, but work on only one at a time.
	worksSerially bool
	// storesLate makes a blocking agent show a task only from its first question or its end.
	storesLate bool
	// asksInHistory makes the agent put a question into the history, word by word, instead of the status message.
	asksInHistory bool
	// hidesHistory makes the agent return its tasks without a history.
	hidesHistory bool
	// rateLimit is what the gateway enforces. The operator knows only what limits declares.
	rateLimit    rateLimit
	deduplicates bool
	// lookup is BestEffort if empty.
	lookup     v1alpha1.LookupMode
	cantCancel bool
	// reportsLostAsInternal makes the agent respond with an internal error instead of "task not found".
	reportsLostAsInternal bool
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
		"hasSessions=%t maxActiveTasks=%d maxInFlight=%d requestsPerMinute=%d",
		t.blocks, t.storesLate, t.rateLimit, t.deduplicates, t.lookup, t.cantCancel, t.reportsLostAsInternal, t.hasSessions,
		t.limits.MaxActiveTasks, t.limits.MaxInFlight, t.limits.RequestsPerMinute)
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

	mu      sync.Mutex
	gateway gateway
	tasks   []*task
	// openJobs counts the messages of jobs that await their response.
	openJobs int
	arrivals []arrival
	// allowed and throttled are the requests that the rate limit has let through and refused.
	allowed, throttled []request
	// harmed are the messages whose outcome a fault outside the operator has obscured.
	harmed []request
	// failedPolls are the times at which a poll got an error response.
	failedPolls []time.Time
	contacts    []contact
}

// gateway has the faults of what stands in front of the agent.
type gateway struct {
	// From downSince until downUntil the gateway responds with status, and the agent gets nothing.
	status               int
	downSince, downUntil time.Time
	// retryAfter is the Retry-After header of these responses, if any.
	retryAfter string
	// refusesOnlyMessages limits that outage to SendMessage.
	refusesOnlyMessages bool
	// fails selects the calls that get a 500 instead of reaching the agent. It may be nil.
	fails func(call) bool
	// repeats is how many of the next jobs the gateway forwards twice, and losesResponses how many responses to
	// messages it drops.
	repeats, losesResponses int
	// losesTrack selects the messageIds that the gateway holds without knowing their outcome, as a deduplicating proxy
	// does after a crash. It may be nil.
	losesTrack func(messageID string) bool
	// replacesResponse is the status with which the gateway responds to the next message, after it has forwarded it.
	replacesResponse int
}

// arrival is a message that has reached the gateway.
type arrival struct {
	messageID string
	at        time.Time
	isReply   bool
	// downSince is since when the gateway had responded to everything with 503; zero if it was up.
	downSince time.Time
}

type task struct {
	script
	agent                             *agent
	id, contextID, messageID, session string
	willFail                          bool
	// isRepeated is true if the gateway has made two tasks of the message, and this is one of them.
	isRepeated bool
	history    []json.RawMessage
	// steps are the changes of the state. The last one may be in the future.
	steps   []step
	replies []reply
	// forgottenAt is when the agent lost the task; zero if it still has it.
	forgottenAt time.Time
	// interrupted is closed when the task is canceled or forgotten.
	interrupted chan struct{}
}

type step struct {
	state v1alpha1.TaskState
	at    time.Time
}

// reply is a reply that the agent has accepted, and the question that was open then.
type reply struct{ messageID, text, question string }

func (t *task) began() time.Time { return t.steps[0].at }

func (t *task) stepAt(at time.Time) step {
	for _, s := range slices.Backward(t.steps) {
		if !s.at.After(at) {
			return s
		}
	}
	return step{}
}

func (t *task) isForgottenAt(at time.Time) bool {
	return !t.forgottenAt.IsZero() && !at.Before(t.forgottenAt)
}

// isOpenAt reports whether the task works or asks.
func (t *task) isOpenAt(at time.Time) bool {
	state := t.stepAt(at).state
	return state != "" && !state.Terminal() && !t.isForgottenAt(at)
}

// isVisibleAt reports whether polls and lookups show the task.
func (t *task) isVisibleAt(at time.Time) bool {
	isStored := !t.agent.storesLate || t.stepAt(at) != t.steps[0]
	return isStored && !t.isForgottenAt(at)
}

// interrupt stops the work of an open task, and wakes the calls that wait for it.
func (t *task) interrupt() {
	if t.isOpenAt(time.Now()) {
		t.steps = slices.DeleteFunc(t.steps, isFuture)
		close(t.interrupted)
	}
}

func (t *task) hasMessage(id string) bool {
	return t.messageID == id || slices.ContainsFunc(t.replies, func(r reply) bool { return r.messageID == id })
}

func (t *task) question() string { return fmt.Sprintf("question %d of %s", len(t.replies)+1, t.id) }

func (t *task) result() string {
	if t.HasLargeResult {
		return "result of " + t.id + strings.Repeat(".", 3000)
	}
	return "result of " + t.id
}

// resume lets the task work until its next question or its end.
func (t *task) resume() {
	next := v1alpha1.TaskStateCompleted
	switch {
	case len(t.replies) < t.Questions:
		next = v1alpha1.TaskStateInputRequired
	case t.willFail:
		next = v1alpha1.TaskStateFailed
	}
	t.steps = append(t.steps, step{v1alpha1.TaskStateWorking, time.Now()}, step{next, time.Now().Add(t.Work)})
}

func (t *task) encode() map[string]any {
	now := t.stepAt(time.Now())
	status := map[string]any{"state": now.state, "timestamp": now.at.UTC().Format(time.RFC3339Nano)}
	encoded := map[string]any{"id": t.id, "contextId": t.contextID, "status": status, "history": t.history}
	if t.agent.hidesHistory {
		delete(encoded, "history")
	}

	switch now.state {
	case v1alpha1.TaskStateInputRequired:
		if t.agent.asksInHistory {
			encoded["history"] = slices.Concat(t.history, oneMessagePerWord(t.question()))
			break
		}
		status["message"] = map[string]any{"messageId": t.question(), "role": "ROLE_AGENT", "parts": []any{map[string]any{"text": t.question()}}}
	case v1alpha1.TaskStateCompleted:
		encoded["artifacts"] = []any{map[string]any{"artifactId": "result", "parts": []any{map[string]any{"text": t.result()}}}}
	}
	return encoded
}

// startAgent starts an agent. The operator learns of it when register creates its RemoteAgent.
func (w *world) startAgent(namespace, name string, traits traits) *agent {
	a := &agent{traits: traits, w: w, key: objectKey{remoteAgents, namespace, name}}
	a.dial = pipe.Serve(w.t, a)
	w.log(name, "starts with %s", traits)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.agents = append(w.agents, a)
	a.address = fmt.Sprintf("192.0.2.%d:80", len(w.agents)) // a name would need a name server
	return a
}

// register creates the agent's RemoteAgent, which all namespaces may use.
func (a *agent) register() *agent {
	spec := v1alpha1.RemoteAgentSpec{Interfaces: []v1alpha1.AgentInterface{{URL: "http://" + a.address + "/a2a"}}, Delivery: a.limits}
	spec.AllowedNamespaces.From, spec.Contract.TaskLookup.Mode = v1alpha1.NamespacesFromAll, a.lookup
	spec.Updates.PollInterval.Duration = a.pollInterval
	if a.deduplicates {
		spec.Contract.Deduplication = &v1alpha1.Deduplication{Mode: v1alpha1.DeduplicationMessageID}
	}
	if a.hasSessions {
		spec.SessionHeader = sessionHeader
	}
	a.w.create(remoteAgents, a.key.namespace, a.key.name, nil, spec)
	return a
}

func (a *agent) changeGateway(change func(*gateway)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	change(&a.gateway)
}

// stopGateway makes the gateway respond with an HTTP status for a duration: to every request, or only to messages.
func (a *agent) stopGateway(status int, duration time.Duration, refusesOnlyMessages bool) {
	a.w.log(a.key.name, "responds with %d for %s; only to messages: %t", status, duration.Round(time.Second), refusesOnlyMessages)
	a.w.disturbFor(duration)
	a.changeGateway(func(g *gateway) {
		g.status, g.downSince, g.downUntil, g.refusesOnlyMessages = status, time.Now(), time.Now().Add(duration), refusesOnlyMessages
	})
}

// forgetTasks is the restart of an agent that keeps its tasks in memory. It breaks the calls that block.
func (a *agent) forgetTasks() {
	a.w.log(a.key.name, "restarts and forgets its tasks")
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.tasks {
		if t.forgottenAt.IsZero() {
			t.interrupt()
			t.forgottenAt = time.Now()
		}
	}
}

func isFuture(s step) bool { return s.at.After(time.Now()) }

// listTasks returns copies of the tasks that match.
func (a *agent) listTasks(matches func(*task) bool) (found []*task) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, t := range a.tasks {
		if matches(t) {
			snapshot := *t
			snapshot.steps = slices.Clone(t.steps)
			found = append(found, &snapshot)
		}
	}
	return found
}

// call is a request to the agent.
type call struct {
	method, session string
	params          gjson.Result
}

// subject returns the id that the call is about.
func (c call) subject() string {
	return cmp.Or(c.params.Get("id").Str, c.params.Get("contextId").Str, c.params.Get("message.messageId").Str)
}

func (a *agent) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	rpc := gjson.ParseBytes(body)
	c := call{method: rpc.Get("method").Str, params: rpc.Get("params"), session: r.Header.Get(sessionHeader)}
	retryAfter := a.throttle(c)
	dice, faults := a.w.newDice(a.key, c.method, c.subject()), a.w.readFaults()
	if c.method == "SendMessage" {
		a.w.countTowardsCrash(dice)
	}
	time.Sleep(dice.between(time.Millisecond, 100*time.Millisecond))

	if retryAfter > 0 {
		a.w.log(a.key.name, "%s %s exceeds the rate limit", c.method, c.subject())
		out.Header().Set("Retry-After", strconv.Itoa(int(retryAfter/time.Second)+1))
		a.recordFailedPoll(c)
		a.recordContact(c, http.StatusTooManyRequests)
		out.WriteHeader(http.StatusTooManyRequests)
		return
	}

	if c.method == "SendMessage" && !c.params.Get("message.taskId").Exists() {
		defer a.countOpenJobs(-1)
		if open := a.countOpenJobs(1); a.concurrency > 0 && open > a.concurrency {
			a.refuseOverload(out, c)
			return
		}
	}

	arrived := request{c, time.Now()}
	status, response, lost := a.forward(c, faults.drawLoss(dice, faults.agentPercent))
	if taskID := gjson.Get("{"+response+"}", "result.task.id").Str; a.blocks && taskID != "" && lost == noLoss {
		response, lost = a.awaitTask(r.Context(), taskID)
	}
	a.recordHarm(arrived, status, response, lost)
	if status != http.StatusOK || strings.HasPrefix(response, `"error"`) {
		a.recordFailedPoll(c)
	}
	time.Sleep(dice.between(time.Millisecond, 100*time.Millisecond))

	switch {
	case a.neverResponds && c.method == "SendMessage",
		a.hangsInPolls && a.isPoll(c):
		<-r.Context().Done()
		a.recordContact(c, 0)
	case lost != noLoss:
		a.recordContact(c, 0)
		a.w.log(a.key.name, "%s %s: %s", c.method, c.subject(), lost)
		panic(http.ErrAbortHandler)
	case status != http.StatusOK:
		a.w.log(a.key.name, "%s %s gets %d", c.method, c.subject(), status)
		a.changeGateway(func(g *gateway) { out.Header().Set("Retry-After", g.retryAfter) })
		a.recordContact(c, status)
		out.WriteHeader(status)
	default:
		a.recordContact(c, status)
		out.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(out, `{"jsonrpc":"2.0","id":%s,%s}`, rpc.Get("id").Raw, response)
	}
}

// isPoll tells a poll from a ping, which asks for a task that the agent never had.
func (a *agent) isPoll(c call) bool {
	return c.method == "GetTask" && strings.HasPrefix(c.subject(), a.key.name)
}

// recordFailedPoll notes a call that gets an error response, if it is a poll.
func (a *agent) recordFailedPoll(c call) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.isPoll(c) {
		a.failedPolls = append(a.failedPolls, time.Now())
	}
}

// hasFailedPoll reports whether a poll got an error response during an interval.
func (a *agent) hasFailedPoll(from, to time.Time) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.ContainsFunc(a.failedPolls, func(at time.Time) bool { return at.After(from) && at.Before(to) })
}

func (a *agent) countOpenJobs(change int) int {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.openJobs += change
	return a.openJobs
}

// refuseOverload responds to a job beyond the agent's concurrency. That is the operator's own doing, unless a fault has
// hidden an open send from it.
func (a *agent) refuseOverload(out http.ResponseWriter, c call) {
	a.w.log(a.key.name, "refuses %s, because it is working on %d jobs", c.subject(), a.concurrency)
	if faults := a.w.readFaults(); !faults.calm.IsZero() {
		a.recordHarm(request{c, time.Now()}, http.StatusServiceUnavailable, "", noLoss)
	}

	a.recordContact(c, http.StatusServiceUnavailable)
	out.WriteHeader(http.StatusServiceUnavailable)
}

// maxInFlight returns the limit of the agent's RemoteAgent for open sends.
func (a *agent) maxInFlight() int32 {
	if a.deduplicates {
		return cmp.Or(a.limits.MaxInFlight, deduplicatingMaxInFlight)
	}
	return cmp.Or(a.limits.MaxInFlight, defaultMaxInFlight)
}

// recordHarm notes a message whose response is lost, late or inconclusive. If the operator hangs up early, that is its
// own doing.
func (a *agent) recordHarm(r request, status int, response string, lost loss) {
	isLate := a.neverResponds || time.Since(r.at) > a.responseTimeout()-time.Second || a.w.hasOutlastedDrain(r)
	isLost := lost == requestLost || lost == responseLost
	code := gjson.Get("{"+response+"}", "error.code").Int()
	isInconclusive := status >= http.StatusInternalServerError || code == codeInternal || code == codeOutcomeUnknown
	isHarmed := isLate || isLost || isInconclusive

	a.mu.Lock()
	defer a.mu.Unlock()
	if isHarmed && r.method == "SendMessage" {
		a.harmed = append(a.harmed, r)
	}
}

// responseTimeout returns how long the operator promises to wait for the response to a message.
func (t traits) responseTimeout() time.Duration {
	if t.deduplicates {
		return cmp.Or(t.limits.AttemptTimeout.Duration, defaultAttemptTimeout)
	}
	return cmp.Or(t.limits.AttemptTimeout.Duration, time.Hour)
}

// hasOutlastedDrain reports whether a request has stayed open from a manager's SIGTERM to the end of its drain.
func (w *world) hasOutlastedDrain(r request) bool {
	for _, life := range w.readLifetimes() {
		if life.terminated.After(r.at.Add(-time.Second)) && time.Since(life.terminated) > defaultAttemptTimeout {
			return true
		}
	}
	return false
}

// awaitTask returns the response of a blocking agent, when the task no longer works. The task continues if the
// caller hangs up.
func (a *agent) awaitTask(ctx context.Context, id string) (response string, _ loss) {
	hasID := func(t *task) bool { return t.id == id }
	t := a.listTasks(hasID)[0]
	select {
	case <-time.After(time.Until(t.steps[len(t.steps)-1].at)):
	case <-t.interrupted:
	case <-ctx.Done():
		return "", callerHungUp
	}

	t = a.listTasks(hasID)[0]
	if t.isForgottenAt(time.Now()) {
		return "", responseLost
	}
	return fmt.Sprintf(`"result":{"task":%s}`, mustGet(json.Marshal(t.encode()))), noLoss
}

// forward is the gateway. It returns the HTTP status, the member of the JSON-RPC response, and what is lost.
func (a *agent) forward(c call, lost loss) (status int, response string, _ loss) {
	a.mu.Lock()
	defer a.mu.Unlock()
	g, isMessage, isReply := &a.gateway, c.method == "SendMessage", c.params.Get("message.taskId").Exists()
	isDown := time.Now().Before(g.downUntil) && (isMessage || !g.refusesOnlyMessages)
	if isMessage {
		arrived := arrival{messageID: c.subject(), at: time.Now(), isReply: isReply}
		if isDown && g.status == http.StatusServiceUnavailable && !g.refusesOnlyMessages {
			arrived.downSince = g.downSince
		}
		a.arrivals = append(a.arrivals, arrived)
	}
	if isDown || lost == requestLost {
		return g.status, "", lost
	}
	if g.fails != nil && g.fails(c) {
		return http.StatusInternalServerError, "", lost
	}
	if isMessage && g.losesTrack != nil && g.losesTrack(c.subject()) {
		return http.StatusOK, outcomeUnknown, lost
	}
	if isMessage && g.losesResponses > 0 {
		g.losesResponses, lost = g.losesResponses-1, responseLost
	}
	isRepeated, earlier := isMessage && !isReply && g.repeats > 0, len(a.tasks)
	if isRepeated {
		a.w.log(a.key.name, "the gateway repeats message %s", c.subject())
		g.repeats--
		a.handle(c)
	}
	result, code := a.handle(c)
	if len(a.tasks) == earlier+2 {
		a.tasks[earlier].isRepeated, a.tasks[earlier+1].isRepeated = true, true
	}
	if isMessage && g.replacesResponse != 0 {
		status, g.replacesResponse = g.replacesResponse, 0
		return status, "", lost
	}
	if code != 0 {
		return http.StatusOK, fmt.Sprintf(`"error":{"code":%d,"message":"the agent refuses"}`, code), lost
	}
	return http.StatusOK, `"result":` + string(mustGet(json.Marshal(result))), lost
}

// handle is the agent. It returns a result, or an error code.
func (a *agent) handle(c call) (result any, code int) {
	visible := slices.DeleteFunc(slices.Clone(a.tasks), func(t *task) bool { return !t.isVisibleAt(time.Now()) || t.session != c.session })
	id := cmp.Or(c.params.Get("id").Str, c.params.Get("message.taskId").Str)
	index := slices.IndexFunc(visible, func(t *task) bool { return t.id == id })
	switch {
	case c.method == "ListTasks" && a.lookup != v1alpha1.LookupNone:
		tasks, contextID := []any{}, c.params.Get("contextId").Str
		for _, t := range visible {
			if contextID == "" || contextID == t.contextID {
				tasks = append(tasks, t.encode())
			}
		}
		return map[string]any{"tasks": tasks, "nextPageToken": ""}, 0
	case c.method == "SendMessage" && id == "":
		return map[string]any{"task": a.startTask(c).encode()}, 0
	case !slices.Contains([]string{"SendMessage", "GetTask", "CancelTask"}, c.method):
		return nil, codeMethodNotFound
	case index < 0 && a.reportsLostAsInternal, c.method == "GetTask" && a.failsPolls:
		return nil, codeInternal
	case index < 0:
		return nil, codeTaskNotFound
	case c.method == "SendMessage":
		code = a.acceptReply(visible[index], c.params.Get("message"))
		return map[string]any{"task": visible[index].encode()}, code
	case c.method == "CancelTask":
		code = a.cancelTask(visible[index])
	}
	return visible[index].encode(), code
}

func (a *agent) startTask(c call) *task {
	message := c.params.Get("message")
	t := &task{
		agent: a, id: fmt.Sprintf("%s-%d", a.key.name, len(a.tasks)+1), contextID: message.Get("contextId").Str, messageID: c.subject(),
		session: c.session, history: []json.RawMessage{json.RawMessage(message.Raw)}, interrupted: make(chan struct{}),
	}
	isOriginal := func(other *task) bool {
		return other.messageID == t.messageID && other.session == t.session && other.forgottenAt.IsZero()
	}
	if i := slices.IndexFunc(a.tasks, isOriginal); i >= 0 && a.deduplicates {
		return a.tasks[i]
	}
	must(json.Unmarshal([]byte(message.Get("parts.0.text").Str), &t.script))
	earlier := 0
	for _, other := range a.tasks {
		if other.script == t.script {
			earlier++
		}
	}
	t.willFail = earlier < t.Failures
	if a.adjustTask != nil {
		a.adjustTask(t)
	}
	t.resume()
	if a.worksSerially && len(a.tasks) > 0 {
		previous := a.tasks[len(a.tasks)-1].steps
		t.steps[1].at = t.steps[1].at.Add(max(time.Until(previous[len(previous)-1].at), 0))
	}
	a.tasks = append(a.tasks, t)
	a.w.log(a.key.name, "task %s begins for %s, and is %s after %s", t.id, t.Name, t.steps[1].state, t.Work.Round(time.Millisecond))
	return t
}

func (a *agent) acceptReply(t *task, message gjson.Result) (code int) {
	r := reply{messageID: message.Get("messageId").Str, text: message.Get("parts.0.text").Str, question: t.question()}
	switch {
	case a.deduplicates && t.hasMessage(r.messageID):
		return 0
	case t.stepAt(time.Now()).state != v1alpha1.TaskStateInputRequired:
		return codeUnsupported
	case r.text == invalidReply:
		a.w.log(a.key.name, "refuses the reply to %s as invalid", r.question)
		return codeInvalidParams
	}
	a.w.log(a.key.name, "%s gets its reply", r.question)
	t.replies, t.history = append(t.replies, r), append(t.history, json.RawMessage(message.Raw))
	t.resume()
	return 0
}

func (a *agent) cancelTask(t *task) (code int) {
	if a.cantCancel || !t.isOpenAt(time.Now()) {
		a.w.log(a.key.name, "doesn't cancel task %s", t.id)
		return codeNotCancelable
	}
	a.w.log(a.key.name, "cancels task %s", t.id)
	t.interrupt()
	t.steps = append(t.steps, step{v1alpha1.TaskStateCanceled, time.Now()})
	return 0
}
