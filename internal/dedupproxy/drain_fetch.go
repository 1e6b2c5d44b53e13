// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"net/http"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
)

// requestedTask returns the id of the task that a poll or a cancellation names, or "".
func (c *call) requestedTask() string {
	if id := gjson.Get(c.body, "params.id").Str; id != "" {
		return id
	}

	_, id, _ := strings.Cut(c.in.URL.Path, "/tasks/")
	return strings.TrimSuffix(id, ":cancel")
}

// fetchTrackedTask forwards a request about a task, and reads the task's state from the start of the response.
func (c *call) fetchTrackedTask(out *http.Request) (*http.Response, error) {
	out.Header.Set("Accept-Encoding", "identity")
	resp, err := c.Transport.RoundTrip(out)
	if err != nil || !c.countsAsFetch(resp.StatusCode, resp.Header) {
		return resp, err
	}

	head := c.sniffJSON(out.Context(), resp.Body)
	resp.Body = prepend(head, resp.Body)

	if !hasError(head) {
		c.fetched = c.parseTask(head)
		c.fetched.id = c.requestedTask() // the response's id may lie beyond the head
	}
	return resp, nil
}

// countsAsFetch reports whether a response can deliver a task's result to the client. A stream can't, because the
// operator takes an event only as a hint to poll.
func (c *call) countsAsFetch(status int, header http.Header) bool {
	clientWaits := c.out.Context().Err() == nil
	return clientWaits && status == http.StatusOK && !isEventStream(header)
}

func (c *call) parseTask(body string) fetchedTask {
	release := c.memory.acquireParser(len(body))
	defer release()

	id, state := agentclient.ForwardedTask(trimByteOrderMark(body))
	return fetchedTask{id: id, state: state}
}
