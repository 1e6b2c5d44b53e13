// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

const (
	// maxScans limits how often a changing listing is read.
	maxScans = 4
	// maxTasksRead limits how many tasks are read one by one because the listing omits their history.
	maxTasksRead = 50
	// maxTasksNamed limits how many tasks an unsuccessful lookup reports to the user.
	maxTasksNamed = 5
)

// FindTask searches the histories of the agent's tasks (A2A 1.0, section 3.1.4) for a messageId. It searches the
// query's contexts or, if there are none, the tasks that changed after query.After. Notable outcomes are:
//   - Accepted, with the task and its results. OtherTaskIDs holds the ids of its duplicates.
//   - Absent, if no task shows the message. The code is HistoryMissing if a task could have the message without
//     showing it, and ListingIncomplete if there are more than 10,000 tasks.
//   - Refused with the code LookupUnsupported, if the agent doesn't list tasks for this caller.
func (c *Client) FindTask(ctx context.Context, query wire.Query) wire.Result {
	result := c.searchListing(ctx, query)

	for _, contextID := range query.OtherContextIDs {
		if result.Outcome != wire.Absent {
			break
		}

		query.ContextID = contextID
		other := c.searchListing(ctx, query)
		if other.Outcome != wire.Absent || other.IsPartial() {
			result = other
		}
	}

	return result
}

// searchListing scans a listing until it finds the message or two consecutive scans agree. One scan proves absence
// only if it has a single page, because a listing that changes between pages can skip entries.
func (c *Client) searchListing(ctx context.Context, query wire.Query) wire.Result {
	var previous *listingScan
	for range maxScans {
		scan, result := c.scanListing(ctx, query)
		if len(scan.matches) > 0 {
			return c.fetchMatchedTask(ctx, chooseMatch(scan.matches, query.MessageID))
		}
		if result.Outcome != wire.Accepted {
			return result
		}

		complete := scan.pages == 1 || (previous != nil && scan.confirms(previous))
		if complete {
			return c.searchCandidates(ctx, query, scan)
		}
		previous = scan
	}

	detail := fmt.Sprintf("the agent's tasks changed during each of %d scans", maxScans)
	return ambiguous(wire.CodeListingIncomplete, detail)
}

// listingScan is the result of reading all pages of a listing once.
type listingScan struct {
	// started is when the scan began, by the local clock.
	started time.Time
	// pages is the number of pages that were requested.
	pages int
	// timestamps maps the id of each listed task to its timestamp.
	timestamps map[string]time.Time
	// newest is the latest of the timestamps.
	newest time.Time
	// matches are the tasks whose history shows the message.
	matches []wire.Task
	// candidates are the ids of the tasks that may have the message without showing it.
	candidates []string
}

// scanListing reads all pages once. The scan's matches are valid even if a later page fails.
func (c *Client) scanListing(ctx context.Context, query wire.Query) (*listingScan, wire.Result) {
	params := a2a.ListTasksRequest{ContextID: query.ContextID}
	if query.ContextID == "" && !query.After.IsZero() {
		// Not every server parses fractional seconds.
		params.StatusTimestampAfter = new(query.After.UTC().Truncate(time.Second))
	}

	inContext := decode.ContextMatcher(query.ContextID)
	scan := &listingScan{started: c.config.Now(), timestamps: map[string]time.Time{}}

	result, pages := c.listTasks(ctx, params, func(task wire.Task) bool {
		scan.timestamps[task.ID] = task.Timestamp
		if task.Timestamp.After(scan.newest) {
			scan.newest = task.Timestamp
		}

		if query.ContextID != "" && !inContext(task.ContextID) {
			return true
		}

		// A match counts even if the task seems too old, because clocks differ.
		if slices.Contains(task.History, query.MessageID) {
			scan.matches = append(scan.matches, task)
		} else if c.mayHideMessage(&task, query) {
			scan.candidates = append(scan.candidates, task.ID)
		}
		return true
	})
	scan.pages = pages

	return scan, result
}

// mayHideMessage reports whether a listed task could have the message although its history doesn't show it.
func (c *Client) mayHideMessage(task *wire.Task, query wire.Query) bool {
	if query.OwnsContext || slices.Contains(task.OtherTasksHistory, query.MessageID) {
		return true
	}

	// A server that ignores the time filter also lists older tasks.
	tooOld := query.ContextID == "" && task.IsBefore(query.After)
	return !tooOld && !c.hasFullHistory(task)
}

// confirms reports whether s has all tasks of the previous scan, and otherwise only newer ones.
func (s *listingScan) confirms(previous *listingScan) bool {
	common := 0
	for id, timestamp := range s.timestamps {
		if _, ok := previous.timestamps[id]; ok {
			common++
			continue
		}

		// Either clock suffices, because the agent's may be behind.
		newerByAgentClock := timestamp.After(previous.newest)
		newerByLocalClock := !timestamp.Before(previous.started.Truncate(time.Second))
		if !newerByAgentClock && !newerByLocalClock {
			return false
		}
	}

	return common == len(previous.timestamps)
}

// chooseMatch returns the result of a lookup that has found the message in some tasks.
func chooseMatch(matches []wire.Task, messageID string) wire.Result {
	tasks := tasksStartedBy(matches, messageID)

	// Prefer a task that has done the work, so that the others are canceled before they repeat it.
	chosen := &tasks[0]
	if i := slices.IndexFunc(tasks, isCompleted); i >= 0 {
		chosen = &tasks[i]
	}

	result := wire.Result{Outcome: wire.Accepted, Task: chosen, OtherTaskIDs: taskIDsExcept(tasks, chosen.ID)}
	if len(tasks) > 1 {
		result.Detail = fmt.Sprintf("%d tasks have the message", len(tasks))
	}
	return result
}

// tasksStartedBy returns the task that a message started, followed by its duplicates.
//
// Some agents repeat the earlier messages of a context in each later task. So the message's own task is the one with
// the fewest messages after it, and the oldest of those. A duplicate has neither other user messages nor that task's
// responses. See TestListTasksOfLeavesOutTasksThatOnlyRepeatTheMessage.
func tasksStartedBy(matches []wire.Task, messageID string) []wire.Task {
	slices.SortStableFunc(matches, func(a, b wire.Task) int {
		return cmp.Or(
			cmp.Compare(a.MessageCountAfter(messageID), b.MessageCountAfter(messageID)),
			a.Timestamp.Compare(b.Timestamp),
			cmp.Compare(a.ID, b.ID),
		)
	})
	matches = slices.CompactFunc(matches, func(a, b wire.Task) bool { return a.ID == b.ID })

	tasks := []wire.Task{matches[0]}
	ownMessages := sets.New(matches[0].History...).Delete(messageID)
	for _, task := range matches[1:] {
		if !task.HasOtherMessages(messageID) && !ownMessages.HasAny(task.History...) {
			tasks = append(tasks, task)
		}
	}

	return tasks
}

func isCompleted(task wire.Task) bool {
	return task.State == v1alpha1.TaskStateCompleted
}

func taskIDsExcept(tasks []wire.Task, except string) []string {
	var ids []string
	for _, task := range tasks {
		if task.ID != except {
			ids = append(ids, task.ID)
		}
	}
	return ids
}

// fetchMatchedTask replaces a task from a listing, which has no artifacts, with the result of GetTask.
func (c *Client) fetchMatchedTask(ctx context.Context, match wire.Result) wire.Result {
	listed := match.Task

	polled := c.GetTask(ctx, listed.ID)
	if polled.Outcome != wire.Accepted {
		return unreadableMatch(match, polled)
	}

	match.Task = polled.Task
	if len(polled.Task.History) == 0 {
		match.Task.History = listed.History
		match.Task.UserMessages = listed.UserMessages
	}

	return match
}

// unreadableMatch returns the result for a match whose GetTask failed. A finished task is reported without its
// artifacts only if the agent refuses to return it. They then count as unread.
func unreadableMatch(match, failure wire.Result) wire.Result {
	listed := match.Task

	mayGetArtifactsLater := listed.State.Terminal() && failure.Outcome != wire.Refused
	if listed.State == "" || mayGetArtifactsLater {
		result := ambiguous(failure.Code, "task "+listed.ID+" has the message and can't be read: "+failure.Detail)
		result.RetryAfter = failure.RetryAfter
		return result
	}

	if listed.State.Terminal() {
		listed.MoreArtifacts = 1
	}
	return match
}

// searchCandidates reads the candidates of a scan one by one. The code is MessageNotFound only if all are ruled out.
// Once there is a match, failures to read the others are ignored.
func (c *Client) searchCandidates(ctx context.Context, query wire.Query, scan *listingScan) wire.Result {
	candidates := sortUnique(scan.candidates)
	historyMissing := false
	if len(candidates) > maxTasksRead {
		candidates = candidates[:maxTasksRead]
		historyMissing = true
	}

	var matches []wire.Task
	for _, id := range candidates {
		result := c.FindInTask(ctx, id, query.MessageID)
		if result.Outcome == wire.Accepted {
			matches = append(matches, *result.Task)
			continue
		}

		answered := result.Outcome == wire.Absent || result.Outcome == wire.Refused
		if !answered && len(matches) == 0 {
			return result
		}
		if result.Code != wire.CodeMessageNotFound {
			historyMissing = true
		}
	}

	if len(matches) > 0 {
		return chooseMatch(matches, query.MessageID)
	}
	if query.OwnsContext && len(candidates) > 0 {
		return c.searchOwnContext(ctx, query, candidates)
	}
	if historyMissing {
		return hiddenHistory()
	}

	return wire.Result{
		Outcome: wire.Absent,
		Code:    wire.CodeMessageNotFound,
		Detail:  "the agent lists no task with the message",
	}
}

// searchOwnContext concludes a lookup in the message's own context, whose tasks don't show the message.
func (c *Client) searchOwnContext(ctx context.Context, query wire.Query, taskIDs []string) wire.Result {
	notFound := hiddenHistory()
	notFound.CandidateTaskIDs = taskIDs[:min(len(taskIDs), maxTasksNamed)]
	if !query.AcceptsOnlyTask || len(taskIDs) > 1 {
		return notFound
	}

	only := c.GetTask(ctx, taskIDs[0])
	showsOtherMessage := only.Task != nil && len(only.Task.UserMessages) > 0
	if showsOtherMessage || only.Outcome == wire.Absent || only.Outcome == wire.Refused {
		return notFound
	}
	return only
}

func hiddenHistory() wire.Result {
	return wire.Result{
		Outcome: wire.Absent,
		Code:    wire.CodeHistoryMissing,
		Detail:  "the message is in no task's history, but the agent hides the history of some tasks",
	}
}

// FindInTask searches one task's history for a message that was sent to that task. The outcomes are as for FindTask.
func (c *Client) FindInTask(ctx context.Context, taskID, messageID string) wire.Result {
	result := c.GetTask(ctx, taskID)
	if result.Outcome != wire.Accepted {
		return result
	}

	if slices.Contains(result.Task.History, messageID) {
		return result
	}

	absent := wire.Result{Outcome: wire.Absent, Code: wire.CodeMessageNotFound}
	if slices.Contains(result.Task.OtherTasksHistory, messageID) || !c.hasFullHistory(result.Task) {
		absent.Code = wire.CodeHistoryMissing
	}
	if result.Task.State.Interrupted() {
		absent.Searched = result.Task
	}
	return absent
}

// FindOpenTask searches the query's context for an unfinished task of another message. Notable outcomes are:
//   - Accepted, with the task's id in OtherTaskIDs. The code is HistoryMissing if every unfinished task could
//     belong to the query's message.
//   - Absent, if there is no unfinished task.
//   - Refused with the code LookupUnsupported, if the agent doesn't list tasks for this caller.
func (c *Client) FindOpenTask(ctx context.Context, query wire.Query) wire.Result {
	params := a2a.ListTasksRequest{ContextID: query.ContextID, HistoryLength: new(0)}
	inContext := decode.ContextMatcher(query.ContextID)

	var open []string
	listed, _ := c.listTasks(ctx, params, func(task wire.Task) bool {
		if inContext(task.ContextID) && !task.State.Terminal() {
			open = append(open, task.ID)
		}
		return len(open) < maxTasksRead
	})
	if len(open) == 0 {
		if listed.Outcome != wire.Accepted {
			return listed
		}
		return wire.Result{Outcome: wire.Absent}
	}

	open = sortUnique(open)
	for _, id := range open {
		result := c.FindInTask(ctx, id, query.MessageID)
		mayHaveMessage := result.Outcome == wire.Accepted || result.Code == wire.CodeHistoryMissing
		if !mayHaveMessage {
			return wire.Result{Outcome: wire.Accepted, OtherTaskIDs: []string{id}}
		}
	}

	return wire.Result{Outcome: wire.Accepted, Code: wire.CodeHistoryMissing, OtherTaskIDs: open[:1]}
}

// ListTasksOf returns the tasks that the agent created for a message that was just sent. It reads only the
// first page of the query's context, and returns nil if that fails or if the agent has recently refused a listing.
func (c *Client) ListTasksOf(ctx context.Context, query wire.Query) []wire.Task {
	if c.hasRecentlyRefusedListing() {
		return nil
	}

	tasks, _, _ := c.listPage(ctx, a2a.ListTasksRequest{ContextID: query.ContextID})

	inContext := decode.ContextMatcher(query.ContextID)
	tasks = slices.DeleteFunc(tasks, func(task wire.Task) bool {
		hasMessage := inContext(task.ContextID) && slices.Contains(task.History, query.MessageID)
		return !hasMessage || task.HasOtherMessages(query.MessageID)
	})
	if len(tasks) == 0 {
		return nil
	}

	return tasksStartedBy(tasks, query.MessageID)
}

// FindDuplicates returns a SendMessage response with the message's other tasks in OtherTaskIDs. If one of them has
// completed and the response's task hasn't, the two change places. The response must have a task.
func (c *Client) FindDuplicates(ctx context.Context, query wire.Query, response wire.Result) wire.Result {
	responded := response.Task
	duplicates := slices.DeleteFunc(c.ListTasksOf(ctx, query), func(task wire.Task) bool {
		return task.ID == responded.ID
	})
	response.OtherTaskIDs = taskIDsExcept(duplicates, responded.ID)

	i := slices.IndexFunc(duplicates, isCompleted)
	if i < 0 || isCompleted(*responded) {
		return response
	}

	completed := c.fetchMatchedTask(ctx, wire.Result{Outcome: wire.Accepted, Task: &duplicates[i]})
	if completed.Outcome != wire.Accepted {
		return response
	}

	completed.OtherTaskIDs = append(taskIDsExcept(duplicates, completed.Task.ID), responded.ID)
	return completed
}

// findListedTask returns a task from the agent's listing, with its artifacts marked as unread. It returns nil if the
// task isn't listed, or the listing fails.
func (c *Client) findListedTask(ctx context.Context, taskID string) *wire.Task {
	var found *wire.Task
	c.listTasks(ctx, a2a.ListTasksRequest{HistoryLength: new(0)}, func(task wire.Task) bool {
		if task.ID != taskID || task.State == "" {
			return true
		}

		task.MoreArtifacts = 1
		found = &task
		return false
	})

	return found
}

// sortUnique sorts a list in place, and returns it without duplicates.
func sortUnique(list []string) []string {
	slices.Sort(list)
	return slices.Compact(list)
}
