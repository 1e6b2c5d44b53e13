// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// Variants of messageQuery.
var (
	ownContextQuery = wire.Query{MessageID: "m-1", ContextID: "c-1", OwnsContext: true}
	// recentTasksQuery has no context, and is limited to the tasks since 14:00.
	recentTasksQuery   = wire.Query{MessageID: "m-1", After: time.Date(2026, 11, 3, 14, 0, 0, 0, time.UTC)}
	threeContextsQuery = wire.Query{MessageID: "m-1", ContextID: "c-3", OtherContextIDs: []string{"c-2", "c-1"}}
)

func TestFindTaskFindsTheMessage(t *testing.T) {
	tests := map[string]struct {
		agent     *listingAgent
		query     wire.Query
		wantCalls callCounts
	}{
		"on the first page": {
			agent:     &listingAgent{tasks: []listedTask{taskWith("t-1", "m-1", "r-1")}},
			query:     messageQuery,
			wantCalls: callCounts{Lists: 1, Gets: 1},
		},
		"on the last page": {
			agent:     &listingAgent{tasks: append(unrelatedTasks(6), taskWith("t-1", "m-1", "r-1")), pageSize: 2},
			query:     messageQuery,
			wantCalls: callCounts{Lists: 4, Gets: 1},
		},
		"in a history that only GetTask shows": {
			agent:     &listingAgent{tasks: []listedTask{{id: "t-1", fullHistory: []string{"m-1"}}}},
			query:     messageQuery,
			wantCalls: callCounts{Lists: 1, Gets: 1},
		},
		"in its own context, although the listing shortens the history": {
			agent:     &listingAgent{tasks: []listedTask{{id: "t-1", history: []string{"r-1"}, fullHistory: []string{"m-1", "r-1"}}}},
			query:     ownContextQuery,
			wantCalls: callCounts{Lists: 1, Gets: 1},
		},
		"although a later task shows the whole conversation": {
			agent: &listingAgent{
				tasks:    []listedTask{taskWith("t-0", "m-1 of t-1", "m-2 of t-0"), taskWith("t-1", "m-1", "r-1")},
				pageSize: 5,
			},
			query:     messageQuery,
			wantCalls: callCounts{Lists: 1, Gets: 1},
		},
		"in a task that looks too old, because clocks differ": {
			agent: &listingAgent{tasks: []listedTask{
				{id: "t-1", context: noContext, timestamp: "2026-11-03T13:59:59Z", history: []string{"m-1"}},
			}},
			query:     recentTasksQuery,
			wantCalls: callCounts{Lists: 1, Gets: 1},
		},
		"in an additional context": {
			agent:     &listingAgent{tasks: []listedTask{taskWith("t-1", "m-1", "r-1")}},
			query:     threeContextsQuery,
			wantCalls: callCounts{Lists: 3, Gets: 1},
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			result := tc.agent.connect(t).FindTask(t.Context(), tc.query)

			task := requireTask(t, result)
			assert.Equal(t, "task", task.ID, "t-1")
			assert.Equal(t, "number of artifacts", len(task.Artifacts), 1)
			assert.Equal(t, "duplicates", result.OtherTaskIDs, nil)
			assert.Equal(t, "calls", tc.agent.calls, tc.wantCalls)
		})
	}
}

func TestFindTaskProvesThatTheMessageIsAbsent(t *testing.T) {
	addOldTask := func(tasks []listedTask, page int) []listedTask {
		task := taskWith(fmt.Sprint("new-", page), "m-9")
		task.timestamp = fmt.Sprintf("2020-01-01T00:00:0%dZ", page)
		return append(tasks, task)
	}

	tests := map[string]struct {
		agent     *listingAgent
		query     wire.Query
		wantCalls callCounts
	}{
		"there is no task": {
			agent:     &listingAgent{},
			query:     messageQuery,
			wantCalls: callCounts{Lists: 1},
		},
		"the result is an empty object": {
			agent:     &listingAgent{listResponse: rpcResult(`{}`)},
			query:     messageQuery,
			wantCalls: callCounts{Lists: 1},
		},
		"the result is an empty list in a wrapper": {
			agent:     &listingAgent{listResponse: rpcResult(`{"data":{"tasks":[]}}`)},
			query:     messageQuery,
			wantCalls: callCounts{Lists: 1},
		},
		"two scans of three pages don't show it": {
			agent:     &listingAgent{tasks: unrelatedTasks(5), pageSize: 2},
			query:     messageQuery,
			wantCalls: callCounts{Lists: 6},
		},
		"only a task of another context has it": {
			agent:     &listingAgent{tasks: []listedTask{{id: "x", context: "c-9", history: []string{"m-1"}}}},
			query:     messageQuery,
			wantCalls: callCounts{Lists: 1},
		},
		"a task without history is too old": {
			agent:     &listingAgent{tasks: []listedTask{{id: "t-old", context: noContext, timestamp: "2026-11-03T13:59:59Z"}}},
			query:     recentTasksQuery,
			wantCalls: callCounts{Lists: 1},
		},
		"each task shows its history to GetTask": {
			agent:     &listingAgent{tasks: tasksListedWithoutHistory(50), pageSize: 100},
			query:     messageQuery,
			wantCalls: callCounts{Lists: 1, Gets: 50},
		},
		"an unrelated task is added with each page": {
			agent:     &listingAgent{tasks: unrelatedTasks(101), pageSize: 100, beforePage: addOldTask},
			query:     messageQuery,
			wantCalls: callCounts{Lists: 4},
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			result := tc.agent.connect(t).FindTask(t.Context(), tc.query)

			checkOutcome(t, result, wire.Absent, "MessageNotFound")
			assert.Equal(t, "calls", tc.agent.calls, tc.wantCalls)
		})
	}
}

func TestFindTaskReportsAPartialSearch(t *testing.T) {
	tests := map[string]struct {
		agent     *listingAgent
		query     wire.Query
		wantCode  string
		wantCalls callCounts
	}{
		"a task shows no history": {
			agent:     &listingAgent{tasks: []listedTask{{id: "b"}}},
			query:     messageQuery,
			wantCode:  "HistoryMissing",
			wantCalls: callCounts{Lists: 1, Gets: 1},
		},
		"the agent has silently cut a history": {
			agent:     &listingAgent{tasks: []listedTask{taskWith("b", "a-7", "m-2", "a-8")}},
			query:     messageQuery,
			wantCode:  "HistoryMissing",
			wantCalls: callCounts{Lists: 1, Gets: 1},
		},
		"a task of an additional context shows no history": {
			agent:     &listingAgent{tasks: []listedTask{{id: "b", context: "c-2"}}},
			query:     threeContextsQuery,
			wantCode:  "HistoryMissing",
			wantCalls: callCounts{Lists: 3, Gets: 1},
		},
		"a task in the message's own context doesn't show it": {
			agent:     &listingAgent{tasks: unrelatedTasks(1)},
			query:     ownContextQuery,
			wantCode:  "HistoryMissing",
			wantCalls: callCounts{Lists: 1, Gets: 1},
		},
		"the message belongs to a task that isn't listed": {
			agent:     &listingAgent{tasks: []listedTask{taskWith("t-0", "m-1 of t-1", "m-2 of t-0")}},
			query:     messageQuery,
			wantCode:  "HistoryMissing",
			wantCalls: callCounts{Lists: 1, Gets: 1},
		},
		"more than 50 tasks are listed without history": {
			agent:     &listingAgent{tasks: tasksListedWithoutHistory(60), pageSize: 100},
			query:     messageQuery,
			wantCode:  "HistoryMissing",
			wantCalls: callCounts{Lists: 1, Gets: 50},
		},
		"there are more than 10,000 tasks": {
			agent:     &listingAgent{tasks: unrelatedTasks(10_001), pageSize: 100},
			query:     messageQuery,
			wantCode:  "ListingIncomplete",
			wantCalls: callCounts{Lists: 100},
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			result := tc.agent.connect(t).FindTask(t.Context(), tc.query)

			checkOutcome(t, result, wire.Absent, tc.wantCode)
			assert.Equal(t, "calls", tc.agent.calls, tc.wantCalls)
		})
	}
}

func TestFindTaskIsUnsupportedIfTheListingIsRefused(t *testing.T) {
	refusals := map[string]string{
		"MethodNotFound":       `{"code":-32601}`,
		"UnsupportedOperation": `{"code":-32004}`,
		"Unauthenticated":      `{"code":-31401}`,
	}

	for name, refusal := range refusals {
		t.Run(name, func(t *testing.T) {
			agent := &listingAgent{listResponse: rpcError(refusal)}

			result := agent.connect(t).FindTask(t.Context(), messageQuery)

			checkOutcome(t, result, wire.Refused, "LookupUnsupported")
			assert.Equal(t, "calls", agent.calls, callCounts{Lists: 1})
		})
	}
}

func TestFindTaskIsAmbiguousIfTheListingFails(t *testing.T) {
	tests := map[string]struct {
		agent     *listingAgent
		wantCode  string
		wantLists int
	}{
		"the agent has an internal error": {
			agent:     &listingAgent{listResponse: rpcError(`{"code":-32603}`)},
			wantCode:  "InternalError",
			wantLists: 1,
		},
		"the result is another kind of object": {
			agent:     &listingAgent{listResponse: rpcResult(`{"items":[]}`)},
			wantCode:  "InvalidResponse",
			wantLists: 1,
		},
		"a task has no id": {
			agent:     &listingAgent{listResponse: rpcResult(`{"tasks":[{}]}`)},
			wantCode:  "InvalidResponse",
			wantLists: 1,
		},
		"the page token repeats": {
			agent:     &listingAgent{listResponse: rpcResult(`{"tasks":[],"nextPageToken":"x"}`)},
			wantCode:  "ListingIncomplete",
			wantLists: 2,
		},
		"there are too many pages": {
			agent:     &listingAgent{tasks: unrelatedTasks(maxPages + 1)},
			wantCode:  "ListingIncomplete",
			wantLists: maxPages,
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			result := tc.agent.connect(t).FindTask(t.Context(), messageQuery)

			checkOutcome(t, result, wire.Ambiguous, tc.wantCode)
			assert.Equal(t, "calls", tc.agent.calls, callCounts{Lists: tc.wantLists})
		})
	}
}

// A listing of several pages loses entries while it changes, so only two equal scans prove that a message is absent.
func TestFindTaskWhileTheListingChanges(t *testing.T) {
	t.Run("a listing that keeps changing proves nothing", func(t *testing.T) {
		agent := &listingAgent{tasks: unrelatedTasks(12), pageSize: 10}
		agent.beforePage = func(tasks []listedTask, page int) []listedTask {
			return append(tasks, taskWith(fmt.Sprint("new-", page), "m-x"))
		}

		result := agent.connect(t).FindTask(t.Context(), messageQuery)

		checkOutcome(t, result, wire.Ambiguous, "ListingIncomplete")
	})

	t.Run("one change costs a third scan", func(t *testing.T) {
		agent := &listingAgent{tasks: unrelatedTasks(12), pageSize: 10}
		agent.beforePage = func(tasks []listedTask, page int) []listedTask {
			if page == 3 {
				return tasks[1:]
			}
			return tasks
		}

		result := agent.connect(t).FindTask(t.Context(), messageQuery)

		checkOutcome(t, result, wire.Absent, "MessageNotFound")
		assert.Equal(t, "pages in three scans", agent.calls.Lists, 6)
	})

	t.Run("a task that moves to the front is found by the next scan", func(t *testing.T) {
		agent := &listingAgent{tasks: append(unrelatedTasks(4), taskWith("t-1", "m-1")), pageSize: 2}
		agent.beforePage = func(tasks []listedTask, page int) []listedTask {
			if page == 2 {
				return slices.Concat(tasks[4:], tasks[:4])
			}
			return tasks
		}

		result := agent.connect(t).FindTask(t.Context(), messageQuery)

		checkOutcome(t, result, wire.Accepted, "")
		if agent.calls.Lists <= 3 {
			t.Errorf("the lookup read %d pages, want more than the 3 of one scan", agent.calls.Lists)
		}
	})
}

func TestFindTaskReturnsTheOldestTaskAndNamesItsDuplicates(t *testing.T) {
	tests := map[string]struct {
		tasks          []listedTask
		wantDuplicates []string
	}{
		"across three pages": {
			tasks: []listedTask{
				{id: "t-c", timestamp: "2026-11-03T14:00:09Z", history: []string{"m-1"}},
				{id: "t-b", timestamp: "2026-11-03T14:00:05Z", history: []string{"m-1"}},
				{id: "t-a", timestamp: "2026-11-03T14:00:00Z", history: []string{"m-1"}},
			},
			wantDuplicates: []string{"t-b", "t-c"},
		},
		"in histories that only GetTask shows": {
			tasks: []listedTask{
				{id: "t-c", timestamp: "2026-11-03T14:00:09Z", fullHistory: []string{"m-1"}},
				{id: "t-a", timestamp: "2026-11-03T14:00:00Z", fullHistory: []string{"m-1"}},
			},
			wantDuplicates: []string{"t-c"},
		},
		"a task that is listed twice is no duplicate": {
			tasks: []listedTask{
				{id: "t-a", timestamp: "2026-11-03T14:00:05Z", history: []string{"m-1"}},
				{id: "t-a", timestamp: "2026-11-03T14:00:05Z", history: []string{"m-1"}},
			},
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := &listingAgent{tasks: tc.tasks}

			result := agent.connect(t).FindTask(t.Context(), messageQuery)

			assert.Equal(t, "task", requireTask(t, result).ID, "t-a")
			assert.Equal(t, "duplicates", result.OtherTaskIDs, tc.wantDuplicates)
			assert.Equal(t, "presence of a detail", result.Detail != "", tc.wantDuplicates != nil)
		})
	}
}

// The results of a finished task must not be lost because GetTask fails once.
func TestFindTaskWhenGetTaskFails(t *testing.T) {
	tests := map[string]struct {
		state       string
		getError    string
		wantOutcome wire.Outcome
	}{
		"an internal error leaves a finished task unclear": {state: "completed", getError: `{"code":-32603}`, wantOutcome: wire.Ambiguous},
		"TaskNotFound leaves a finished task unclear":      {state: "completed", getError: `{"code":-32001}`, wantOutcome: wire.Ambiguous},
		"a task that can never be read is accepted":        {state: "completed", getError: `{"code":-32601}`, wantOutcome: wire.Accepted},
		"a working task is accepted":                       {state: "working", getError: `{"code":-32603}`, wantOutcome: wire.Accepted},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := &listingAgent{
				tasks:       []listedTask{{id: "t-1", state: tc.state, history: []string{"m-1"}}},
				getResponse: rpcError(tc.getError),
			}

			result := agent.connect(t).FindTask(t.Context(), messageQuery)

			assert.Equal(t, "outcome", result.Outcome, tc.wantOutcome)
		})
	}
}

func TestFoundTaskThatCannotBeReadHasUnreadResults(t *testing.T) {
	agent := &listingAgent{
		tasks:       []listedTask{{id: "t-1", state: "completed", history: []string{"m-1"}}},
		getResponse: rpcError(`{"code":-32004,"message":"unsupported"}`),
	}

	task := requireTask(t, agent.connect(t).FindTask(t.Context(), messageQuery))

	if task.MoreArtifacts == 0 {
		t.Error("the task seems to have no results, want unread artifacts")
	}
}

func TestFindTaskInTheMessagesOwnContext(t *testing.T) {
	const taskOfOtherMessage = `{"id":"t-1","contextId":"c-1","status":{"state":"working"},"history":[{"messageId":"m-2","role":"ROLE_USER"}]}`

	tests := map[string]struct {
		given          func(*listingAgent, *wire.Query)
		wantOutcome    wire.Outcome
		wantCandidates []string
	}{
		"the only task matches although it has no history": {
			given:       func(*listingAgent, *wire.Query) {},
			wantOutcome: wire.Accepted,
		},
		"it doesn't match unless the query accepts it": {
			given:          func(_ *listingAgent, query *wire.Query) { query.AcceptsOnlyTask = false },
			wantOutcome:    wire.Absent,
			wantCandidates: []string{"t-1"},
		},
		"it doesn't match if it shows another message": {
			given:          func(agent *listingAgent, _ *wire.Query) { agent.getResponse = rpcResult(taskOfOtherMessage) },
			wantOutcome:    wire.Absent,
			wantCandidates: []string{"t-1"},
		},
		"neither of two tasks matches": {
			given:          func(agent *listingAgent, _ *wire.Query) { agent.tasks = append(agent.tasks, listedTask{id: "t-2"}) },
			wantOutcome:    wire.Absent,
			wantCandidates: []string{"t-1", "t-2"},
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := &listingAgent{tasks: []listedTask{{id: "t-1"}}}
			query := wire.Query{MessageID: "m-1", ContextID: "c-1", OwnsContext: true, AcceptsOnlyTask: true}
			tc.given(agent, &query)

			result := agent.connect(t).FindTask(t.Context(), query)

			assert.Equal(t, "outcome", result.Outcome, tc.wantOutcome)
			assert.Equal(t, "candidates", result.CandidateTaskIDs, tc.wantCandidates)
		})
	}
}

func TestFindOpenTask(t *testing.T) {
	tests := map[string]struct {
		tasks       []listedTask
		wantOutcome wire.Outcome
		wantCode    string
		wantTasks   []string
	}{
		"finished tasks and those of other contexts don't count": {
			tasks:       []listedTask{{id: "t-1", state: "completed"}, {id: "t-2", context: "c-2"}},
			wantOutcome: wire.Absent,
		},
		"the task of another message counts": {
			tasks:       []listedTask{taskWith("other", "m-2")},
			wantOutcome: wire.Accepted,
			wantTasks:   []string{"other"},
		},
		"a task without history may be the message's own": {
			tasks:       []listedTask{{id: "t-1"}},
			wantOutcome: wire.Accepted,
			wantCode:    "HistoryMissing",
			wantTasks:   []string{"t-1"},
		},
		"a task without history doesn't hide that of another message": {
			tasks:       []listedTask{{id: "a"}, taskWith("other", "m-2")},
			wantOutcome: wire.Accepted,
			wantTasks:   []string{"other"},
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := &listingAgent{tasks: tc.tasks}

			result := agent.connect(t).FindOpenTask(t.Context(), messageQuery)

			assert.Equal(t, "outcome", result.Outcome, tc.wantOutcome)
			assert.Equal(t, "code", result.Code, tc.wantCode)
			assert.Equal(t, "open tasks", result.OtherTaskIDs, tc.wantTasks)
		})
	}
}

func TestFindTaskPrefersACompletedDuplicate(t *testing.T) {
	result := newAgentWithCompletedDuplicate().connect(t).FindTask(t.Context(), messageQuery)

	assert.Equal(t, "task", requireTask(t, result).ID, "t-2")
	assert.Equal(t, "duplicates", result.OtherTaskIDs, []string{"t-1"})
}

func TestFindDuplicatesPrefersACompletedDuplicate(t *testing.T) {
	tests := map[string]struct {
		// state is that of t-1, the task in the response to the message.
		state         v1alpha1.TaskState
		getResponse   string
		wantTask      string
		wantDuplicate string
	}{
		"to a task that is working":        {state: v1alpha1.TaskStateWorking, wantTask: "t-2", wantDuplicate: "t-1"},
		"to a task that has failed":        {state: v1alpha1.TaskStateFailed, wantTask: "t-2", wantDuplicate: "t-1"},
		"not to a task that has completed": {state: v1alpha1.TaskStateCompleted, wantTask: "t-1", wantDuplicate: "t-2"},
		"not if the duplicate can't be read": {
			state:         v1alpha1.TaskStateWorking,
			getResponse:   rpcError(`{"code":-32603}`),
			wantTask:      "t-1",
			wantDuplicate: "t-2",
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			agent := newAgentWithCompletedDuplicate()
			agent.getResponse = tc.getResponse
			sent := wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: "t-1", State: tc.state}}

			result := agent.connect(t).FindDuplicates(t.Context(), messageQuery, sent)

			assert.Equal(t, "task", requireTask(t, result).ID, tc.wantTask)
			assert.Equal(t, "duplicates", result.OtherTaskIDs, []string{tc.wantDuplicate})
		})
	}
}

func TestListTasksOfLeavesOutTasksThatOnlyRepeatTheMessage(t *testing.T) {
	agent := &listingAgent{
		pageSize: 100,
		tasks: []listedTask{
			taskWith("t-1", "m-1"),
			taskWith("t-2", "m-1"),
			taskWith("later", "m-1 of t-1", "m-2"),
			{id: "elsewhere", context: "c-9", history: []string{"m-1"}},
		},
	}

	tasks := agent.connect(t).ListTasksOf(t.Context(), messageQuery)

	ids := taskIDsExcept(tasks, "")
	slices.Sort(ids)
	assert.Equal(t, "tasks", ids, []string{"t-1", "t-2"})
	assert.Equal(t, "calls", agent.calls, callCounts{Lists: 1})
}

func TestRefusedListingSuspendsOnlyTheDuplicateSearch(t *testing.T) {
	agent := &listingAgent{listResponse: rpcError(`{"code":-32601}`)}
	now := time.Now()
	client := agent.connect(t, func(c *Config) { c.Now = func() time.Time { return now } })
	searchDuplicates := func() { client.With(CallOptions{}).ListTasksOf(t.Context(), messageQuery) }

	searchDuplicates()
	assert.Equal(t, "listings after the first search", agent.calls.Lists, 1)

	now = now.Add(9 * time.Minute)
	searchDuplicates()
	assert.Equal(t, "listings after a search nine minutes later", agent.calls.Lists, 1)

	now = now.Add(time.Minute)
	searchDuplicates()
	assert.Equal(t, "listings after a search ten minutes later", agent.calls.Lists, 2)

	client.FindTask(t.Context(), messageQuery)
	assert.Equal(t, "listings after a lookup", agent.calls.Lists, 3)
}

// newAgentWithCompletedDuplicate returns an agent with two tasks for the message: t-1 is working, and t-2 has completed.
func newAgentWithCompletedDuplicate() *listingAgent {
	return &listingAgent{
		pageSize: 100,
		tasks:    []listedTask{taskWith("t-1", "m-1"), {id: "t-2", state: "completed", history: []string{"m-1"}}},
	}
}
