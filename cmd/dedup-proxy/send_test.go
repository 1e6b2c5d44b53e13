// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
)

func TestRepeatReturnsFirstResultInEveryBinding(t *testing.T) {
	runEachWay(t, "", func(t *testing.T, first way) {
		a := startAgent(t, nil)
		proxy := startProxy(t, a.url, "--lookup=none")
		task := first.send(t, proxy, hello).task(t)
		reply := first.send(t, proxy, message("m-2", "no task")).get("message.messageId")
		for _, again := range ways {
			r := again.send(t, proxy, message("m-1", "hello", `"metadata":{"attempt":2}`))
			r.wantTask(t, task)
			if (r.get("id") == "7") != (again.method != "") || strings.HasPrefix(r.body, "data:") != strings.HasSuffix(again.name, "stream") {
				t.Errorf("%s: wrong envelope: %v", again.name, r)
			}
			short := again.send(t, proxy, `{"configuration":{"historyLength":0},`+hello[1:])
			if r.get("task.history.0") == "" || short.get("task.history.0") != "" {
				t.Errorf("%s ignores historyLength: %v", again.name, short)
			}
			if r := again.send(t, proxy, message("m-2", "no task")); reply == "" || r.get("message.messageId") != reply {
				t.Errorf("%s: got %v, want reply %q", again.name, r, reply)
			}
		}
		a.wantExecutions(t, 2)
	})
}

func TestKnownMessageIDWithAnotherBodyIsRefused(t *testing.T) {
	runEachWay(t, "", func(t *testing.T, w way) {
		proxy := startProxy(t, startAgent(t, nil).url)
		w.send(t, proxy, hello).task(t)
		for _, other := range []string{
			message("m-1", "else"),
			message("m-1", "hello", `"context_id":"c"`),
			message("m-1", "hello", `"taskId":"t"`),
			message("m-1", "hello", `"referenceTaskIds":["t"]`),
		} {
			r, want := w.send(t, proxy, other), "200 -32602"
			if w.method == "" {
				want = "400 400"
			}
			r.wantReason(t, "MESSAGE_ID_MISMATCH")
			if fmt.Sprint(r.status, " ", r.get("error.code")) != want {
				t.Errorf("got %v, want %s", r, want)
			}
		}
	})
}

func TestSpellingDoesNotHideRepeat(t *testing.T) {
	a := startAgent(t, nil)
	proxy, body := startProxy(t, a.url), rpc.body(hello)
	task := rpc.send(t, proxy, hello).task(t)
	for _, same := range []string{
		strings.Replace(body, "messageId", "message_id", 1), strings.Replace(body, "messageId", "MessageID", 1),
		"\uFEFF" + body, body + "trailing", " \n" + body,
	} {
		call(t, proxy+rpc.path, same).wantTask(t, task)
	}
	a.wantExecutions(t, 1)
}

func TestMessageIDsAreScopedBySenderAndTenant(t *testing.T) {
	a := startAgent(t, nil)
	proxy := startProxy(t, a.url, "--principal=header", "--principal-header=X-User", "--trusted-proxies=127.0.0.0/8")
	for _, user := range []string{"alice", "bob"} {
		for tenant, base := range map[string]string{"": "/rest", "acme": "/rest/acme", "eu/acme": "/rest/eu/acme"} {
			task := call(t, proxy+base+"/message:send", hello, "X-User", user).task(t)
			for _, w := range ways {
				w.send(t, proxy, `{"tenant":"`+tenant+`",`+hello[1:], "X-User", user).wantTask(t, task)
			}
		}
	}
	if r := rpc.send(t, proxy, hello); r.status != 401 || r.header.Get("WWW-Authenticate") == "" || r.reason() != "PRINCIPAL_REQUIRED" {
		t.Errorf("without a sender: %v", r)
	}
	a.wantExecutions(t, 6)
}

func TestMessageThatAgentDidNotAcceptIsForgotten(t *testing.T) {
	runEachWay(t, "", func(t *testing.T, w way) {
		statuses := []int{400, 401, 402, 404, 406, 429}
		a := startAgent(t, func(x *intercepted) {
			if x.message > 0 && int(x.message) <= len(statuses) {
				x.respond(statuses[x.message-1], "no")
			}
		})
		proxy := startProxy(t, a.url, "--lookup=none")
		for _, status := range statuses {
			if r := w.send(t, proxy, hello); r.status != status {
				t.Errorf("got %v, want %d", r, status)
			}
		}
		for _, invalid := range []string{message("m-1", "reply", `"taskId":"missing"`), message("", "no id")} {
			if r := w.send(t, proxy, invalid); r.get("error") == "" || r.reason() != "" {
				t.Errorf("got %v, want the agent's error", r)
			}
		}
		w.send(t, proxy, hello).task(t)

		unreachable := startProxy(t, "http://127.0.0.1:1", "--lookup=none", "--rest-path=/rest")
		for range 2 {
			w.send(t, unreachable, hello).wantReason(t, "PROXY_UNAVAILABLE")
		}
	})
}

func TestLookupFindsTaskAfterLostResponse(t *testing.T) {
	const foreign = `{"task":{"id":"foreign","status":{"state":"TASK_STATE_WORKING"}}}`
	for name, lose := range map[string]func(*intercepted){
		"reset":          func(*intercepted) { panic(http.ErrAbortHandler) },
		"503":            func(x *intercepted) { x.respond(503, "no") },
		"408":            func(x *intercepted) { x.respond(408, "no") },
		"303":            func(x *intercepted) { x.respond(303, "", "Location", "/done") },
		"HTML":           func(x *intercepted) { x.respond(200, "<p>", "Content-Type", "text/html") },
		"truncated":      func(x *intercepted) { x.respond(200, foreign, "Content-Length", "1000") },
		"too large":      func(x *intercepted) { x.respond(200, foreign+strings.Repeat(" ", 5000)) },
		"empty task":     func(x *intercepted) { x.respond(200, `{"id":7,"result":{"task":{}}}`) },
		"internal error": func(x *intercepted) { x.respond(500, `{"id":7,"error":{"code":-32603}}`) },
		"half an event":  func(x *intercepted) { x.respond(200, ": ping\n\ndata: {", "Content-Type", "text/event-stream") },
	} {
		runEachWay(t, name, func(t *testing.T, w way) {
			a := startAgent(t, func(x *intercepted) {
				if x.request.Header.Get("Authorization") != "Bearer alice" || x.request.URL.Query().Get("key") != "1" {
					t.Errorf("%s lacks the client's credentials", x.request.URL)
				}
				if x.message > 0 {
					x.execute()
					lose(x)
				}
			})
			proxy := startProxy(t, a.url, "--max-response-bytes=5000")
			w.path += "?key=1"
			header := []string{"Authorization", "Bearer alice", "Idempotency-Key", "lets net/http repeat a request"}
			task := w.send(t, proxy, hello, header...).task(t)
			w.send(t, proxy, hello, header...).wantTask(t, task)
			a.wantExecutions(t, 1)
		})
	}
}

func TestLookupSearchesReplyInItsTask(t *testing.T) {
	runEachWay(t, "", func(t *testing.T, w way) {
		a := startAgent(t, func(x *intercepted) {
			if x.message == 3 { // the reply's first attempt never arrives, and its second loses the response
				x.execute()
			}
			if x.message > 1 {
				panic(http.ErrAbortHandler)
			}
		})
		proxy := startProxy(t, a.url, "--lookup=authoritative", "--consistency-delay=20ms")
		task := w.send(t, proxy, hello).task(t)
		w.deliver(t, proxy, message("m-2", "yes", `"taskId":"`+task+`"`)).wantTask(t, task)
		a.wantExecutions(t, 2)
	})
}

func TestOnlyProvenAbsencePermitsSecondForward(t *testing.T) {
	const unknown, later = "MESSAGE_OUTCOME_UNKNOWN", "MESSAGE_IN_PROGRESS"
	const bare = `"id":"t","status":{"state":"TASK_STATE_WORKING"}`
	for _, test := range []struct {
		name, flags     string
		status          int
		listing, reason string
	}{
		{name: "authoritative"},
		{name: "best effort", flags: "--lookup=best-effort", reason: unknown},
		{name: "best effort before the delay", flags: "--lookup=best-effort --consistency-delay=1h", reason: later},
		{name: "no lookup", flags: "--lookup=none", reason: unknown},
		{name: "listing unsupported", status: 501, reason: unknown},
		{name: "listing forbidden", status: 403, reason: unknown},
		{name: "listing unavailable", status: 503, reason: later},
		{name: "too many tasks", status: 200, reason: unknown,
			listing: `{"nextPageToken":"next","tasks":[` + strings.Repeat(`{`+bare+`},`, 10_000) + `{` + bare + `}]}`},
		{name: "no history", status: 200, listing: `{` + bare + `,"tasks":[{` + bare + `}]}`, reason: unknown},
	} {
		runEachWay(t, test.name, func(t *testing.T, w way) {
			a := startAgent(t, func(x *intercepted) {
				if x.message == 1 {
					x.respond(503, "overloaded")
				} else if x.message == 0 && test.status != 0 {
					x.respond(test.status, test.listing)
				}
			})
			proxy := startProxy(t, a.url, strings.Fields("--lookup=authoritative --consistency-delay=0s "+test.flags)...)
			if r := w.send(t, proxy, hello); r.body != "overloaded" {
				t.Errorf("got %v, want the agent's response", r)
			}
			r := w.send(t, proxy, hello)
			r.wantReason(t, test.reason)
			if (r.header.Get("Retry-After") != "") != (test.reason == later) || (a.executions.Load() == 1) != (test.reason == "") {
				t.Errorf("got %v after %d executions", r, a.executions.Load())
			}
		})
	}
}

func TestLookupWaitsForLaggingListing(t *testing.T) {
	for _, lookup := range []string{"authoritative", "best-effort"} {
		var listings atomic.Int32
		a := startAgent(t, func(x *intercepted) {
			if x.message > 0 {
				x.execute()
				panic(http.ErrAbortHandler)
			}
			if listings.Add(1) <= 4 {
				x.respond(200, `{"tasks":[]}`)
			}
		})
		rest.deliver(t, startProxy(t, a.url, "--lookup", lookup), hello).task(t)
		a.wantExecutions(t, 1)
	}
}

func TestRepeatGetsErrorWhileTaskIsUnreadable(t *testing.T) {
	for status, want := range map[int]int{401: 401, 404: 404, 503: 502} {
		runEachWay(t, fmt.Sprint(status), func(t *testing.T, w way) {
			var reads atomic.Int32
			a := startAgent(t, func(x *intercepted) {
				if x.message == 0 && reads.Add(1) == 1 {
					x.respond(status, "no")
				}
			})
			proxy := startProxy(t, a.url)
			task := w.send(t, proxy, hello).task(t)
			if r := w.send(t, proxy, hello); r.status != want {
				t.Errorf("got %v, want %d", r, want)
			}
			w.send(t, proxy, hello).wantTask(t, task)
		})
	}
}

func TestForwardOutlivesClient(t *testing.T) {
	runEachWay(t, "", func(t *testing.T, w way) {
		ctx, disconnect := context.WithCancel(t.Context())
		held, release := context.WithCancel(t.Context())
		a := startAgent(t, func(*intercepted) { disconnect(); <-held.Done() })
		proxy := startProxy(t, a.url, "--lookup=none")
		if resp, err := http.DefaultClient.Do(newRequest(ctx, proxy+w.path, w.body(hello))); err == nil {
			t.Error("the client got a response", resp.Body.Close())
		}
		w.send(t, proxy, hello).wantReason(t, "MESSAGE_IN_PROGRESS")
		release()
		w.deliver(t, proxy, hello).task(t)
		a.wantExecutions(t, 1)
	})
}

func TestTableOutageLosesNoOutcomeAndForwardsNothing(t *testing.T) {
	file := t.TempDir() + "/messages.db"
	db, err := sqlite.Open(t.Context(), file)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	rename := func(from, to string) {
		if _, err := db.Exec("ALTER TABLE " + from + " RENAME TO " + to); err != nil {
			t.Error(err)
		}
	}
	a := startAgent(t, func(x *intercepted) {
		if x.message == 1 {
			rename("a2a_dedup_messages", "away")
		}
	})
	proxy := startProxy(t, a.url, "--store=sqlite:"+file, "--lookup=none")
	task := rpc.send(t, proxy, hello).task(t)
	rpc.send(t, proxy, message("m-2", "hello")).wantReason(t, "PROXY_UNAVAILABLE")
	rename("away", "a2a_dedup_messages")
	rpc.deliver(t, proxy, hello).wantTask(t, task)
	a.wantExecutions(t, 1)
}

func TestSendTimeoutLeavesOutcomeInDoubt(t *testing.T) {
	a := startAgent(t, func(x *intercepted) { <-x.request.Context().Done(); x.respond(500, "") })
	rpc.send(t, startProxy(t, a.url, "--lookup=none", "--send-timeout=1s"), hello).wantReason(t, "MESSAGE_OUTCOME_UNKNOWN")
}

func TestStreamIsUnchangedAndUnbufferedUntilShutdown(t *testing.T) {
	const first = ": hello\n\nevent: x\ndata: {\"other\":1}\n\ndata:{\"id\":7,\ndata: \"result\":{\"statusUpdate\":{\"taskId\":\"t\"}}}\n\n:"
	for name, end := range map[string]string{"LF": "\n", "CRLF": "\r\n", "CR": "\r"} {
		t.Run(name, func(t *testing.T) {
			pieces, next := []string{strings.ReplaceAll(first, "\n", end), "more"}, make(chan bool, 1)
			a := startAgent(t, func(x *intercepted) {
				if x.message == 0 {
					x.respond(200, `{"result":{"id":"t"}}`)
					return
				}
				x.respond(200, "", "Content-Type", "text/event-stream")
				for _, piece := range pieces {
					for _, b := range []byte(piece) {
						_, _ = x.Write([]byte{b})
						_ = http.NewResponseController(x.ResponseWriter).Flush()
					}
					select {
					case <-next:
					case <-x.request.Context().Done():
					}
				}
				<-x.request.Context().Done()
			})
			proxy, stop := startStoppableProxy(t, a.url, "--lookup=none", "--drain-timeout=1m")
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()
			resp, err := http.DefaultClient.Do(newRequest(ctx, proxy+rpc.path, rpcStream.body(hello)))
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = resp.Body.Close() }()
			for _, want := range pieces {
				if got, err := io.ReadAll(io.LimitReader(resp.Body, int64(len(want)))); string(got) != want {
					t.Fatalf("got %q, %v, want %q", got, err, want)
				}
				rpc.send(t, proxy, hello).wantTask(t, "t")
				next <- true
			}
			stop()
			if _, _ = io.ReadAll(resp.Body); ctx.Err() != nil {
				t.Error("the shutdown didn't end the stream")
			}
		})
	}
}

func TestLookupFindsTaskInContextWithUnusualID(t *testing.T) {
	for _, id := range []string{"two  spaces", "trailing ", strings.Repeat("c", 1025)} {
		a := startAgent(t, func(x *intercepted) {
			if x.message == 1 {
				x.execute()
				panic(http.ErrAbortHandler)
			}
		})
		proxy := startProxy(t, a.url, "--lookup=authoritative", "--consistency-delay=0s")
		rpc.deliver(t, proxy, message("m-1", "hello", `"contextId":"`+id+`"`)).task(t)
		a.wantExecutions(t, 1)
	}
}

func TestUnusualResultIsRecorded(t *testing.T) {
	for name, result := range map[string]string{
		"message with the request's id": `{"message":{"messageId":"m-1","role":"ROLE_AGENT","parts":[{"text":"paid"}]}}`,
		"message without parts":         `{"message":{"messageId":"r","role":"ROLE_AGENT"}}`,
		"task with a long id":           `{"task":{"id":"` + strings.Repeat("t", 1025) + `"}}`,
	} {
		t.Run(name, func(t *testing.T) {
			a := startAgent(t, func(x *intercepted) {
				if x.message > 0 {
					x.respond(200, result)
				}
				if x.message > 1 {
					t.Error("the agent got a replay")
				}
			})
			proxy := startProxy(t, a.url, "--lookup=authoritative", "--consistency-delay=0s")
			for range 2 {
				rest.send(t, proxy, hello).wantReason(t, "")
			}
		})
	}
}

// A client takes a 4xx for proof that the agent doesn't have its message.
func TestAcceptedFirstAttemptNeverGetsRefusalOfGetTask(t *testing.T) {
	a := startAgent(t, func(x *intercepted) {
		if x.message > 0 {
			x.execute()
			panic(http.ErrAbortHandler)
		}
		if strings.Contains(x.request.URL.Path, "/tasks/") {
			x.respond(429, "slow down")
		}
	})
	rest.send(t, startProxy(t, a.url), hello).wantReason(t, "PROXY_UNAVAILABLE")
}

// An agent that fails during its work may pass on the status of a service that it called.
func TestInternalErrorKeepsMessageInDoubtDespiteStatus(t *testing.T) {
	const info = `{"@type":"type.googleapis.com/google.rpc.ErrorInfo","domain":"a2a-protocol.org","reason":"INTERNAL_ERROR"}`
	for _, status := range []int{401, 403, 429} {
		runEachWay(t, fmt.Sprint(status), func(t *testing.T, w way) {
			gateway, internal := `{"id":7,"error":{"code":-32000}}`, `{"id":7,"error":{"code":-32603}}`
			if w.method == "" {
				gateway, internal = fmt.Sprintf(`{"error":{"code":%d}}`, status), `{"error":{"details":[`+info+`]}}`
			}
			a := startAgent(t, func(x *intercepted) {
				switch x.message {
				case 1:
					x.respond(status, gateway)
				case 2:
					x.execute()
					x.respond(status, internal)
				}
			})
			proxy := startProxy(t, a.url, "--lookup=none")
			for _, reason := range []string{"", "", "MESSAGE_OUTCOME_UNKNOWN"} {
				w.send(t, proxy, hello).wantReason(t, reason)
			}
			a.wantExecutions(t, 1)
		})
	}
}

func TestTenantInPathWinsOverTenantInBody(t *testing.T) {
	a := startAgent(t, nil)
	proxy, other := startProxy(t, a.url), `{"tenant":"other",`+hello[1:]
	for _, path := range []string{"/rest/acme/message:send", "/rest/eu/acme/message:send"} {
		task := call(t, proxy+path, other).task(t)
		call(t, proxy+path, hello).wantTask(t, task)
	}
	a.wantExecutions(t, 2)
}

func TestLookupDoesNotChooseBetweenTasksWithSameMessageID(t *testing.T) {
	a := startAgent(t, func(x *intercepted) {
		if x.message == 2 {
			x.execute()
			panic(http.ErrAbortHandler)
		}
	})
	proxy := startProxy(t, a.url, "--principal=header", "--principal-header=X-User", "--trusted-proxies=127.0.0.0/8",
		"--lookup=authoritative", "--consistency-delay=0s")
	rpc.send(t, proxy, hello, "X-User", "alice").task(t)
	for _, reason := range []string{"MESSAGE_IN_PROGRESS", "MESSAGE_OUTCOME_UNKNOWN"} {
		rpc.send(t, proxy, hello, "X-User", "bob").wantReason(t, reason)
	}
	a.wantExecutions(t, 2)
}
