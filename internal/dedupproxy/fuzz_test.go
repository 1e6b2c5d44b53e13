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
	for _, body := range []string{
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
	} {
		for _, path := range []string{"/", "/a2a/acme/message:send", "/message:stream", "/%6Dessage%3Asend", "/x%2Fmessage:send"} {
			f.Add(path, []byte(body))
		}
	}
	f.Fuzz(func(t *testing.T, path string, body []byte) {
		u, err := url.ParseRequestURI(path)
		if err != nil {
			return
		}
		config := Config{MaxRequest: 1 << 20, Principal: func(*http.Request) (string, error) { return "anonymous", nil }}
		proxy := &Proxy{Config: config, memory: newMemory(config)}
		q := proxy.newCall(&http.Request{Method: http.MethodPost, URL: u, Body: io.NopCloser(bytes.NewReader(body))})
		err = q.read(httptest.NewRecorder())
		if id := readMessageID(u, body); err == nil && id != "" && (q.messageID == "" || q.content == "") {
			t.Errorf("message %q passes unread", id)
		}
	})
}

func readMessageID(u *url.URL, body []byte) string {
	type object = map[string]json.RawMessage
	var params, msg object
	var id string
	switch {
	case strings.HasSuffix(u.Path, "/message:send"), strings.HasSuffix(u.Path, "/message:stream"):
		_ = json.Unmarshal(body, &params)
	default:
		var envelope object
		var method string
		_ = json.Unmarshal(body, &envelope)
		if json.Unmarshal(envelope["method"], &method) != nil ||
			!slices.Contains([]string{methodSend, methodStream, "message/send", "message/stream"}, method) {
			return ""
		}
		_ = json.Unmarshal(envelope["params"], &params)
	}
	_ = json.Unmarshal(params["message"], &msg)
	_ = json.Unmarshal(msg["messageId"], &id)
	return id
}

var responses = []struct {
	id, body string
	status   int
	want     wire.Outcome
}{
	{`1`, `{"id":1,"result":{"task":{"id":"t"}},"error":null}`, 200, wire.Accepted},
	{`1`, `{"id":1.0,"result":{"artifactUpdate":{"taskId":"t"}}}`, 200, wire.Accepted},
	{`9007199254740993`, `{"id":9007199254740992,"result":{"task":{"id":"t"}}}`, 200, wire.Accepted},
	{`null`, `{"id":null,"result":{"message":{"messageId":"r","parts":[]}}}`, 200, wire.Accepted},
	{`1`, `{"id":1,"result":{"kind":"task","id":"t","status":{"state":"working"}}}`, 200, wire.Accepted},
	{`1`, `{"id":1,"result":{"kind":"artifact-update","taskId":"t"}}`, 200, wire.Accepted},
	{`1`, `{"id":1,"result":{"kind":"message","parts":[]}}`, 200, wire.Accepted},
	{`1`, `{"id":2,"result":{"task":{"id":"t"}}}`, 200, wire.Ambiguous},
	{`1`, `{"id":1,"result":{"task":{"id":"t"}}}`, 402, wire.Ambiguous},
	{`1`, `{"id":1,"result":{"task":{"id":7},"message":{}}}`, 200, wire.Ambiguous},
	{`1`, `{"id":1,"error":{"code":-32603}}`, 402, wire.Ambiguous},
	{`1`, `{"id":null,"error":{"code":-32700}}`, 200, wire.Refused},
}

func TestResponseProvesOutcomeOnlyOfItsOwnRequest(t *testing.T) {
	for _, r := range responses {
		c := &call{request: request{rpcID: gjson.Parse(r.id), messageID: "m"}}
		if got := c.classify(r.status, r.body).Outcome; got != r.want {
			t.Errorf("%d %s for request %s: got %s, want %s", r.status, r.body, r.id, got, r.want)
		}
	}
}

// FuzzProof checks that a response counts as accepted only if it is successful and the proxy can replay it.
func FuzzProof(f *testing.F) {
	for _, r := range responses {
		f.Add(r.id, r.status, r.body)
	}
	f.Fuzz(func(t *testing.T, id string, status int, body string) {
		got := (&call{request: request{rpcID: gjson.Parse(id), messageID: "m"}}).classify(status, body)
		canReplay := got.binding.TaskID != "" || json.Valid(got.binding.Message)
		if canReplay != (got.Outcome == wire.Accepted) || canReplay && status/100 != 2 {
			t.Errorf("%+v for HTTP %d", got, status)
		}
	})
}
