// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
)

// The methods that the proxy handles, as A2A 1.0 names them.
const (
	methodSend         = "SendMessage"
	methodStream       = "SendStreamingMessage"
	methodExtendedCard = "GetExtendedAgentCard"
	methodCard         = "GetAgentCard" // not a JSON-RPC method
)

// These limits bound the memory needed for a digest, which grows with each part and each JSON value.
const (
	maxParts  = 10_000
	maxValues = 250_000
)

// wellKnownCard matches the paths at which the response must be a card.
var wellKnownCard = regexp.MustCompile(`/\.well-known/(.+/)?agent(-card)?\.json$`)

// request is a parsed request, in either binding.
type request struct {
	dialect

	body    string
	method  string
	jsonRPC bool
	rpcID   gjson.Result

	// The remaining fields are set only if the request sends a message.
	messageID     string
	taskID        string
	contextID     string
	tenant        string
	historyLength gjson.Result
	// content is the JSON that duplicates must agree on. Hashing it is expensive, so that follows authentication.
	content string
}

func (q *request) isSend() bool { return q.method == methodSend || q.method == methodStream }

func (q *request) isCard() bool {
	isPublicCard := q.method == methodCard && !q.jsonRPC
	return isPublicCard || q.method == methodExtendedCard
}

// read buffers and parses the whole request, so that a truncated message reaches neither the table nor the agent.
func (c *call) read(w http.ResponseWriter) error {
	r := c.in
	if mayEscapeUpstream(r.URL) {
		return errPath
	}

	c.method = restMethod(r.Method, r.URL.Path)
	if r.Method != http.MethodPost && r.ContentLength == 0 {
		return nil
	}
	c.jsonRPC = c.method == ""

	body, err := c.readRequestBody(w)
	c.setBody(body) // the error response needs the JSON-RPC id too
	if isCompressed(r.Header) {
		w.Header().Set("Accept-Encoding", "identity")
		return errCompressed
	}
	if err != nil {
		return err
	}

	release := c.memory.acquireParser(len(body))
	defer release()

	return c.parse(r)
}

// setBody replaces the consumed request body with its buffered copy, and notes the JSON-RPC id.
func (c *call) setBody(body string) {
	c.body = body
	c.in.Body = io.NopCloser(strings.NewReader(body))
	c.in.ContentLength = int64(len(body))
	c.in.TransferEncoding = nil

	id := gjson.Get(body, "id")
	if c.jsonRPC && json.Valid([]byte(id.Raw)) {
		c.rpcID = id
	}
}

// restMethod returns the method that a path maps to (A2A 1.0, section 11.3), or "" if the proxy doesn't handle it.
func restMethod(verb, path string) string {
	path = strings.TrimRight(path, "/")
	isPost := verb == http.MethodPost
	isGet := verb == http.MethodGet || verb == http.MethodHead

	switch {
	case isPost && strings.HasSuffix(path, "/message:send"):
		return methodSend
	case isPost && strings.HasSuffix(path, "/message:stream"):
		return methodStream
	case isGet && strings.HasSuffix(path, "/extendedAgentCard"):
		return methodExtendedCard
	case isGet && wellKnownCard.MatchString(path):
		return methodCard
	default:
		return ""
	}
}

// parse extracts the message, if any. It rejects a request that could smuggle one past the proxy; see smuggling.go.
func (q *request) parse(r *http.Request) error {
	if hasUnsupportedCharset(r.Header, q.body) {
		return errCharset
	}
	if q.jsonRPC && lenientSendPath.MatchString(r.URL.Path) {
		q.jsonRPC = false // the client expects an HTTP+JSON error
		return errPath
	}
	if mayHaveFormCall(r, q.body) {
		return errForm
	}

	err := q.parseJSON(trimByteOrderMark(q.body))
	if q.isSend() && r.Method != http.MethodPost {
		return errUnknownSend
	}
	return err
}

func (q *request) parseJSON(body string) error {
	// Go's decoders ignore whatever follows the first value. Invalid JSON is searched too, since Python accepts NaN.
	body, valid := firstJSONValue(body)

	var members memberReader
	params, err := q.parseEnvelope(gjson.Parse(body), &members)
	if err != nil {
		return err
	}
	if !q.isSend() {
		return members.err
	}

	bodyIsObject := q.jsonRPC || params.IsObject()
	if !valid || !bodyIsObject {
		return errNotJSON
	}

	return q.parseMessage(params, &members)
}

// parseEnvelope returns the params of a call. For JSON-RPC, it also sets the method and the dialect.
func (q *request) parseEnvelope(body gjson.Result, members *memberReader) (gjson.Result, error) {
	if !q.jsonRPC {
		if member(body, "method").Exists() { // a JSON-RPC server may listen on every path
			return gjson.Result{}, errPath
		}
		return body, nil
	}

	if isBatch(body) {
		return gjson.Result{}, errBatch
	}

	q.method, q.dialect = parseMethod(members.get(body, "method").Str)
	params := members.get(body, "params")

	disguisedSend := !q.isSend() && (hasMessage(params) || hasMessage(body))
	if disguisedSend {
		return gjson.Result{}, errUnknownSend
	}
	return params, nil
}

// parseMessage parses the params of a send.
func (q *request) parseMessage(params gjson.Result, members *memberReader) error {
	message := members.get(params, "message")
	q.messageID = members.get(message, "messageId").Str
	q.tenant = members.get(params, "tenant").Str
	q.taskID = members.get(message, "taskId").Str
	q.contextID = members.get(message, "contextId").Str
	q.historyLength = members.get(members.get(params, "configuration"), "historyLength")

	// An A2A 0.3 agent ignores the tenant, so it must not turn a duplicate into a new message.
	if q.legacy {
		q.tenant = ""
	}

	parts := members.get(message, "parts")
	if !parts.Exists() {
		parts = members.get(message, "content") // A2A 0.3 over HTTP+JSON
	}

	var references string
	for _, name := range []string{"taskId", "contextId", "referenceTaskIds"} {
		references += `"` + name + `":` + cmp.Or(members.get(message, name).Raw, "null") + ","
	}

	switch {
	case parts.Get("#").Int() > maxParts:
		return fmt.Errorf("%w: message.parts must have at most %d parts", errParams, maxParts)
	case decode.CountJSONValues(references)+decode.CountJSONValues(parts.Raw) > maxValues:
		return fmt.Errorf("%w: the message must have at most %d JSON values; send the data as a file", errParams, maxValues)
	case q.messageID == "", len(q.messageID) > maxKeyBytes: // some agents run a message whose id is missing or a number
		return fmt.Errorf("%w: message.messageId must be a string of 1 to %d bytes", errParams, maxKeyBytes)
	}

	q.content = "{" + references + `"parts":` + cmp.Or(q.normalizeParts(parts), "null") + "}"
	return members.err
}
