// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"bufio"
	"cmp"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/test/util/pipe"
)

const (
	secret  = "s3cr3t-t0ken"
	content = "Post invoice 2026-114 of supplier Brandt"
	// patience bounds every wait of a test.
	patience = time.Minute
)

// received is a request as an agent got it.
type received struct {
	*http.Request
	body string
}

// id is the JSON-RPC id, as JSON.
func (r received) id() string { return cmp.Or(gjson.Get(r.body, "id").Raw, `"none"`) }

func (r received) param(path string) gjson.Result { return gjson.Get(r.body, "params."+path) }

// testAgent is a server on net/http that records the requests.
type testAgent struct {
	url      string
	mu       sync.Mutex
	requests []received
	// configure adapts the client to the agent.
	configure func(*Config)
}

func (a *testAgent) record(r *http.Request) received {
	body, _ := io.ReadAll(r.Body) // a request that is cut off counts too
	a.mu.Lock()
	defer a.mu.Unlock()
	a.requests = append(a.requests, received{r, string(body)})
	return received{r, string(body)}
}

func (a *testAgent) count() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.requests)
}

func serve(t testing.TB, handle func(w http.ResponseWriter, r received)) *testAgent {
	t.Helper()
	a := &testAgent{configure: func(*Config) {}}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, a.record(r)) }))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.Start()
	t.Cleanup(s.Close)
	a.url = s.URL + "/a2a"
	return a
}

// serveBody returns an agent with one response to everything. In the body $ID is the request's id. The header is name, value.
func serveBody(t testing.TB, status int, body string, header ...string) *testAgent {
	t.Helper()
	return serve(t, func(w http.ResponseWriter, r received) {
		w.Header().Set("Content-Type", "application/json")
		for i := 0; i < len(header); i += 2 {
			w.Header().Set(header[i], header[i+1])
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, strings.ReplaceAll(body, "$ID", r.id()))
	})
}

func rpcResult(result string) string { return `{"jsonrpc":"2.0","id":$ID,"result":` + result + `}` }

func rpcError(err string) string { return `{"jsonrpc":"2.0","id":$ID,"error":` + err + `}` }

// serveRaw returns an agent on a socket that handles the first request of each connection and closes it.
func serveRaw(t testing.TB, handle func(conn *net.TCPConn, r received)) *testAgent {
	t.Helper()
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = listener.Close() })
	a := &testAgent{url: "http://" + listener.Addr().String() + "/a2a", configure: func(*Config) {}}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = conn.Close() }()
				if r, err := http.ReadRequest(bufio.NewReader(conn)); err == nil {
					handle(conn.(*net.TCPConn), a.record(r))
				}
			}()
		}
	}()
	return a
}

func writeRaw(text string) func(conn *net.TCPConn, _ received) {
	return func(conn *net.TCPConn, _ received) { _, _ = io.WriteString(conn, text) }
}

// unused returns an agent whose port is closed. No other test can get that port.
func unused() *testAgent { return &testAgent{url: "http://127.0.0.1:1", configure: func(*Config) {}} }

// runInBubble runs a test of timeouts with an agent in memory. Time passes only while all wait, however busy the machine is.
func runInBubble(t *testing.T, name string, handle http.HandlerFunc, test func(*testing.T, *testAgent)) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			dial := pipe.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				handle(w, r)
			}))
			test(t, &testAgent{url: "http://agent.example.com", configure: func(c *Config) { c.DialContext = dial }})
		})
	})
}

func neverRespond(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }

func connect(t testing.TB, a *testAgent, adapt ...func(*Config)) *Client {
	t.Helper()
	config := Config{
		Interface: v1alpha1.AgentInterface{URL: a.url, ProtocolBinding: "JSONRPC", ProtocolVersion: "1.0"},
		Authorize: func(r *http.Request) error {
			r.Header.Set("Authorization", "Bearer "+secret)
			return nil
		},
	}
	a.configure(&config)
	for _, f := range adapt {
		f(&config)
	}
	c, err := New(config)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func withREST(c *Config) { c.Interface.ProtocolBinding = "HTTP+JSON" }

func withLegacy(c *Config) { c.Interface.ProtocolVersion = "0.3" }

func withGRPC(c *Config) { c.Interface.ProtocolBinding = "GRPC" }

func tokenUntil(t testing.TB, deadline time.Time) record.Token {
	t.Helper()
	d := &v1alpha1.Delegation{}
	d.ResourceVersion = "1"
	attempt := record.Attempt{Number: 1, Holder: "test", Deadline: deadline, Body: "sha256:0"}
	if err := record.SetJournal(d, record.Journal{Attempt: &attempt}); err != nil {
		t.Fatal(err)
	}
	token, err := record.ConfirmWrite(d, "", attempt)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

func newMessage(taskID string) *a2a.SendMessageRequest {
	return &a2a.SendMessageRequest{Message: &a2a.Message{
		ID: "m-1", ContextID: "c-1", TaskID: a2a.TaskID(taskID), Role: a2a.MessageRoleUser,
		Parts: a2a.ContentParts{a2a.NewTextPart(content)},
	}}
}

func send(t testing.TB, c *Client) wire.Result {
	t.Helper()
	return c.SendMessage(t.Context(), tokenUntil(t, time.Now().Add(patience)), newMessage(""), SendOptions{})
}

// expect checks an outcome, and that its detail is fit to be shown.
func expect(t testing.TB, ex wire.Result, outcome wire.Outcome, code string) {
	t.Helper()
	if ex.Outcome != outcome || ex.Code != code {
		t.Errorf("got %s %q (%s), want %s %q", ex.Outcome, ex.Code, ex.Detail, outcome, code)
	}
	if strings.Contains(ex.Detail, secret) || strings.Contains(ex.Detail, "invoice") || strings.ContainsAny(ex.Detail,
		"\n\x1b") || len(ex.Detail) > textutil.MaxLineBytes {
		t.Errorf("detail %q isn't fit to be shown", ex.Detail)
	}
	if outcome != wire.Accepted && ex.Detail == "" {
		t.Error("there is no detail")
	}
}
