// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// These are the ends of a script that aren't states of A2A.
const (
	// taskVanishes makes the agent lose the task.
	taskVanishes v1alpha1.TaskState = "vanished"
	// taskNeverEnds leaves the task in its last state.
	taskNeverEnds v1alpha1.TaskState = ""
	// taskUnknownState is a state that the operator doesn't know.
	taskUnknownState v1alpha1.TaskState = "completed"
)

// fakeTask is a task of an agent. Its states come from a script. At each question it waits for a reply.
type fakeTask struct {
	agent     *fakeAgent
	id        string
	contextID string
	// listedAt is from when on ListTasks shows it.
	listedAt time.Duration
	gone     bool
	// writtenOff is true if a job that may run twice has replaced the task with a retry.
	writtenOff bool

	// answer is its result, if it completes. It also tells whether its tool has done the work.
	answer string

	// states are those that it has had, and script those that are still to come.
	states []taskStatus
	script []v1alpha1.TaskState
	// stepScheduled is true if the clock has an event for the next state.
	stepScheduled bool

	// firstMessage has created the task.
	firstMessage wireMessage
	// history has the ids of all its messages, and userMessages what the agent shows of them.
	history      []string
	userMessages []wire.UserMessage

	// questionNumber and questionText describe the latest question.
	questionNumber int
	questionText   string
	replies        []acceptedReply
	// skippedQuestion is true if the task has completed without a reply to its latest question.
	skippedQuestion bool
}

// taskStatus is a task from a time on.
type taskStatus struct {
	at      time.Duration
	state   v1alpha1.TaskState
	message string
	// questionNumber is 0 if the state asks no question.
	questionNumber int
	historyLength  int
}

// acceptedReply is a message that a task has accepted for a question.
type acceptedReply struct {
	questionNumber int
	messageID      string
	rejects        bool
}

// startTask creates a task for a message.
func (a *fakeAgent) startTask(message wireMessage) *fakeTask {
	s := a.sim
	suffix := fmt.Sprintf("%d-%d", a.endpoint, len(a.tasks)+1)
	task := &fakeTask{
		agent:        a,
		id:           "t" + suffix,
		contextID:    cmp.Or(message.contextID, "s"+suffix),
		listedAt:     s.elapsed,
		firstMessage: message,
		answer:       s.drawAnswer(),
	}
	if a.plan.listing == listLagging && a.plan.lag > 0 {
		task.listedAt += s.between(time.Millisecond, a.plan.lag)
	}
	task.script = s.drawScript()
	if s.plan.scripted { // it works until the scenario moves it, and calls no tool
		task.script = task.script[:1]
		task.answer = answerDeclined
	}
	task.addToHistory(message)
	a.tasks = append(a.tasks, task)

	task.moveTo(v1alpha1.TaskStateSubmitted)
	task.scheduleStep()
	if s.chance(s.plan.lossPercent) {
		s.after(s.between(time.Second, time.Minute), func() { task.moveTo(taskVanishes) })
	}
	return task
}

// drawScript draws the states of a task.
func (s *sim) drawScript() []v1alpha1.TaskState {
	script := []v1alpha1.TaskState{v1alpha1.TaskStateWorking}
	for range s.plan.questions {
		question := v1alpha1.TaskStateInputRequired
		if s.chance(25) {
			question = v1alpha1.TaskStateAuthRequired
		}
		script = append(script, question)
	}

	end := pick(s,
		v1alpha1.TaskStateCompleted, v1alpha1.TaskStateCompleted, v1alpha1.TaskStateCompleted, v1alpha1.TaskStateCompleted,
		v1alpha1.TaskStateFailed, v1alpha1.TaskStateRejected, v1alpha1.TaskStateCanceled,
		taskVanishes, taskUnknownState, taskNeverEnds,
	)
	if s.plan.failsLastCalls && s.chance(85) {
		end = v1alpha1.TaskStateCompleted
	}
	if s.chance(s.plan.failurePercent) {
		// A task may fail before it has asked all its questions.
		return append(script[:1+s.IntN(len(script))], v1alpha1.TaskStateFailed)
	}
	if end == taskNeverEnds || (end == taskVanishes && s.plan.agent.keepsTasks) {
		return script
	}
	return append(script, end)
}

func (t *fakeTask) current() *taskStatus {
	return &t.states[len(t.states)-1]
}

// moveTo puts the task into a state, unless it has ended.
func (t *fakeTask) moveTo(state v1alpha1.TaskState) {
	if len(t.states) > 0 && !t.isUnfinished() {
		return
	}

	s := t.agent.sim
	s.extend()
	if state == taskVanishes {
		t.gone = true
		s.trace("agent", "", "task %s is lost", t.id)
		s.wakeDormantPolls()
		return
	}

	status := taskStatus{at: s.elapsed, state: state, historyLength: len(t.history)}
	if state.Interrupted() {
		t.askQuestion()
		t.maySkipQuestion()
		status.message = t.questionText
		status.questionNumber = t.questionNumber
	}
	t.states = append(t.states, status)

	s.trace("agent", "", "task %s is %s %s", t.id, state, status.message)
	s.wakeDormantPolls()
}

func (t *fakeTask) askQuestion() {
	t.questionNumber++

	repeatsText := t.questionNumber > 1 && t.agent.sim.chance(t.agent.plan.repeatPercent)
	if !repeatsText {
		t.questionText = fmt.Sprintf("question %d?", t.questionNumber)
	}
}

// scheduleStep schedules the next state of the script, unless the task waits for a reply.
func (t *fakeTask) scheduleStep() {
	if t.stepScheduled || !t.canStep() {
		return
	}

	s := t.agent.sim
	t.stepScheduled = true
	s.after(s.between(100*time.Millisecond, 2*time.Minute), func() {
		t.stepScheduled = false
		if t.canStep() {
			t.step()
		}
	})
}

func (t *fakeTask) canStep() bool {
	return len(t.script) > 0 && !t.current().state.Interrupted()
}

// step moves to the next state of the script, and schedules the one after it.
func (t *fakeTask) step() {
	next := t.script[0]
	t.script = t.script[1:]

	t.moveTo(next)
	t.scheduleStep()
}

// receiveReply handles a message that continues the task.
func (t *fakeTask) receiveReply(message wireMessage) {
	s := t.agent.sim
	wasAsking := t.isAsking()

	t.addToHistory(message)
	t.replies = append(t.replies, acceptedReply{
		questionNumber: t.questionNumber,
		messageID:      message.id,
		rejects:        s.facts[message.sentBy.id].rejects,
	})

	hasNextState := len(t.script) > 0 && t.script[0] != taskVanishes
	switch {
	case !wasAsking:
		t.current().historyLength = len(t.history)
	case t.agent.plan.resumes == resumeSlowly:
		t.current().historyLength = len(t.history)
		t.stepScheduled = true
		s.after(s.between(time.Second, 2*time.Minute), t.resume)
	case t.agent.plan.resumes == resumeInCall && hasNextState:
		t.step()
	default:
		t.resume()
	}
}

func (t *fakeTask) resume() {
	t.stepScheduled = false
	t.moveTo(v1alpha1.TaskStateWorking)
	t.scheduleStep()
}

func (t *fakeTask) addToHistory(message wireMessage) {
	shown := wire.UserMessage{ID: message.id, Content: message.content, Intent: wire.Proceeds}
	if t.agent.sim.facts[message.sentBy.id].rejects {
		shown.Intent = wire.Rejects
	}
	if t.agent.plan.dropsMetadata {
		shown.Content = wire.Content{Text: message.content.Text}
	}

	t.history = append(t.history, message.id)
	t.userMessages = append(t.userMessages, shown)
}

// hasReply reports whether the task has accepted a reply to its latest question.
func (t *fakeTask) hasReply() bool {
	return slices.ContainsFunc(t.replies, func(reply acceptedReply) bool { return reply.questionNumber == t.questionNumber })
}

func (t *fakeTask) isUnfinished() bool {
	return !t.gone && !t.current().state.Terminal()
}

// isAsking reports whether the task waits for a reply.
func (t *fakeTask) isAsking() bool {
	return !t.gone && t.current().state.Interrupted() && !t.hasReply()
}

func (t *fakeTask) isListedYet() bool {
	return t.agent.sim.elapsed >= t.listedAt
}

// matches reports whether the task passes the filters of ListTasks.
func (t *fakeTask) matches(query wire.Query) bool {
	isInContext := query.ContextID == "" || t.contextID == query.ContextID || slices.Contains(query.OtherContextIDs, t.contextID)
	isRecent := query.After.IsZero() || !startOfTime.Add(t.current().at).Before(query.After)
	return !t.gone && isInContext && isRecent
}

// snapshot returns what the agent shows of the task as it was at a time.
func (t *fakeTask) snapshot(asOf time.Duration) *wire.Task {
	plan := t.agent.plan
	status := t.statusAsOf(asOf)
	task := &wire.Task{ID: t.id, ContextID: t.contextID, State: status.state, Message: status.message}

	if plan.showsTimestamps {
		task.Timestamp = startOfTime.Add(status.at)
		if plan.stampsResponses {
			task.Timestamp = startOfTime.Add(max(asOf, status.at))
		}
	}

	if status.questionNumber > 0 {
		task.MessageParts = []wire.ArtifactPart{{Text: true, Content: []byte(status.message)}}
		if plan.namesQuestions {
			task.MessageID = "q" + strconv.Itoa(status.questionNumber)
		}
	}

	if plan.showsHistory {
		task.History = t.history[:status.historyLength]
		for _, message := range t.userMessages[:status.historyLength] {
			if task.IndexOfUserMessage(message.ID) < 0 {
				task.UserMessages = append(task.UserMessages, message)
			}
		}
		if status.questionNumber > 0 {
			task.LastWords = groundsPrefix + status.message
		}
	}

	task.UnreliableCompletion = t.agent.sim.completesUnreliably() && status.state == v1alpha1.TaskStateCompleted
	if status.state.Terminal() {
		t.addEvidence(task)
	}
	return task
}

// statusAsOf returns the status at a time, or the first one if the task is younger.
func (t *fakeTask) statusAsOf(asOf time.Duration) taskStatus {
	for _, status := range slices.Backward(t.states) {
		if status.at <= asOf {
			return status
		}
	}
	return t.states[0]
}
