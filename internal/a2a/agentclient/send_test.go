// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/pki"
)

const working = `{"id":"t-1","contextId":"c-1","status":{"state":"TASK_STATE_WORKING"}}`

// A response with only one sensible meaning is accepted, whatever it is wrapped in.
func TestSendMessage_accepts(t *testing.T) {
	task := `{"task":` + working + `}`
	legacy := `{"kind":"task","id":"t-1","contextId":"c-1","status":{"state":"working"}}`
	for _, c := range []struct {
		name, body string
		header     []string
		adapt      func(*Config)
	}{
		{"a task as A2A 1.0 returns it", rpcResult(task), nil, nil},
		{"a task without its wrapper", rpcResult(working), nil, nil},
		{"a task in the wrapper of a gateway", rpcResult(`{"response":` + task + `}`), nil, nil},
		{"a task without a JSON-RPC response around it", working, nil, nil},
		{"a task in two results", rpcResult(`{"result":` + task + `}`), nil, nil},
		{"a task of A2A 0.3 although 1.0 is configured", rpcResult(legacy), nil, nil},
		{"a task of A2A 1.0 although 0.3 is configured", rpcResult(task), nil, withLegacy},
		{"a task of A2A 0.3", rpcResult(legacy), nil, withLegacy},
		{"a task over HTTP+JSON", task, nil, withREST},
		{"a task over HTTP+JSON in a JSON-RPC response", rpcResult(task), nil, withREST},
		{"a task over HTTP+JSON without its wrapper", working, []string{"Content-Type", "application/a2a+json"}, withREST},
		{"a response without an id", `{"jsonrpc":"2.0","result":` + task + `}`, nil, nil},
		{"a response whose id is null", `{"jsonrpc":"2.0","id":null,"result":` + task + `}`, nil, nil},
		{"a response with an empty error", `{"id":$ID,"error":null,"result":` + task + `}`, nil, nil},
		{"a response as plain text", rpcResult(task), []string{"Content-Type", "text/plain"}, nil},
		{"a response with a byte order mark", "\xEF\xBB\xBF" + rpcResult(task), nil, nil},
		{"a response with NaN",
			rpcResult(`{"id":"t-1","contextId":"c-1","status":{"state":"working"},"metadata":{"cost":NaN}}`), nil, nil},
		{"names with underscores", rpcResult(`{"task":{"id":"t-1","context_id":"c-1","status":{"state":"WORKING"}}}`), nil, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := serveBody(t, 200, c.body, c.header...)
			if c.adapt != nil {
				a.configure = c.adapt
			}
			ex := send(t, connect(t, a))
			expect(t, ex, wire.Accepted, "")
			if ex.Task == nil || ex.Task.ID != "t-1" || ex.Task.ContextID != "c-1" || ex.Task.State != v1alpha1.TaskStateWorking {
				t.Errorf("got task %+v", ex.Task)
			}
			if a.count() != 1 {
				t.Errorf("the agent received %d messages", a.count())
			}
		})
	}
	for _, status := range []int{201, 202} {
		t.Run(fmt.Sprintf("a task with HTTP %d", status), func(t *testing.T) {
			expect(t, send(t, connect(t, serveBody(t, status, rpcResult(task)))), wire.Accepted, "")
		})
	}
}

// Some agents stream although SendMessage asks for one response.
func TestSendMessage_eventStream(t *testing.T) {
	event := func(result string) string { return "event: message\ndata: " + rpcResult(result) + "\n\n" }
	update := event(`{"statusUpdate":{"taskId":"t-1","status":{"state":"working"}}}`)
	task, reply := event(`{"task":`+working+`}`), event(`{"message":{"messageId":"r-1","parts":["Posted."]}}`)
	refusal := "data: " + rpcError(`{"code":-32602}`) + "\n\n"
	for _, c := range []struct {
		name, body string
		outcome    wire.Outcome
		code       string
		hasTask    bool
	}{
		{"a task", task, wire.Accepted, "", true},
		{"a task before other events", ": ping\n\n" + task + update + reply + refusal, wire.Accepted, "", true},
		{"a task on several lines", "data: {\"result\":\r\ndata:" + working + "}\r\n\r\n", wire.Accepted, "", true},
		{"a task before the stream is cut", task + `data: {"jsonrpc":`, wire.Accepted, "", true},
		{"a message", update + reply, wire.Accepted, "", false},
		{"a refusal", refusal, wire.Refused, "InvalidParams", false},
		{"an error after work began", update + refusal, wire.Ambiguous, "InvalidResponse", false},
		{"no event", ": ping\n\n", wire.Ambiguous, "InvalidResponse", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := serve(t, func(w http.ResponseWriter, r received) {
				w.Header().Set("Content-Type", "text/event-stream; charset=utf-8")
				if strings.HasSuffix(c.body, ":") {
					w.Header().Set("Content-Length", "100000")
				}
				_, _ = w.Write([]byte(strings.ReplaceAll(c.body, "$ID", r.id())))
			})
			ex := send(t, connect(t, a))
			expect(t, ex, c.outcome, c.code)
			if (ex.Task != nil) != c.hasTask {
				t.Errorf("got task %+v", ex.Task)
			}
		})
	}
}

// A direct reply ends a Delegation. So it has to be a message, of the agent, and not the one that was sent.
func TestSendMessage_reply(t *testing.T) {
	for _, c := range []struct{ name, result, text, code string }{
		{"of A2A 1.0", `{"message":{"messageId":"r-1","role":"ROLE_AGENT","parts":[{"text":"Posted."},{"text":"Bye."}]}}`,
			"Posted.\nBye.", ""},
		{"of A2A 0.3", `{"kind":"message","messageId":"r-1","role":"agent","parts":[{"kind":"text","text":"Posted."}]}`,
			"Posted.", ""},
		{"of data", `{"message":{"messageId":"r-1","parts":[{"data":{"posted": true}}]}}`, `{"posted":true}`, ""},
		{"whose parts are one object", `{"message":{"messageId":"r-1","parts":{"text":"Posted."}}}`, "Posted.", ""},
		{"without content", `{"message":{"messageId":"r-1","parts":[]}}`, "", ""},
		{"without an id", `{"message":{"parts":[{"text":"Posted."}]}}`, "Posted.", ""},
		{"that is the message that was sent", `{"message":{"messageId":"m-1","role":"ROLE_AGENT","parts":[{"text":"x"}]}}`, "",
			"InvalidResponse"},
		{"in the role of the user", `{"message":{"messageId":"r-1","role":"user","parts":[{"text":"x"}]}}`, "", "InvalidResponse"},
		{"in the role number of the user", `{"message":{"messageId":"r-1","role":1,"parts":[{"text":"x"}]}}`, "", "InvalidResponse"},
		{"without parts", `{"message":{"messageId":"r-1","role":"agent"}}`, "", "InvalidResponse"},
		{"that is a string", `{"message":"ok"}`, "", "InvalidResponse"},
		{"in an event", `{"kind":"status-update","taskId":"t-1","status":{"message":{"parts":[{"text":"x"}]}}}`, "", "InvalidResponse"},
	} {
		t.Run(c.name, func(t *testing.T) {
			ex := send(t, connect(t, serveBody(t, 200, rpcResult(c.result))))
			if c.code != "" {
				expect(t, ex, wire.Ambiguous, c.code)
				return
			}
			expect(t, ex, wire.Accepted, "")
			if ex.DirectMessage == nil || *ex.DirectMessage != c.text {
				t.Errorf("got reply %v, want %q", ex.DirectMessage, c.text)
			}
		})
	}
}

// An agent that replies and names a new task still works on it. If it has no such task, the reply is the result.
func TestSendMessage_replyNamesTask(t *testing.T) {
	task := func(state, members string) string {
		return rpcResult(`{"id":"t-1","contextId":"c-1","status":{"state":"` + state + `"}` + members + `}`)
	}
	for _, c := range []struct {
		name, get string
		state     v1alpha1.TaskState // "" if the reply is the result
	}{
		{"the agent works on the task", task("working", ""), v1alpha1.TaskStateWorking},
		{"the task has a result", task("completed", `,"artifacts":[{"parts":["Posted."]}]`), v1alpha1.TaskStateCompleted},
		{"the task ended without a result", task("completed", ""), ""},
		{"the agent has no such task", rpcError(`{"code":-32001}`), ""},
		{"the agent has no GetTask", rpcError(`{"code":-32601}`), ""},
		{"the task can't be read now", rpcError(`{"code":-32603}`), v1alpha1.TaskStateSubmitted},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := serve(t, func(w http.ResponseWriter, r received) {
				body := c.get
				if strings.Contains(r.body, "SendMessage") {
					body = rpcResult(`{"message":{"messageId":"r-1","taskId":"t-1","contextId":"c-1","parts":["I start."]}}`)
				}
				_, _ = w.Write([]byte(strings.Replace(body, "$ID", r.id(), 1)))
			})
			ex := send(t, connect(t, a))
			expect(t, ex, wire.Accepted, "")
			switch {
			case (ex.Task == nil) == (ex.DirectMessage == nil):
				t.Errorf("got task %+v and reply %v, want one of them", ex.Task, ex.DirectMessage)
			case c.state == "" && ex.Task != nil:
				t.Errorf("got task %+v, want the reply", ex.Task)
			case c.state != "" && (ex.Task == nil || ex.Task.ID != "t-1" || ex.Task.ContextID != "c-1" || ex.Task.State != c.state):
				t.Errorf("got task %+v, want t-1 in state %s", ex.Task, c.state)
			}
		})
	}
}

// Several faults share the code InvalidResponse, so the detail has to name the fault.
func TestSendMessage_detailExplainsInvalidResponse(t *testing.T) {
	for want, agent := range map[string]*testAgent{
		"the id of another request": serveBody(t, 200, `{"jsonrpc":"2.0","id":"other","result":`+working+`}`),
		"content type text/html":    serveBody(t, 200, "<html>", "Content-Type", "text/html"),
		"status isn't a success":    serveBody(t, 404, rpcResult(working)),
		"without a usable id":       serveBody(t, 200, rpcResult(`{"task":{"status":{"state":"working"}}}`)),
		"202":                       serveBody(t, 202, ""),
	} {
		if ex := send(t, connect(t, agent)); ex.Code != wire.CodeInvalidResponse || !strings.Contains(ex.Detail, want) {
			t.Errorf("got %s (%s), want InvalidResponse with %q", ex.Code, ex.Detail, want)
		}
	}
}

// What names no task and no reply proves nothing: the agent may work.
func TestSendMessage_unusableResults(t *testing.T) {
	for _, c := range []struct{ name, body, taskID, code string }{
		{"the id is another request's", `{"jsonrpc":"2.0","id":"other","result":` + working + `}`, "", "InvalidResponse"},
		{"the id is a number", `{"jsonrpc":"2.0","id":1,"result":` + working + `}`, "", "InvalidResponse"},
		{"the task is another than the message's, in another context",
			rpcResult(strings.Replace(working, "c-1", "c-9", 1)), "t-9", "ForeignTask"},
		{"the reply is about another task", rpcResult(`{"message":{"messageId":"r","taskId":"t-1","parts":[]}}`), "t-9",
			"ForeignTask"},
		{"the task has no id", rpcResult(`{"task":{"status":{"state":"working"}}}`), "", "InvalidResponse"},
		{"the task's id is a number", rpcResult(`{"task":{"id":7,"status":{"state":"working"}}}`), "", "InvalidResponse"},
		{"the task's id has a line break", rpcResult(`{"task":{"id":"t\n1","status":{"state":"working"}}}`), "", "InvalidResponse"},
		{"the task has no state", rpcResult(`{"task":{"id":"t-1","status":{}}}`), "", "InvalidResponse"},
		{"the task's state is unspecified", rpcResult(`{"task":{"id":"t-1","status":{"state":"TASK_STATE_UNSPECIFIED"}}}`), "",
			"InvalidResponse"},
		{"the result is empty", rpcResult(`{}`), "", "InvalidResponse"},
		{"the result is null", rpcResult(`null`), "", "InvalidResponse"},
		{"a task and an error", `{"id":$ID,"result":` + working + `,"error":{"code":-32602,"message":"no"}}`, "",
			"InvalidResponse"},
		{"the body is empty", ``, "", "InvalidResponse"},
		{"the body continues after its end", rpcResult(working) + `{}`, "", "InvalidResponse"},
		{"the body is an empty object", `{}`, "", "InvalidResponse"},
	} {
		t.Run(c.name, func(t *testing.T) {
			client := connect(t, serveBody(t, 200, c.body))
			ex := client.SendMessage(t.Context(), tokenUntil(t, time.Now().Add(patience)), newMessage(c.taskID), SendOptions{})
			expect(t, ex, wire.Ambiguous, c.code)
		})
	}
}

func TestNewTaskOfAReplyIsItsResponse(t *testing.T) {
	for name, task := range map[string]string{
		"artifact": `{"id":"t-2","contextId":"c-1","status":{"state":"completed","message":"Done"},` +
			`"artifacts":[{"parts":[{"text":"Booked on 4711"}]}]}`,
		"message": `{"id":"t-2","contextId":"c-1","status":{"state":"completed","message":"Booked on 4711"}}`,
		"no task": `{"message":{"messageId":"r","taskId":"t-2","contextId":"c-1","parts":[{"text":"Booked on 4711"}]}}`,
	} {
		reply := newMessage("t-1")
		reply.Message.ContextID = "c-1"
		client := connect(t, serveBody(t, 200, rpcResult(task)))
		ex := client.SendMessage(t.Context(), tokenUntil(t, time.Now().Add(patience)), reply, SendOptions{})
		if ex.Outcome != wire.Accepted || ex.Task != nil || fmt.Sprint(ex.OtherTaskIDs) != "[t-2]" ||
			string(ex.DirectMessageParts[0].Content) != "Booked on 4711" {
			t.Errorf("%s: got %+v", name, ex)
		}
	}
}

func TestRefusalQuotesTheServer(t *testing.T) {
	for body, contentType := range map[string]string{
		`{"detail":"no route for this skill"}`:                                            "application/json",
		`{"detail":[{"loc":["body"],"msg":"no route for this skill","input":"invoice"}]}`: "application/json",
		`{"title":"no route for this skill","status":400}`:                                "application/problem+json",
		"no route for this skill\n":                                                       "text/plain; charset=utf-8",
	} {
		ex := send(t, connect(t, serveBody(t, 400, body, "Content-Type", contentType)))
		if expect(t, ex, wire.Refused, "BadRequest"); !strings.HasSuffix(ex.Detail, ": no route for this skill") {
			t.Errorf("%s is described as %q", body, ex.Detail)
		}
	}
}

// The HTTP status decides if the body has no protocol error.
func TestSendMessage_statuses(t *testing.T) {
	for _, c := range []struct {
		status  int
		outcome wire.Outcome
		code    string
	}{
		{202, wire.Ambiguous, "InvalidResponse"},
		{204, wire.Ambiguous, "InvalidResponse"},
		{400, wire.Refused, "BadRequest"},
		{401, wire.Unauthorized, "Unauthorized"},
		{403, wire.Unauthorized, "Forbidden"},
		{404, wire.NotSent, "EndpointNotFound"},
		{405, wire.NotSent, "EndpointNotFound"},
		{408, wire.Ambiguous, "RequestTimeout"},
		{409, wire.InProgress, "InProgress"},
		{413, wire.Refused, "RequestEntityTooLarge"},
		{415, wire.Refused, "UnsupportedMediaType"},
		{422, wire.Refused, "UnprocessableEntity"},
		{425, wire.InProgress, "InProgress"},
		{429, wire.NotSent, "TooManyRequests"},
		{500, wire.Ambiguous, "InternalServerError"},
		{502, wire.Ambiguous, "BadGateway"},
		{503, wire.Ambiguous, "ServiceUnavailable"},
		{599, wire.Ambiguous, "HTTPStatus599"},
	} {
		for name, adapt := range map[string]func(*Config){"JSONRPC": func(*Config) {}, "HTTP+JSON": withREST} {
			t.Run(fmt.Sprintf("%d over %s", c.status, name), func(t *testing.T) {
				a := serveBody(t, c.status, "<html>"+content+"</html>", "Content-Type", "text/html", "Retry-After", "7")
				ex := send(t, connect(t, a, adapt))
				expect(t, ex, c.outcome, c.code)
				if ex.RetryAfter != 7*time.Second || a.count() != 1 {
					t.Errorf("got Retry-After %s and %d messages", ex.RetryAfter, a.count())
				}
			})
		}
	}
	t.Run("200 with HTML", func(t *testing.T) {
		expect(t, send(t, connect(t, serveBody(t, 200, "<html>", "Content-Type", "text/html"))), wire.Ambiguous,
			"InvalidResponse")
	})
	t.Run("404 with a task contradicts itself", func(t *testing.T) {
		expect(t, send(t, connect(t, serveBody(t, 404, rpcResult(working)))), wire.Ambiguous, "InvalidResponse")
	})
}

// 307 and 308 say that nothing was done here. The others may follow work. None is followed, and each names the URL to set.
func TestSendMessage_redirects(t *testing.T) {
	for _, c := range []struct {
		status         int
		adapt          func(*Config)
		location, want string
		outcome        wire.Outcome
	}{
		{307, func(*Config) {}, "/a2a/", "set spec.interfaces[].url to $AGENT/a2a/", wire.WrongEndpoint},
		{308, func(*Config) {}, "https://new.example.com/agent?token=" + secret, "to https://new.example.com/agent",
			wire.WrongEndpoint},
		{308, withREST, "https://new.example.com/v1/message:send", "to https://new.example.com/v1", wire.WrongEndpoint},
		{307, func(*Config) {}, "", "to the agent's final URL", wire.WrongEndpoint},
		{301, func(*Config) {}, "https://new.example.com/agent", "to https://new.example.com/agent", wire.Ambiguous},
		{302, func(*Config) {}, "https://login.example.com", "to https://login.example.com", wire.Ambiguous},
	} {
		t.Run(fmt.Sprintf("%d to %q", c.status, c.location), func(t *testing.T) {
			a := serveBody(t, c.status, "", "Location", c.location)
			client := connect(t, a, c.adapt)
			ex := send(t, client)
			expect(t, ex, c.outcome, "Redirected")
			want := strings.ReplaceAll(c.want, "$AGENT", strings.TrimSuffix(a.url, "/a2a"))
			if !strings.HasSuffix(ex.Detail, want) {
				t.Errorf("got detail %q, want %q", ex.Detail, want)
			}
			expect(t, client.GetTask(t.Context(), "t-1"), wire.Ambiguous, "Redirected")
		})
	}
}

func TestSendMessage_retryAfter(t *testing.T) {
	now := time.Date(2026, 10, 5, 8, 0, 0, 0, time.UTC)
	for value, want := range map[string]time.Duration{
		"30": 30 * time.Second, "0": 0, "-5": 0, "soon": 0, "1.5": 0, "99999999999999999999": maxRetryAfter,
		"4000": maxRetryAfter,
		now.Add(2 * time.Minute).Format(http.TimeFormat): 2 * time.Minute, now.Add(-time.Hour).Format(http.TimeFormat): 0,
	} {
		if got := parseRetryAfter(http.Header{"Retry-After": {value}}, now); got != want {
			t.Errorf("%s: got %s, want %s", value, got, want)
		}
	}
}

// What is sent is decided by the connection: without one the agent can't have the message.
func TestSendMessage_connections(t *testing.T) {
	refused := &auth.Error{Message: "agent.example.com is denied; allow it", Cause: egress.ErrDenied}
	dial := func(err error) func(*Config) {
		return func(c *Config) {
			c.DialContext = func(context.Context, string, string) (net.Conn, error) { return nil, err }
		}
	}
	for _, c := range []struct {
		name    string
		agent   *testAgent
		adapt   func(*Config)
		outcome wire.Outcome
		code    string
	}{
		{"the port is closed", unused(), nil, wire.NotSent, "ConnectionFailed"},
		{"the host is unknown", unused(), dial(&net.OpError{Op: "dial", Err: &net.DNSError{Err: "no such host"}}),
			wire.NotSent, "ConnectionFailed"},
		{"the egress policy denies the host", unused(), dial(refused), wire.NotSent, "EgressDenied"},
		{"the agent reads and closes", serveRaw(t, func(*net.TCPConn, received) {}), nil, wire.Ambiguous, "ResponseLost"},
		{"the agent reads and resets", serveRaw(t, func(conn *net.TCPConn, _ received) { _ = conn.SetLinger(0) }), nil,
			wire.Ambiguous, "ResponseLost"},
		{"the agent speaks another protocol", serveRaw(t, writeRaw("220 mail.example.com ESMTP\r\n")), nil, wire.Ambiguous,
			"ResponseLost"},
		{"the response is cut off", serveRaw(t, writeRaw("HTTP/1.1 200 OK\r\nContent-Length: 500\r\n\r\n{\"jsonrpc\":")), nil,
			wire.Ambiguous, "ResponseTruncated"},
		{"the connection changes its protocol", serveRaw(t,
			writeRaw("HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n")), nil,
			wire.Ambiguous, "InvalidResponse"},
	} {
		t.Run(c.name, func(t *testing.T) {
			adapt := c.adapt
			if adapt == nil {
				adapt = func(*Config) {}
			}
			expect(t, send(t, connect(t, c.agent, adapt)), c.outcome, c.code)
		})
	}
}

func TestSendMessage_deadline(t *testing.T) {
	release := make(chan struct{})
	defer close(release)
	silent := serveRaw(t, func(*net.TCPConn, received) { <-release })
	soon := func() time.Time { return time.Now().Add(200 * time.Millisecond) }
	t.Run("NotSent: it is over before the call", func(t *testing.T) {
		a := serveBody(t, 200, rpcResult(working))
		expect(t, connect(t, a).SendMessage(t.Context(), tokenUntil(t, time.Now()), newMessage(""), SendOptions{}), wire.NotSent,
			"AttemptExpired")
		if a.count() != 0 {
			t.Error("the agent received the message")
		}
	})
	t.Run("NotSent: it ends while the connection is made", func(t *testing.T) {
		c := connect(t, silent, func(c *Config) {
			c.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			}
		})
		expect(t, c.SendMessage(t.Context(), tokenUntil(t, soon()), newMessage(""), SendOptions{}), wire.NotSent, "AttemptExpired")
	})
	runInBubble(t, "Ambiguous: it ends without a response", neverRespond, func(t *testing.T, a *testAgent) {
		expect(t, connect(t, a).SendMessage(t.Context(), tokenUntil(t, soon()), newMessage(""), SendOptions{}), wire.Ambiguous, "Timeout")
	})
	t.Run("a process that was stopped meanwhile writes nothing", func(t *testing.T) {
		a := serveBody(t, 200, rpcResult(working))
		var calls atomic.Int32
		c := connect(t, a, func(c *Config) {
			start := time.Now()
			c.Now = func() time.Time { // the clock jumps after the first look at it
				if calls.Add(1) == 1 {
					return start
				}
				return start.Add(time.Hour)
			}
		})
		if ex := send(t, c); ex.Outcome == wire.Accepted || a.count() != 0 {
			t.Errorf("got %+v and %d messages", ex, a.count())
		}
	})
	t.Run("NotSent: there is no token", func(t *testing.T) {
		result := connect(t, silent).SendMessage(t.Context(), record.Token{}, newMessage(""), SendOptions{})
		expect(t, result, wire.NotSent, "RequestNotBuilt")
	})
}

// A message is never repeated by net/http, on whatever connection. Other calls survive a connection that the server had closed.
func TestConnectionsAreReusedForReadsOnly(t *testing.T) {
	var connections atomic.Int32
	a := &testAgent{configure: func(*Config) {}}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, strings.ReplaceAll(rpcResult(working), "$ID", a.record(r).id()))
	}))
	s.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	s.Start()
	t.Cleanup(s.Close)
	a.url = s.URL
	c := connect(t, a)
	for range 3 {
		expect(t, send(t, c), wire.Accepted, "")
	}
	if connections.Load() != 3 {
		t.Errorf("3 messages took %d connections", connections.Load())
	}
	for range 3 {
		expect(t, c.GetTask(t.Context(), "t-1"), wire.Accepted, "")
	}
	if connections.Load() != 4 {
		t.Errorf("3 reads took %d connections", connections.Load()-3)
	}
	s.CloseClientConnections()
	expect(t, c.GetTask(t.Context(), "t-1"), wire.Accepted, "")
}

// A server that refuses the client's certificate has not read the message, even if it says so late, as TLS 1.3 does.
func TestSendMessage_clientCertificates(t *testing.T) {
	ours, others := pki.New(t, "agents"), pki.New(t, "others")
	for _, c := range []struct {
		name    string
		issuer  *pki.Authority
		trusted *pki.Authority
		outcome wire.Outcome
		code    string
	}{
		{"accepted", ours, ours, wire.Accepted, ""},
		{"missing", nil, ours, wire.NotSent, "TLSFailed"},
		{"of another authority", others, ours, wire.NotSent, "TLSFailed"},
		{"for an agent that isn't trusted", ours, others, wire.NotSent, "TLSFailed"},
	} {
		for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
			for _, isHTTP2 := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s, %s, HTTP/2 %t", c.name, tls.VersionName(version), isHTTP2), func(t *testing.T) {
					a := &testAgent{}
					s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
						_, _ = io.WriteString(w, strings.ReplaceAll(rpcResult(working), "$ID", a.record(r).id()))
					}))
					s.EnableHTTP2, s.Config.ErrorLog = isHTTP2, log.New(io.Discard, "", 0)
					s.Listener = lingeringListener{s.Listener}
					s.TLS = &tls.Config{
						Certificates: []tls.Certificate{ours.Issue(t, "agent.example.com").TLS}, ClientCAs: ours.Pool(),
						ClientAuth: tls.RequireAndVerifyClientCert, MinVersion: version, MaxVersion: version,
					}
					s.StartTLS()
					t.Cleanup(s.Close)
					a.url, a.configure = s.URL, func(config *Config) {
						config.TLS = &tls.Config{RootCAs: c.trusted.Pool(), ServerName: "agent.example.com", MinVersion: version}
						if c.issuer != nil {
							config.TLS.Certificates = []tls.Certificate{c.issuer.Issue(t, "operator").TLS}
						}
					}
					expect(t, send(t, connect(t, a)), c.outcome, c.code)
				})
			}
		}
	}
}

// lingeringListener reads on from connections that it closed. A reset could overtake the server's alert otherwise.
type lingeringListener struct{ net.Listener }

// Accept implements net.Listener.
func (l lingeringListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return lingeringConn{conn.(*net.TCPConn)}, nil
}

type lingeringConn struct{ *net.TCPConn }

// Close implements net.Conn.
func (c lingeringConn) Close() error {
	err := c.CloseWrite()
	go func() {
		_, _ = io.Copy(io.Discard, c.TCPConn)
		_ = c.TCPConn.Close()
	}()
	return err
}

// A message that was answered with 401 was not taken, so it goes once more with fresh credentials. Nothing else repeats it.
func TestSendMessage_renewsCredentials(t *testing.T) {
	for _, c := range []struct {
		name     string
		handle   func(w http.ResponseWriter, r received)
		outcome  wire.Outcome
		messages int
	}{
		{"the new token is accepted", func(w http.ResponseWriter, r received) {
			if r.Header.Get("Authorization") != "Bearer new" {
				w.WriteHeader(401)
				return
			}
			_, _ = io.WriteString(w, strings.ReplaceAll(rpcResult(working), "$ID", r.id()))
		}, wire.Accepted, 2},
		{"no token is accepted", func(w http.ResponseWriter, _ received) { w.WriteHeader(401) }, wire.Unauthorized, 2},
		{"the caller is known and denied", func(w http.ResponseWriter, _ received) { w.WriteHeader(403) }, wire.Unauthorized,
			1},
		{"the agent relays its model's 401", func(w http.ResponseWriter, r received) {
			w.WriteHeader(401)
			_, _ = io.WriteString(w, strings.ReplaceAll(rpcError(`{"code":-32603}`), "$ID", r.id()))
		}, wire.Ambiguous, 1},
		{"a task with 401 contradicts itself", func(w http.ResponseWriter, r received) {
			w.WriteHeader(401)
			_, _ = io.WriteString(w, strings.ReplaceAll(rpcResult(working), "$ID", r.id()))
		}, wire.Ambiguous, 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			a, token := serve(t, c.handle), "old"
			client := connect(t, a, func(config *Config) {
				config.Authorize = func(r *http.Request) error { r.Header.Set("Authorization", "Bearer "+token); return nil }
				config.Renew = func(rejected http.Header) bool {
					isNew := rejected.Get("Authorization") == "Bearer old"
					token = "new"
					return isNew
				}
			})
			if ex := send(t, client); ex.Outcome != c.outcome || a.count() != c.messages {
				t.Errorf("got %+v and %d messages, want %s and %d", ex, a.count(), c.outcome, c.messages)
			}
		})
	}
}

func TestSendMessage_credentials(t *testing.T) {
	a := serveBody(t, 200, rpcResult(working))
	for name, authorize := range map[string]func(*http.Request) error{
		"can't be read":      func(*http.Request) error { return errors.New("no Secret") },
		"have a line break":  func(r *http.Request) error { r.Header["X-Key"] = []string{"k\n"}; return nil },
		"have two line ends": func(r *http.Request) error { r.Header["X-Key"] = []string{"ok", "k\r\n"}; return nil },
	} {
		t.Run(name, func(t *testing.T) {
			expect(t, send(t, connect(t, a, func(c *Config) { c.Authorize = authorize })), wire.NotSent,
				"CredentialsUnavailable")
		})
	}
	t.Run("are refused by the token endpoint", func(t *testing.T) {
		refuse := func(*http.Request) error { return fmt.Errorf("HTTP 401: %w", auth.ErrClientRefused) }
		expect(t, send(t, connect(t, a, func(c *Config) { c.Authorize = refuse })), wire.NotSent, wire.CodeCredentialsRefused)
	})
	t.Run("can't change where the message goes", func(t *testing.T) {
		ex := send(t, connect(t, a, func(c *Config) {
			c.Authorize = func(r *http.Request) error {
				r.URL.Host, r.Method = "elsewhere.example.com", http.MethodGet
				r.Header.Set("Content-Type", "text/plain")
				return nil
			}
		}))
		expect(t, ex, wire.Accepted, "")
		if last := a.requests[len(a.requests)-1]; last.Method != http.MethodPost ||
			last.Header.Get("Content-Type") != "application/json" {
			t.Errorf("got %s %v", last.Method, last.Header)
		}
	})
}
