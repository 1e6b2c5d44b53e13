// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

const (
	// One pass over an agent's tasks ends after enoughTasks, and fails after maxPages.
	enoughTasks, maxPages = 10_000, 1000
	// maxPasses bounds how often a changing listing is read.
	maxPasses = 4
	// maxTasksListed bounds the memory for one page. 32 MiB have room for 3 million tasks.
	maxTasksListed = 100_000
	// maxTasksRead bounds how many tasks are read one by one because the listing shows no history.
	maxTasksRead = 50
)

// An agent that refuses a historyLength is asked for the next one; 0 stands for none. One whose pages are too large is
// asked for smaller ones. The client remembers what worked.
var (
	historyLengths = []int{1000, 100, 10, 0}
	pageSizes      = []int{100, 10}
)

// askForHistory calls with the largest historyLength that the agent accepts. Some agents show no history by default.
func (c *Client) askForHistory(call func(length *int) wire.Result) wire.Result {
	first := int(c.historyStep.Load())
	for step := first; ; step++ {
		var length *int
		if historyLengths[step] > 0 {
			length = &historyLengths[step]
		}
		ex := call(length)
		isRefused := ex.Outcome == wire.Refused &&
			(ex.Code == wire.CodeInvalidParams || ex.Code == nameStatus(http.StatusBadRequest))
		if !isRefused && step > first {
			c.historyStep.Store(int32(step))
		}
		if !isRefused || length == nil {
			return ex
		}
	}
}

// showsAllMessages reports whether a task's history is complete. An agent may show the newest messages only.
func (c *Client) showsAllMessages(t *wire.Task) bool {
	return len(t.History) > 0 && len(t.History)+len(t.OtherTasksHistory) < historyLengths[c.historyStep.Load()]
}

// FindTask searches the agent's tasks (A2A 1.0, section 3.1.4) for a message, by its id in their histories. It searches
// the query's contexts, or without one the tasks that changed after the query's time.
//   - Accepted comes with the task and its results. Others has the ids of its duplicates.
//   - Absent says that no task has the message. The code is HistoryMissing if a task could have the message without
//     showing it, and ListingIncomplete if there are more than 10,000 tasks.
//   - Refused with the code LookupUnsupported says that the agent lists no tasks to this caller.
func (c *Client) FindTask(ctx context.Context, q wire.Query) wire.Result {
	ex := c.searchListing(ctx, q)
	for _, q.ContextID = range q.OtherContextIDs {
		if ex.Outcome != wire.Absent {
			break
		}
		if other := c.searchListing(ctx, q); other.Outcome != wire.Absent || other.IsPartial() {
			ex = other
		}
	}
	return ex
}

// searchListing reads a listing until two passes in a row agree, since a listing that changes while it is read loses
// entries.
func (c *Client) searchListing(ctx context.Context, q wire.Query) wire.Result {
	var previous *listing
	for range maxPasses {
		pass, ex := c.readListing(ctx, q)
		switch {
		case len(pass.matches) > 0:
			return c.readFoundTask(ctx, chooseMatch(pass.matches, q.MessageID))
		case ex.Outcome != wire.Accepted:
			return ex
		case previous != nil && pass.confirms(previous):
			return c.searchUnclearTasks(ctx, q, sortUnique(pass.unclear), len(pass.times))
		}
		previous = pass
	}
	return ambiguous(wire.CodeListingIncomplete,
		fmt.Sprintf("the agent's tasks changed during each of %d passes", maxPasses))
}

// listing is what one pass over all pages has shown.
type listing struct {
	// times has the timestamp of each task, by its id.
	times map[string]time.Time
	// began is when the pass began, and newest the latest timestamp.
	began, newest time.Time
	// matches have the message. The unclear tasks may have it without showing it.
	matches []wire.Task
	unclear []string
}

// confirms reports whether a pass has the tasks of the previous pass, and apart from them only newer tasks. Either
// clock may show that a task is newer, since the agent's clock may be behind.
func (l *listing) confirms(previous *listing) bool {
	common := 0
	for id, at := range l.times {
		if _, wasListed := previous.times[id]; wasListed {
			common++
		} else if !at.After(previous.newest) && at.Before(previous.began.Truncate(time.Second)) {
			return false
		}
	}
	return common == len(previous.times)
}

// readListing makes one pass over all pages. Matches count even if a later page fails.
func (c *Client) readListing(ctx context.Context, q wire.Query) (*listing, wire.Result) {
	params, isInContext := a2a.ListTasksRequest{ContextID: q.ContextID}, matchContext(q.ContextID)
	if q.ContextID == "" {
		params.StatusTimestampAfter = truncateToSecond(q.After)
	}
	l := &listing{times: map[string]time.Time{}, began: c.config.Now()}
	ex := c.listTasks(ctx, params, func(t wire.Task) bool {
		if l.times[t.ID] = t.Timestamp; t.Timestamp.After(l.newest) {
			l.newest = t.Timestamp
		}
		// Servers that ignore the filter also show older tasks. One that shows the message counts anyway: clocks differ.
		isTooOld := q.ContextID == "" && t.IsBefore(q.After)
		switch {
		case q.ContextID != "" && !isInContext(t.ContextID):
		case slices.Contains(t.History, q.MessageID):
			l.matches = append(l.matches, t)
		case q.OwnsContext, slices.Contains(t.OtherTasksHistory, q.MessageID), !c.showsAllMessages(&t) && !isTooOld:
			l.unclear = append(l.unclear, t.ID)
		}
		return true
	})
	return l, ex
}

// ListTasksOf returns the ids of the tasks that the agent has made of a message that was just sent. It reads only the
// first page of the query's context, and returns nil if that fails.
func (c *Client) ListTasksOf(ctx context.Context, q wire.Query) []string {
	tasks, _, _ := c.listPage(ctx, a2a.ListTasksRequest{ContextID: q.ContextID})
	isInContext := matchContext(q.ContextID)
	tasks = slices.DeleteFunc(tasks, func(t wire.Task) bool {
		return !isInContext(t.ContextID) || !slices.Contains(t.History, q.MessageID) || t.HasOtherMessages(q.MessageID)
	})
	if len(tasks) == 0 {
		return nil
	}
	found := chooseMatch(tasks, q.MessageID)
	return append(found.Others, found.Task.ID)
}

// matchContext returns a test for the contextIds of tasks, as decodeTask keeps them. An agent may show another
// spelling than it was sent.
func matchContext(id string) func(contextID string) bool {
	normalized := wire.NormalizeContextID(keepID(id))
	return func(shown string) bool { return shown == id || wire.NormalizeContextID(shown) == normalized }
}

func sortUnique(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}

// readFoundTask returns a match as GetTask shows it: a listing has no artifacts. A finished task is not
// reported without them unless the agent refuses to show it. Then they count as unread.
func (c *Client) readFoundTask(ctx context.Context, found wire.Result) wire.Result {
	listed := found.Task
	ex := c.GetTask(ctx, listed.ID)
	switch {
	case ex.Outcome == wire.Accepted:
		found.Task = ex.Task
		if len(ex.Task.History) == 0 {
			found.Task.History, found.Task.UserMessages = listed.History, listed.UserMessages
		}
	case listed.State == "", listed.State.Terminal() && ex.Outcome != wire.Refused:
		unread := ambiguous(ex.Code, "task "+listed.ID+" has the message and can't be read: "+ex.Detail)
		unread.RetryAfter = ex.RetryAfter
		return unread
	case listed.State.Terminal():
		listed.MoreArtifacts = 1
	}
	return found
}

// chooseMatch returns the task that came from a message, and its duplicates. Some agents repeat the earlier messages of
// a context in each later task. So the message's own task is the one with the fewest messages after it, and a duplicate
// has neither other user messages nor that task's responses. Of equal tasks, the oldest is chosen.
func chooseMatch(matches []wire.Task, messageID string) wire.Result {
	slices.SortStableFunc(matches, func(a, b wire.Task) int {
		return cmp.Or(a.CountMessagesAfter(messageID)-b.CountMessagesAfter(messageID),
			a.Timestamp.Compare(b.Timestamp), cmp.Compare(a.ID, b.ID))
	})
	matches = slices.CompactFunc(matches, func(a, b wire.Task) bool { return a.ID == b.ID })
	ex := wire.Result{Outcome: wire.Accepted, Task: &matches[0]}
	isInChosen := map[string]bool{}
	for _, id := range ex.Task.History {
		isInChosen[id] = true
	}
	for _, t := range matches[1:] {
		isShared := func(id string) bool { return id != messageID && isInChosen[id] }
		if !t.HasOtherMessages(messageID) && !slices.ContainsFunc(t.History, isShared) {
			ex.Others = append(ex.Others, t.ID)
		}
	}
	if ex.Others != nil {
		ex.Detail = fmt.Sprintf("%d tasks have the message; this is the oldest", len(ex.Others)+1)
	}
	return ex
}

// FindInTask searches one task's history for a message that was sent to this task. The outcomes are FindTask's.
func (c *Client) FindInTask(ctx context.Context, taskID, messageID string) wire.Result {
	ex := c.GetTask(ctx, taskID)
	switch {
	case ex.Outcome != wire.Accepted, slices.Contains(ex.Task.History, messageID):
		return ex
	case slices.Contains(ex.Task.OtherTasksHistory, messageID), !c.showsAllMessages(ex.Task):
		return wire.Result{Outcome: wire.Absent, Code: wire.CodeHistoryMissing}
	}
	return wire.Result{Outcome: wire.Absent, Code: wire.CodeMessageNotFound}
}

// FindOpenTask searches the query's context for an unfinished task that isn't made of the query's message.
//   - Accepted comes with its id in Others. The code is HistoryMissing if each such task could have the message.
//   - Absent says that there is none.
//   - Refused with the code LookupUnsupported says that the agent lists no tasks to this caller.
func (c *Client) FindOpenTask(ctx context.Context, q wire.Query) wire.Result {
	var open []string
	isInContext := matchContext(q.ContextID)
	ex := c.listTasks(ctx, a2a.ListTasksRequest{ContextID: q.ContextID, HistoryLength: new(0)}, func(t wire.Task) bool {
		if isInContext(t.ContextID) && !t.State.Terminal() {
			open = append(open, t.ID)
		}
		return len(open) < maxTasksRead
	})
	switch {
	case len(open) == 0 && ex.Outcome == wire.Accepted:
		return wire.Result{Outcome: wire.Absent}
	case len(open) == 0:
		return ex
	}
	for _, id := range sortUnique(open) {
		ex := c.FindInTask(ctx, id, q.MessageID)
		if ex.Outcome != wire.Accepted && ex.Code != wire.CodeHistoryMissing {
			return wire.Result{Outcome: wire.Accepted, Others: []string{id}}
		}
	}
	return wire.Result{Outcome: wire.Accepted, Code: wire.CodeHistoryMissing, Others: open[:1]}
}

// searchUnclearTasks reads the tasks that may have the message without showing it in the listing. Nothing is absent as
// long as one of them may have it. With one match the others may fail.
func (c *Client) searchUnclearTasks(ctx context.Context, q wire.Query, unclear []string, listed int) wire.Result {
	isMissing := len(unclear) > maxTasksRead || (q.OwnsContext && len(unclear) > 0)
	var matches []wire.Task
	for _, id := range unclear[:min(len(unclear), maxTasksRead)] {
		switch ex := c.FindInTask(ctx, id, q.MessageID); {
		case ex.Outcome == wire.Accepted:
			matches = append(matches, *ex.Task)
		case ex.Outcome == wire.Absent, ex.Outcome == wire.Refused:
			isMissing = isMissing || ex.Code != wire.CodeMessageNotFound
		case matches == nil:
			return ex
		}
	}
	switch {
	case matches != nil:
		return chooseMatch(matches, q.MessageID)
	case isMissing:
		return wire.Result{Outcome: wire.Absent, Code: wire.CodeHistoryMissing,
			Detail: "the message is in no task's history, but the agent hides the history of some tasks"}
	}
	return wire.Result{Outcome: wire.Absent, Code: wire.CodeMessageNotFound,
		Detail: fmt.Sprintf("none of the %d tasks that the agent lists has the message", listed)}
}

// getListedTask returns a task from the agent's listing, which has no results, or ex if it isn't listed.
func (c *Client) getListedTask(ctx context.Context, taskID string, ex wire.Result) wire.Result {
	c.listTasks(ctx, a2a.ListTasksRequest{HistoryLength: new(0)}, func(t wire.Task) bool {
		if t.ID == taskID && t.State != "" {
			t.MoreArtifacts = 1
			ex = wire.Result{Outcome: wire.Accepted, Task: &t}
		}
		return ex.Task == nil
	})
	return ex
}

// truncateToSecond returns a time to filter by, or nil for the zero time. Some servers read no fractions.
func truncateToSecond(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return new(t.UTC().Truncate(time.Second))
}

// listTasks passes each task to visit until that returns false. Accepted says that no page failed, and Absent
// that the listing is too long to be read to its end.
func (c *Client) listTasks(
	ctx context.Context, params a2a.ListTasksRequest, visit func(wire.Task) bool,
) wire.Result {
	seen, listed := map[string]bool{}, 0
	for range maxPages {
		tasks, next, ex := c.listPage(ctx, params)
		if ex.Outcome != wire.Accepted {
			return ex
		}
		for _, t := range tasks {
			if !visit(t) {
				return ex
			}
		}
		if listed += len(tasks); listed > maxTasksListed || (listed >= enoughTasks && next != "") {
			return wire.Result{Outcome: wire.Absent, Code: wire.CodeListingIncomplete,
				Detail: fmt.Sprintf("the agent lists more than %d tasks, and the operator hasn't searched the rest", enoughTasks)}
		}
		if next == "" {
			return ex
		}
		if seen[next] {
			break
		}
		params.PageToken, seen[next] = next, true
	}
	return ambiguous(wire.CodeListingIncomplete,
		fmt.Sprintf("the listing doesn't end within %d pages, or repeats itself", maxPages))
}

// listPage reads one page, with the history unless the params say how much of it.
func (c *Client) listPage(ctx context.Context, params a2a.ListTasksRequest) (
	tasks []wire.Task, next string, ex wire.Result,
) {
	call := func(length *int) wire.Result {
		params.HistoryLength = length
		return c.call(ctx, &params, func(result gjson.Result) (ex wire.Result) {
			tasks, next, ex = decodePage(result)
			return ex
		})
	}
	for step := c.pageStep.Load(); ; step++ {
		params.PageSize = pageSizes[step]
		if params.HistoryLength != nil && *params.HistoryLength == 0 {
			ex = call(params.HistoryLength)
		} else {
			ex = c.askForHistory(call)
		}
		if ex.Code != wire.CodeResponseTooLarge || int(step) == len(pageSizes)-1 {
			return tasks, next, explainRefusedListing(ex)
		}
		c.pageStep.Store(step + 1)
	}
}

// decodePage reads a page (A2A 1.0, section 3.1.4). It is strict, since an empty page proves that a message is absent.
func decodePage(result gjson.Result) (tasks []wire.Task, next string, ex wire.Result) {
	page := findObject(result, func(o object) bool { return o.get("tasks").IsArray() })
	if page == nil {
		page = readObject(result)
		for name := range page {
			if !slices.Contains([]string{"tasks", "nextpagetoken", "pagesize", "totalsize"}, name) {
				page = nil
			}
		}
	}
	if page == nil || page.has("tasks") && !page.get("tasks").IsArray() {
		return nil, "", ambiguous(wire.CodeInvalidResponse, "the response is not a list of tasks")
	}
	ex = wire.Result{Outcome: wire.Accepted}
	page.forEach("tasks", func(value gjson.Result) bool {
		task := decodeTask(readObject(value))
		if task.ID == "" {
			ex = ambiguous(wire.CodeInvalidResponse, "the list holds a task without a usable id")
		}
		tasks = append(tasks, task)
		return task.ID != "" && len(tasks) <= maxTasksListed
	})
	return tasks, strings.Clone(page.text("nextPageToken")), ex
}

// explainRefusedListing names the ways in which agents say that they list no tasks. The Go SDK returns
// Unauthenticated to an anonymous caller, even if the agent needs no credentials. A bare 401 isn't among them: it says
// that the credentials are wrong for every call.
func explainRefusedListing(ex wire.Result) wire.Result {
	switch ex.Code {
	case wire.CodeMethodNotFound, codeUnsupportedOperation, nameStatus(http.StatusNotImplemented),
		codeUnauthenticated, codePermissionDenied, nameStatus(http.StatusForbidden):
		ex.Outcome, ex.Code = wire.Refused, wire.CodeLookupUnsupported
	}
	return ex
}
