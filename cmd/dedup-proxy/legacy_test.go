// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// The agent's endpoint speaks A2A 0.3 for these methods.
var (
	legacy       = way{"0.3", "/a2a", "message/send"}
	legacyStream = way{"0.3 stream", "/a2a", "message/stream"}
	legacyWays   = []way{legacy, legacyStream}
	legacyHello  = legacyMessage("m-1", "hello")
	senderFlags  = []string{"--principal=header", "--principal-header=X-User", "--trusted-proxies=127.0.0.0/8"}
)

func legacyMessage(id, text string, members ...string) string {
	return fmt.Sprintf(`{"message":{"kind":"message","messageId":%q,"parts":[{"kind":"text","text":%q}],%s}}`,
		id, text, strings.Join(append(members, `"role":"user"`), ","))
}

// legacyTask returns the id of a task that has the form of A2A 0.3.
func (r response) legacyTask(t *testing.T) string {
	t.Helper()
	id := r.get("result.id") + r.get("taskId")
	if id == "" {
		t.Fatalf("got %v, want a task of A2A 0.3", r)
	}
	return id
}

func TestReplayGetsResultInItsOwnDialect(t *testing.T) {
	const file = `{"raw":"aGk=","filename":"a.txt","mediaType":"text/plain"}`
	const legacyFile = `{"kind":"file","file":{"bytes":"aGk=","name":"a.txt","mimeType":"text/plain"}}`
	all := append([]way{rpc, rest}, legacyWays...)
	send := func(t *testing.T, w way, proxy, id, text string) response {
		if strings.HasPrefix(w.name, "0.3") {
			return w.send(t, proxy, strings.Replace(legacyMessage(id, text), "}]", "},"+legacyFile+"]", 1))
		}
		return w.send(t, proxy, strings.Replace(message(id, text), "}]", "},"+file+"]", 1))
	}
	for _, first := range all {
		t.Run(first.name, func(t *testing.T) {
			a := startAgent(t, nil)
			proxy := startProxy(t, a.url, "--lookup=none")
			send(t, first, proxy, "m-1", "hello")
			send(t, first, proxy, "m-2", "no task")
			task, direct := send(t, rpc, proxy, "m-1", "hello").task(t), send(t, rpc, proxy, "m-2", "no task")
			if direct.get("message.role") != "ROLE_AGENT" || direct.get("message.parts.0.text") != "hello" {
				t.Errorf("got %v, want a message of A2A 1.0", direct)
			}
			for _, again := range legacyWays {
				if got := send(t, again, proxy, "m-1", "hello").legacyTask(t); got != task {
					t.Errorf("%s: got task %s, want %s", again.name, got, task)
				}
				r := send(t, again, proxy, "m-2", "no task")
				if r.get("kind")+" "+r.get("role")+" "+r.get("parts.0.kind") != "message agent text" ||
					r.get("messageId") != direct.get("message.messageId") {
					t.Errorf("%s: got %v, want the message in A2A 0.3", again.name, r)
				}
				again.send(t, proxy, legacyHello).wantReason(t, "MESSAGE_ID_MISMATCH")
			}
			a.wantExecutions(t, 2)
		})
	}
}

func TestLegacyReplyRunsOnce(t *testing.T) {
	for _, isLost := range []bool{false, true} {
		a := startAgent(t, func(x *intercepted) {
			if x.message == 2 && isLost {
				x.execute()
				panic(http.ErrAbortHandler)
			}
		})
		proxy := startProxy(t, a.url)
		task := legacy.send(t, proxy, legacyHello).legacyTask(t)
		for range 2 {
			if r := legacy.send(t, proxy, legacyMessage("m-2", "yes", `"taskId":"`+task+`"`)); r.legacyTask(t) != task {
				t.Errorf("got %v, want task %s", r, task)
			}
		}
		a.wantExecutions(t, 2)
	}
}

func TestLegacyHTTPJSONIsDeduplicated(t *testing.T) {
	var sends atomic.Int32
	proxy := startProxy(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case cardPath:
			_, _ = io.WriteString(w, `{"url":"/rest","preferredTransport":"HTTP+JSON"}`)
		case "/rest/v1/message:send":
			_, _ = fmt.Fprintf(w, `{"task":{"id":"t-%d"}}`, sends.Add(1))
		case "/rest/v1/tasks/t-1":
			_, _ = io.WriteString(w, `{"id":"t-1"}`)
		}
	}))
	w, params := way{path: "/rest/v1/message:send"}, strings.Replace(hello, "parts", "content", 1)
	w.send(t, proxy, params).wantTask(t, "t-1")
	w.send(t, proxy, params).wantTask(t, "t-1")
	w.send(t, proxy, strings.Replace(params, "hello", "else", 1)).wantReason(t, "MESSAGE_ID_MISMATCH")
}

func TestAgentsAtTwoPathsDoNotShareMessageIDs(t *testing.T) {
	agents := map[string]*testAgent{"clerk": startAgent(t, nil), "judge": startAgent(t, nil)}
	proxy := startProxy(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		name := strings.Trim(strings.TrimPrefix(strings.ToLower(r.URL.Path), "/api/a2a"), "/")
		body, _ := io.ReadAll(r.Body)
		_, _ = io.WriteString(w, call(t, agents[name].url+"/a2a", string(body), "A2A-Version", "0.3").body)
	}))
	for name, a := range agents {
		task := call(t, proxy+"/api/a2a/"+name, legacy.body(legacyHello)).legacyTask(t)
		if again := call(t, proxy+"/api/A2A/"+name+"/", legacy.body(legacyHello)).legacyTask(t); again != task {
			t.Errorf("%s: got task %s, want %s", name, again, task)
		}
		a.wantExecutions(t, 1)
	}
}

func TestLegacySendersAreVerifiedAndKeptApart(t *testing.T) {
	for _, w := range legacyWays {
		a := startAgent(t, nil)
		proxy := startProxy(t, a.url, senderFlags...)
		task := w.send(t, proxy, legacyHello, "X-User", "alice").legacyTask(t)
		if w.send(t, proxy, legacyHello, "X-User", "bob").legacyTask(t) == task {
			t.Error("Bob got Alice's task")
		}
		for _, params := range []string{legacyHello, legacyMessage("m-2", "yes", `"taskId":"`+task+`"`)} {
			w.send(t, proxy, params).wantReason(t, "PRINCIPAL_REQUIRED")
		}
		a.wantExecutions(t, 2)
	}
}

// The proxy can't deduplicate these requests, and a tolerant agent would run them.
func TestMessageInUnknownFormIsRefused(t *testing.T) {
	const form = "method=message/send&params%5Bmessage%5D[messageId]=m-1"
	body := legacy.body(legacyHello)
	withMethod := func(method string) string { return strings.Replace(body, `"message/send"`, method, 1) }
	for _, test := range []struct{ name, verb, path, contentType, body string }{
		{name: "batch", body: "[" + body + "]"},
		{name: "method in upper case", body: withMethod(`"Message/Send"`)},
		{name: "method with a space", body: withMethod(`"message/send "`)},
		{name: "method in a list", body: withMethod(`["message/send"]`)},
		{name: "method of A2A 0.1", body: withMethod(`"tasks/send"`)},
		{name: "method twice", body: withMethod(`"tasks/get","\u006dethod":"message/send"`)},
		{name: "params twice", body: withMethod(`"message/send","params":{}`)},
		{name: "params by position", body: legacy.body("[" + legacyHello + "]")},
		{name: "unknown method with params by position", body: way{method: "send"}.body("[" + legacyHello + "]")},
		{name: "no messageId", body: strings.Replace(body, "messageId", "x", 1)},
		{name: "no envelope", path: "/message/send", body: legacyHello},
		{name: "PUT", verb: http.MethodPut, body: body},
		{name: "GET with a body", verb: http.MethodGet, body: body},
		{name: "form", contentType: "application/x-www-form-urlencoded", body: form},
		{name: "multipart form", contentType: "multipart/form-data; boundary=b", body: "--b--"},
		{name: "query", path: "?" + form, body: "{}"},
		{name: "gRPC-Web", path: "/a2a.v1.A2AService/SendMessage", contentType: "application/grpc-web", body: "\x00"},
	} {
		t.Run(test.name, func(t *testing.T) {
			proxy := startProxy(t, serve(t, func(http.ResponseWriter, *http.Request) { t.Error("the agent got the request") }))
			req := newRequest(t.Context(), proxy+"/a2a"+test.path, test.body, "Content-Type", test.contentType)
			if test.verb != "" {
				req.Method = test.verb
			}
			fetchStatus(t, req)
		})
	}
}

func TestReplayGetsErrorOfAgentThatFailedAfterItsWork(t *testing.T) {
	for _, code := range []string{"-32603", "-32700", "-32008"} {
		a := startAgent(t, func(x *intercepted) {
			x.execute()
			x.respond(400, `{"jsonrpc":"2.0","id":7,"error":{"code":`+code+`,"message":"the budget is used up","data":{}}}`)
		})
		proxy := startProxy(t, a.url)
		for _, reason := range []string{"", "MESSAGE_OUTCOME_UNKNOWN", "MESSAGE_OUTCOME_UNKNOWN"} {
			r := legacy.send(t, proxy, legacyHello)
			r.wantReason(t, reason)
			if r.get("error.code") != code || r.get("error.message") != "the budget is used up" {
				t.Errorf("got %v, want the agent's error %s", r, code)
			}
		}
		a.wantExecutions(t, 1)
	}
}

// The agent holds its response, which is large, until the client has left.
func TestOperatorRecoversAbandonedLegacyCall(t *testing.T) {
	abandoned, abandon := context.WithCancel(t.Context())
	held, release := context.WithCancel(t.Context())
	a := startAgent(t, func(x *intercepted) {
		if x.message == 1 {
			abandon()
			<-held.Done()
			x.respond(200, x.execute()+strings.Repeat(" ", 100_000))
		}
	})
	newClient := func(proxy string) *agentclient.Client {
		client, err := agentclient.New(agentclient.Config{Interface: v1alpha1.AgentInterface{URL: proxy + "/a2a", ProtocolVersion: "0.3"}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}
	send := func(ctx context.Context, client *agentclient.Client, text string) wire.Result {
		message := a2a.NewMessage(a2a.MessageRoleUser, a2a.NewTextPart(text))
		message.ID = "m-1"
		return client.SendWithoutJournal(ctx, time.Now().Add(patience), &a2a.SendMessageRequest{Message: message})
	}
	client := newClient(startProxy(t, a.url))
	send(abandoned, client, "hello")
	if ex := send(t.Context(), client, "hello"); ex.Outcome != wire.InProgress || ex.RetryAfter != time.Second {
		t.Errorf("during the call: %+v", ex)
	}
	release()
	ex := wire.Result{Outcome: wire.InProgress}
	for start := time.Now(); ex.Outcome == wire.InProgress && time.Since(start) < patience; time.Sleep(10 * time.Millisecond) {
		ex = send(t.Context(), client, "hello")
	}
	if ex.Task == nil {
		t.Errorf("after the call: %+v", ex)
	}
	if ex := send(t.Context(), client, "else"); ex.Code != wire.CodeDigestMismatch {
		t.Errorf("with another body: %+v", ex)
	}
	if ex := send(t.Context(), newClient(startProxy(t, "http://127.0.0.1:1")), "hello"); ex.Outcome != wire.Ambiguous {
		t.Errorf("without an agent: %+v", ex)
	}
	a.wantExecutions(t, 1)
}

// VoltAgent works only while somebody reads its stream.
func TestAbandonedStreamIsReadToItsEnd(t *testing.T) {
	abandoned, abandon := context.WithCancel(t.Context())
	finished := make(chan error, 1)
	proxy := startProxy(t, serve(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, "data: \x1E"+`{"id":7,"result":{"kind":"status-update","taskId":"t"}}`+"\n\n")
		_ = http.NewResponseController(w).Flush()
		<-abandoned.Done()
		_, err := io.WriteString(w, strings.Repeat(":\n", 16<<20)) // more than the sockets hold
		finished <- err
	}))
	defer time.AfterFunc(patience, abandon).Stop()
	resp, err := http.DefaultClient.Do(newRequest(abandoned, proxy, legacyStream.body(legacyHello)))
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	abandon()
	if err := <-finished; err != nil {
		t.Error("the agent lost its stream:", err)
	}
}

func TestCardAtAnyPathLeadsOnlyToProxy(t *testing.T) {
	const about = `"name":"clerk","capabilities":{"streaming":true},"skills":[{"id":"ship"}]`
	for _, test := range []struct{ name, path, card, want string }{
		{"Strands", cardPath, `"url":"http://HOST","protocolVersion":"0.3.0"`, ""},
		{"A2A 0.2", "/.well-known/agent.json", `"url":"http://localhost:PORT/","protocolVersion":"0.2.5"`, "/"},
		{"BeeAI", cardPath, `"url":"http://localhost:PORT","protocolVersion":"0.1.0"`, ""},
		{"VoltAgent", "/.well-known/clerk/agent-card.json", `"url":"http://HOST/a2a/clerk"`, "/a2a/clerk"},
		{
			"Mastra",
			"/api/.well-known/clerk/agent-card.json",
			`"url":"https://FORWARDED/api/a2a/clerk","additionalInterfaces":[]`,
			"/api/a2a/clerk",
		},
		{
			"ADK",
			cardPath,
			`"url":"http://0.0.0.0:PORT/jsonrpc","additionalInterfaces":[{"url":"http://[::]:PORT/rest","transport":"HTTP+JSON"}]`,
			"/jsonrpc",
		},
		{"relative URL", "/agentCard/v1.0", `"url":"/a2a"`, "/a2a"},
		{"URL without a scheme", "/v1/card", `"url":"localhost:PORT/a2a"`, "/a2a"},
		{
			"gRPC preferred",
			"/card",
			`"url":"HOST","preferredTransport":"GRPC",` +
				`"additionalInterfaces":[{"url":"HOST","transport":"GRPC"},{"url":"/a2a","transport":"JSONRPC"}]`,
			"/a2a",
		},
		{
			"both versions",
			"/card",
			`"url":"http://HOST/old","supported_interfaces":[{"url":"http://HOST/a2a","protocol_binding":"JSONRPC"}]`,
			"/a2a",
		},
		{"other URLs", "/card", `"url":"/a2a","provider":{"url":"http://HOST"},"documentationUrl":"http://HOST/docs#top"`, "/a2a"},
	} {
		t.Run(test.name, func(t *testing.T) {
			upstream, _ := url.Parse(serve(t, func(w http.ResponseWriter, r *http.Request) {
				_, port, _ := strings.Cut(r.Host, ":")
				card := strings.NewReplacer("HOST", r.Host, "PORT", port, "FORWARDED", r.Header.Get("X-Forwarded-Host")).
					Replace("{" + test.card + "," + about + "}")
				if r.Method == http.MethodPost {
					card = `{"jsonrpc":"2.0","id":7,"result":` + card + `}`
				} else if r.URL.Path != test.path {
					w.WriteHeader(http.StatusNotFound)
				}
				_, _ = io.WriteString(w, card)
			}))
			proxy := startProxy(t, upstream.String())
			for _, r := range []response{call(t, proxy+test.path, ""), call(t, proxy, `{"id":7,"method":"agent/getAuthenticatedExtendedCard"}`)} {
				rest := strings.ReplaceAll(r.body, proxy, "")
				if r.status != http.StatusOK || strings.Contains(rest, ":"+upstream.Port()) ||
					strings.Contains(rest, "127.0.0.1") || r.get("url") == "" {
					t.Errorf("got %v, want a card with only the proxy's address", r)
				}
			}
			card, err := agentclient.FetchCard(t.Context(), agentclient.Network{},
				&v1alpha1.RemoteAgent{Spec: v1alpha1.RemoteAgentSpec{CardURL: proxy + test.path}}, auth.Credentials{}, agentclient.CardOptions{})
			if err != nil || card.Retention != 72*time.Hour || card.Interfaces[0].URL != proxy+test.want {
				t.Errorf("the operator reads %+v, %v; want the extension and the path %q", card, err, test.want)
			}
		})
	}
}

func TestCardVariesWithVersionHeader(t *testing.T) {
	proxy := startProxy(t, serve(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Vary", "A2A-Version")
		_, _ = fmt.Fprintf(w, `{"supportedInterfaces":[{"url":"/a2a","protocolVersion":%q}]}`, r.Header.Get("A2A-Version"))
	}))
	for _, version := range []string{"0.3", "1.0"} {
		r := call(t, proxy+cardPath, "", "A2A-Version", version)
		if r.get("supportedInterfaces.0.protocolVersion") != version || r.header.Get("Vary") != "A2A-Version" {
			t.Errorf("got %v, want the card for %s", r, version)
		}
	}
}

func TestResponseThatIsNoCardPassesUnchanged(t *testing.T) {
	for _, body := range []string{`{"url":"/file"} `, "\xFF\x00binary", `{"skills":"` + strings.Repeat("x", 2<<20) + `"}`, "{}\n{}\n"} {
		proxy := startProxy(t, serve(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) }))
		if r := call(t, proxy+"/file", ""); r.body != body {
			t.Errorf("got %.100q, want %.100q", r.body, body)
		}
	}
}
