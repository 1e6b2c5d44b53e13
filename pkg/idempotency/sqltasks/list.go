// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package sqltasks

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"
)

const (
	defaultPageSize = 50
	maxPageSize     = 100
)

// List implements [taskstore.Store]. It orders tasks by status timestamp, newest first. The page size defaults to 50
// and must not exceed 100.
func (s *Store) List(ctx context.Context, req *a2a.ListTasksRequest) (*a2a.ListTasksResponse, error) {
	caller, err := s.caller(ctx)
	if err != nil {
		return nil, err
	}

	pageSize := cmp.Or(req.PageSize, defaultPageSize)
	validPageSize := pageSize >= 1 && pageSize <= maxPageSize
	if !validPageSize {
		return nil, a2a.NewError(a2a.ErrInvalidParams, fmt.Sprintf("pageSize must be between 1 and %d", maxPageSize))
	}
	after, err := parsePageToken(req.PageToken)
	if err != nil {
		return nil, err
	}

	page := &a2a.ListTasksResponse{Tasks: []*a2a.Task{}, PageSize: pageSize}
	where, args := listFilter(caller, req)
	err = s.db.QueryRow(ctx, "SELECT count(*) FROM a2a_tasks "+where, args...).Scan(&page.TotalSize)
	if err != nil {
		return nil, err
	}

	// One extra row shows whether there is a next page.
	clauses := fmt.Sprintf("%s AND (status_time, id) < (%s, %s) ORDER BY status_time DESC, id DESC LIMIT %d",
		where, args.add(after.statusTime), args.add(after.id), pageSize+1)
	rows, err := s.find(ctx, clauses, args...)
	if err != nil {
		return nil, err
	}
	if len(rows) > pageSize {
		rows = rows[:pageSize]
		page.NextPageToken = rows[pageSize-1].cursor.pageToken()
	}

	for _, row := range rows {
		trim(row.Task, req)
		page.Tasks = append(page.Tasks, row.Task)
	}
	return page, nil
}

// All returns the tasks of all callers by status timestamp, oldest first, optionally filtered by state. An agent calls
// it at startup to find interrupted tasks.
//
// If some tasks can't be decoded, All returns the rest, along with an [ErrUndecodable] that lists the skipped ids.
func (s *Store) All(ctx context.Context, states ...a2a.TaskState) ([]*taskstore.StoredTask, error) {
	var args arguments
	matchAll := len(states) == 0
	where := "WHERE " + args.add(matchAll)
	for _, state := range states {
		where += " OR state = " + args.add(string(state))
	}

	rows, err := s.find(ctx, where+" ORDER BY status_time, id", args...)

	var tasks []*taskstore.StoredTask
	for _, row := range rows {
		tasks = append(tasks, &row.StoredTask)
	}
	return tasks, err
}

// listFilter returns the WHERE clause that selects the tasks on all pages of a request.
func listFilter(caller string, req *a2a.ListTasksRequest) (string, arguments) {
	var args arguments
	where := "WHERE principal = " + args.add(caller)
	if req.ContextID != "" {
		where += " AND context_id = " + args.add(req.ContextID)
	}
	if req.Status != a2a.TaskStateUnspecified {
		where += " AND state = " + args.add(string(req.Status))
	}
	if req.StatusTimestampAfter != nil {
		where += " AND status_time >= " + args.add(req.StatusTimestampAfter.UnixMicro())
	}
	return where, args
}

// trim removes the history and artifacts that the request didn't ask for.
func trim(task *a2a.Task, req *a2a.ListTasksRequest) {
	if req.HistoryLength != nil {
		keep := min(max(*req.HistoryLength, 0), len(task.History))
		task.History = task.History[len(task.History)-keep:]
	}
	if !req.IncludeArtifacts {
		task.Artifacts = nil
	}
}

// arguments collects the arguments of a statement.
type arguments []any

// add appends a value and returns its placeholder.
func (a *arguments) add(value any) string {
	*a = append(*a, value)
	return fmt.Sprintf("$%d", len(*a))
}

// cursor is a task's position in the order of List.
type cursor struct {
	statusTime int64 // Unix microseconds
	id         string
}

// pageToken returns the token for the page that starts after c.
func (c cursor) pageToken() string { return fmt.Sprintf("%d-%x", c.statusTime, c.id) }

func parsePageToken(token string) (cursor, error) {
	if token == "" {
		return cursor{statusTime: math.MaxInt64}, nil
	}

	var c cursor
	if _, err := fmt.Sscanf(token, "%d-%x\n", &c.statusTime, &c.id); err != nil {
		return cursor{}, a2a.NewError(a2a.ErrInvalidParams, "pageToken must be the nextPageToken of an earlier response")
	}
	return c, nil
}
