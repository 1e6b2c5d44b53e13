// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"fmt"
	"net/http"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// listedTask is a task of a listing agent.
type listedTask struct {
	id, context, state, timestamp string
	// history is what ListTasks shows and read what GetTask shows, if that differs: messageIds, or "m-1 of t-1" with a taskId.
	history, read []string
}

func (l listedTask) json(history []string, artifacts string) string {
	var messages []string
	for _, text := range history {
		id, task, _ := strings.Cut(text, " of ")
		messages = append(messages, fmt.Sprintf(`{"messageId":%q,"taskId":%q}`, id, task))
	}
	if l.state == "" {
		l.state = "working"
	}
	return fmt.Sprintf(`{"id":%q,"contextId":%q,"status":{"state":%q,"timestamp":%q},"history":[%s],"artifacts":[%s]}`,
		l.id, l.context, l.state, l.timestamp, strings.Join(messages, ","), artifacts)
}

// listingAgent lists its tasks in pages.
type listingAgent struct {
	tasks    []listedTask
	pageSize int
	// beforePage may change the tasks before the nth page.
	beforePage func(l *listingAgent, n int)
	// responses replace those to a method. maxHistory is the largest historyLength that is allowed; 0 for any.
	responses  map[string]string
	maxHistory int

	mu          sync.Mutex
	lists, gets int
	requests    []received
}

func (l *listingAgent) open(t *testing.T) *testAgent {
	t.Helper()
	return serve(t, func(w http.ResponseWriter, r received) {
		l.mu.Lock()
		defer l.mu.Unlock()
		_, _ = w.Write([]byte(strings.ReplaceAll(l.respond(r), "$ID", r.id())))
	})
}

func (l *listingAgent) respond(r received) string {
	isList := strings.Contains(r.body, `"ListTasks"`)
	l.requests = append(l.requests, r)
	if isList {
		l.lists++
	} else {
		l.gets++
	}
	if length := int(r.param("historyLength").Int()); l.maxHistory > 0 && length > l.maxHistory {
		return rpcError(`{"code":-32602,"message":"historyLength is too large"}`)
	}
	if response := l.responses[map[bool]string{true: "ListTasks", false: "GetTask"}[isList]]; response != "" {
		return response
	}
	if isList {
		return l.list(r)
	}
	for _, task := range l.tasks {
		if task.id == r.param("id").String() {
			if task.read == nil {
				task.read = task.history
			}
			return rpcResult(task.json(task.read, `{"artifactId":"a","parts":[{"text":"report"}]}`))
		}
	}
	return rpcError(`{"code":-32001,"message":"no"}`)
}

func (l *listingAgent) list(r received) string {
	if l.beforePage != nil {
		l.beforePage(l, l.lists)
	}
	from, _ := strconv.Atoi(r.param("pageToken").String())
	from = min(from, len(l.tasks))
	to, next := min(from+max(l.pageSize, 1), len(l.tasks)), ""
	if to < len(l.tasks) {
		next = strconv.Itoa(to)
	}
	var page []string
	for _, task := range l.tasks[from:to] {
		page = append(page, task.json(task.history, ""))
	}
	return rpcResult(fmt.Sprintf(`{"tasks":[%s],"nextPageToken":%q}`, strings.Join(page, ","), next))
}

// otherTasks don't have the message.
func otherTasks(n int) []listedTask {
	var list []listedTask
	for i := range n {
		list = append(list, listedTask{id: fmt.Sprintf("o-%03d", i), context: "c-1", history: []string{fmt.Sprintf("m-o%d", i)}})
	}
	return list
}

var query = wire.Query{MessageID: "m-1", ContextID: "c-1"}

func TestFindOpenTask(t *testing.T) {
	unreadable := listedTask{id: "t-1", context: "c-1"}
	for name, c := range map[string]struct {
		tasks []listedTask
		want  string
	}{
		"finished tasks and those of other contexts don't count": {
			[]listedTask{{id: "t-1", context: "c-1", state: "completed"}, {id: "t-2", context: "c-2"}}, "Absent  []"},
		"the task of another message counts":          {otherTasks(1), "Accepted  [o-000]"},
		"a task without history may be the message's": {[]listedTask{unreadable}, "Accepted HistoryMissing [t-1]"},
		"such a task doesn't hide another one": {append([]listedTask{{id: "a", context: "c-1"}}, otherTasks(1)...),
			"Accepted  [o-000]"},
	} {
		ex := connect(t, (&listingAgent{tasks: c.tasks}).open(t)).FindOpenTask(t.Context(), query)
		if got := fmt.Sprintf("%s %s %s", ex.Outcome, ex.Code, ex.OtherTaskIDs); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestFoundTaskNeverSeemsToHaveNoResults(t *testing.T) {
	find := func(getTaskError string) wire.Result {
		l := &listingAgent{
			tasks:     []listedTask{{id: "t-1", context: "c-1", state: "completed", history: []string{"m-1"}}},
			responses: map[string]string{"GetTask": rpcError(getTaskError)},
		}
		return connect(t, l.open(t)).FindTask(t.Context(), query)
	}
	if ex := find(`{"code":-32001,"message":"not found"}`); ex.Outcome != wire.Ambiguous {
		t.Errorf("a listed task that GetTask doesn't find yet is %s, want Ambiguous", ex.Outcome)
	}
	if ex := find(`{"code":-32004,"message":"unsupported"}`); ex.Task == nil || ex.Task.MoreArtifacts == 0 {
		t.Errorf("a listed task that GetTask refuses is %+v, want it with unread results", ex)
	}
}

func TestFindTask(t *testing.T) {
	mine := listedTask{id: "t-1", context: "c-1", history: []string{"m-1", "r-1"}}
	later := listedTask{id: "t-0", context: "c-1", history: []string{"m-1 of t-1", "m-2 of t-0"}}
	hidden := func(n int) (list []listedTask) {
		for i := range n {
			list = append(list, listedTask{id: fmt.Sprintf("h-%03d", i), context: "c-1", read: []string{"m-h"}})
		}
		return list
	}
	responding := func(list string) *listingAgent { return &listingAgent{responses: map[string]string{"ListTasks": list}} }
	since := wire.Query{MessageID: "m-1", After: time.Date(2026, 11, 3, 14, 0, 0, 0, time.UTC)}
	old := listedTask{id: "t-old", timestamp: "2026-11-03T13:59:59Z"}
	ownContext := wire.Query{MessageID: "m-1", ContextID: "c-1", OwnsContext: true}
	oldMatch := old
	oldMatch.history = []string{"m-1"}
	for _, c := range []struct {
		name    string
		agent   *listingAgent
		query   wire.Query
		outcome wire.Outcome
		code    string
		task    string
		// lists and gets are how many calls it takes.
		lists, gets int
	}{
		{"found on the first page", &listingAgent{tasks: []listedTask{mine}}, query, wire.Accepted, "", "t-1", 1, 1},
		{"found on the last page", &listingAgent{tasks: append(otherTasks(6), mine), pageSize: 2}, query, wire.Accepted, "",
			"t-1", 4, 1},
		{"found in a history that only GetTask shows", &listingAgent{tasks: []listedTask{{id: "t-1", context: "c-1",
			read: []string{"m-1"}}}}, query,
			wire.Accepted, "", "t-1", 1, 1},
		{"found in the message's own context, where the listing shortens the history",
			&listingAgent{tasks: []listedTask{{id: "t-1", context: "c-1",
				history: []string{"r-1"}, read: mine.history}}}, ownContext, wire.Accepted, "", "t-1", 1, 1},
		{"unclear: a task in the message's own context doesn't show it", &listingAgent{tasks: otherTasks(1)}, ownContext, wire.Absent,
			wire.CodeHistoryMissing, "", 1, 1},
		{"found although a later task shows the whole conversation", &listingAgent{tasks: []listedTask{later, mine}, pageSize: 5},
			query, wire.Accepted, "", "t-1", 1, 1},
		{"found although it looks too old, since clocks differ", &listingAgent{tasks: []listedTask{oldMatch}}, since,
			wire.Accepted, "", "t-old", 1, 1},
		{"absent: there is no task", &listingAgent{}, query, wire.Absent, "MessageNotFound", "", 1, 0},
		{"absent: no task has it", &listingAgent{tasks: otherTasks(5), pageSize: 2}, query, wire.Absent, "MessageNotFound", "",
			6, 0},
		{"absent: a task of another context has it", &listingAgent{tasks: []listedTask{{id: "x", context: "c-9",
			history: []string{"m-1"}}}}, query,
			wire.Absent, "MessageNotFound", "", 1, 0},
		{"absent: a task without history is too old", &listingAgent{tasks: []listedTask{old}}, since, wire.Absent,
			"MessageNotFound", "", 1, 0},
		{"absent: each task shows its history to GetTask", &listingAgent{tasks: hidden(50), pageSize: 100}, query, wire.Absent,
			"MessageNotFound", "", 1, 50},
		{"unclear: more tasks without history than are read", &listingAgent{tasks: hidden(60), pageSize: 100}, query,
			wire.Absent, "HistoryMissing", "", 1, 50},
		{"unclear: a task shows no history", &listingAgent{tasks: []listedTask{{id: "b", context: "c-1"}}}, query, wire.Absent,
			"HistoryMissing", "", 1, 1},
		{"unclear: it belongs to a task that isn't listed", &listingAgent{tasks: []listedTask{later}}, query, wire.Absent,
			"HistoryMissing", "", 1, 1},
		{"no such method", responding(rpcError(`{"code":-32601}`)), query, wire.Refused, "LookupUnsupported", "", 1, 0},
		{"not supported", responding(rpcError(`{"code":-32004}`)), query, wire.Refused, "LookupUnsupported", "", 1, 0},
		{"not for a caller without a name", responding(rpcError(`{"code":-31401}`)), query, wire.Refused, "LookupUnsupported",
			"", 1, 0},
		{"an internal error", responding(rpcError(`{"code":-32603}`)), query, wire.Ambiguous, "InternalError", "", 1, 0},
		{"an empty result", responding(rpcResult(`{}`)), query, wire.Absent, "MessageNotFound", "", 1, 0},
		{"another object", responding(rpcResult(`{"items":[]}`)), query, wire.Ambiguous, "InvalidResponse", "", 1, 0},
		{"a list in a wrapper", responding(rpcResult(`{"data":{"tasks":[]}}`)), query, wire.Absent, "MessageNotFound", "", 1,
			0},
		{"a task without an id", responding(rpcResult(`{"tasks":[{}]}`)), query, wire.Ambiguous, "InvalidResponse", "", 1, 0},
		{"pages that repeat themselves", responding(rpcResult(`{"tasks":[],"nextPageToken":"x"}`)), query, wire.Ambiguous,
			"ListingIncomplete", "", 2, 0},
		{"pages without an end", &listingAgent{tasks: otherTasks(maxPages + 1)}, query,
			wire.Ambiguous, "ListingIncomplete", "", maxPages, 0},
		{"unclear: 10,000 tasks are enough", &listingAgent{tasks: otherTasks(10_001), pageSize: 100}, query,
			wire.Absent, "ListingIncomplete", "", 100, 0},
		{"found in a further context", &listingAgent{tasks: []listedTask{mine}},
			wire.Query{MessageID: "m-1", ContextID: "c-3", OtherContextIDs: []string{"c-2", "c-1"}},
			wire.Accepted, "", "t-1", 3, 1},
		{"unclear: a task of a further context shows no history", &listingAgent{tasks: []listedTask{{id: "b", context: "c-2"}}},
			wire.Query{MessageID: "m-1", ContextID: "c-3", OtherContextIDs: []string{"c-2", "c-1"}},
			wire.Absent, "HistoryMissing", "", 3, 1},
		{"absent: a new task comes with each page",
			&listingAgent{tasks: otherTasks(101), pageSize: 100, beforePage: func(l *listingAgent, n int) {
				l.tasks = append(l.tasks, listedTask{
					id:        fmt.Sprint("new-", n),
					context:   "c-1",
					history:   []string{"m-9"},
					timestamp: fmt.Sprintf("2020-01-01T00:00:0%dZ", n),
				})
			}}, query, wire.Absent, "MessageNotFound", "", 4, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			ex := connect(t, c.agent.open(t)).FindTask(t.Context(), c.query)
			if c.outcome != wire.Accepted || ex.Outcome != wire.Accepted {
				expect(t, ex, c.outcome, c.code)
			} else if ex.Task.ID != c.task || ex.OtherTaskIDs != nil || len(ex.Task.Artifacts) != 1 {
				t.Errorf("got task %+v and others %v, want %s with its artifact", ex.Task, ex.OtherTaskIDs, c.task)
			}
			if c.agent.lists != c.lists || c.agent.gets != c.gets {
				t.Errorf("it took %d ListTasks and %d GetTask, want %d and %d", c.agent.lists, c.agent.gets, c.lists, c.gets)
			}
		})
	}
}

// A listing of several pages loses entries while it changes, so only two equal scans prove that a message is absent.
func TestFindTask_changingList(t *testing.T) {
	t.Run("never at rest", func(t *testing.T) {
		l := &listingAgent{tasks: otherTasks(12), pageSize: 10, beforePage: func(l *listingAgent, n int) {
			l.tasks = append(l.tasks, listedTask{id: fmt.Sprintf("new-%d", n), context: "c-1", history: []string{"m-x"}})
		}}
		expect(t, connect(t, l.open(t)).FindTask(t.Context(), query), wire.Ambiguous, "ListingIncomplete")
	})
	t.Run("at rest after one change", func(t *testing.T) {
		l := &listingAgent{tasks: otherTasks(12), pageSize: 10, beforePage: func(l *listingAgent, n int) {
			if n == 3 {
				l.tasks = l.tasks[1:]
			}
		}}
		expect(t, connect(t, l.open(t)).FindTask(t.Context(), query), wire.Absent, "MessageNotFound")
		if l.lists != 6 {
			t.Errorf("it took %d pages, want three scans of two", l.lists)
		}
	})
	t.Run("the task moves to the front while the pages are read", func(t *testing.T) {
		l := &listingAgent{tasks: append(otherTasks(4), listedTask{id: "t-1", context: "c-1", history: []string{"m-1"}}),
			pageSize: 2}
		l.beforePage = func(l *listingAgent, n int) {
			if n == 2 {
				l.tasks = append(l.tasks[4:], l.tasks[:4]...)
			}
		}
		if ex := connect(t, l.open(t)).FindTask(t.Context(), query); ex.Outcome != wire.Accepted || l.lists <= 3 {
			t.Errorf("got %+v after %d pages", ex, l.lists)
		}
	})
}

func TestRefusedListingSuspendsOnlyTheDuplicateSearch(t *testing.T) {
	agent := &listingAgent{responses: map[string]string{"ListTasks": rpcError(`{"code":-32601}`)}}
	now := time.Now()
	client := connect(t, agent.open(t), func(c *Config) { c.Now = func() time.Time { return now } })
	searchDuplicates := func() { client.With(CallOptions{}).ListTasksOf(t.Context(), query) }

	for _, step := range []struct {
		name      string
		after     time.Duration
		call      func()
		wantLists int
	}{
		{"the first search", 0, searchDuplicates, 1},
		{"a search after nine minutes", 9 * time.Minute, searchDuplicates, 1},
		{"a search after ten minutes", time.Minute, searchDuplicates, 2},
		{"a lookup", 0, func() { client.FindTask(t.Context(), query) }, 3},
	} {
		now = now.Add(step.after)
		step.call()
		if agent.lists != step.wantLists {
			t.Fatalf("%d listings after %s, want %d", agent.lists, step.name, step.wantLists)
		}
	}
}

func TestFindTask_severalTasks(t *testing.T) {
	at := func(id, second string, history ...string) listedTask {
		return listedTask{id: id, context: "c-1", history: history, timestamp: "2026-11-03T14:00:" + second + "Z"}
	}
	hidden := func(l listedTask) listedTask {
		l.history, l.read = nil, l.history
		return l
	}
	for _, c := range []struct {
		name   string
		tasks  []listedTask
		oldest string
		others []string
	}{
		{"on three pages", []listedTask{at("t-c", "09", "m-1"), at("t-b", "05", "m-1"), at("t-a", "00", "m-1")}, "t-a",
			[]string{"t-b", "t-c"}},
		{"a task that is listed twice", []listedTask{at("t-a", "05", "m-1"), at("t-a", "05", "m-1")}, "t-a", nil},
		{"in histories that only GetTask shows", []listedTask{hidden(at("t-c", "09", "m-1")), hidden(at("t-a", "00", "m-1"))},
			"t-a", []string{"t-c"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			ex := connect(t, (&listingAgent{tasks: c.tasks}).open(t)).FindTask(t.Context(), query)
			if ex.Outcome != wire.Accepted || ex.Task.ID != c.oldest || !slices.Equal(ex.OtherTaskIDs, c.others) ||
				(ex.Detail != "") != (c.others != nil) {
				t.Errorf("got %+v, want %s and %v", ex, c.oldest, c.others)
			}
		})
	}
}

// The results of a finished task are not lost because GetTask fails once.
func TestFindTask_unreadableTask(t *testing.T) {
	for _, c := range []struct {
		name, state, response string
		outcome               wire.Outcome
	}{
		{"finished, and an internal error", "completed", rpcError(`{"code":-32603,"message":"no"}`), wire.Ambiguous},
		{"finished, and never readable", "completed", rpcError(`{"code":-32601,"message":"no"}`), wire.Accepted},
		{"working, and an internal error", "working", rpcError(`{"code":-32603,"message":"no"}`), wire.Accepted},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := &listingAgent{tasks: []listedTask{{id: "t-1", context: "c-1", state: c.state, history: []string{"m-1"}}},
				responses: map[string]string{"GetTask": c.response}}
			if ex := connect(t, l.open(t)).FindTask(t.Context(), query); ex.Outcome != c.outcome {
				t.Errorf("got %+v, want %s", ex, c.outcome)
			}
		})
	}
}

// An agent that caps historyLength is asked for less, and the client remembers it. A history of that length may lack the message.
func TestHistoryLength(t *testing.T) {
	history := func(n int) (ids []string) {
		for i := range n {
			ids = append(ids, fmt.Sprintf("r-%d", i))
		}
		return ids
	}
	for _, c := range []struct {
		name    string
		cap     int
		history []string
		code    string
		asked   []int64
	}{
		{"a cap of 100, shorter histories", 100, history(3), "MessageNotFound", []int64{1000, 100, 100}},
		{"a cap of 10, and a history that is as long", 10, history(10), "HistoryMissing", []int64{1000, 100, 10, 10, 10, 10}},
		{"no length is allowed", 1, history(3), "HistoryMissing", []int64{1000, 100, 10, 0, 0, 0, 0}},
	} {
		t.Run(c.name, func(t *testing.T) {
			l := &listingAgent{tasks: []listedTask{{id: "t-1", context: "c-1", history: c.history}}, maxHistory: c.cap}
			client := connect(t, l.open(t))
			for range 2 {
				expect(t, client.FindTask(t.Context(), query), wire.Absent, c.code)
			}

			var asked []int64
			for _, r := range l.requests {
				asked = append(asked, r.param("historyLength").Int())
			}
			if !slices.Equal(asked, c.asked) {
				t.Errorf("asked for %v, want %v", asked, c.asked)
			}
		})
	}
}

// A listing of many small tasks must not take much memory, and what is left out must be reported.
func TestFindTask_manySmallTasks(t *testing.T) {
	task := `{"id":"t"},`
	a := serveBody(t, 200, rpcResult(`{"tasks":[`+strings.Repeat(task, 3*maxTasksListed)+`{"id":"t"}]}`))
	c := connect(t, a)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	expect(t, c.FindTask(t.Context(), query), wire.Absent, "ListingIncomplete")
	runtime.ReadMemStats(&after)
	if allocated := (after.TotalAlloc - before.TotalAlloc) >> 20; allocated > 500 {
		t.Errorf("%d MiB were allocated", allocated)
	}
}

func TestACompletedDuplicateIsPreferred(t *testing.T) {
	tasks := []listedTask{
		{id: "t-1", context: "c-1", history: []string{"m-1"}},
		{id: "t-2", context: "c-1", history: []string{"m-1"}, state: "completed"},
	}
	client := connect(t, (&listingAgent{pageSize: 100, tasks: tasks}).open(t))
	failures := map[string]string{"GetTask": rpcError(`{"code":-32603}`)}
	failing := connect(t, (&listingAgent{pageSize: 100, tasks: tasks, responses: failures}).open(t))

	afterSend := func(client *Client, state v1alpha1.TaskState) wire.Result {
		return client.FindDuplicates(t.Context(), query, wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: "t-1", State: state}})
	}
	for _, c := range []struct {
		name        string
		got         wire.Result
		kept, other string
	}{
		{"in a lookup", client.FindTask(t.Context(), query), "t-2", "t-1"},
		{"to a response that is working", afterSend(client, v1alpha1.TaskStateWorking), "t-2", "t-1"},
		{"to a response that has failed", afterSend(client, v1alpha1.TaskStateFailed), "t-2", "t-1"},
		{"not to a response that has completed", afterSend(client, v1alpha1.TaskStateCompleted), "t-1", "t-2"},
		{"not if it can't be read", afterSend(failing, v1alpha1.TaskStateWorking), "t-1", "t-2"},
	} {
		if c.got.Task.ID != c.kept || !slices.Equal(c.got.OtherTaskIDs, []string{c.other}) {
			t.Errorf("%s: got %s with duplicates %v, want %s with %s", c.name, c.got.Task.ID, c.got.OtherTaskIDs, c.kept, c.other)
		}
	}
}

func TestListTasksOfLeavesOutTasksThatOnlyRepeatTheMessage(t *testing.T) {
	l := &listingAgent{pageSize: 100, tasks: []listedTask{
		{id: "t-1", context: "c-1", history: []string{"m-1"}}, {id: "t-2", context: "c-1", history: []string{"m-1"}},
		{id: "later", context: "c-1", history: []string{"m-1 of t-1", "m-2"}}, {id: "elsewhere", context: "c-9", history: []string{"m-1"}},
	}}
	got := taskIDsExcept(connect(t, l.open(t)).ListTasksOf(t.Context(), query), "")
	if slices.Sort(got); !slices.Equal(got, []string{"t-1", "t-2"}) || l.lists+l.gets != 1 {
		t.Errorf("got %v with %d calls, want t-1 and t-2 with one call", got, l.lists+l.gets)
	}
}

func TestWhichServerErrorsFailAPing(t *testing.T) {
	const internalError, taskNotFound = -32603, -32001
	for _, c := range []struct {
		status, code           int
		responded, serverError bool
	}{
		{200, internalError, true, false},
		{500, internalError, true, true},
		{500, taskNotFound, true, false},
		{501, internalError, true, false},
		{503, internalError, false, true},
		{530, internalError, true, true},
	} {
		body := fmt.Sprintf(`{"jsonrpc":"2.0","id":null,"error":{"code":%d,"message":"no"}}`, c.code)
		ping := connect(t, serveBody(t, c.status, body)).Ping(t.Context())
		if ping.ServerResponded() != c.responded || ping.IsServerError() != c.serverError {
			t.Errorf("got %+v, want %+v", ping, c)
		}
	}
}

func TestPingHasAResponseUnlessTheAgentIsDown(t *testing.T) {
	for status, want := range map[int]bool{200: true, 401: true, 404: true, 429: false, 500: true, 502: false, 503: false, 504: false} {
		if ex := connect(t, serveBody(t, status, "text")).Ping(t.Context()); ex.ServerResponded() != want {
			t.Errorf("after HTTP %d, HasResponse is %t: %+v", status, !want, ex)
		}
	}
}

func TestFindTaskInTheMessagesOwnContext(t *testing.T) {
	const otherMessage = `{"id":"t-1","contextId":"c-1","status":{"state":"working"},"history":[{"messageId":"m-2","role":"ROLE_USER"}]}`

	tests := map[string]struct {
		given       func(*listingAgent, *wire.Query)
		wantOutcome wire.Outcome
		wantNamed   []string
	}{
		"the only task matches although it has no history": {
			given:       func(*listingAgent, *wire.Query) {},
			wantOutcome: wire.Accepted,
		},
		"it doesn't match unless the query accepts it": {
			given:       func(_ *listingAgent, query *wire.Query) { query.AcceptsOnlyTask = false },
			wantOutcome: wire.Absent,
			wantNamed:   []string{"t-1"},
		},
		"it doesn't match if it shows another message": {
			given: func(agent *listingAgent, _ *wire.Query) {
				agent.responses = map[string]string{"GetTask": rpcResult(otherMessage)}
			},
			wantOutcome: wire.Absent,
			wantNamed:   []string{"t-1"},
		},
		"neither of two tasks matches": {
			given: func(agent *listingAgent, _ *wire.Query) {
				agent.tasks = append(agent.tasks, listedTask{id: "t-2", context: "c-1"})
			},
			wantOutcome: wire.Absent,
			wantNamed:   []string{"t-1", "t-2"},
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			agent := &listingAgent{tasks: []listedTask{{id: "t-1", context: "c-1"}}}
			query := wire.Query{MessageID: "m-1", ContextID: "c-1", OwnsContext: true, AcceptsOnlyTask: true}
			test.given(agent, &query)

			result := connect(t, agent.open(t)).FindTask(t.Context(), query)

			if result.Outcome != test.wantOutcome || !slices.Equal(result.CandidateTaskIDs, test.wantNamed) {
				t.Errorf("the lookup is %s and names %q, want %s and %q", result.Outcome, result.OtherTaskIDs, test.wantOutcome, test.wantNamed)
			}
		})
	}
}
