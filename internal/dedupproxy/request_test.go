// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/dedupproxy"
)

func TestSpellingDoesNotHideDuplicate(t *testing.T) {
	original := rpcSend.body(hello)
	duplicates := map[string]string{
		"snake case":          strings.Replace(original, "messageId", "message_id", 1),
		"other letter case":   strings.Replace(original, "messageId", "MessageID", 1),
		"byte order mark":     "\uFEFF" + original,
		"trailing text":       original + "trailing",
		"leading white space": " \n" + original,
	}
	for name, duplicate := range duplicates {
		t.Run(name, func(t *testing.T) {
			agent := startAgent(t, nil)
			proxy := startProxy(t, agent.url)
			taskID := post(t, proxy+rpcSend.path, original).taskID(t)

			resp := post(t, proxy+rpcSend.path, duplicate)

			resp.wantTask(t, taskID)
			agent.wantExecutions(t, 1)
		})
	}
}

func TestInvalidRequestIsRefusedWithItsID(t *testing.T) {
	const maxRequest = 4096

	tests := map[string]struct {
		path            string
		body            string
		contentEncoding string
		wantStatus      int
		wantCode        string
		wantID          string
	}{
		"a body above the limit": {
			path:       rpcSend.path,
			body:       rpcSend.body(message("m-1", strings.Repeat("x", maxRequest))),
			wantStatus: http.StatusRequestEntityTooLarge,
			wantCode:   "-32600",
			wantID:     "7",
		},
		"a member that appears twice": {
			path:       rpcSend.path,
			body:       rpcSend.body(message("m-1", "x", `"MESSAGEID":"m-2"`)),
			wantStatus: http.StatusOK,
			wantCode:   "-32602",
			wantID:     "7",
		},
		"a member of the wrong type": {
			path:       rpcSend.path,
			body:       rpcSend.body(message("m-1", "x", `"contextId":1`)),
			wantStatus: http.StatusOK,
			wantCode:   "-32602",
			wantID:     "7",
		},
		"a messageId above 1024 bytes": {
			path:       rpcSend.path,
			body:       rpcSend.body(message(strings.Repeat("m", 1025), "x")),
			wantStatus: http.StatusOK,
			wantCode:   "-32602",
			wantID:     "7",
		},
		"JSON that only Python reads": {
			path:       rpcSend.path,
			body:       rpcSend.body(message("m-1", "x", `"metadata":{"n":NaN}`)),
			wantStatus: http.StatusOK,
			wantCode:   "-32700",
			wantID:     "7",
		},
		"a batch, which has no id": {
			path:       rpcSend.path,
			body:       "[" + rpcSend.body(hello) + "]",
			wantStatus: http.StatusOK,
			wantCode:   "-32600",
		},
		"a compressed body, whose id is unreadable": {
			path:            rpcSend.path,
			body:            "x",
			contentEncoding: "gzip",
			wantStatus:      http.StatusUnsupportedMediaType,
			wantCode:        "-32600",
		},
		"an HTTP+JSON body above the limit": {
			path:       restSend.path,
			body:       message("m-1", strings.Repeat("x", maxRequest)),
			wantStatus: http.StatusRequestEntityTooLarge,
			wantCode:   "413",
		},
		"an HTTP+JSON body that is an array": {
			path:       restSend.path,
			body:       "[]",
			wantStatus: http.StatusBadRequest,
			wantCode:   "400",
		},
		"a truncated HTTP+JSON body": {
			path:       restSend.path,
			body:       `{"message":`,
			wantStatus: http.StatusBadRequest,
			wantCode:   "400",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			proxy := startProxy(t, startForbiddenAgent(t), func(c *dedupproxy.Config) { c.MaxRequest = maxRequest })

			resp := post(t, proxy+tc.path, tc.body, "Content-Encoding", tc.contentEncoding)

			resp.wantStatus(t, tc.wantStatus)
			resp.wantField(t, "error.code", tc.wantCode)
			resp.wantField(t, "id", tc.wantID)
		})
	}
}

func TestMessageWithTooManyPartsIsRefused(t *testing.T) {
	proxy := startProxy(t, startAgent(t, nil).url)
	extraParts := strings.Repeat(`{"text":"x"},`, 10_000)

	resp := restSend.send(t, proxy, strings.Replace(hello, "[", "["+extraParts, 1))

	resp.wantStatus(t, http.StatusBadRequest)
	resp.wantMention(t, "message.parts")
}
