// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"
)

const (
	typeJSON   = "application/json"
	typeA2A    = "application/a2a+json"
	typeStream = "text/event-stream"
)

// singleLine fits JSON into one data field of a server-sent event.
var singleLine = strings.NewReplacer("\n", " ", "\r", " ")

// response is a buffered HTTP response.
type response struct {
	status int
	header http.Header
	body   string
	// rest is the unread remainder of a stream, or nil if body is complete.
	rest io.ReadCloser
}

func (r *response) toHTTP() *http.Response {
	if r.rest != nil {
		return &http.Response{StatusCode: r.status, Header: r.header, Body: prepend(r.body, r.rest)}
	}

	r.header.Set("Content-Length", strconv.Itoa(len(r.body)))
	return &http.Response{StatusCode: r.status, Header: r.header, Body: io.NopCloser(strings.NewReader(r.body))}
}

func (r *response) isChallenge() bool {
	return r.status == http.StatusUnauthorized && r.header.Get("WWW-Authenticate") != ""
}

// resultResponse returns a successful response with the given JSON, in the request's binding.
func (c *call) resultResponse(result string) *response {
	if c.jsonRPC {
		return c.newResponse(http.StatusOK, c.rpcEnvelope("result", result))
	}
	return c.newResponse(http.StatusOK, result)
}

// errorResponse returns a response with the given JSON error object, in the request's binding.
func (c *call) errorResponse(status int, failure string) *response {
	if c.jsonRPC {
		return c.newResponse(status, c.rpcEnvelope("error", failure))
	}
	return c.newResponse(status, `{"error":`+failure+`}`)
}

func (c *call) rpcEnvelope(name, value string) string {
	return fmt.Sprintf(`{"jsonrpc":"2.0","id":%s,%q:%s}`, cmp.Or(c.rpcID.Raw, "null"), name, value)
}

// newResponse returns a JSON body in the media type that the client expects.
func (c *call) newResponse(status int, body string) *response {
	if c.method == methodStream && status == http.StatusOK {
		return &response{
			status: status,
			header: http.Header{"Content-Type": {typeStream}, "Cache-Control": {"no-cache"}},
			body:   "data: " + singleLine.Replace(body) + "\n\n",
		}
	}

	mediaType := typeJSON
	accept := c.in.Header.Get("Accept")
	if strings.Contains(accept, typeA2A) && !strings.Contains(accept, typeJSON) {
		mediaType = typeA2A
	}

	return &response{status: status, header: http.Header{"Content-Type": {mediaType}}, body: body}
}

// relayError adapts the agent's error response to one of the proxy's own requests, so that it has the client's
// JSON-RPC id and media type.
func (c *call) relayError(resp *response) *response {
	failure := gjson.Get(resp.body, "error")
	if !failure.IsObject() {
		return resp
	}

	adapted := c.errorResponse(resp.status, failure.Raw)
	maps.Copy(resp.header, adapted.header)
	resp.body = adapted.body
	return resp
}

// unwrapResult returns the JSON object in a successful response from the agent, or "".
func (c *call) unwrapResult(resp *response) string {
	body := trimByteOrderMark(resp.body)
	if resp.status != http.StatusOK || !json.Valid([]byte(body)) {
		return ""
	}

	result := gjson.Parse(body)
	if c.jsonRPC {
		result = result.Get("result")
	}

	if !result.IsObject() || hasError(result.Raw) {
		return ""
	}
	return result.Raw
}

func hasError(body string) bool { return gjson.Get(body, "error").IsObject() }

func isEventStream(header http.Header) bool {
	return strings.HasPrefix(strings.ToLower(header.Get("Content-Type")), typeStream)
}

// prepend restores a body whose head has already been read.
func prepend(head string, rest io.ReadCloser) io.ReadCloser {
	return readCloser{Reader: io.MultiReader(strings.NewReader(head), rest), close: rest.Close}
}

type readCloser struct {
	io.Reader
	close func() error
}

// Close implements io.Closer.
func (r readCloser) Close() error { return r.close() }
