// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
)

// listedTask is a task of a listingAgent.
type listedTask struct {
	id string
	// context defaults to c-1, the context of messageQuery.
	context string
	// state defaults to working.
	state     string
	timestamp string
	// history has the messageIds that ListTasks shows. "m-1 of t-1" is a message with a taskId. An id that begins
	// with "a-" is the agent's.
	history []string
	// fullHistory is what GetTask shows, if that differs from history.
	fullHistory []string
}

// noContext is the context of a task that has an empty contextId.
const noContext = "none"

// taskWith returns a working task in the context c-1 whose history shows the messages.
func taskWith(id string, messageIDs ...string) listedTask {
	return listedTask{id: id, history: messageIDs}
}

// unrelatedTasks returns tasks whose histories show other messages than m-1.
func unrelatedTasks(count int) []listedTask {
	var tasks []listedTask
	for i := range count {
		tasks = append(tasks, taskWith(fmt.Sprintf("o-%03d", i), fmt.Sprintf("m-o%d", i)))
	}

	return tasks
}

// tasksListedWithoutHistory returns unrelated tasks that show their history to GetTask only.
func tasksListedWithoutHistory(count int) []listedTask {
	var tasks []listedTask
	for i := range count {
		tasks = append(tasks, listedTask{id: fmt.Sprintf("h-%03d", i), fullHistory: []string{"m-h"}})
	}

	return tasks
}

// listed returns the task as ListTasks shows it.
func (task listedTask) listed() string {
	return task.encode(task.history, "")
}

// complete returns the task as GetTask shows it, with one artifact.
func (task listedTask) complete() string {
	history := task.history
	if task.fullHistory != nil {
		history = task.fullHistory
	}

	return task.encode(history, `{"artifactId":"a","parts":[{"text":"report"}]}`)
}

func (task listedTask) encode(history []string, artifacts string) string {
	var messages []string
	for _, entry := range history {
		messageID, taskID, _ := strings.Cut(entry, " of ")
		role := "ROLE_USER"
		if strings.HasPrefix(messageID, "a-") {
			role = "ROLE_AGENT"
		}
		messages = append(messages, fmt.Sprintf(`{"messageId":%q,"taskId":%q,"role":%q}`, messageID, taskID, role))
	}

	contextID := cmp.Or(task.context, "c-1")
	if contextID == noContext {
		contextID = ""
	}

	return fmt.Sprintf(`{"id":%q,"contextId":%q,"status":{"state":%q,"timestamp":%q},"history":[%s],"artifacts":[%s]}`,
		task.id, contextID, cmp.Or(task.state, "working"), task.timestamp, strings.Join(messages, ","), artifacts)
}

// listingAgent lists all of its tasks in pages, whichever context is asked for.
type listingAgent struct {
	tasks []listedTask
	// pageSize defaults to 1.
	pageSize int
	// beforePage returns the tasks as they are from the nth call of ListTasks on, starting at 1.
	beforePage func(tasks []listedTask, n int) []listedTask
	// maxHistory is the largest historyLength that the agent accepts, or 0 for no limit.
	maxHistory int
	// listResponse and getResponse replace the responses to ListTasks and GetTask.
	listResponse string
	getResponse  string

	mu             sync.Mutex
	calls          callCounts
	historyLengths []int
}

// callCounts are the numbers of calls to ListTasks and GetTask.
type callCounts struct {
	Lists int
	Gets  int
}

// connect starts the agent and returns a client for it.
func (a *listingAgent) connect(t *testing.T, options ...func(*Config)) *Client {
	t.Helper()

	agent := serve(t, func(w http.ResponseWriter, r received) { writeBody(w, r, a.respond(r)) })
	return connect(t, agent, options...)
}

func (a *listingAgent) respond(r received) string {
	a.mu.Lock()
	defer a.mu.Unlock()

	isList := r.rpcMethod() == "ListTasks"
	if isList {
		a.calls.Lists++
	} else {
		a.calls.Gets++
	}

	historyLength := int(r.param("historyLength").Int())
	a.historyLengths = append(a.historyLengths, historyLength)
	if a.maxHistory > 0 && historyLength > a.maxHistory {
		return rpcError(`{"code":-32602,"message":"historyLength is too large"}`)
	}

	if isList {
		return cmp.Or(a.listResponse, a.listTasks(int(r.param("pageToken").Int())))
	}
	return cmp.Or(a.getResponse, a.getTask(r.param("id").String()))
}

func (a *listingAgent) listTasks(offset int) string {
	if a.beforePage != nil {
		a.tasks = a.beforePage(a.tasks, a.calls.Lists)
	}

	start := min(offset, len(a.tasks))
	end := min(start+max(a.pageSize, 1), len(a.tasks))
	var page []string
	for _, task := range a.tasks[start:end] {
		page = append(page, task.listed())
	}

	nextPageToken := ""
	if end < len(a.tasks) {
		nextPageToken = strconv.Itoa(end)
	}

	return rpcResult(fmt.Sprintf(`{"tasks":[%s],"nextPageToken":%q}`, strings.Join(page, ","), nextPageToken))
}

func (a *listingAgent) getTask(id string) string {
	for _, task := range a.tasks {
		if task.id == id {
			return rpcResult(task.complete())
		}
	}

	return rpcError(`{"code":-32001,"message":"no"}`)
}
