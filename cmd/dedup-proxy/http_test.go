// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
)

func TestRefusalHasRequestID(t *testing.T) {
	a := startAgent(t, func(*intercepted) { t.Error("the agent got a request") })
	proxy, large := startProxy(t, a.url, "--max-request-bytes=4096"), message("m-1", strings.Repeat("x", 5000))
	for _, test := range []struct{ name, path, body, coding, want string }{
		{"too large", rpc.path, rpc.body(large), "", "413 -32600 id=7"},
		{"member twice", rpc.path, rpc.body(message("m-1", "x", `"MESSAGEID":"m-2"`)), "", "200 -32602 id=7"},
		{"wrong type", rpc.path, rpc.body(message("m-1", "x", `"contextId":1`)), "", "200 -32602 id=7"},
		{"long messageId", rpc.path, rpc.body(message(strings.Repeat("m", 1025), "x")), "", "200 -32602 id=7"},
		{"JSON that only Python reads", rpc.path, rpc.body(message("m-1", "x", `"metadata":{"n":NaN}`)), "", "200 -32700 id=7"},
		{"batch has none", rpc.path, "[" + rpc.body(hello) + "]", "", "200 -32600 id="},
		{"compressed has none", rpc.path, "x", "gzip", "415 -32600 id="},
		{"REST too large", rest.path, large, "", "413 413 id="},
		{"REST array", rest.path, "[]", "", "400 400 id="},
		{"REST truncated", rest.path, `{"message":`, "", "400 400 id="},
	} {
		r := call(t, proxy+test.path, test.body, "Content-Encoding", test.coding)
		if got := fmt.Sprintf("%d %s id=%s", r.status, r.get("error.code"), r.get("id")); got != test.want {
			t.Errorf("%s: got %s, want %s", test.name, got, test.want)
		}
	}
}

func TestRedirectDoesNotLeadPastProxy(t *testing.T) {
	runEachWay(t, "within the agent", func(t *testing.T, w way) {
		a := startAgent(t, func(x *intercepted) {
			if path, isNew := strings.CutPrefix(x.request.URL.Path, "/v2"); isNew {
				x.request.URL.Path = path
			} else {
				x.respond(307, "", "Location", "http://"+x.request.Host+"/v2"+x.request.RequestURI)
			}
		})
		proxy := startProxy(t, a.url)
		w.send(t, proxy, hello).wantTask(t, w.send(t, proxy, hello).task(t))
		a.wantExecutions(t, 1)
	})
	runEachWay(t, "to another host", func(t *testing.T, w way) {
		other := startAgent(t, nil)
		a := startAgent(t, func(x *intercepted) { x.respond(308, "", "Location", other.url+x.request.RequestURI) })
		if r := w.send(t, startProxy(t, a.url), hello); r.status != 502 || !strings.Contains(r.body, "--upstream") {
			t.Errorf("got %v, want an error that names the flag", r)
		}
		other.wantExecutions(t, 0)
	})
	t.Run("of the card", func(t *testing.T) {
		proxy := startProxy(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == cardPath {
				http.Redirect(w, r, "/card", http.StatusFound)
				return
			}
			_, _ = fmt.Fprintf(w, `{"supportedInterfaces":[{"url":"http://%s/a2a","protocolBinding":"JSONRPC"}]}`, r.Host)
		}))
		if r := call(t, proxy+cardPath, ""); r.get("supportedInterfaces.0.url") != proxy+"/a2a" {
			t.Errorf("got %v, want the proxy's URL", r)
		}
	})
	t.Run("except for downloads", func(t *testing.T) {
		files := serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "report") })
		if r := call(t, startProxy(t, serve(t, http.RedirectHandler(files, http.StatusFound).ServeHTTP))+"/file", ""); r.body != "report" {
			t.Errorf("got %v, want the file", r)
		}
	})
}

func TestRepeatWorksWithAgentThatServesOnlyA2AMediaType(t *testing.T) {
	const media = "application/a2a+json"
	runEachWay(t, "", func(t *testing.T, w way) {
		a := startAgent(t, func(x *intercepted) {
			switch accept := x.request.Header.Get("Accept"); {
			case !strings.Contains(accept, media) && (x.message == 0 || accept != "text/event-stream"):
				x.respond(406, "")
			case x.request.Method == http.MethodPost && x.request.Header.Get("Content-Type") != media:
				x.respond(415, "")
			case x.message == 2: // needs a lookup
				x.execute()
				x.respond(502, "")
			}
		})
		proxy, accept := startProxy(t, a.url), media
		if strings.HasSuffix(w.name, "stream") {
			accept = "text/event-stream"
		}
		for _, params := range []string{hello, message("m-2", "hello")} {
			task := w.send(t, proxy, params, "Accept", accept, "Content-Type", media).task(t)
			r := w.send(t, proxy, params, "Accept", accept, "Content-Type", media)
			if r.task(t) != task || r.header.Get("Content-Type") != accept {
				t.Errorf("got %v, want task %s as %s", r, task, accept)
			}
		}
	})
}

func echo(w http.ResponseWriter, r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	_ = json.NewEncoder(w).Encode(map[string]any{"uri": r.RequestURI, "header": r.Header, "body": string(body)})
}

func TestRequestsReachAgentUnchanged(t *testing.T) {
	proxy := startProxy(t, serve(t, echo)+"/base", "--lookup=none", "--rest-path=/rest")
	const odd = `{"jsonrpc":"2.0","method":"x/unknown","params":{"big":12345678901234567890,"a":1,"a":2},"extra":"<&>"}`
	for path, body := range map[string]string{
		"/a2a?x=1&y=%2F": odd, "/tasks/a%2Fb:cancel": odd, "/tasks/t?historyLength=3": "", "/list": "[1]", "/form": "a=b",
		rpc.path: rpc.body(message("m-1", "x", `"x-new":[1, null]`)), rest.path + "?key=1": message("m-2", "x"),
	} {
		r := call(t, proxy+path, body, "Idempotency-Key", "k", "Accept-Encoding", "br")
		if r.get("uri") != "/base"+path || r.get("body") != body || r.get("header.Idempotency-Key.0") != "k" {
			t.Errorf("%s: the agent got %s", path, r.body)
		}
		if (r.get("header.Accept-Encoding.0") == "identity") != (body == "" || strings.Contains(body, "messageId")) {
			t.Errorf("%s: only a message's response and a possible card must be uncompressed: %s", path, r.body)
		}
	}
}

func TestOnlyTrustedProxiesSetSenderHeaders(t *testing.T) {
	for cidr, want := range map[string]string{"127.0.0.0/8": "alice from 9.9.9.9, 127.0.0.1", "10.0.0.0/8": " from 127.0.0.1"} {
		proxy := startProxy(t, serve(t, echo), "--principal=header", "--principal-header=X-User", "--trusted-proxies", cidr)
		r := call(t, proxy, "", "X-User", "alice", "X-Forwarded-For", "9.9.9.9")
		if got := r.get("header.X-User.0") + " from " + r.get("header.X-Forwarded-For.0"); got != want {
			t.Errorf("%s: got %q, want %q", cidr, got, want)
		}
	}
}

func TestCardDescribesProxy(t *testing.T) {
	const card = `{"x-big":12345678901234567890, "signatures":[{"signature":"c2ln"}], "supportedInterfaces":[
		{"url":"http://HOST/agent/a2a", "protocolBinding":"JSONRPC", "protocolVersion":"1.0", "tenant":"eu"},
		{"url":"https://AGENT.internal:443/rest?v=7", "protocolBinding":"HTTP+JSON", "protocolVersion":"1.1"},
		{"url":"https://example.com/a/public", "protocolBinding":"JSONRPC"},
		{"url":"relative", "protocolBinding":"HTTP+JSON"},
		{"url":"http://HOST/agent", "protocolBinding":"GRPC"},
		{"url":"http://HOST/agent/old", "protocolBinding":"JSONRPC", "protocolVersion":"0.3"},
		{"url":"http://HOST/agent2", "protocolBinding":"JSONRPC"},
		{"url":"http://elsewhere/agent", "protocolBinding":"JSONRPC"}],
		"capabilities":{"streaming":true, "extensions":[{"uri":"other"},
			{"uri":"https://a2a.delegation.dev/extensions/message-deduplication/v1", "params":{"retention":"1h"}}]}}`
	agent := serve(t, func(w http.ResponseWriter, r *http.Request) {
		body := strings.ReplaceAll(card, "HOST", r.Host)
		if r.Method == http.MethodPost {
			body = `{"jsonrpc":"2.0","id":7,"result":` + body + `}`
		}
		_, _ = io.WriteString(w, body)
	})
	proxy := startProxy(t, agent+"/agent", "--agent-url=https://agent.internal", "--public-url=https://example.com/a/", "--retention=2h")
	for path, body := range map[string]string{
		cardPath:                  "",
		"/rest/extendedAgentCard": "",
		"/a2a":                    `{"id":7,"method":"GetExtendedAgentCard"}`,
	} {
		r := call(t, proxy+path, body)
		for member, want := range map[string]string{
			"supportedInterfaces.#.url": `["https://example.com/a/a2a","https://example.com/a/rest?v=7",` +
				`"https://example.com/a/public","https://example.com/a/relative","https://example.com/a/old"]`,
			"supportedInterfaces.0.tenant": "eu", "x-big": "12345678901234567890", "signatures": "", "capabilities.streaming": "true",
			"capabilities.extensions.0.uri": "other", "capabilities.extensions.#.params.retention": `["2h"]`,
		} {
			if got := r.get(member); got != want {
				t.Errorf("%s: %s is %s, want %s", path, member, got, want)
			}
		}
		if r.header.Get("A2A-Dedup-Proxy-Signatures") != "dropped" || (r.header.Get("Cache-Control") != "") != (path == cardPath) {
			t.Errorf("%s: headers %v", path, r.header)
		}
	}
	tag := `"x", W/` + call(t, proxy+cardPath, "").header.Get("ETag")
	for url, want := range map[string]int{proxy: 304, startProxy(t, agent+"/agent"): 200, startProxy(t, serve(t, echo)): 502} {
		if r := call(t, url+cardPath, "", "If-None-Match", tag); r.status != want {
			t.Errorf("got %v, want %d", r, want)
		}
	}
}

// Some agent executes each of these requests, so forwarding one would skip the table and the check of the sender.
func TestDisguisedMessageIsRefused(t *testing.T) {
	utf16 := strings.Join(strings.Split(rpc.body(hello), ""), "\x00") + "\x00"
	for _, test := range []struct{ name, path, body, charset string }{
		{"JSON-RPC at a path of HTTP+JSON", "/message:send", rpc.body(hello), ""},
		{"path in upper case", "/rest/MESSAGE:SEND", hello, ""},
		{"path with a parameter", restStream.path + ";x", hello, ""},
		{"number as messageId", rest.path, strings.Replace(hello, `"m-1"`, "1", 1), ""},
		{"UTF-7", rpc.path, strings.Replace(rpc.body(hello), "Send", "+AFM-end", 1), "; charset=UTF-7"},
		{"undeclared UTF-16", rpc.path, utf16, ""},
		{"undeclared UTF-16 with a byte order mark", rpc.path, "\xFF\xFE" + utf16, ""},
	} {
		t.Run(test.name, func(t *testing.T) {
			proxy := startProxy(t, serve(t, func(http.ResponseWriter, *http.Request) { t.Error("the agent got the request") }))
			if r := call(t, proxy+test.path, test.body, "Content-Type", "application/json"+test.charset); r.get("error.message") == "" {
				t.Errorf("got %v, want an error", r)
			}
		})
	}
	rpc.send(t, startProxy(t, startAgent(t, nil).url), hello, "Content-Type", `application/json; charset="UTF-8"`).task(t)
}

func TestUpgradeOpensNoTunnel(t *testing.T) {
	proxy := startProxy(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		if protocol := r.Header.Get("Upgrade"); protocol != "" {
			setHeaders(w.Header(), []string{"Connection", "Upgrade", "Upgrade", protocol})
			w.WriteHeader(http.StatusSwitchingProtocols)
		}
	}))
	req := newRequest(t.Context(), proxy, "", "Connection", "Upgrade", "Upgrade", "h2c")
	if status := fetchStatus(t, req); status != http.StatusOK {
		t.Errorf("got %d, want 200", status)
	}
}

func TestRequestCannotLeaveUpstreamPath(t *testing.T) {
	agent := serve(t, func(_ http.ResponseWriter, r *http.Request) { t.Error("the agent got", r.Method, r.RequestURI) })
	proxy := startProxy(t, agent+"/base", "--rest-path=/rest", "--lookup=none")
	for _, target := range []string{
		"/..", "/../admin", "/%2e%2E/admin", "/..%2Fadmin", "/..;x/admin", "/..%5Cadmin", "/rest/./message:send",
		"x:http://agent/base/rest/message:send",
	} {
		for _, body := range []string{"", hello} {
			req := newRequest(t.Context(), proxy, body)
			req.URL.Opaque = target
			if status := fetchStatus(t, req); status != http.StatusBadRequest {
				t.Errorf("%s %s: got %d, want 400", req.Method, target, status)
			}
		}
	}
}

func fetchStatus(t *testing.T, req *http.Request) int {
	t.Helper()
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

func TestMessageWithTooManyPartsIsRefused(t *testing.T) {
	proxy := startProxy(t, startAgent(t, nil).url)
	r := rest.send(t, proxy, strings.Replace(hello, "[", "["+strings.Repeat(`{"text":"x"},`, 10_000), 1))
	if r.status != http.StatusBadRequest || !strings.Contains(r.body, "message.parts") {
		t.Errorf("got %d %.200s, want an error that names the field", r.status, r.body)
	}
}

// Gemini CLI 0.25 aborts a task when the client closes the kept-alive connection that carried its message.
func TestMessageGetsSingleUseConnection(t *testing.T) {
	runEachWay(t, "", func(t *testing.T, w way) {
		var connections sync.Map
		a := startAgent(t, func(x *intercepted) {
			_, reused := connections.LoadOrStore(x.request.RemoteAddr, true)
			isMessage := x.message > 0
			if isMessage && reused {
				t.Error("the message arrived on a pooled connection")
			}
			if x.request.Close != isMessage {
				t.Errorf("%s: Connection: close is %t, want %t", x.request.URL, x.request.Close, isMessage)
			}
		})
		proxy := startProxy(t, a.url)

		call(t, proxy+"/rest/tasks", "") // leaves an idle connection in the pool
		w.send(t, proxy, hello).task(t)
	})
}
