// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/google/uuid"
	"github.com/tidwall/gjson"
	authenticationv1 "k8s.io/api/authentication/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The stand-ins of this file enforce the rules in the vendors' documents, which docs/platforms.md links. Their
// constants are the platform's side of the set-up, so they aren't read from the samples.

// platform is what distinguishes one stand-in from the others.
type platform struct {
	// name is that of the sample and of its RemoteAgent.
	name string
	// cardPath and endpointPath are escaped.
	cardPath     string
	endpointPath string
	binding      a2a.TransportProtocol
	// tokenPath is the path of the token endpoint, if there is one.
	tokenPath string
	// checkTokenRequest returns what is wrong with the form of a token request, or "".
	checkTokenRequest func(*standIn, *http.Request) string
	// admit is the platform's front door, also for the card. It returns the agent, or nil after it has responded.
	admit func(*standIn, http.ResponseWriter, *http.Request) a2asrv.RequestHandler
}

var foundry = platform{
	name:         "foundry",
	cardPath:     "/api/projects/my-project/agents/my-agent/endpoint/protocols/a2a/agentCard/v1.0",
	endpointPath: "/api/projects/my-project/agents/my-agent/endpoint/protocols/a2a",
	binding:      a2a.TransportProtocolJSONRPC,
	tokenPath:    "/11111111-1111-1111-1111-111111111111/oauth2/v2.0/token",
	checkTokenRequest: func(p *standIn, r *http.Request) string {
		return p.checkForm(r, "client_assertion", "foundry-client", "api://AzureADTokenExchange", map[string]string{
			"grant_type":            "client_credentials",
			"client_id":             "22222222-2222-2222-2222-222222222222",
			"client_assertion_type": "urn:ietf:params:oauth:client-assertion-type:jwt-bearer",
			"scope":                 "https://ai.azure.com/.default",
		})
	},
	admit: func(p *standIn, w http.ResponseWriter, r *http.Request) a2asrv.RequestHandler {
		switch {
		case bearerOf(r) != p.accessToken:
			return p.refuse(w, http.StatusUnauthorized, "no access token")
		case r.Method == http.MethodPost && r.Header.Get("A2A-Version") != "1.0":
			return p.refuse(w, http.StatusBadRequest, "a call without a version is one of A2A 0.3")
		}
		return foundryAgent{taskStore{standIn: p}}
	},
}

// foundryAgent takes only text. Microsoft documents neither ListTasks nor deduplication, so it has neither.
type foundryAgent struct{ taskStore }

func (a foundryAgent) SendMessage(ctx context.Context, req *a2a.SendMessageRequest) (a2a.SendMessageResult, error) {
	if slices.ContainsFunc(req.Message.Parts, func(part *a2a.Part) bool { return part.Text() == "" }) {
		return nil, a.note("not text", a2a.ErrUnsupportedContentType)
	}
	return a.taskStore.SendMessage(ctx, req)
}

func (foundryAgent) ListTasks(context.Context, *a2a.ListTasksRequest) (*a2a.ListTasksResponse, error) {
	return nil, a2a.ErrMethodNotFound
}

const (
	agentCoreRuntime = "/runtimes/arn%3Aaws%3Abedrock-agentcore%3Aus-west-2%3A111122223333%3Aruntime%2Fmy_agent-a1b2c3d4e5/invocations/"
	agentCoreSession = "X-Amzn-Bedrock-AgentCore-Runtime-Session-Id"

	agentCoreMinSessionLength = 33
)

var agentCore = platform{
	name:         "agentcore",
	cardPath:     agentCoreRuntime + ".well-known/agent-card.json",
	endpointPath: agentCoreRuntime,
	binding:      a2a.TransportProtocolJSONRPC,
	admit:        admitToAgentCore,
}

func admitToAgentCore(p *standIn, w http.ResponseWriter, r *http.Request) a2asrv.RequestHandler {
	if !p.isTokenOf(r.Context(), bearerOf(r), "agentcore-client", "agentcore-my-agent") {
		return p.refuse(w, http.StatusUnauthorized, "no valid JWT")
	}

	call := readCall(r)
	fail := func(status, code int, text string) a2asrv.RequestHandler {
		p.refusals = append(p.refusals, text)
		respondJSON(w, status, map[string]any{
			"jsonrpc": "2.0",
			"id":      call.Get("id").Value(),
			"error":   map[string]any{"code": code, "message": text},
		})
		return nil
	}

	session := r.Header.Get(agentCoreSession)
	switch {
	case !strings.HasPrefix(r.URL.EscapedPath(), agentCoreRuntime):
		return fail(http.StatusNotFound, -32051, "Resource not found")
	case session == "":
		return taskStore{standIn: p, session: uuid.NewString()}
	case len(session) < agentCoreMinSessionLength:
		return fail(http.StatusBadRequest, -32052, "Validation error")
	}

	// The session starts slowly enough for the first call of each method to meet the conflict.
	isFirstCall := r.Method == http.MethodPost && p.markSeen(session+call.Get("method").Str)
	if isFirstCall && !p.hasTasks(session) {
		return fail(http.StatusConflict, -32054, "Session operation in progress, please retry")
	}
	return taskStore{standIn: p, session: session}
}

var vertex = platform{
	name:         "vertex",
	endpointPath: "/v1beta1/projects/my-project/locations/us-central1/reasoningEngines/1234567890/a2a",
	binding:      a2a.TransportProtocolHTTPJSON,
	tokenPath:    "/v1/token",
	checkTokenRequest: func(p *standIn, r *http.Request) string {
		const provider = "//iam.googleapis.com/projects/123456789012/locations/global/workloadIdentityPools/my-pool/providers/my-cluster"
		return p.checkForm(r, "subject_token", "vertex-client", "https:"+provider, map[string]string{
			"grant_type":           "urn:ietf:params:oauth:grant-type:token-exchange",
			"audience":             provider,
			"scope":                "https://www.googleapis.com/auth/cloud-platform",
			"requested_token_type": "urn:ietf:params:oauth:token-type:access_token",
			"subject_token_type":   "urn:ietf:params:oauth:token-type:jwt",
		})
	},
	admit: func(p *standIn, w http.ResponseWriter, r *http.Request) a2asrv.RequestHandler {
		switch {
		case bearerOf(r) != p.accessToken:
			return p.refuse(w, http.StatusUnauthorized, "no access token")
		case r.Header.Get("X-Goog-User-Project") != "my-project":
			return p.refuse(w, http.StatusForbidden, "no quota project")
		}
		return taskStore{standIn: p}
	},
}

var langGraph = platform{
	name:         "langgraph",
	cardPath:     "/a2a/33333333-3333-3333-3333-333333333333/.well-known/agent-card.json",
	endpointPath: "/a2a/33333333-3333-3333-3333-333333333333",
	binding:      a2a.TransportProtocolJSONRPC,
	admit: func(p *standIn, w http.ResponseWriter, r *http.Request) a2asrv.RequestHandler {
		if r.Header.Get("X-Api-Key") != "replace-me-with-the-key" {
			return p.refuse(w, http.StatusForbidden, "no API key")
		}

		agent := langGraphAgent{
			taskStore:   taskStore{standIn: p},
			isTaskScope: r.Header.Get("LangGraph-A2A-History-Scope") == "task",
		}
		if readCall(r).Get("params.historyLength").Int() > 10 {
			agent.readErr = a2a.NewError(a2a.ErrInvalidParams, "historyLength cannot exceed 10")
		}
		return agent
	},
}

// langGraphAgent is an Agent Server before 0.18, which responds when the run has ended.
type langGraphAgent struct {
	taskStore
	isTaskScope bool
	// readErr is the response to a read, if it is set.
	readErr error
}

func (a langGraphAgent) SendMessage(_ context.Context, req *a2a.SendMessageRequest) (a2a.SendMessageResult, error) {
	message := req.Message
	if message.ContextID != "" && uuid.Validate(message.ContextID) != nil {
		return nil, a.note("Invalid thread ID", a2a.NewError(a2a.ErrInvalidParams, "Failed to create run: Invalid thread ID"))
	}

	isReply := message.TaskID != ""
	data, _ := message.Parts[0].Data().(map[string]any)
	hasResumeValue := message.Parts[0].Text() != "" || data["resume"] != nil
	if isReply && !hasResumeValue {
		return nil, a.note("no resume value", a2a.ErrInvalidParams)
	}

	task, err := a.accept(message)
	if err != nil {
		return nil, err
	}
	task.finishWork()

	response := a.view(task.Task)
	if isReply {
		task.Artifacts = nil // only the response to a reply has the result
	}
	return response, nil
}

func (a langGraphAgent) GetTask(ctx context.Context, req *a2a.GetTaskRequest) (*a2a.Task, error) {
	task, err := a.taskStore.GetTask(ctx, req)
	if err := cmp.Or(a.readErr, err); err != nil {
		return nil, err
	}
	return a.view(*task), nil
}

func (a langGraphAgent) ListTasks(ctx context.Context, req *a2a.ListTasksRequest) (*a2a.ListTasksResponse, error) {
	list, err := a.taskStore.ListTasks(ctx, req)
	if err := cmp.Or(a.readErr, err); err != nil {
		return nil, err
	}

	for i, task := range list.Tasks {
		if task.Status.State == a2a.TaskStateInputRequired { // the list shows the state of the run, which has ended
			task.Status = a2a.TaskStatus{State: a2a.TaskStateCompleted, Timestamp: task.Status.Timestamp}
		}
		list.Tasks[i] = a.view(*task)
	}
	return list, nil
}

// view turns a question into the artifact Interrupt, and repeats the history of the context's earlier tasks.
func (a langGraphAgent) view(task a2a.Task) *a2a.Task {
	if task.Status.State == a2a.TaskStateInputRequired {
		interrupt := map[string]any{"id": "i-1", "value": standInQuestion, "response_schema": map[string]any{"type": "boolean"}}
		task.Status.Message = nil
		task.Artifacts = []*a2a.Artifact{{ID: "interrupt", Name: "Interrupt", Parts: a2a.ContentParts{a2a.NewDataPart(interrupt)}}}
	}

	if !a.isTaskScope {
		task.History = slices.Concat(a.repeatEarlierHistory(&task), task.History)
	}
	return &task
}

// repeatEarlierHistory returns the messages of the context's earlier tasks, labeled as those of the given task.
func (a langGraphAgent) repeatEarlierHistory(task *a2a.Task) []*a2a.Message {
	var repeated []*a2a.Message
	for _, earlier := range a.tasks {
		if earlier.ID == task.ID {
			break
		}
		if earlier.ContextID != task.ContextID {
			continue
		}

		for _, message := range earlier.History {
			relabeled := *message
			relabeled.TaskID = task.ID
			repeated = append(repeated, &relabeled)
			a.refusals = append(a.refusals, "repeated history")
		}
	}
	return repeated
}

var kagent = platform{
	name:         "kagent",
	cardPath:     "/agents/kagent/my-agent/.well-known/agent-card.json",
	endpointPath: "/agents/kagent/my-agent",
	binding:      a2a.TransportProtocolJSONRPC,
	admit: func(p *standIn, w http.ResponseWriter, r *http.Request) a2asrv.RequestHandler {
		if r.Header.Get("X-User-Id") == "" { // stricter than kagent's default mode, which has a default user
			return p.refuse(w, http.StatusUnauthorized, "no user")
		}
		return kagentAgent{taskStore{standIn: p}}
	},
}

// kagentAgent accepts no message at its first attempt, and deduplicates only first messages.
type kagentAgent struct{ taskStore }

func (a kagentAgent) SendMessage(ctx context.Context, req *a2a.SendMessageRequest) (a2a.SendMessageResult, error) {
	message := req.Message
	if err := a.checkContext(message.ContextID); err != nil {
		return nil, err
	}

	isFirstAttempt := a.markSeen(message.ID)
	if isFirstAttempt {
		return nil, a.note("KAGENT_SEND_NOT_ACCEPTED",
			a2a.NewError(a2a.ErrUnsupportedOperation, "input was not accepted; retry after the session becomes available").
				WithErrorInfoMeta(map[string]string{"reason": "KAGENT_SEND_NOT_ACCEPTED", "retryAfterMs": "100"}))
	}

	for _, task := range a.tasks {
		if message.TaskID == "" && task.History[0].ID == message.ID {
			return new(task.Task), nil
		}
	}
	return a.taskStore.SendMessage(ctx, req)
}

func (a kagentAgent) ListTasks(ctx context.Context, req *a2a.ListTasksRequest) (*a2a.ListTasksResponse, error) {
	if err := a.checkContext(req.ContextID); err != nil {
		return nil, err
	}
	return a.taskStore.ListTasks(ctx, req)
}

func (a kagentAgent) checkContext(id string) error {
	if id == "" || slices.ContainsFunc(a.tasks, func(task *standInTask) bool { return task.ContextID == id }) {
		return nil
	}
	return a.note("foreign contextId", a2a.ErrTaskNotFound)
}

// standIn serves a platform: its token endpoint, its card and its agent.
type standIn struct {
	platform
	space       *harness.Space
	accessToken string
	// sample has the objects of the platform's sample. The first one is the RemoteAgent.
	sample []*unstructured.Unstructured

	// mu is held for the whole of a request.
	mu    sync.Mutex
	tasks []*standInTask
	// arrivals has the messageId of each message that reached the agent, including replays.
	arrivals []string
	// refusals says why requests were refused, and notes each repeated history.
	refusals []string
	seen     map[string]bool
	// losesNext loses the response to the next message that arrives, and sets isDown.
	losesNext bool
	// isDown drops every connection until the test resets it.
	isDown bool
}

func (p *standIn) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	response := httptest.NewRecorder()
	isLost, isHeld := p.serve(response, r)

	if isHeld {
		<-r.Context().Done()
	}
	if isLost {
		panic(http.ErrAbortHandler)
	}

	maps.Copy(w.Header(), response.Header())
	w.WriteHeader(response.Code)
	_, _ = response.Body.WriteTo(w) // the manager may be gone
}

// serve reports whether the response is lost. LangGraph loses it by holding it until the manager is gone.
func (p *standIn) serve(w http.ResponseWriter, r *http.Request) (isLost, isHeld bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.isDown {
		return true, false
	}

	arrivalsBefore := len(p.arrivals)
	p.route(w, r)
	hasMessageArrived := len(p.arrivals) > arrivalsBefore
	if !p.losesNext || !hasMessageArrived {
		return false, false
	}

	p.losesNext = false
	p.isDown = true
	return true, p.name == langGraph.name
}

func (p *standIn) route(w http.ResponseWriter, r *http.Request) {
	path := r.URL.EscapedPath()
	if path == p.tokenPath {
		p.issueToken(w, r)
		return
	}

	agent := p.admit(p, w, r)
	if agent == nil {
		return
	}

	switch {
	case r.Method == http.MethodGet && path == p.cardPath:
		p.serveCard(w, r)
	case p.binding == a2a.TransportProtocolHTTPJSON:
		http.StripPrefix(p.endpointPath, a2asrv.NewRESTHandler(agent)).ServeHTTP(w, r)
	case r.Method == http.MethodPost && path == p.endpointPath:
		a2asrv.NewJSONRPCHandler(agent).ServeHTTP(w, r)
	default:
		http.NotFound(w, r)
	}
}

func (p *standIn) serveCard(w http.ResponseWriter, r *http.Request) {
	origin := "https://" + r.Host
	if r.TLS == nil {
		origin = "http://" + r.Host
	}

	endpoint := a2a.NewAgentInterface(origin+p.endpointPath, p.binding)
	respondJSON(w, http.StatusOK, a2a.AgentCard{Name: p.name, SupportedInterfaces: []*a2a.AgentInterface{endpoint}})
}

func (p *standIn) issueToken(w http.ResponseWriter, r *http.Request) {
	if problem := p.checkTokenRequest(p, r); problem != "" {
		p.refusals = append(p.refusals, problem)
		respondJSON(w, http.StatusBadRequest, map[string]string{"error": "invalid_request", "error_description": problem})
		return
	}
	respondJSON(w, http.StatusOK, map[string]any{"access_token": p.accessToken, "token_type": "Bearer", "expires_in": 3599})
}

// checkForm requires exactly the given fields, and a ServiceAccount's token in tokenField as the only credential.
func (p *standIn) checkForm(r *http.Request, tokenField, account, audience string, fields map[string]string) string {
	if err := r.ParseForm(); err != nil {
		return "not a form"
	}

	if r.Header.Get("Authorization") != "" {
		return "a second credential"
	}
	if !p.isTokenOf(r.Context(), r.PostForm.Get(tokenField), account, audience) {
		return "invalid " + tokenField
	}

	others := maps.Clone(r.PostForm)
	others.Del(tokenField)
	for name, want := range fields {
		if !slices.Equal(others[name], []string{want}) {
			return "invalid " + name
		}
		others.Del(name)
	}

	if len(others) > 0 {
		return fmt.Sprint("unknown fields ", slices.Sorted(maps.Keys(others)))
	}
	return ""
}

// isTokenOf asks the API server, which checks the signature, the expiry and the audience.
func (p *standIn) isTokenOf(ctx context.Context, token, account, audience string) bool {
	review := &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: token, Audiences: []string{audience}}}
	if err := p.space.Client.Create(ctx, review); err != nil {
		return false
	}

	username := "system:serviceaccount:" + p.space.Namespace + ":" + account
	return review.Status.Authenticated && review.Status.User.Username == username
}

func (p *standIn) refuse(w http.ResponseWriter, status int, why string) a2asrv.RequestHandler {
	p.refusals = append(p.refusals, why)
	http.Error(w, why, status)
	return nil
}

// note records why the agent returns err.
func (p *standIn) note(why string, err error) error {
	p.refusals = append(p.refusals, why)
	return err
}

// markSeen records a key, and reports whether it is new.
func (p *standIn) markSeen(key string) (isNew bool) {
	isNew = !p.seen[key]
	p.seen[key] = true
	return isNew
}

func (p *standIn) hasTasks(session string) bool {
	return slices.ContainsFunc(p.tasks, func(task *standInTask) bool { return task.session == session })
}

func bearerOf(r *http.Request) string {
	if token, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok {
		return token
	}
	return ""
}

// readCall reads the body of a request, and leaves it readable.
func readCall(r *http.Request) gjson.Result {
	body, _ := io.ReadAll(r.Body) // the SDK refuses a partial body
	r.Body = io.NopCloser(strings.NewReader(string(body)))
	return gjson.ParseBytes(body)
}

func respondJSON(w http.ResponseWriter, status int, value any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(value) // w is a recorder
}

const (
	// askingMessage makes a task ask standInQuestion. Every other task just completes.
	askingMessage   = "Refund order 7"
	standInQuestion = "Refund 40 EUR?"
)

type standInTask struct {
	a2a.Task
	session string
}

// finishWork asks or completes. The result names the last message.
func (t *standInTask) finishWork() {
	if t.Status.State != a2a.TaskStateWorking {
		return
	}

	last := t.History[len(t.History)-1]
	if last.Parts[0].Text() == askingMessage {
		t.setState(a2a.TaskStateInputRequired)
		t.Status.Message = a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart(standInQuestion))
		return
	}

	t.setState(a2a.TaskStateCompleted)
	t.Artifacts = []*a2a.Artifact{{ID: "result", Parts: a2a.ContentParts{a2a.NewTextPart("result of " + last.ID)}}}
}

func (t *standInTask) setState(state a2a.TaskState) {
	t.Status = a2a.TaskStatus{State: state, Timestamp: new(time.Now().UTC())}
}

// taskStore is an agent that sees the tasks of one session and doesn't deduplicate. A task works until it is polled.
type taskStore struct {
	a2asrv.RequestHandler // the cards offer none of the other methods
	*standIn
	session string
}

func (s taskStore) find(id a2a.TaskID) (*standInTask, error) {
	for _, task := range s.tasks {
		if task.ID == id && task.session == s.session {
			return task, nil
		}
	}
	return nil, s.note("no such task in this session", a2a.ErrTaskNotFound)
}

// accept adds a message to its task, which then works.
func (s taskStore) accept(message *a2a.Message) (*standInTask, error) {
	s.arrivals = append(s.arrivals, message.ID)
	task, err := s.taskFor(message)
	if err != nil {
		return nil, err
	}

	message.ContextID = task.ContextID
	task.History = append(task.History, message)
	task.setState(a2a.TaskStateWorking)
	return task, nil
}

// taskFor returns a new task for a first message, and the task that asks for a reply.
func (s taskStore) taskFor(message *a2a.Message) (*standInTask, error) {
	if message.TaskID == "" {
		task := &standInTask{
			Task:    a2a.Task{ID: a2a.TaskID(rand.Text()), ContextID: cmp.Or(message.ContextID, uuid.NewString())},
			session: s.session,
		}
		s.tasks = append(s.tasks, task)
		return task, nil
	}

	task, err := s.find(message.TaskID)
	if err != nil {
		return nil, err
	}
	if task.Status.State != a2a.TaskStateInputRequired {
		return nil, s.note("no question", a2a.ErrUnsupportedOperation)
	}
	return task, nil
}

func (s taskStore) SendMessage(_ context.Context, req *a2a.SendMessageRequest) (a2a.SendMessageResult, error) {
	task, err := s.accept(req.Message)
	if err != nil {
		return nil, err
	}
	return new(task.Task), nil
}

func (s taskStore) GetTask(_ context.Context, req *a2a.GetTaskRequest) (*a2a.Task, error) {
	task, err := s.find(req.ID)
	if err != nil {
		return nil, err
	}

	task.finishWork()
	return new(task.Task), nil
}

func (s taskStore) ListTasks(_ context.Context, req *a2a.ListTasksRequest) (*a2a.ListTasksResponse, error) {
	list := &a2a.ListTasksResponse{Tasks: []*a2a.Task{}}
	for _, task := range s.tasks {
		matchesContext := req.ContextID == "" || req.ContextID == task.ContextID
		if task.session == s.session && matchesContext {
			listed := task.Task
			listed.Artifacts = nil
			list.Tasks = append(list.Tasks, &listed)
		}
	}
	return list, nil
}
