// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strings"
	"time"
)

const (
	// readOnlyTimeout limits each request that the proxy makes to read a card or a task.
	readOnlyTimeout = 30 * time.Second
	maxRedirects    = 5
)

// perRequestHeader matches the headers that describe one request or its response, rather than the client.
var perRequestHeader = regexp.MustCompile(
	`^(Content-.*|If-.*|Accept-Encoding|Digest|Expect|(X-)?Idempotency-Key|Last-Event-Id|Range)$`)

// callAgent makes a read-only request with the client's credentials. It follows redirects within the agent.
func (c *call) callAgent(ctx context.Context, method, address, body string) (*response, error) {
	ctx, cancel := context.WithTimeout(ctx, readOnlyTimeout)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(body))
	if err != nil {
		return nil, err
	}

	for name, values := range c.out.Header {
		if !perRequestHeader.MatchString(name) {
			req.Header[name] = values
		}
	}
	if body != "" {
		req.Header["Content-Type"] = c.out.Header["Content-Type"]
	}
	if c.method == methodStream {
		req.Header.Set("Accept", typeA2A+", "+typeJSON)
	}

	client := http.Client{Transport: c.Transport, CheckRedirect: c.redirectWithinAgent}
	resp, err := client.Do(req) //nolint:bodyclose // readResponse closes it
	if err != nil {
		return nil, errors.Unwrap(err) // drops the URL, whose query may hold an API key
	}

	return c.readResponse(ctx, resp)
}

// redirectWithinAgent points a redirected request at the upstream. It rejects other targets, which must not receive
// the client's credentials.
func (c *call) redirectWithinAgent(next *http.Request, via []*http.Request) error {
	original := via[0]
	path, isAgent := c.cutAgentURL(next.URL)
	if !isAgent || next.Method != original.Method || len(via) > maxRedirects {
		return errRedirect
	}

	target, err := url.Parse(c.Upstream.String() + path)
	if err != nil {
		return err
	}

	next.URL = target
	next.Header = original.Header
	return nil
}

// restURL returns the URL of another operation at the message's endpoint. It keeps the query, which may hold an API
// key.
func (c *call) restURL(operation string, params url.Values) string {
	query := c.out.URL.Query()
	maps.Copy(query, params)

	tenantInPath := strings.HasSuffix(trimOperation(c.out.URL.Path), "/"+c.tenant)
	if c.tenant != "" && !tenantInPath {
		query.Set("tenant", c.tenant)
	}

	endpoint := c.Upstream.String() + trimOperation(c.in.URL.EscapedPath())
	return strings.TrimSuffix(endpoint+operation+"?"+query.Encode(), "?")
}

// trimOperation removes the last segment of a path, such as /message:send.
func trimOperation(urlPath string) string {
	endpoint, _ := path.Split(strings.TrimRight(urlPath, "/"))
	return strings.TrimSuffix(endpoint, "/")
}

type roundTripFunc func(*http.Request) (*http.Response, error)

// RoundTrip implements http.RoundTripper.
func (f roundTripFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }
