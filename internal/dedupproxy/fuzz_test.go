// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// FuzzCall checks that the proxy finds or refuses every message that encoding/json finds.
func FuzzCall(f *testing.F) {
	const msg = `{"messageId":"m","role":"ROLE_USER","taskId":"t","parts":[{"text":"x"}]}`
	bodies := []string{
		``,
		`null`,
		`[]`,
		`{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":{"message":` + msg + `}}`,
		`[{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":{"message":` + msg + `}}]`,
		"\xEF\xBB\xBF" + `{"message":` + msg + `}`,
		`{"message":` + msg + `,"configuration":{"history_length":1},"tenant":"a"}`,
		`{"method":"SendStreamingMessage","params":{"message":{"message_id":"m"}}} {}`,
		`{"method":"SendMessage","METHOD":"x","params":{"message":{"messageId":"m","parts":[{"data":1e999}]}}}`,
		`{"method":"message/send","params":{"message":{"messageId":"m","parts":[{"kind":"file","file":{"uri":"u"}},7]}}}`,
		`{"message":` + msg + `,"MESSAGE":{}}`,
		`{"message":` + msg + `,"message":{}}`,
		`{"message":{"messageId":"m","MESSAGEID":""}}`,
		`{"message":{"messageId":"m","task_id":"t","contextId":7}}`,
	}
	paths := []string{"/", "/a2a/acme/message:send", "/message:stream", "/%6Dessage%3Asend", "/x%2Fmessage:send"}
	for _, body := range bodies {
		for _, path := range paths {
			f.Add(path, []byte(body))
		}
	}

	f.Fuzz(func(t *testing.T, path string, body []byte) {
		target, err := url.ParseRequestURI(path)
		if err != nil {
			return
		}
		config := Config{MaxRequest: 1 << 20, Principal: func(*http.Request) (string, error) { return "anonymous", nil }}
		proxy := &Proxy{Config: config, memory: newMemory(config)}
		c := proxy.newCall(&http.Request{Method: http.MethodPost, URL: target, Body: io.NopCloser(bytes.NewReader(body))})

		if err := c.read(httptest.NewRecorder()); err != nil {
			return
		}

		foundMessage := c.messageID != "" && c.content != ""
		if id := referenceMessageID(target, body); id != "" && !foundMessage {
			t.Errorf("message %q passes unread, want it found or refused", id)
		}
	})
}

// classifiedResponses are responses with the outcome that they prove. They also seed FuzzProof.
var classifiedResponses = map[string]struct {
	requestID string
	status    int
	body      string
	want      wire.Outcome
}{
	"a task beside a null error is accepted": {
		requestID: `1`,
		status:    http.StatusOK,
		body:      `{"id":1,"result":{"task":{"id":"t"}},"error":null}`,
		want:      wire.Accepted,
	},
	"the id may be spelled as a float": {
		requestID: `1`,
		status:    http.StatusOK,
		body:      `{"id":1.0,"result":{"artifactUpdate":{"taskId":"t"}}}`,
		want:      wire.Accepted,
	},
	"the id may be rounded to a float": {
		requestID: `9007199254740993`,
		status:    http.StatusOK,
		body:      `{"id":9007199254740992,"result":{"task":{"id":"t"}}}`,
		want:      wire.Accepted,
	},
	"the id may be null": {
		requestID: `null`,
		status:    http.StatusOK,
		body:      `{"id":null,"result":{"message":{"messageId":"r","parts":[]}}}`,
		want:      wire.Accepted,
	},
	"a task of A2A 0.3 is accepted": {
		requestID: `1`,
		status:    http.StatusOK,
		body:      `{"id":1,"result":{"kind":"task","id":"t","status":{"state":"working"}}}`,
		want:      wire.Accepted,
	},
	"an artifact update of A2A 0.3 is accepted": {
		requestID: `1`,
		status:    http.StatusOK,
		body:      `{"id":1,"result":{"kind":"artifact-update","taskId":"t"}}`,
		want:      wire.Accepted,
	},
	"a message of A2A 0.3 is accepted": {
		requestID: `1`,
		status:    http.StatusOK,
		body:      `{"id":1,"result":{"kind":"message","parts":[]}}`,
		want:      wire.Accepted,
	},
	"the response to another request proves nothing": {
		requestID: `1`,
		status:    http.StatusOK,
		body:      `{"id":2,"result":{"task":{"id":"t"}}}`,
		want:      wire.Ambiguous,
	},
	"a task with an error status proves nothing": {
		requestID: `1`,
		status:    http.StatusPaymentRequired,
		body:      `{"id":1,"result":{"task":{"id":"t"}}}`,
		want:      wire.Ambiguous,
	},
	"a malformed result proves nothing": {
		requestID: `1`,
		status:    http.StatusOK,
		body:      `{"id":1,"result":{"task":{"id":7},"message":{}}}`,
		want:      wire.Ambiguous,
	},
	"an internal error proves nothing despite its status": {
		requestID: `1`,
		status:    http.StatusPaymentRequired,
		body:      `{"id":1,"error":{"code":-32603}}`,
		want:      wire.Ambiguous,
	},
	"a parse error proves nothing, even without an id": {
		requestID: `1`,
		status:    http.StatusOK,
		body:      `{"id":null,"error":{"code":-32700}}`,
		want:      wire.Ambiguous,
	},
}

func TestResponseProvesOutcomeOnlyOfItsOwnRequest(t *testing.T) {
	for name, tc := range classifiedResponses {
		t.Run(name, func(t *testing.T) {
			got := newSendCall(tc.requestID).classify(&response{status: tc.status, body: tc.body})

			if got.Outcome != tc.want {
				t.Errorf("the outcome is %s, want %s", got.Outcome, tc.want)
			}
		})
	}
}

// FuzzProof checks that a response counts as accepted only if it is successful and the proxy can replay it.
func FuzzProof(f *testing.F) {
	for _, seed := range classifiedResponses {
		f.Add(seed.requestID, seed.status, seed.body)
	}

	f.Fuzz(func(t *testing.T, requestID string, status int, body string) {
		got := newSendCall(requestID).classify(&response{status: status, body: body})

		accepted := got.Outcome == wire.Accepted
		replayable := got.binding.TaskID != "" || json.Valid(got.binding.Message)
		if accepted != replayable {
			t.Errorf("%+v: accepted is %t and replayable is %t, want them to agree", got, accepted, replayable)
		}
		if replayable && status/100 != 2 {
			t.Errorf("%+v is replayable after HTTP %d, want that only after a 2xx", got, status)
		}
	})
}

func newSendCall(requestID string) *call {
	return &call{request: request{rpcID: gjson.Parse(requestID), messageID: "m"}}
}

// referenceMessageID returns the messageId that an agent on encoding/json would find in a request, if any.
func referenceMessageID(target *url.URL, body []byte) string {
	params := body
	isRESTSend := strings.HasSuffix(target.Path, "/message:send") || strings.HasSuffix(target.Path, "/message:stream")
	if !isRESTSend {
		method := referenceString(referenceMember(body, "method"))
		if !slices.Contains([]string{methodSend, methodStream, "message/send", "message/stream"}, method) {
			return ""
		}
		params = referenceMember(body, "params")
	}

	return referenceString(referenceMember(referenceMember(params, "message"), "messageId"))
}

func referenceMember(data []byte, name string) []byte {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(data, &members)
	return members[name]
}

func referenceString(data []byte) string {
	var text string
	_ = json.Unmarshal(data, &text)
	return text
}
