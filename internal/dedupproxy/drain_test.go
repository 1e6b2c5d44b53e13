// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"cmp"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/dedupproxy"
	"github.com/delegation-dev/delegation-operator/test/util/pipe"
)

const drainLimit = 4 * time.Minute

const (
	runningTask   = `{"id":"t-1","status":{"state":"TASK_STATE_WORKING"}}`
	askingTask    = `{"id":"t-1","status":{"state":"TASK_STATE_INPUT_REQUIRED"}}`
	completedTask = `{"id":"t-1","status":{"state":"TASK_STATE_COMPLETED"}}`
)

func TestDrainLastsWhileTheAgentHasWork(t *testing.T) {
	tests := map[string]struct {
		given func(*sidecar)
		want  time.Duration
	}{
		"an idle agent stops at the first check": {
			given: func(*sidecar) {},
			want:  time.Second,
		},
		"an unpolled task holds for the limit after its message": {
			given: func(s *sidecar) {
				s.startTask()
				time.Sleep(time.Minute)
			},
			want: drainLimit - time.Minute,
		},
		"a poll renews a hold that has expired": {
			given: func(s *sidecar) {
				s.startTask()
				time.Sleep(time.Hour)
				s.poll(runningTask)
			},
			want: drainLimit,
		},
		"a task that another process accepted holds nothing": {
			given: func(s *sidecar) { s.poll(runningTask) },
			want:  time.Second,
		},
		"a failed poll renews nothing": {
			given: func(s *sidecar) {
				s.startTask()
				time.Sleep(time.Minute)
				s.call("GetTask", `{"id":"t-1"}`, script{body: `{"jsonrpc":"2.0","id":7,"error":{"code":-32001}}`})
			},
			want: drainLimit - time.Minute,
		},
		"the poll of a question renews nothing": {
			given: func(s *sidecar) {
				s.startTask()
				time.Sleep(time.Minute)
				s.poll(askingTask)
			},
			want: drainLimit - time.Minute,
		},
		"a reply starts a new hold": {
			given: func(s *sidecar) {
				s.startTask()
				time.Sleep(time.Hour)
				s.call("SendMessage", message("m-2", "yes", inTask("t-1")), accept(askingTask))
			},
			want: drainLimit,
		},
		"a direct message holds for the task that it names": {
			given: func(s *sidecar) {
				s.call("SendMessage", hello, succeed(`{"message":{"taskId":"t-1","parts":[{"text":"on it"}]}}`))
			},
			want: drainLimit,
		},
		"a fetched end holds for ten seconds": {
			given: func(s *sidecar) {
				s.startTask()
				s.poll(completedTask)
			},
			want: 10 * time.Second,
		},
		"an end that is fetched again outlasts the client's backoff": {
			given: func(s *sidecar) {
				s.startTask()
				s.poll(completedTask)
				time.Sleep(8 * time.Second)
				s.poll(completedTask)
			},
			want: 18 * time.Second,
		},
		"an A2A 0.3 poll is a fetch": {
			given: func(s *sidecar) {
				s.startTask()
				s.call("tasks/get", `{"id":"t-1"}`, succeed(`{"kind":"task","id":"t-1","status":{"state":"completed"}}`))
			},
			want: 10 * time.Second,
		},
		"an HTTP+JSON cancellation is a fetch": {
			given: func(s *sidecar) {
				s.startTask()
				s.post("/rest/tasks/t-1:cancel", "{}", script{body: completedTask})
			},
			want: 10 * time.Second,
		},
		"a large result is a fetch": {
			given: func(s *sidecar) {
				s.startTask()
				artifacts := `,"artifacts":[{"parts":[{"text":"` + strings.Repeat("x", 2<<20) + `"}]}]}`
				s.poll(strings.TrimSuffix(completedTask, "}") + artifacts)
			},
			want: 10 * time.Second,
		},
		"an end in a subscription is no fetch": {
			given: func(s *sidecar) {
				s.startTask()
				s.call("SubscribeToTask", `{"id":"t-1"}`, accept(completedTask).asStream())
			},
			want: drainLimit,
		},
		"an end for a client that has left is no fetch": {
			given: func(s *sidecar) {
				s.clientTimeout = time.Second
				s.call("SendMessage", hello, accept(completedTask).after(time.Minute))
			},
			want: drainLimit,
		},
		"an open send holds until its result is stored": {
			given: func(s *sidecar) { go s.call("SendMessage", hello, accept(completedTask).after(time.Minute)) },
			want:  time.Minute + 10*time.Second,
		},
		"nothing holds beyond the limit": {
			given: func(s *sidecar) { go s.call("SendMessage", hello, accept(runningTask).after(time.Minute)) },
			want:  drainLimit,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startSidecar(t)
				tc.given(s)
				synctest.Wait()

				start := time.Now()
				s.proxy.Drain()

				if got := time.Since(start); got != tc.want {
					t.Errorf("the drain took %v, want %v", got, tc.want)
				}
			})
		})
	}
}

func TestDrainRefusesOnlyNewTasks(t *testing.T) {
	tests := map[string]func(*testing.T, *sidecar){
		"refuses a new task": func(t *testing.T, s *sidecar) {
			resp := s.call("SendMessage", message("m-2", "hello"), accept(runningTask))

			resp.wantStatus(t, http.StatusTooManyRequests)
			resp.wantReason(t, reasonAgentRestarting)
			resp.wantHeader(t, "Retry-After", "10")
		},
		"forgets a refused message": func(t *testing.T, s *sidecar) {
			s.call("SendMessage", message("m-2", "hello"), accept(runningTask))

			s.call("SendMessage", message("m-2", "hello"), accept(runningTask)).wantReason(t, reasonAgentRestarting)
		},
		"replays an accepted message": func(t *testing.T, s *sidecar) {
			s.call("SendMessage", hello, succeed(runningTask)).wantTask(t, "t-1")
		},
		"forwards a reply": func(t *testing.T, s *sidecar) {
			s.call("SendMessage", message("m-2", "yes", inTask("t-1")), accept(runningTask)).wantTask(t, "t-1")
		},
		"refuses a reply once the agent may be stopping": func(t *testing.T, s *sidecar) {
			time.Sleep(drainLimit + time.Second)

			s.call("SendMessage", message("m-2", "yes", inTask("t-1")), accept(runningTask)).wantReason(t, reasonAgentRestarting)
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := startSidecar(t)
				s.startTask()
				drained := make(chan bool)
				go func() { drained <- s.proxy.Drain() }()
				defer func() { <-drained }()
				synctest.Wait()

				test(t, s)
			})
		})
	}
}

// sidecar is a proxy that drains tasks, in front of a scripted agent. It needs no sockets, so it runs in virtual time.
type sidecar struct {
	t             *testing.T
	proxy         *dedupproxy.Proxy
	script        atomic.Pointer[script]
	clientTimeout time.Duration
}

func startSidecar(t *testing.T) *sidecar {
	t.Helper()

	s := &sidecar{t: t, clientTimeout: time.Hour}
	agent := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { s.script.Load().play(w, r) })
	s.proxy = newProxy(t.Context(), t, "http://agent", withRESTPath, func(c *dedupproxy.Config) {
		c.Transport.DialContext = pipe.Serve(t, agent)
		c.DrainTasks = drainLimit
	})
	return s
}

func (s *sidecar) startTask() { s.call("SendMessage", hello, accept(runningTask)).wantTask(s.t, "t-1") }

func (s *sidecar) poll(task string) {
	s.call("GetTask", `{"id":"t-1"}`, succeed(task)).wantStatus(s.t, http.StatusOK)
}

func (s *sidecar) call(method, params string, agent script) response {
	return s.post("/a2a", operation{method: method}.body(params), agent)
}

func (s *sidecar) post(path, body string, agent script) response {
	ctx, cancel := context.WithTimeout(s.t.Context(), s.clientTimeout)
	defer cancel()
	s.script.Store(&agent)

	recorder := httptest.NewRecorder()
	s.proxy.ServeHTTP(recorder, newRequest(s.t, http.MethodPost, path, body, "Accept-Encoding", "gzip").WithContext(ctx))
	return response{status: recorder.Code, header: recorder.Header(), body: recorder.Body.String()}
}

// script is how the agent responds to a request.
type script struct {
	body      string
	mediaType string
	delay     time.Duration
}

func succeed(result string) script {
	return script{body: fmt.Sprintf(`{"jsonrpc":"2.0","id":7,"result":%s}`, result)}
}

func accept(task string) script { return succeed(`{"task":` + task + `}`) }

func (s script) after(delay time.Duration) script {
	s.delay = delay
	return s
}

func (s script) asStream() script {
	return script{body: "data: " + s.body + "\n\n", mediaType: "text/event-stream"}
}

// play compresses the response if the request allows it.
func (s script) play(w http.ResponseWriter, r *http.Request) {
	time.Sleep(s.delay)

	w.Header().Set("Content-Type", cmp.Or(s.mediaType, "application/json"))
	if r.Header.Get("Accept-Encoding") != "gzip" {
		_, _ = io.WriteString(w, s.body)
		return
	}

	w.Header().Set("Content-Encoding", "gzip")
	compressed := gzip.NewWriter(w)
	_, _ = io.WriteString(compressed, s.body)
	_ = compressed.Close()
}
