// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"bufio"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/pipe"
)

const (
	// secret is the bearer token of every test client.
	secret = "s3cr3t-t0ken"
	// content is the text of every test message.
	content = "Post invoice 2026-114 of supplier Brandt"
	// workingTask is a valid task, as JSON.
	workingTask = `{"id":"t-1","contextId":"c-1","status":{"state":"TASK_STATE_WORKING"}}`
	// testTimeout limits every wait of a test.
	testTimeout = time.Minute
)

// messageQuery looks for the message that newMessage returns.
var messageQuery = wire.Query{MessageID: "m-1", ContextID: "c-1"}

// allBindings has the client option for each supported binding and version.
var allBindings = map[string]func(*Config){
	"JSONRPC":     withJSONRPC,
	"JSONRPC 0.3": withLegacy,
	"HTTP+JSON":   withREST,
	"GRPC":        withGRPC,
}

// received is a request as the agent received it.
type received struct {
	*http.Request
	body string
}

// id returns the JSON-RPC id, as JSON.
func (r received) id() string {
	if id := gjson.Get(r.body, "id"); id.Exists() {
		return id.Raw
	}
	return `"none"`
}

func (r received) rpcMethod() string {
	return gjson.Get(r.body, "method").String()
}

func (r received) param(path string) gjson.Result {
	return gjson.Get(r.body, "params."+path)
}

// testAgent is an endpoint that a client can connect to. Most agents record their requests.
type testAgent struct {
	url string
	// configure adapts the client to the agent. It may be nil.
	configure func(*Config)

	mu       sync.Mutex
	requests []received
}

func (a *testAgent) record(r *http.Request) received {
	body, _ := io.ReadAll(r.Body) // a request that is cut off counts too
	request := received{Request: r, body: string(body)}

	a.mu.Lock()
	defer a.mu.Unlock()
	a.requests = append(a.requests, request)

	return request
}

func (a *testAgent) recorded() []received {
	a.mu.Lock()
	defer a.mu.Unlock()

	return slices.Clone(a.requests)
}

func (a *testAgent) firstRequest(t testing.TB) received {
	t.Helper()

	requests := a.recorded()
	if len(requests) == 0 {
		t.Fatal("the agent received no request")
	}

	return requests[0]
}

// agentHandler handles a request whose body was already read.
type agentHandler func(http.ResponseWriter, received)

// newUnstartedAgent returns an agent and its server. The caller starts the server and sets the agent's URL.
func newUnstartedAgent(t testing.TB, handle agentHandler) (*testAgent, *httptest.Server) {
	t.Helper()

	agent := &testAgent{}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		handle(w, agent.record(r))
	}))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	t.Cleanup(server.Close)

	return agent, server
}

// serve starts an agent that speaks HTTP/1.1.
func serve(t testing.TB, handle agentHandler) *testAgent {
	t.Helper()

	agent, server := newUnstartedAgent(t, handle)
	server.Start()
	agent.url = server.URL + "/a2a"

	return agent
}

// serveHTTP2 starts an agent that also speaks HTTP/2 without TLS, so that a gRPC client can call it.
func serveHTTP2(t testing.TB, handle agentHandler) *testAgent {
	t.Helper()

	agent, server := newUnstartedAgent(t, handle)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	agent.url = server.URL

	return agent
}

// serveBody starts an agent that gives the same response to every request. See respondWith.
func serveBody(t testing.TB, status int, body string, header ...string) *testAgent {
	t.Helper()
	return serve(t, respondWith(status, body, header...))
}

// serveMethods starts an agent that has a response body for each JSON-RPC method.
func serveMethods(t testing.TB, bodies map[string]string) *testAgent {
	t.Helper()
	return serve(t, func(w http.ResponseWriter, r received) { writeBody(w, r, bodies[r.rpcMethod()]) })
}

// serveRaw starts an agent that hands the first request of each connection to handle, and then closes the connection.
func serveRaw(t testing.TB, handle func(*net.TCPConn)) *testAgent {
	t.Helper()

	listener := listen(t)
	agent := &testAgent{url: "http://" + listener.Addr().String() + "/a2a"}
	serveConnection := func(conn net.Conn) {
		defer func() { _ = conn.Close() }()

		request, err := http.ReadRequest(bufio.NewReader(conn))
		if err != nil {
			return
		}
		agent.record(request)
		handle(conn.(*net.TCPConn))
	}

	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go serveConnection(conn)
		}
	}()

	return agent
}

// serveInMemory starts an agent that uses no socket, for tests that run in virtual time.
func serveInMemory(t *testing.T, handle agentHandler) *testAgent {
	t.Helper()

	agent := &testAgent{url: "http://agent.example.com"}
	dial := pipe.Serve(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { handle(w, agent.record(r)) }))
	agent.configure = func(c *Config) { c.DialContext = dial }

	return agent
}

// serveURL starts a plain HTTP server and returns its URL.
func serveURL(t testing.TB, handler http.HandlerFunc) string {
	t.Helper()

	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)

	return server.URL
}

// unreachableAgent returns an agent whose port is closed. No other test can get that port.
func unreachableAgent() *testAgent {
	return &testAgent{url: "http://127.0.0.1:1"}
}

func listen(t testing.TB) net.Listener {
	t.Helper()

	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatalf("listening: %v", err)
	}
	t.Cleanup(func() { _ = listener.Close() })

	return listener
}

// respondWith returns a handler with a fixed response. header alternates between names and values.
func respondWith(status int, body string, header ...string) agentHandler {
	return func(w http.ResponseWriter, r received) {
		w.Header().Set("Content-Type", "application/json")
		for pair := range slices.Chunk(header, 2) {
			w.Header().Set(pair[0], pair[1])
		}

		w.WriteHeader(status)
		writeBody(w, r, body)
	}
}

func neverRespond(_ http.ResponseWriter, r received) {
	<-r.Context().Done()
}

// writeBody writes a response body, in which $ID stands for the request's JSON-RPC id.
func writeBody(w http.ResponseWriter, r received, body string) {
	_, _ = io.WriteString(w, strings.ReplaceAll(body, "$ID", r.id()))
}

func writeRaw(text string) func(*net.TCPConn) {
	return func(conn *net.TCPConn) { _, _ = io.WriteString(conn, text) }
}

func rpcResult(result string) string {
	return `{"jsonrpc":"2.0","id":$ID,"result":` + result + `}`
}

func rpcError(err string) string {
	return `{"jsonrpc":"2.0","id":$ID,"error":` + err + `}`
}

// endlessReader repeats a text forever.
type endlessReader string

func (r endlessReader) Read(p []byte) (int, error) {
	return copy(p, r), nil
}

// connect returns a client for A2A 1.0 over JSON-RPC, unless the agent or an option changes that. Nil options are ignored.
func connect(t testing.TB, agent *testAgent, options ...func(*Config)) *Client {
	t.Helper()

	config := Config{Interface: v1alpha1.AgentInterface{URL: agent.url, ProtocolBinding: "JSONRPC", ProtocolVersion: "1.0"}}
	defaults := []func(*Config){withCredential("Authorization", "Bearer "+secret), agent.configure}
	for _, option := range slices.Concat(defaults, options) {
		if option != nil {
			option(&config)
		}
	}

	client, err := New(config)
	if err != nil {
		t.Fatalf("creating the client: %v", err)
	}
	t.Cleanup(client.Close)

	return client
}

func withJSONRPC(c *Config) { c.Interface.ProtocolBinding = "JSONRPC" }

func withREST(c *Config) { c.Interface.ProtocolBinding = "HTTP+JSON" }

func withGRPC(c *Config) { c.Interface.ProtocolBinding = "GRPC" }

func withLegacy(c *Config) { c.Interface.ProtocolVersion = "0.3" }

// withCredential authorizes each request with a header.
func withCredential(name, value string) func(*Config) {
	return func(c *Config) {
		c.Authorize = func(r *http.Request) error {
			r.Header.Set(name, value)
			return nil
		}
	}
}

// withExpiredToken sends the bearer token "old" until the agent rejects it, and "new" afterwards.
func withExpiredToken(c *Config) {
	token := "old"
	c.Authorize = func(r *http.Request) error {
		r.Header.Set("Authorization", "Bearer "+token)
		return nil
	}
	c.Renew = func(rejected http.Header) bool {
		token = "new"
		return rejected.Get("Authorization") == "Bearer old"
	}
}

// requireNewToken responds with 401 unless the request has the renewed token of withExpiredToken.
func requireNewToken(next agentHandler) agentHandler {
	return func(w http.ResponseWriter, r received) {
		if r.Header.Get("Authorization") != "Bearer new" {
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		next(w, r)
	}
}

// tokenUntil returns the journal's permission to send a message until the deadline.
func tokenUntil(t testing.TB, deadline time.Time) record.Token {
	t.Helper()

	delegation := &v1alpha1.Delegation{}
	delegation.ResourceVersion = "1"
	attempt := record.Attempt{Number: 1, Holder: "test", Deadline: deadline, Body: "sha256:0"}
	if err := record.SetJournal(delegation, record.Journal{Attempt: &attempt}); err != nil {
		t.Fatalf("setting the journal: %v", err)
	}

	token, err := record.ConfirmWrite(delegation, "", attempt)
	if err != nil {
		t.Fatalf("confirming the journal: %v", err)
	}

	return token
}

// newMessage returns the message m-1 in the context c-1. It starts a new task if taskID is empty.
func newMessage(taskID string) *a2a.SendMessageRequest {
	return &a2a.SendMessageRequest{Message: &a2a.Message{
		ID:        "m-1",
		ContextID: "c-1",
		TaskID:    a2a.TaskID(taskID),
		Role:      a2a.MessageRoleUser,
		Parts:     a2a.ContentParts{a2a.NewTextPart(content)},
	}}
}

// send sends the default message.
func send(t testing.TB, client *Client) wire.Result {
	t.Helper()
	return sendRequest(t, client, newMessage(""))
}

func sendRequest(t testing.TB, client *Client, request *a2a.SendMessageRequest) wire.Result {
	t.Helper()
	return client.SendMessage(t.Context(), tokenUntil(t, time.Now().Add(testTimeout)), request, SendOptions{})
}

// firstArtifactContents returns the content of each part of the task's first artifact.
func firstArtifactContents(t testing.TB, task *wire.Task) []string {
	t.Helper()

	if len(task.Artifacts) == 0 {
		t.Fatal("the task has no artifact")
	}

	var contents []string
	for _, part := range task.Artifacts[0].Parts {
		contents = append(contents, string(part.Content))
	}

	return contents
}

// checkOutcome checks the outcome and the code of a result, and that its detail is safe to show to users.
func checkOutcome(t testing.TB, result wire.Result, outcome wire.Outcome, code string) {
	t.Helper()

	if result.Outcome != outcome || result.Code != code {
		t.Errorf("got %s %q (%s), want %s %q", result.Outcome, result.Code, result.Detail, outcome, code)
	}

	assert.Omits(t, "detail", result.Detail, secret, "invoice", "\n", "\x1b")
	checkAtMost(t, "bytes in the detail", len(result.Detail), textutil.MaxLineBytes)
	if outcome != wire.Accepted && result.Detail == "" {
		t.Error("the detail is empty, want an explanation")
	}
}

// requireTask returns the task of an accepted result. It ends the test if there is none.
func requireTask(t testing.TB, result wire.Result) *wire.Task {
	t.Helper()

	checkOutcome(t, result, wire.Accepted, "")
	if result.Task == nil {
		t.Fatalf("got %+v, want a task", result)
	}

	return result.Task
}

func checkAtMost(t testing.TB, what string, got, limit int) {
	t.Helper()

	if got > limit {
		t.Errorf("got %d %s, want at most %d", got, what, limit)
	}
}

func checkSuffix(t testing.TB, what, got, want string) {
	t.Helper()

	if !strings.HasSuffix(got, want) {
		t.Errorf("%s is %q, want it to end with %q", what, got, want)
	}
}

func checkErrorIs(t testing.TB, got, want error) {
	t.Helper()

	if !errors.Is(got, want) {
		t.Errorf("got error %v, want %v", got, want)
	}
}

func checkRequestCount(t testing.TB, agent *testAgent, want int) {
	t.Helper()

	if got := len(agent.recorded()); got != want {
		t.Errorf("the agent received %d requests, want %d", got, want)
	}
}

// allocatedBy returns the number of bytes that the process allocates while f runs.
func allocatedBy(f func()) int {
	var before, after runtime.MemStats

	runtime.ReadMemStats(&before)
	f()
	runtime.ReadMemStats(&after)

	return int(after.TotalAlloc - before.TotalAlloc)
}

func mustDecodeCard(t *testing.T, document string) *Card {
	t.Helper()

	card, err := decode.AgentCard([]byte(document))
	if err != nil {
		t.Fatalf("decoding the card: %v", err)
	}

	return card
}
