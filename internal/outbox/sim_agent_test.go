// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// simListing is how an agent lists its tasks.
type simListing int

const (
	listComplete simListing = iota
	// listLagging shows a task some time after it was made.
	listLagging
	listFailing
	listUnsupported
)

// simAgentPlan is what the RemoteAgent's owner promised, and what the agent does.
type simAgentPlan struct {
	promisesDeduplication     bool
	retention                 time.Duration
	lookup                    v1alpha1.LookupMode
	consistencyDelay, timeout time.Duration
	lookupRetention           time.Duration
	namesContexts             bool

	deduplicates bool
	// liar breaks a promise: it makes a second task of a message, or does not show one.
	liar    bool
	listing simListing
	lag     time.Duration
	history bool
	// dropsMetadata shows the messages of a history without their digests.
	dropsMetadata bool
	// respondsWithoutHistory leaves the history out of the response to a message.
	respondsWithoutHistory bool
	// comparesBodies refuses a messageId that it remembers with another body.
	comparesBodies bool
	stamps         bool
	// stampsResponses puts the time of the response on a task, and not the time of its state.
	stampsResponses bool
	// namesQuestions gives the message of each question an id.
	namesQuestions bool
	// repeats is how many questions in a hundred have the words of the previous one.
	repeats int
	resumes simResume
	// takesAnything accepts a message to a task that works.
	takesAnything bool
	// keeps is true if it never loses a task.
	keeps   bool
	cancels simCancel
	// directs is how many messages in a hundred get a direct response, and no task.
	directs int
	// faults is how many sends in a hundred go wrong.
	faults int
}

// simResume is how a task continues after a reply.
type simResume int

const (
	resumeImmediately simResume = iota
	// resumeSlowly shows the question for a while after the reply.
	resumeSlowly
	// resumeInCall reaches the next question or the end within the call. Only the response to the reply has the result.
	resumeInCall
)

type simCancel int

const (
	cancelImmediately simCancel = iota
	cancelSlowly
	cancelIgnored
	cancelRefused
)

// contract is the owner's promise as the decision sees it.
func (p *simAgentPlan) contract(view simView) Agent {
	a := Agent{
		Problem: view.problem, Profile: wire.Profile{
			Endpoint:          "endpoint-" + strconv.Itoa(view.endpoint),
			Credentials:       "secret-" + strconv.Itoa(view.credentials),
			Lookup:            p.lookup,
			ConsistencyDelay:  p.consistencyDelay,
			LookupRetention:   p.lookupRetention,
			AttemptTimeout:    p.timeout,
			ChoosesContextIDs: p.namesContexts,
		},
	}
	if p.promisesDeduplication && !view.promisesNothing {
		a.Deduplicates, a.Retention = true, p.retention
	}
	if view.promisesNothing && a.Lookup == v1alpha1.LookupAuthoritative {
		a.Lookup = v1alpha1.LookupBestEffort
	}
	return a
}

// simAgent is the agent at one endpoint.
type simAgent struct {
	s        *sim
	p        *simAgentPlan
	n        int
	tasks    []*simTask
	accepted []*simAcceptance
	// unresolved has the messageIds whose outcome a deduplicating agent has lost, and since when it holds them.
	unresolved map[string]time.Duration
	// secret is the oldest version of the credentials that it accepts.
	secret int
}

// simMessage is a message on the wire.
type simMessage struct {
	id, context, task, body string
	object                  int
	attempt, earlierTasks   int32
	credentials             int
	content                 wire.Content
	// sentBy is the attempt that carries the message.
	sentBy *simAttempt
}

// simAcceptance records a message that the agent accepted.
type simAcceptance struct {
	message simMessage
	at      time.Duration
	// busy is when the agent's response is ready.
	busy time.Duration
	// task that it made or went to; nil for a direct response.
	task *simTask
	// result is the id of an artifact that only the response to this message has, or empty if there is none.
	result string
	// agent has accepted the message. isForgotten is true if it neither deduplicates nor lists it since an upgrade.
	agent       *simAgent
	isForgotten bool
}

// isListed reports whether the agent's list of tasks shows the message now.
func (c *simAcceptance) isListed() bool {
	now, p := c.agent.s.elapsed, c.agent.p
	return c.task != nil && !c.task.gone && p.history && !c.isForgotten && now >= c.task.listed && now < c.at+p.lookupRetention
}

// receive takes a message and returns the response, and how long the agent takes to send it.
func (a *simAgent) receive(m simMessage) (wire.Result, time.Duration) {
	s := a.s
	fault := -1
	if s.faulty(a.p.faults) {
		fault = s.IntN(8)
	}
	if result, ok := a.turnsAway(m, fault); ok {
		return result, 0
	}
	if a.isUnresolved(m.id) {
		return a.lose(fault, wire.Result{Outcome: wire.Unresolved, Code: wire.CodeReplayUnresolved}), 0
	}
	if c := a.remembers(m); c != nil {
		if a.p.comparesBodies && c.message.body != m.body {
			return wire.Result{Outcome: wire.Refused, Code: wire.CodeDigestMismatch}, 0
		}
		if s.elapsed < c.busy {
			return wire.Result{Outcome: wire.InProgress, Code: "Conflict", RetryAfter: s.between(time.Second, 20*time.Second)}, 0
		}
		return a.lose(fault, a.respond(c)), 0
	}
	c := &simAcceptance{message: m, at: s.elapsed, agent: a}
	if m.task != "" {
		if result, refused := a.refuses(m); refused {
			return result, 0
		}
		c.task = a.task(m.task)
	}
	if a.p.promisesDeduplication && a.p.deduplicates && fault == 4 && s.chance(60) {
		// The proxy in front of the agent crashes, before or after it has forwarded the message.
		a.loseOutcome(m.id)
		if s.chance(50) {
			return a.lose(fault, wire.Result{}), 0
		}
	}
	slow := time.Duration(0)
	if fault == 7 {
		slow = s.between(time.Second, 2*a.p.timeout)
		c.busy = s.elapsed + slow
	}
	a.accepted = append(a.accepted, c)
	s.checkAccepted(c)
	switch {
	case c.task != nil:
		c.task.take(m)
		if a.p.resumes == resumeInCall && c.task.now().state == v1alpha1.TaskStateCompleted {
			c.result = "result-of-" + c.task.id
		}
	case !s.chance(a.p.directs):
		c.task = a.begin(m)
	}
	return a.lose(fault, a.respond(c)), slow
}

// turnsAway is a response that doesn't depend on the message, or one of a gateway.
func (a *simAgent) turnsAway(m simMessage, fault int) (wire.Result, bool) {
	switch {
	case m.credentials < a.secret:
		return wire.Result{Outcome: wire.Unauthorized, Code: "Unauthorized", Detail: "401"}, true
	case a.s.facts[m.object].rejects:
		return wire.Result{Outcome: wire.Refused, Code: "InvalidParams", Detail: "no such skill"}, true
	}
	switch fault {
	case 0:
		return wire.Result{Outcome: wire.NotSent, Code: "ConnectionRefused", Detail: "dial"}, true
	case 1:
		return wire.Result{
			Outcome:    wire.NotSent,
			Code:       "TooManyRequests",
			Detail:     "429",
			RetryAfter: a.s.between(time.Second, 20*time.Minute),
		}, true
	case 2:
		return wire.Result{Outcome: wire.Ambiguous, Code: "HTTP503", Detail: "503", ErrorReturned: true}, true
	case 3:
		// One of ten is a gateway that refuses for a moment.
		if a.s.chance(10) {
			return wire.Result{Outcome: wire.Refused, Code: "HTTP413", Detail: "413"}, true
		}
	}
	return wire.Result{}, false
}

// lose drops a response, or turns it into an error.
func (a *simAgent) lose(fault int, result wire.Result) wire.Result {
	switch fault {
	case 4, 5:
		return wire.Result{Outcome: wire.Ambiguous, Code: "ConnectionReset", Detail: "EOF"}
	case 6:
		return wire.Result{Outcome: wire.Ambiguous, Code: wire.CodeInternalError, Detail: "429 of the model", ErrorReturned: true}
	}
	return result
}

// remembers returns the acceptance of a message that a deduplicating agent still knows.
func (a *simAgent) remembers(m simMessage) *simAcceptance {
	if !a.p.deduplicates {
		return nil
	}
	for _, c := range a.accepted {
		if c.message.id == m.id && !c.isForgotten && a.s.elapsed < c.at+a.p.retention {
			return c
		}
	}
	return nil
}

func (a *simAgent) loseOutcome(messageID string) {
	if a.unresolved == nil {
		a.unresolved = map[string]time.Duration{}
	}
	a.unresolved[messageID] = a.s.elapsed
}

// isUnresolved reports whether the agent holds a messageId and can't tell its outcome.
func (a *simAgent) isUnresolved(messageID string) bool {
	since, ok := a.unresolved[messageID]
	return ok && a.s.elapsed < since+a.p.retention
}

// refuses is the response to a message that its task doesn't accept now.
func (a *simAgent) refuses(m simMessage) (wire.Result, bool) {
	t := a.task(m.task)
	switch {
	case t == nil || t.gone:
		return wire.Result{Outcome: wire.Refused, Code: "TaskNotFound", Detail: "no such task"}, true
	case t.now().state.Terminal():
		return wire.Result{Outcome: wire.Refused, Code: "UnsupportedOperation", Detail: "the task has ended"}, true
	case t.now().state.Interrupted() || a.p.takesAnything:
		return wire.Result{}, false
	}
	return wire.Result{Outcome: wire.Refused, Code: "InternalError", Detail: "the task is busy"}, true
}

func (a *simAgent) respond(c *simAcceptance) wire.Result {
	if c.task == nil {
		text := "done"
		return wire.Result{Outcome: wire.Accepted, DirectMessage: &text}
	}
	task := c.task.shown(a.s.elapsed)
	if a.p.respondsWithoutHistory {
		task.History, task.UserMessages = nil, nil
	}
	if c.result != "" {
		task.Artifacts = []wire.Artifact{{ID: c.result, Parts: []wire.ArtifactPart{{Content: []byte("done")}}}}
	}
	return wire.Result{Outcome: wire.Accepted, Task: task}
}

func (a *simAgent) task(id string) *simTask {
	for _, t := range a.tasks {
		if t.id == id {
			return t
		}
	}
	return nil
}

// find looks a message up in the list of tasks.
func (a *simAgent) find(q wire.Query) wire.Result {
	switch a.p.listing {
	case listUnsupported:
		return wire.Result{Outcome: wire.Refused, Code: "LookupUnsupported"}
	case listFailing:
		return wire.Result{Outcome: wire.Ambiguous, Code: "HTTP500"}
	}
	code := wire.CodeMessageNotFound
	for _, c := range a.accepted {
		switch t := c.task; {
		case t == nil || t.gone:
		case q.ContextID != "" && t.context != q.ContextID:
		case !q.After.IsZero() && start.Add(t.now().at).Before(q.After):
		case !a.p.history:
			code = wire.CodeHistoryMissing
		case c.message.id == q.MessageID && c.isListed():
			return wire.Result{Outcome: wire.Accepted, Task: t.shown(a.s.elapsed)}
		}
	}
	if t := a.onlyTaskIn(q.ContextID); t != nil && q.AcceptsOnlyTask && !a.p.history {
		return wire.Result{Outcome: wire.Accepted, Task: t.shown(a.s.elapsed)}
	}
	return wire.Result{Outcome: wire.Absent, Code: code}
}

// onlyTaskIn returns the task that the agent lists in a context, or nil if it lists none or several.
func (a *simAgent) onlyTaskIn(context string) *simTask {
	isLeftOut := func(t *simTask) bool { return t.context != context || t.gone || a.s.elapsed < t.listed }
	listed := slices.DeleteFunc(slices.Clone(a.tasks), isLeftOut)
	if len(listed) != 1 {
		return nil
	}
	return listed[0]
}

// findOpen lists a context for an unfinished task of another message.
func (a *simAgent) findOpen(q wire.Query) wire.Result {
	if result := a.find(q); result.Outcome == wire.Refused || result.Outcome == wire.Ambiguous {
		return result
	}
	result := wire.Result{Outcome: wire.Absent}
	for _, t := range a.tasks {
		switch {
		case t.context != q.ContextID || !t.isOpen() || a.s.elapsed < t.listed:
		case a.p.history && t.first.id != q.MessageID:
			return wire.Result{Outcome: wire.Accepted, OtherTaskIDs: []string{t.id}}
		default:
			result = wire.Result{Outcome: wire.Accepted, Code: wire.CodeHistoryMissing, OtherTaskIDs: []string{t.id}}
		}
	}
	return result
}

// search looks a message up in the history of one task.
func (a *simAgent) search(task string, q wire.Query) wire.Result {
	result := a.get(task)
	switch {
	case result.Task == nil, slices.Contains(result.Task.History, q.MessageID):
		return result
	case !a.p.history:
		return wire.Result{Outcome: wire.Absent, Code: wire.CodeHistoryMissing}
	}
	return wire.Result{Outcome: wire.Absent, Code: wire.CodeMessageNotFound}
}

// get shows a task, perhaps as it was a moment ago: snapshots come late and out of order.
func (a *simAgent) get(id string) wire.Result {
	t := a.task(id)
	if t == nil || t.gone {
		return wire.Result{Outcome: wire.Absent, Code: "TaskNotFound"}
	}
	as := a.s.elapsed
	if a.p.lag > 0 && a.p.stamps && a.s.chance(30) {
		as -= a.s.between(time.Millisecond, a.p.lag)
	}
	return wire.Result{Outcome: wire.Accepted, Task: t.shown(as)}
}

func (a *simAgent) cancel(id string) wire.Result {
	t := a.task(id)
	switch {
	case t == nil || t.gone:
		return wire.Result{Outcome: wire.Absent, Code: "TaskNotFound"}
	case t.now().state.Terminal() || a.p.cancels == cancelRefused:
		return wire.Result{Outcome: wire.Refused, Code: "TaskNotCancelable"}
	case a.p.cancels == cancelImmediately:
		t.set(v1alpha1.TaskStateCanceled)
	case a.p.cancels == cancelSlowly:
		a.s.after(a.s.between(time.Second, 30*time.Second), func() { t.set(v1alpha1.TaskStateCanceled) })
	}
	return wire.Result{Outcome: wire.Accepted, Task: t.shown(a.s.elapsed)}
}

// begin makes a task of a message.
func (a *simAgent) begin(m simMessage) *simTask {
	s := a.s
	t := &simTask{
		a:       a,
		id:      fmt.Sprintf("t%d-%d", a.n, len(a.tasks)+1),
		context: cmp.Or(m.context, fmt.Sprintf("s%d-%d", a.n, len(a.tasks)+1)),
		listed:  s.elapsed,
	}
	if a.p.listing == listLagging && a.p.lag > 0 {
		t.listed += s.between(time.Millisecond, a.p.lag)
	}
	t.first = m
	t.note(m)
	t.script = s.drawScript()
	a.tasks = append(a.tasks, t)
	t.set(v1alpha1.TaskStateSubmitted)
	t.proceed()
	return t
}

// simTask is a task of an agent. Its states come from a script. At each question it waits for a reply.
type simTask struct {
	a           *simAgent
	id, context string
	// first is the message that made the task. history has the ids of all its messages, and messages what the agent shows of them.
	first    simMessage
	history  []string
	messages []wire.UserMessage
	states   []simState
	script   []v1alpha1.TaskState
	// listed is from when on ListTasks shows it.
	listed time.Duration
	// moving is true if the next step of the script is on the calendar.
	moving bool
	gone   bool
	// asked counts the questions, replies are the messages that were accepted for each.
	asked   int
	replies []simReply
	// words is the text of the latest question.
	words string
	// isMiscounted is true if a reply was sent to a repeated question, which the task may only have seemed to ask.
	isMiscounted bool
	// lateReplies are the messageIds of replies to a repeated question that arrived after the task had gone on.
	lateReplies []string
}

type simState struct {
	at      time.Duration
	state   v1alpha1.TaskState
	message string
	// question is the number of the question that the state asks; 0 for none.
	question int
	// history is how many messages the history held then.
	history int
}

type simReply struct {
	question int
	message  string
}

// simVanished in a script loses the task.
const simVanished v1alpha1.TaskState = "vanished"

// drawScript draws what becomes of a task.
func (s *sim) drawScript() []v1alpha1.TaskState {
	script := []v1alpha1.TaskState{v1alpha1.TaskStateWorking}
	for range s.plan.questions {
		if s.chance(25) {
			script = append(script, v1alpha1.TaskStateAuthRequired)
			continue
		}
		script = append(script, v1alpha1.TaskStateInputRequired)
	}
	end := pick(s.simDice, v1alpha1.TaskStateCompleted, v1alpha1.TaskStateCompleted, v1alpha1.TaskStateCompleted, v1alpha1.TaskStateCompleted,
		v1alpha1.TaskStateFailed, v1alpha1.TaskStateRejected, v1alpha1.TaskStateCanceled, simVanished, v1alpha1.TaskState("completed"), "")
	if s.chance(s.plan.failures) {
		// A task may fail before it has asked all its questions.
		return append(script[:1+s.IntN(len(script))], v1alpha1.TaskStateFailed)
	}
	if end == "" || (end == simVanished && s.plan.agent.keeps) {
		return script
	}
	return append(script, end)
}

func (t *simTask) now() *simState { return &t.states[len(t.states)-1] }

// set moves the task into a state. A task that has ended does not move.
func (t *simTask) set(state v1alpha1.TaskState) {
	s := t.a.s
	if len(t.states) > 0 && (t.now().state.Terminal() || t.gone) {
		return
	}
	s.extend()
	if state == simVanished {
		t.gone = true
		s.stir()
		return
	}
	next := simState{at: s.elapsed, state: state, history: len(t.history)}
	if state.Interrupted() {
		t.asked++
		if t.asked == 1 || !s.chance(t.a.p.repeats) {
			t.words = fmt.Sprintf("question %d?", t.asked)
		}
		next.message, next.question = t.words, t.asked
	}
	t.states = append(t.states, next)
	if s.telling {
		s.tell("agent", "", "task %s is %s %s", t.id, state, next.message)
	}
	s.stir()
}

// proceed plans the next step of the script, unless the task waits for a reply.
func (t *simTask) proceed() {
	s := t.a.s
	if t.moving || len(t.script) == 0 || t.now().state.Interrupted() {
		return
	}
	t.moving = true
	s.after(s.between(100*time.Millisecond, 2*time.Minute), func() {
		t.moving = false
		if len(t.script) == 0 || t.now().state.Interrupted() {
			return
		}
		t.advance()
		t.proceed()
	})
}

// advance takes the next step of the script.
func (t *simTask) advance() {
	next := t.script[0]
	t.script = t.script[1:]
	t.set(next)
}

// take takes a message that continues the task.
func (t *simTask) take(m simMessage) {
	s, isAsking := t.a.s, t.now().state.Interrupted() && !t.hasReply()
	t.note(m)
	t.replies = append(t.replies, simReply{question: t.asked, message: m.id})
	resume := func() {
		t.moving = false
		t.set(v1alpha1.TaskStateWorking)
		t.proceed()
	}
	switch {
	case !isAsking:
		t.now().history = len(t.history)
	case t.a.p.resumes == resumeSlowly:
		t.moving, t.now().history = true, len(t.history)
		s.after(s.between(time.Second, 2*time.Minute), resume)
	case t.a.p.resumes == resumeInCall && len(t.script) > 0 && t.script[0] != simVanished:
		t.advance()
		t.proceed()
	default:
		resume()
	}
}

// note adds a message to the history.
func (t *simTask) note(m simMessage) {
	shown := wire.UserMessage{ID: m.id, Content: m.content}
	if t.a.p.dropsMetadata {
		shown.Content = wire.Content{Text: m.content.Text}
	}
	t.history, t.messages = append(t.history, m.id), append(t.messages, shown)
}

// hasReply reports whether the task has accepted a reply to its latest question.
func (t *simTask) hasReply() bool {
	return slices.ContainsFunc(t.replies, func(r simReply) bool { return r.question == t.asked })
}

func (t *simTask) isOpen() bool { return !t.gone && !t.now().state.Terminal() }

// isAsking reports whether the task waits for a reply.
func (t *simTask) isAsking() bool { return !t.gone && t.now().state.Interrupted() && !t.hasReply() }

// shown is the task as it was at a time.
func (t *simTask) shown(as time.Duration) *wire.Task {
	i := len(t.states) - 1
	for i > 0 && t.states[i].at > as {
		i--
	}
	st := &t.states[i]
	out := &wire.Task{ID: t.id, ContextID: t.context, State: st.state, Message: st.message}
	if t.a.p.stamps {
		out.Timestamp = start.Add(st.at)
		if t.a.p.stampsResponses {
			out.Timestamp = start.Add(max(as, st.at))
		}
	}
	if st.question > 0 {
		out.MessageParts = []wire.ArtifactPart{{Text: true, Content: []byte(st.message)}}
		if t.a.p.namesQuestions {
			out.MessageID = "q" + strconv.Itoa(st.question)
		}
	}
	if t.a.p.history {
		out.History = t.history[:st.history]
		for _, m := range t.messages[:st.history] {
			if out.IndexOfUserMessage(m.ID) < 0 {
				out.UserMessages = append(out.UserMessages, m)
			}
		}
	}
	return out
}
