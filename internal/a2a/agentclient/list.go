// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

const (
	// enoughTasks is the number of tasks after which no further page is requested.
	enoughTasks = 10_000
	// maxPages is the number of pages after which a listing fails.
	maxPages = 1000

	// listingRefusalTTL is how long optional listings are skipped after the agent has refused to list its tasks.
	listingRefusalTTL = 10 * time.Minute
)

// The client tries these values in order, and remembers the one that worked.
var (
	// historyLengths is stepped through when the agent refuses a historyLength. 0 omits the parameter.
	historyLengths = []int{1000, 100, 10, 0}
	// pageSizes is stepped through when a page is too large.
	pageSizes = []int{100, 10}
)

// listTasks calls visit for each task until it returns false, and returns the number of pages that it has requested.
// The outcome is Accepted if no page failed, and Absent if the listing is too long to be read to its end.
func (c *Client) listTasks(
	ctx context.Context, params a2a.ListTasksRequest, visit func(wire.Task) bool,
) (wire.Result, int) {
	seenTokens := map[string]bool{}
	listed := 0
	pages := 0

	for pages < maxPages {
		pages++
		tasks, nextToken, result := c.listPage(ctx, params)
		if result.Outcome != wire.Accepted {
			return result, pages
		}

		for _, task := range tasks {
			if !visit(task) {
				return result, pages
			}
		}

		listed += len(tasks)
		stopsEarly := listed >= enoughTasks && nextToken != ""
		if stopsEarly || listed > decode.MaxTasksListed {
			return listingTooLong(), pages
		}

		if nextToken == "" {
			return result, pages
		}
		if seenTokens[nextToken] {
			break
		}
		seenTokens[nextToken] = true
		params.PageToken = nextToken
	}

	detail := fmt.Sprintf("the listing doesn't end within %d pages, or repeats itself", maxPages)
	return ambiguous(wire.CodeListingIncomplete, detail), pages
}

func listingTooLong() wire.Result {
	detail := fmt.Sprintf("the agent lists more than %d tasks, and the operator hasn't searched the rest", enoughTasks)
	return wire.Result{Outcome: wire.Absent, Code: wire.CodeListingIncomplete, Detail: detail}
}

// listPage reads one page. It requests as much history as possible, unless params.HistoryLength is 0.
func (c *Client) listPage(
	ctx context.Context, params a2a.ListTasksRequest,
) (tasks []wire.Task, nextToken string, result wire.Result) {
	readPage := func(payload gjson.Result) (decoded wire.Result) {
		tasks, nextToken, decoded = decode.Page(payload)
		return decoded
	}
	list := func(historyLength *int) wire.Result {
		params.HistoryLength = historyLength
		return c.call(ctx, &params, readPage)
	}
	withoutHistory := params.HistoryLength != nil && *params.HistoryLength == 0

	for step := c.pageSizeIndex.Load(); ; step++ {
		params.PageSize = pageSizes[step]
		if withoutHistory {
			result = list(params.HistoryLength)
		} else {
			result = c.callWithHistory(list)
		}

		if reportsUnknownContext(result, params.ContextID) {
			result = wire.Result{Outcome: wire.Accepted}
		}

		smallest := int(step) == len(pageSizes)-1
		if result.Code != wire.CodeResponseTooLarge || smallest {
			result = markLookupUnsupported(result)
			c.observeListing(result)
			return tasks, nextToken, result
		}
		c.pageSizeIndex.Store(step + 1)
	}
}

// reportsUnknownContext reports whether an InternalError only means that the listed context doesn't exist, and thus has
// no tasks. The controller of kagent 0.10 responds that way until the context has received its first message.
func reportsUnknownContext(result wire.Result, contextID string) bool {
	namesContext := strings.HasSuffix(result.Detail, "session "+contextID+": record not found")
	return namesContext && result.Code == wire.CodeInternalError
}

// observeListing remembers whether the agent refuses to list its tasks.
func (c *Client) observeListing(result wire.Result) {
	if result.Outcome == wire.Accepted {
		c.listingRefusedAt.Store(nil)
	} else if result.Code == wire.CodeLookupUnsupported {
		c.listingRefusedAt.Store(new(c.config.Now()))
	}
}

// hasRecentlyRefusedListing reports whether a listing would probably waste a request. A lookup that protects against a
// repeat must not rely on it, because the agent may have changed.
func (c *Client) hasRecentlyRefusedListing() bool {
	refusedAt := c.listingRefusedAt.Load()
	return refusedAt != nil && c.config.Now().Sub(*refusedAt) < listingRefusalTTL
}

// markLookupUnsupported maps the errors with which agents decline to list tasks to LookupUnsupported.
//
// The Go SDK returns Unauthenticated to an anonymous caller, even if the agent needs no credentials. A bare 401 isn't
// included, because it means that the credentials are wrong for every call.
func markLookupUnsupported(result wire.Result) wire.Result {
	switch result.Code {
	case wire.CodeMethodNotFound, codeUnsupportedOperation, statusName(http.StatusNotImplemented),
		wire.CodeUnauthenticated, wire.CodePermissionDenied, wire.CodeForbidden:
		result.Outcome = wire.Refused
		result.Code = wire.CodeLookupUnsupported
	}

	return result
}

// callWithHistory makes a call with the largest historyLength that the agent accepts. Without the parameter, some
// agents return no history. See TestHistoryLength.
func (c *Client) callWithHistory(call func(length *int) wire.Result) wire.Result {
	first := int(c.historyLengthIndex.Load())

	for step := first; ; step++ {
		var length *int
		if historyLengths[step] > 0 {
			length = &historyLengths[step]
		}

		result := call(length)
		if !refusesParams(result) {
			if step > first {
				c.historyLengthIndex.Store(int32(step))
			}
			return result
		}

		if length == nil {
			return result // the agent refuses something other than the length
		}
	}
}

func refusesParams(result wire.Result) bool {
	if result.Outcome != wire.Refused {
		return false
	}
	return result.Code == wire.CodeInvalidParams || result.Code == statusName(http.StatusBadRequest)
}

// hasFullHistory reports whether a task's history reaches back to its start. One that fills the requested length may
// lack its oldest messages. A shorter one may too, because an agent can apply a lower limit (history_length in A2A
// 1.0's a2a.proto), so it has to begin with a client's message.
func (c *Client) hasFullHistory(task *wire.Task) bool {
	requested := historyLengths[c.historyLengthIndex.Load()]
	returned := len(task.History) + len(task.OtherTasksHistory)

	return task.BeginsWithUserMessage() && returned < requested
}

// fillsHistoryLength reports whether the length that the client asks for may have cut a task's history.
func (c *Client) fillsHistoryLength(task *wire.Task) bool {
	requested := historyLengths[c.historyLengthIndex.Load()]
	return requested > 0 && len(task.History)+len(task.OtherTasksHistory) >= requested
}
