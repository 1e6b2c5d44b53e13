// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"net/http"
	"strings"
	"testing"
)

// Some agent executes each of these requests, so forwarding one would skip the table and the check of the sender.
func TestDisguisedMessageIsRefused(t *testing.T) {
	tests := map[string]struct {
		path    string
		body    string
		charset string
	}{
		"JSON-RPC at a path of HTTP+JSON": {path: "/message:send", body: rpcSend.body(hello)},
		"a path in upper case":            {path: "/rest/MESSAGE:SEND", body: hello},
		"a path with a parameter":         {path: restStream.path + ";x", body: hello},
		"a number as messageId":           {path: restSend.path, body: strings.Replace(hello, `"m-1"`, "1", 1)},
		"UTF-7": {
			path:    rpcSend.path,
			body:    strings.Replace(rpcSend.body(hello), "Send", "+AFM-end", 1),
			charset: "UTF-7",
		},
		"undeclared UTF-16":                        {path: rpcSend.path, body: asUTF16(rpcSend.body(hello))},
		"undeclared UTF-16 with a byte order mark": {path: rpcSend.path, body: "\xFF\xFE" + asUTF16(rpcSend.body(hello))},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			proxy := startProxy(t, startForbiddenAgent(t))
			contentType := "application/json"
			if tc.charset != "" {
				contentType += "; charset=" + tc.charset
			}

			resp := post(t, proxy+tc.path, tc.body, "Content-Type", contentType)

			resp.wantAnyValue(t, "error.message")
		})
	}
}

func TestMessageMayDeclareUTF8(t *testing.T) {
	proxy := startProxy(t, startAgent(t, nil).url)

	resp := rpcSend.send(t, proxy, hello, "Content-Type", `application/json; charset="UTF-8"`)

	resp.wantAnyTask(t)
}

// The proxy can't deduplicate these requests, and a tolerant agent would run them.
func TestMessageInUnknownFormNeverReachesAgent(t *testing.T) {
	const form = "method=message/send&params%5Bmessage%5D[messageId]=m-1"
	valid := legacySend.body(legacyHello)
	withMethod := func(method string) string { return strings.Replace(valid, `"message/send"`, method, 1) }

	tests := map[string]struct {
		// httpMethod defaults to POST.
		httpMethod  string
		pathSuffix  string
		contentType string
		body        string
	}{
		"a batch":                {body: "[" + valid + "]"},
		"a method in upper case": {body: withMethod(`"Message/Send"`)},
		"a method with a space":  {body: withMethod(`"message/send "`)},
		"a method in a list":     {body: withMethod(`["message/send"]`)},
		"the method of A2A 0.1":  {body: withMethod(`"tasks/send"`)},
		"two methods":            {body: withMethod(`"tasks/get","\u006dethod":"message/send"`)},
		"two params":             {body: withMethod(`"message/send","params":{}`)},
		"params by position":     {body: legacySend.body("[" + legacyHello + "]")},
		"no messageId":           {body: strings.Replace(valid, "messageId", "x", 1)},
		"no envelope":            {pathSuffix: "/message/send", body: legacyHello},
		"a PUT":                  {httpMethod: http.MethodPut, body: valid},
		"a GET with a body":      {httpMethod: http.MethodGet, body: valid},
		"a form":                 {contentType: "application/x-www-form-urlencoded", body: form},
		"a multipart form":       {contentType: "multipart/form-data; boundary=b", body: "--b--"},
		"a query":                {pathSuffix: "?" + form, body: "{}"},
		"gRPC-Web":               {pathSuffix: "/a2a.v1.A2AService/SendMessage", contentType: "application/grpc-web", body: "\x00"},
		"an unknown method with params by position": {
			body: operation{method: "send"}.body("[" + legacyHello + "]"),
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			proxy := startProxy(t, startForbiddenAgent(t))
			req := newRequest(t, http.MethodPost, proxy+"/a2a"+tc.pathSuffix, tc.body, "Content-Type", tc.contentType)
			if tc.httpMethod != "" {
				req.Method = tc.httpMethod
			}

			do(t, req)
		})
	}
}

func TestRequestCannotLeaveUpstreamPath(t *testing.T) {
	targets := []string{
		"/..",
		"/../admin",
		"/%2e%2E/admin",
		"/..%2Fadmin",
		"/..;x/admin",
		"/..%5Cadmin",
		"/rest/./message:send",
		"x:http://agent/base/rest/message:send",
	}
	for _, target := range targets {
		for method, body := range map[string]string{http.MethodGet: "", http.MethodPost: hello} {
			t.Run(method+" "+target, func(t *testing.T) {
				proxy := startProxy(t, startForbiddenAgent(t)+"/base", withRESTPath, withoutLookup)
				req := newRequest(t, method, proxy, body)
				req.URL.Opaque = target // keeps the client from normalizing it

				resp := do(t, req)

				resp.wantStatus(t, http.StatusBadRequest)
			})
		}
	}
}

// asUTF16 encodes ASCII text as little-endian UTF-16.
func asUTF16(text string) string { return strings.Join(strings.Split(text, ""), "\x00") + "\x00" }
