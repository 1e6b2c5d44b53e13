// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
)

func TestDuplicateGetsResultInItsOwnDialect(t *testing.T) {
	for _, original := range []operation{rpcSend, restSend, legacySend, legacyStream} {
		t.Run(original.name, func(t *testing.T) {
			agent := startAgent(t, nil)
			proxy := startProxy(t, agent.url, withoutLookup)
			sendWithFile(t, original, proxy, "m-1", "hello")
			sendWithFile(t, original, proxy, "m-2", noTask)

			taskID := sendWithFile(t, rpcSend, proxy, "m-1", "hello").taskID(t)
			direct := sendWithFile(t, rpcSend, proxy, "m-2", noTask)
			direct.wantField(t, "message.role", "ROLE_AGENT")
			direct.wantField(t, "message.parts.0.text", "hello")

			for _, duplicate := range legacyOperations {
				t.Run(duplicate.name+" replays the task", func(t *testing.T) {
					sendWithFile(t, duplicate, proxy, "m-1", "hello").wantLegacyTask(t, taskID)
				})

				t.Run(duplicate.name+" replays the direct response", func(t *testing.T) {
					resp := sendWithFile(t, duplicate, proxy, "m-2", noTask)

					resp.wantField(t, "kind", "message")
					resp.wantField(t, "role", "agent")
					resp.wantField(t, "parts.0.kind", "text")
					resp.wantField(t, "messageId", direct.field("message.messageId"))
				})

				t.Run(duplicate.name+" refuses the message without its file", func(t *testing.T) {
					duplicate.send(t, proxy, legacyHello).wantReason(t, reasonMismatch)
				})
			}

			agent.wantExecutions(t, 2)
		})
	}
}

func TestLegacyReplyRunsOnce(t *testing.T) {
	interceptors := map[string]func(*exchange){
		"if its response arrives": nil,
		"if its response is lost": loseResponseTo(2),
	}
	for name, intercept := range interceptors {
		t.Run(name, func(t *testing.T) {
			agent := startAgent(t, intercept)
			proxy := startProxy(t, agent.url)
			taskID := legacySend.send(t, proxy, legacyHello).legacyTaskID(t)
			reply := legacyMessage("m-2", "yes", inTask(taskID))

			original := legacySend.send(t, proxy, reply)
			duplicate := legacySend.send(t, proxy, reply)

			original.wantLegacyTask(t, taskID)
			duplicate.wantLegacyTask(t, taskID)
			agent.wantExecutions(t, 2)
		})
	}
}

func TestLegacyHTTPJSONIsDeduplicated(t *testing.T) {
	const sendPath = "/rest/v1/message:send"

	var tasks atomic.Int32
	agent := serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case cardPath:
			_, _ = io.WriteString(w, `{"url":"/rest","preferredTransport":"HTTP+JSON"}`)
		case sendPath:
			_, _ = fmt.Fprintf(w, `{"task":{"id":"t-%d"}}`, tasks.Add(1))
		case "/rest/v1/tasks/t-1":
			_, _ = io.WriteString(w, `{"id":"t-1"}`)
		}
	})
	proxy := startProxy(t, agent)
	body := strings.Replace(hello, "parts", "content", 1)

	original := post(t, proxy+sendPath, body)
	duplicate := post(t, proxy+sendPath, body)
	changed := post(t, proxy+sendPath, strings.Replace(body, "hello", "else", 1))

	original.wantTask(t, "t-1")
	duplicate.wantTask(t, "t-1")
	changed.wantReason(t, reasonMismatch)
}

// sendWithFile sends a text and a file in the operation's dialect.
func sendWithFile(t *testing.T, op operation, proxy, id, text string) response {
	t.Helper()

	params := message(id, text)
	file := `{"raw":"aGk=","filename":"a.txt","mediaType":"text/plain"}`
	if slices.Contains(legacyOperations, op) {
		params = legacyMessage(id, text)
		file = `{"kind":"file","file":{"bytes":"aGk=","name":"a.txt","mimeType":"text/plain"}}`
	}

	return op.send(t, proxy, strings.Replace(params, "}]", "},"+file+"]", 1))
}
