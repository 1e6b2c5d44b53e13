// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package harness

import (
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2agrpc/v1"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"google.golang.org/grpc"

	"github.com/delegation-dev/delegation-operator/test/util/testenv"
)

// Agent is an agent with a ledger that runs for one test.
type Agent struct {
	*Process
	// URL is the base URL, which serves the card.
	URL string
	// Token is the bearer token for the test's own requests, if the agent requires one.
	Token string
}

// StartAgent runs a finance agent and waits until it listens.
func StartAgent(t testing.TB, flags ...string) *Agent {
	return StartAgentProgram(t, testenv.Binary(t, "finance-agent"), append([]string{"--log-level=info"}, flags...)...)
}

// StartAgentProgram is StartAgent for any program that has --address-file and serves /admin/ledger.
func StartAgentProgram(t testing.TB, path string, args ...string) *Agent {
	process, url := startServer(t, path, args...)
	return &Agent{Process: process, URL: url}
}

// DedupProxy is a deduplicating proxy that runs for one test.
type DedupProxy struct {
	*Process
	// URL is the base URL, which serves the rewritten card.
	URL string
}

// StartDedupProxy runs a proxy in front of an agent and waits until it listens. By default all callers are anonymous.
func StartDedupProxy(t testing.TB, agentURL string, flags ...string) *DedupProxy {
	return StartDedupProxyBinary(t, testenv.Binary(t, "dedup-proxy"), agentURL, flags...)
}

// StartDedupProxyBinary is like StartDedupProxy, but runs the given build of the proxy.
func StartDedupProxyBinary(t testing.TB, binary, agentURL string, flags ...string) *DedupProxy {
	defaults := []string{"--listen=127.0.0.1:0", "--upstream", agentURL, "--principal=anonymous"}
	process, url := startServer(t, binary, append(defaults, flags...)...)
	return &DedupProxy{Process: process, URL: url}
}

// Record is the ledger's entry for one message.
type Record struct {
	MessageID string
	Received  int      // requests that carried the message
	Bodies    int      // different bodies among them
	Accepted  int      // tasks that the agent created for it
	TaskIDs   []string // their ids
	// Only the agents of test/interop count the calls of their executor, and the streams opened for the tasks.
	Executed   int
	Subscribed int
}

func (r Record) String() string {
	return fmt.Sprintf("message %q received %d times with %d bodies, made tasks %q",
		r.MessageID, r.Received, r.Bodies, r.TaskIDs)
}

// Ledger returns the records by message id, summed over all callers.
func (a *Agent) Ledger() map[string]Record {
	var list []Record
	a.Request(http.MethodGet, "/admin/ledger", "", &list)

	records := map[string]Record{}
	for _, r := range list {
		other := records[r.MessageID]
		r.Received += other.Received
		r.Accepted += other.Accepted
		r.Bodies = max(r.Bodies, other.Bodies)
		r.TaskIDs = append(other.TaskIDs, r.TaskIDs...)
		records[r.MessageID] = r
	}
	return records
}

// Record returns the record of one message, with zero counts if the agent never received it.
func (a *Agent) Record(messageID string) Record {
	a.t.Helper()
	r := a.Ledger()[messageID]
	r.MessageID = messageID
	return r
}

// AwaitReceived waits until the agent has received a message n times.
func (a *Agent) AwaitReceived(messageID string, n int) {
	a.t.Helper()
	what := fmt.Sprintf("the agent to receive %s %d times", messageID, n)
	Eventually(a.t, Patience, what, func(context.Context) (bool, string) {
		r := a.Record(messageID)
		return r.Received >= n, r.String()
	})
}

// Require checks how often the agent received a message, how many tasks it created, and that all copies were equal.
func (a *Agent) Require(messageID string, received, tasks int) {
	a.t.Helper()
	r := a.Record(messageID)
	if r.Received != received {
		a.t.Errorf("%s; want it received %d times", r, received)
	}
	if r.Accepted != tasks || len(r.TaskIDs) != tasks {
		a.t.Errorf("%s, accepted %d times; want %d tasks", r, r.Accepted, tasks)
	}
	if r.Bodies > 1 {
		a.t.Errorf("%s; want the same body each time", r)
	}
}

// TaskState returns the state of a task at the agent.
func (a *Agent) TaskState(id string) string { return a.callTask("GetTask", id).Status.State }

// TaskMessages returns the ids of the callers' messages in the history of a task.
func (a *Agent) TaskMessages(id string) (ids []string) {
	for _, message := range a.callTask("GetTask", id).History {
		if message.Role == "ROLE_USER" {
			ids = append(ids, message.MessageID)
		}
	}
	return ids
}

// CancelTask cancels a task directly at the agent.
func (a *Agent) CancelTask(id string) { a.callTask("CancelTask", id) }

// agentTask has the fields of a task that tests read.
type agentTask struct {
	Status  struct{ State string }
	History []struct {
		MessageID string
		Role      string
	}
}

func (a *Agent) callTask(method, id string) agentTask {
	var response struct {
		Result agentTask
		Error  any
	}
	call := fmt.Sprintf(`{"jsonrpc":"2.0","id":"1","method":%q,"params":{"id":%q}}`, method, id)
	a.Request(http.MethodPost, "/a2a", call, &response)
	if response.Error != nil {
		a.t.Fatalf("%s %s: %v", method, id, response.Error)
	}
	return response.Result
}

// Request sends a request to the agent and requires success. It decodes the JSON response unless into is nil.
func (a *Agent) Request(method, path, body string, into any) {
	ctx, cancel := context.WithTimeout(context.Background(), Patience) // t.Context has ended during cleanups
	defer cancel()

	request, err := http.NewRequestWithContext(ctx, method, a.URL+path, strings.NewReader(body))
	must(a.t, err)
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("A2A-Version", "1.0")
	if a.Token != "" {
		request.Header.Set("Authorization", "Bearer "+a.Token)
	}

	response, err := http.DefaultClient.Do(request)
	must(a.t, err)
	defer func() { _ = response.Body.Close() }()

	if response.StatusCode >= http.StatusMultipleChoices {
		a.t.Fatalf("%s %s: %s", method, path, response.Status)
	}
	if into != nil {
		must(a.t, json.NewDecoder(response.Body).Decode(into))
	}
}

// Answer returns the only event of an instant agent.
type Answer func(*a2asrv.ExecutorContext) a2a.Event

// AnswerCompletedTask responds with a completed task.
func AnswerCompletedTask(call *a2asrv.ExecutorContext) a2a.Event {
	task := a2a.NewSubmittedTask(call, call.Message)
	task.Status.State = a2a.TaskStateCompleted
	task.Artifacts = []*a2a.Artifact{{ID: "answer", Name: "answer.txt", Parts: a2a.ContentParts{a2a.NewTextPart("42")}}}
	return task
}

// AnswerMessage responds with a message and creates no task.
func AnswerMessage(*a2asrv.ExecutorContext) a2a.Event {
	return a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart("42"))
}

func (a Answer) newHandler() a2asrv.RequestHandler {
	execute := func(_ context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
		return func(yield func(a2a.Event, error) bool) { yield(a(call), nil) }
	}
	return a2asrv.NewHandler(a2asrv.AgentExecutorFunc(execute))
}

// StartInstantAgent runs an agent on the A2A SDK that finishes each message immediately. It returns the base URL.
func StartInstantAgent(t testing.TB, answer Answer) string {
	mux := http.NewServeMux()
	mux.Handle("/a2a", a2asrv.NewJSONRPCHandler(answer.newHandler()))
	mux.HandleFunc(a2asrv.WellKnownAgentCardPath, func(w http.ResponseWriter, r *http.Request) {
		// With the request's host, a card that is read through a relay names the relay.
		instantCard("http://"+r.Host+"/a2a", a2a.TransportProtocolJSONRPC).ServeHTTP(w, r)
	})
	return serveHTTP(t, mux)
}

// StartInstantGRPCAgent is StartInstantAgent for gRPC. It returns the base URL of the card.
func StartInstantGRPCAgent(t testing.TB, answer Answer) string {
	return serveHTTP(t, instantCard(StartInstantGRPCEndpoint(t, answer), a2a.TransportProtocolGRPC))
}

// StartInstantGRPCEndpoint is StartInstantGRPCAgent without a card. It returns the URL of the endpoint.
func StartInstantGRPCEndpoint(t testing.TB, answer Answer) string {
	server := grpc.NewServer()
	a2agrpc.NewHandler(answer.newHandler()).RegisterWith(server)
	return serveGRPC(t, server)
}

func instantCard(url string, binding a2a.TransportProtocol) http.Handler {
	return a2asrv.NewStaticAgentCardHandler(&a2a.AgentCard{
		Name:                "Instant agent",
		Version:             "1.0.0",
		SupportedInterfaces: []*a2a.AgentInterface{a2a.NewAgentInterface(url, binding)},
	})
}

// RPCCall is one JSON-RPC request to an agent.
type RPCCall struct {
	// Path is the path of the URL.
	Path string `json:"-"`
	// Method is the name of the call.
	Method string
	ID     string
	Params struct {
		// ID is the task's in a call about a task.
		ID      string
		Message struct {
			MessageID string
			ContextID string
			TaskID    string
			Parts     []struct{ Text string }
		}
	}
}

// RPCResponse is the response to a call: a JSON-RPC envelope with Result or Error, or else a bare HTTP Status.
type RPCResponse struct {
	Status int
	Header http.Header
	Result any
	Error  any
}

// StartRPCAgent runs an agent whose responses the test writes, and returns the base URL. Calls may be concurrent.
// The agent doesn't list its tasks, and the test doesn't see pings.
// Prefer StartScriptedAgent, unless the test is about the exact shape or timing of a response.
func StartRPCAgent(t testing.TB, respond func(RPCCall) RPCResponse) string {
	t.Helper()
	return serveHTTP(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		call := RPCCall{Path: r.URL.Path}
		if err := json.NewDecoder(r.Body).Decode(&call); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}

		switch CallName(call.Method, call.Params.ID) {
		case "ListTasks":
			RPCResponse{Error: errNoSuchMethod}.write(w, call.ID)
		case Ping:
			RPCResponse{Error: errNoSuchTask}.write(w, call.ID)
		default:
			respond(call).write(w, call.ID)
		}
	}))
}

func (r RPCResponse) write(w http.ResponseWriter, callID string) {
	maps.Copy(w.Header(), r.Header)

	envelope := map[string]any{"jsonrpc": "2.0", "id": callID}
	switch {
	case r.Error != nil:
		envelope["error"] = r.Error
	case r.Result != nil:
		envelope["result"] = r.Result
	default:
		w.WriteHeader(r.Status)
		return
	}

	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(envelope) // the manager may be gone
}

func serveHTTP(t testing.TB, handler http.Handler) (url string) {
	server := newServer(t, handler, nil)
	server.Start()
	return server.URL
}

func serveGRPC(t testing.TB, server *grpc.Server) (url string) {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)

	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	return "http://" + listener.Addr().String()
}
