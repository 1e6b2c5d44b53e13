// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// MaxTasksListed bounds the memory for one page. A response of 32 MiB could hold 3 million tasks.
const MaxTasksListed = 100_000

// Page decodes a ListTasks response (A2A 1.0, section 3.1.4). It is strict, because an empty page is taken as
// proof that a message is absent.
func Page(payload gjson.Result) (tasks []wire.Task, nextToken string, result wire.Result) {
	page := pageObject(payload)
	if page == nil {
		return nil, "", ambiguous(wire.CodeInvalidResponse, "the response is not a list of tasks")
	}

	result = wire.Result{Outcome: wire.Accepted}
	page.ForEach("tasks", func(value gjson.Result) bool {
		task, _ := decodeTask(rawjson.AsObject(value))
		tasks = append(tasks, task)
		if task.ID == "" {
			result = ambiguous(wire.CodeInvalidResponse, "the list contains a task without a usable id")
			return false
		}
		return len(tasks) <= MaxTasksListed
	})

	return tasks, strings.Clone(page.Text("nextPageToken")), result
}

// ListedTask returns the task with the given ID in a ListTasks response. It doesn't exist if the page lacks that task.
func ListedTask(payload gjson.Result, taskID string) gjson.Result {
	var listed gjson.Result
	pageObject(payload).ForEach("tasks", func(value gjson.Result) bool {
		if rawjson.AsObject(value).Text("id") == taskID {
			listed = value
		}
		return !listed.Exists()
	})

	return listed
}

// pageMembers are the normalized member names of a ListTasks response.
var pageMembers = []string{"tasks", "nextpagetoken", "pagesize", "totalsize"}

// pageObject returns the page in a payload, or nil if there is none.
func pageObject(payload gjson.Result) rawjson.Object {
	hasTaskList := func(o rawjson.Object) bool { return o.Get("tasks").IsArray() }
	if page := findObject(payload, hasTaskList); page != nil {
		return page
	}

	// An empty page may omit its list. Accept that only if nothing else in the object is unexpected.
	page := rawjson.AsObject(payload)
	for name := range page {
		if !slices.Contains(pageMembers, name) {
			return nil
		}
	}
	if page.Has("tasks") && !hasTaskList(page) {
		return nil
	}

	return page
}
