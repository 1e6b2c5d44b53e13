// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package proxy

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

const clientTimeout = 20 * time.Second

// message is an A2A message in its JSON form.
type message map[string]any

func textMessage(id, text string) message {
	return newMessage(id, map[string]any{"text": text})
}

// reconcileMessage returns a request that the finance agent completes.
func reconcileMessage(id string) message {
	return newMessage(id, map[string]any{"data": map[string]any{
		"ledger": "entry_id,date,account,counterparty,reference,description,kind,amount\n",
		"bank":   "line_id,date,counterparty,reference,description,amount\n",
	}})
}

func newMessage(id string, part map[string]any) message {
	return message{"messageId": id, "role": "ROLE_USER", "contextId": "c-" + id, "parts": []any{part}}
}

// operation is an A2A operation that sends a message, in one protocol binding.
type operation struct {
	name string
	path string
	// method is the JSON-RPC method. It is empty for HTTP+JSON.
	method string
}

var (
	rpcSend    = operation{name: "JSON-RPC", path: "/a2a", method: "SendMessage"}
	rpcStream  = operation{name: "JSON-RPC stream", path: "/a2a", method: "SendStreamingMessage"}
	restSend   = operation{name: "HTTP+JSON", path: "/rest/message:send"}
	restStream = operation{name: "HTTP+JSON stream", path: "/rest/message:stream"}
	operations = []operation{rpcSend, restSend, rpcStream, restStream}
)

// send makes one attempt without credentials.
func (op operation) send(ctx context.Context, proxyURL string, msg message) result {
	return op.sendAs(ctx, proxyURL, msg, "")
}

// sendAs makes one attempt with a bearer token, unless that is empty.
func (op operation) sendAs(ctx context.Context, proxyURL string, msg message, token string) result {
	var body any = map[string]any{"message": msg, "configuration": map[string]any{"returnImmediately": true}}
	if op.method != "" {
		body = map[string]any{"jsonrpc": "2.0", "id": 1, "method": op.method, "params": body}
	}
	data, err := json.Marshal(body)
	if err != nil {
		return result{text: err.Error()}
	}

	header := http.Header{}
	header.Set("Content-Type", "application/json")
	header.Set("A2A-Version", "1.0")
	if token != "" {
		header.Set("Authorization", "Bearer "+token)
	}

	return post(ctx, proxyURL+op.path, header, string(data))
}

// result is what a client learns from one attempt.
type result struct {
	// status is 0 if no complete response arrived.
	status int
	// text is the response's body or first event, or else the client's error.
	text      string
	taskID    string
	retryable bool
}

func (r result) String() string { return fmt.Sprintf("status %d: %s", r.status, r.text) }

func (r result) mentions(texts ...string) bool {
	for _, text := range texts {
		if !strings.Contains(r.text, text) {
			return false
		}
	}
	return true
}

// post makes one attempt. A network error is retryable.
func post(ctx context.Context, address string, header http.Header, body string) result {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, address, strings.NewReader(body))
	if err != nil {
		return result{text: err.Error()}
	}
	req.Header = header

	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return result{text: err.Error(), retryable: true}
	}
	defer func() { _ = resp.Body.Close() }()

	text, err := readBodyOrFirstEvent(resp)
	if err != nil {
		return result{text: err.Error(), retryable: true}
	}

	return result{
		status:    resp.StatusCode,
		text:      text,
		taskID:    gjson.Get(text, "task.id").Str + gjson.Get(text, "result.task.id").Str,
		retryable: resp.StatusCode >= http.StatusInternalServerError || strings.Contains(text, dedup.ReasonInProgress),
	}
}

func readBodyOrFirstEvent(resp *http.Response) (string, error) {
	if !strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") {
		data, err := io.ReadAll(resp.Body)
		return string(data), err
	}

	var received []byte
	chunk := make([]byte, 4096)
	for {
		n, err := resp.Body.Read(chunk)
		received = append(received, chunk[:n]...)

		_, data, _ := strings.Cut(string(received), "data:")
		if event, _, complete := strings.Cut(data, "\n\n"); complete {
			return event, nil
		}
		if err != nil {
			return "", fmt.Errorf("stream without an event: %w", err)
		}
	}
}
