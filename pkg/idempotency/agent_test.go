// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/limiter"
	"github.com/a2aproject/a2a-go/v2/a2asrv/push"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqlite"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

type yieldFunc = func(a2a.Event, error) bool

func newExecutor(execute func(context.Context, *a2asrv.ExecutorContext, yieldFunc)) a2asrv.AgentExecutorFunc {
	return func(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
		return func(yield yieldFunc) { execute(ctx, call, yield) }
	}
}

// newConfig describes an agent that responds directly, and whose interceptor authenticates the name under userKey.
func newConfig(t *testing.T) idempotency.Config {
	db := must(sqlite.Open(t.Context(), filepath.Join(t.TempDir(), "db")))
	t.Cleanup(func() { _ = db.Close() })
	return idempotency.Config{
		DB: db, Card: &a2a.AgentCard{}, Principal: idempotency.AuthenticatedUser,
		Options: []a2asrv.RequestHandlerOption{a2asrv.WithCallInterceptors(authenticator{})},
		Executor: newExecutor(func(_ context.Context, _ *a2asrv.ExecutorContext, yield yieldFunc) {
			yield(a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart("done")), nil)
		}),
	}
}

type userKey struct{}

type authenticator struct {
	a2asrv.PassthroughCallInterceptor
}

func (authenticator) Before(ctx context.Context, call *a2asrv.CallContext, _ *a2asrv.Request) (context.Context, any, error) {
	name, _ := ctx.Value(userKey{}).(string)
	if name == "" {
		return ctx, nil, a2a.ErrUnauthenticated
	}
	call.User = a2asrv.NewAuthenticatedUser(name, nil)
	return ctx, nil, nil
}

func newMessage() *a2a.Message {
	return &a2a.Message{ID: "m", Role: a2a.MessageRoleUser, Parts: a2a.ContentParts{a2a.NewTextPart("tea")}}
}

// send sends the same message each time.
func send(t *testing.T, agent *idempotency.Agent, user string, config *a2a.SendMessageConfig) (*a2a.Task, error) {
	result, err := agent.RequestHandler().SendMessage(contextOf(t, user), &a2a.SendMessageRequest{Message: newMessage(), Config: config})
	task, _ := result.(*a2a.Task)
	return task, err
}

func contextOf(t *testing.T, user string) context.Context {
	return context.WithValue(t.Context(), userKey{}, user)
}

func newReply(task *a2a.Task) *a2a.SendMessageRequest {
	return &a2a.SendMessageRequest{Message: a2a.NewMessageForTask(a2a.MessageRoleUser, task, a2a.NewTextPart("yes"))}
}

func firstError(events iter.Seq2[a2a.Event, error]) error {
	for _, err := range events {
		return err
	}
	return nil
}

// cancelHook calls onCancel before it cancels a task.
type cancelHook struct {
	a2asrv.AgentExecutor
	onCancel func()
}

func (c cancelHook) Cancel(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield yieldFunc) {
		c.onCancel()
		c.AgentExecutor.Cancel(ctx, call)(yield)
	}
}

func waitFor(t *testing.T, what string, isDone func() bool) {
	t.Helper()
	for deadline := time.Now().Add(30 * time.Second); !isDone(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for %s", what)
		}
	}
}

// waitForEnd repeats the user's message until its task has ended.
func waitForEnd(t *testing.T, agent *idempotency.Agent, user string) *a2a.Task {
	t.Helper()
	waitFor(t, "the task's end", func() bool { return must(send(t, agent, user, nil)).Status.State.Terminal() })
	return must(send(t, agent, user, nil))
}

// interruptTasks leaves an unfinished task for each user, as a crash does.
func interruptTasks(t *testing.T, config idempotency.Config, users ...string) {
	config.Executor = newExecutor(func(context.Context, *a2asrv.ExecutorContext, yieldFunc) { <-t.Context().Done() })
	agent := must(idempotency.New(t.Context(), config))
	for _, user := range users {
		must(send(t, agent, user, &a2a.SendMessageConfig{ReturnImmediately: true}))
	}
}

func TestNewAuthenticatesBeforeItDeduplicates(t *testing.T) {
	agent := must(idempotency.New(t.Context(), newConfig(t)))
	first, repeated, other := must(send(t, agent, "ann", nil)), must(send(t, agent, "ann", nil)), must(send(t, agent, "bob", nil))
	if repeated.ID != first.ID || other.ID == first.ID {
		t.Errorf("ann got the tasks %s and %s, and bob got %s", first.ID, repeated.ID, other.ID)
	}
	if first.Status.State != a2a.TaskStateCompleted || first.Status.Message.Parts[0].Text() != "done" {
		t.Errorf("the direct response became the status %+v", first.Status)
	}
	if _, err := send(t, agent, "", nil); !errors.Is(err, a2a.ErrUnauthenticated) {
		t.Errorf("an anonymous replay got the error %v", err)
	}
}

func TestNewStoresTheTaskBeforeTheExecutorStarts(t *testing.T) {
	config := newConfig(t)
	config.Executor = newExecutor(func(_ context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		if err := config.DB.QueryRow("SELECT 1 FROM a2a_tasks").Scan(new(int)); err != nil || call.StoredTask != nil {
			t.Errorf("the executor started with the task %v, and the query for it returned %v", call.StoredTask, err)
		}
		// Executors that were written for the plain SDK yield the task too.
		_ = yield(a2a.NewSubmittedTask(call, call.Message), nil) && yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, nil), nil)
	})
	task := must(send(t, must(idempotency.New(t.Context(), config)), "ann", nil))
	if task.Status.State != a2a.TaskStateCompleted || len(task.History) != 1 {
		t.Errorf("got the task %+v", task)
	}
}

func TestNewResumesATaskAsItsOwnerAndLaterDeletesIt(t *testing.T) {
	config, hasPaid := newConfig(t), make(chan struct{})
	pay := func(context.Context, string, int) (string, error) { return "first receipt", nil }
	config.Executor = newExecutor(func(ctx context.Context, _ *a2asrv.ExecutorContext, _ yieldFunc) {
		must(idempotency.Step(ctx, "pay", 1, pay))
		close(hasPaid)
		<-t.Context().Done()
	})
	must(send(t, must(idempotency.New(t.Context(), config)), "ann", &a2a.SendMessageConfig{ReturnImmediately: true}))
	<-hasPaid

	config.Executor = newExecutor(func(ctx context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		receipt, err := idempotency.Step(ctx, "pay", 1, func(context.Context, string, int) (string, error) { return "second receipt", nil })
		yield(a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart(call.User.Name+": "+receipt)), err)
	})
	restarted := must(idempotency.New(t.Context(), config))
	if got := waitForEnd(t, restarted, "ann").Status.Message.Parts[0].Text(); got != "ann: first receipt" {
		t.Errorf("the resumed task returned %q", got)
	}

	must(config.DB.Exec("UPDATE a2a_tasks SET finished_at = 0; UPDATE a2a_dedup_messages SET expiry = 0"))
	must(idempotency.New(t.Context(), config))
	waitFor(t, "empty tables", func() bool {
		var rows int
		const query = "SELECT count(*) FROM (SELECT 1 FROM a2a_tasks UNION SELECT 1 FROM a2a_steps UNION SELECT 1 FROM a2a_dedup_messages)"
		err := config.DB.QueryRow(query).Scan(&rows)
		return err == nil && rows == 0
	})
}

func TestAgentHidesARunningTaskFromOtherCallers(t *testing.T) {
	config, isCanceling := newConfig(t), make(chan struct{})
	config.Options = append(config.Options, a2asrv.WithPushNotifications(push.NewInMemoryStore(), push.NewHTTPPushSender(nil)))
	config.Executor = cancelHook{
		newExecutor(func(context.Context, *a2asrv.ExecutorContext, yieldFunc) { <-t.Context().Done() }),
		func() { close(isCanceling); <-t.Context().Done() },
	}
	agent := must(idempotency.New(t.Context(), config))
	task, handler := must(send(t, agent, "ann", &a2a.SendMessageConfig{ReturnImmediately: true})), agent.RequestHandler()
	go func() { _, _ = handler.CancelTask(contextOf(t, "ann"), &a2a.CancelTaskRequest{ID: task.ID}) }()
	<-isCanceling

	bob, cancel := context.WithTimeout(contextOf(t, "bob"), 5*time.Second)
	defer cancel()
	errorOf := func(_ any, err error) error { return err }
	for request, err := range map[string]error{
		"reply":              errorOf(handler.SendMessage(bob, newReply(task))),
		"streaming reply":    firstError(handler.SendStreamingMessage(bob, newReply(task))),
		"create push config": errorOf(handler.CreateTaskPushConfig(bob, &a2a.PushConfig{TaskID: task.ID, URL: "https://example.com"})),
		"get push config":    errorOf(handler.GetTaskPushConfig(bob, &a2a.GetTaskPushConfigRequest{TaskID: task.ID, ID: "p"})),
		"list push configs":  errorOf(handler.ListTaskPushConfigs(bob, &a2a.ListTaskPushConfigRequest{TaskID: task.ID})),
		"delete push config": handler.DeleteTaskPushConfig(bob, &a2a.DeleteTaskPushConfigRequest{TaskID: task.ID, ID: "p"}),
		"subscribe":          firstError(handler.SubscribeToTask(bob, &a2a.SubscribeToTaskRequest{ID: task.ID})),
		"cancel":             errorOf(handler.CancelTask(bob, &a2a.CancelTaskRequest{ID: task.ID})),
	} {
		if !errors.Is(err, a2a.ErrTaskNotFound) {
			t.Errorf("%s: got the error %v, want that of an unknown task", request, err)
		}
	}
}

func TestAgentStoresTheFailureOfItsExecutor(t *testing.T) {
	for name, execute := range map[string]func(context.Context, *a2asrv.ExecutorContext, yieldFunc){
		"error": func(_ context.Context, _ *a2asrv.ExecutorContext, yield yieldFunc) {
			yield(nil, errors.New("declined"))
		},
		"panic": func(context.Context, *a2asrv.ExecutorContext, yieldFunc) { panic("declined") },
	} {
		config := newConfig(t)
		config.Executor = newExecutor(execute)
		agent := must(idempotency.New(t.Context(), config))
		for range 2 {
			if task, err := send(t, agent, "ann", nil); err != nil || task.Status.State != a2a.TaskStateFailed {
				t.Errorf("%s: got the task %+v and the error %v, want a failed task", name, task, err)
			}
		}
	}
}

func TestNewResumesATaskWhoseExecutorStoppedForAShutdown(t *testing.T) {
	config := newConfig(t)
	stopping := config
	lifetime, shutDown := context.WithCancel(t.Context())
	defer shutDown()
	stopping.Executor = newExecutor(func(_ context.Context, _ *a2asrv.ExecutorContext, yield yieldFunc) {
		shutDown()
		yield(nil, lifetime.Err())
	})
	if task, err := send(t, must(idempotency.New(lifetime, stopping)), "ann", nil); err == nil {
		t.Fatalf("the shutdown ended the task: %+v", task)
	}
	if task := waitForEnd(t, must(idempotency.New(t.Context(), config)), "ann"); task.Status.State != a2a.TaskStateCompleted {
		t.Errorf("the resumed task has the status %+v", task.Status)
	}
}

func TestAgentFinishesATaskAfterItsClientHasHungUp(t *testing.T) {
	config, hasHungUp := newConfig(t), make(chan struct{})
	client, hangUp := context.WithCancel(contextOf(t, "ann"))
	defer hangUp()
	config.Executor = newExecutor(func(ctx context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		hangUp()
		<-hasHungUp
		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, nil), ctx.Err())
	})
	agent := must(idempotency.New(t.Context(), config))
	_, _ = agent.RequestHandler().SendMessage(client, &a2a.SendMessageRequest{Message: newMessage()})
	close(hasHungUp)
	if task := waitForEnd(t, agent, "ann"); task.Status.State != a2a.TaskStateCompleted {
		t.Errorf("the task has the status %+v", task.Status)
	}
}

func TestAgentFailsATaskThatItsExecutorLeavesUnfinished(t *testing.T) {
	config := newConfig(t)
	config.Executor = newExecutor(func(_ context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateWorking, nil), nil)
	})
	agent := must(idempotency.New(t.Context(), config))
	must(send(t, agent, "ann", &a2a.SendMessageConfig{ReturnImmediately: true}))
	status := waitForEnd(t, agent, "ann").Status
	if status.State != a2a.TaskStateFailed || !strings.Contains(status.Message.Parts[0].Text(), "returned without") {
		t.Errorf("the task has the status %+v", status)
	}
}

func TestAgentCancelsATaskWhoseExecutorReturnsForTheCancelation(t *testing.T) {
	config, stop, hasStopped := newConfig(t), make(chan struct{}), make(chan struct{})
	config.Executor = cancelHook{
		newExecutor(func(context.Context, *a2asrv.ExecutorContext, yieldFunc) { <-stop; close(hasStopped) }),
		func() { close(stop); <-hasStopped },
	}
	agent := must(idempotency.New(t.Context(), config))
	task := must(send(t, agent, "ann", &a2a.SendMessageConfig{ReturnImmediately: true}))
	task, err := agent.RequestHandler().CancelTask(contextOf(t, "ann"), &a2a.CancelTaskRequest{ID: task.ID})
	if err != nil || task.Status.State != a2a.TaskStateCanceled {
		t.Errorf("got the task %+v and the error %v", task, err)
	}
}

func TestAgentReturnsEmptyFiles(t *testing.T) {
	config := newConfig(t)
	config.Executor = newExecutor(func(_ context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		_ = yield(a2a.NewArtifactEvent(call, a2a.NewRawPart(nil)), nil) && yield(a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewRawPart(nil)), nil)
	})
	handler := must(idempotency.New(t.Context(), config)).RequestHandler()
	request := &a2a.SendMessageRequest{Message: a2a.NewMessage(a2a.MessageRoleUser, a2a.NewRawPart([]byte{}))}
	for range 2 {
		task, err := handler.SendMessage(contextOf(t, "ann"), request)
		if text := string(must(json.Marshal(task))); err != nil || strings.Count(text, `{"raw":""}`) != 3 {
			t.Errorf("got %s and the error %v, want an empty file in the history, the artifact and the status", text, err)
		}
	}
}

func TestAgentFailsATaskThatItCouldNotReadBack(t *testing.T) {
	config := newConfig(t)
	config.Executor = newExecutor(func(_ context.Context, _ *a2asrv.ExecutorContext, yield yieldFunc) {
		yield(a2a.NewMessage(a2a.MessageRoleAgent, &a2a.Part{}), nil)
	})
	agent := must(idempotency.New(t.Context(), config))
	for range 2 {
		if task, err := send(t, agent, "ann", nil); err != nil || task.Status.State != a2a.TaskStateFailed {
			t.Errorf("got the task %+v and the error %v, want a failed task", task, err)
		}
	}
}

func TestNewSkipsATaskThatItCannotDecode(t *testing.T) {
	config := newConfig(t)
	interruptTasks(t, config, "ann", "bob")
	must(config.DB.Exec("UPDATE a2a_tasks SET task = 'damaged' WHERE principal = 'ann'"))
	agent, err := idempotency.New(t.Context(), config)
	if err != nil {
		t.Fatal(err)
	}
	waitForEnd(t, agent, "bob")
}

func TestStepAllowsOnlyTheSameStepAfterAnError(t *testing.T) {
	config := newConfig(t)
	var attempts []string
	order := func(_ context.Context, _, item string) (string, error) {
		if attempts = append(attempts, item); len(attempts) == 1 {
			return "", errors.New("unavailable")
		}
		return item, nil
	}
	config.Executor = newExecutor(func(ctx context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		for _, step := range []struct{ name, item, wantError string }{
			{"order", "apple", "unavailable"},
			{"order", "book", "as part of its result"},
			{"refund", "apple", "as part of its result"},
			{"order", "apple", "<nil>"},
			{"order", "book", "<nil>"},
		} {
			if _, err := idempotency.Step(ctx, step.name, step.item, order); !strings.Contains(fmt.Sprint(err), step.wantError) {
				t.Errorf("%s %s: got the error %v, want %q", step.name, step.item, err, step.wantError)
			}
		}
		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, nil), nil)
	})
	must(send(t, must(idempotency.New(t.Context(), config)), "ann", nil))
	if got := strings.Join(attempts, " "); got != "apple apple book" {
		t.Errorf("the attempts were for: %s", got)
	}
}

func TestNewResumesAFirstMessageWithoutAStoredTask(t *testing.T) {
	config, calls := newConfig(t), make(chan a2asrv.ExecutorContext, 1)
	interruptTasks(t, config, "ann")
	config.Executor = newExecutor(func(_ context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		calls <- *call
		_ = yield(a2a.NewSubmittedTask(call, call.Message), nil) && yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, nil), nil)
	})
	task := waitForEnd(t, must(idempotency.New(t.Context(), config)), "ann")
	if call := <-calls; call.StoredTask != nil || call.Message.TaskID != "" {
		t.Errorf("the first message looks like a reply to the task %q: %+v", call.Message.TaskID, call.StoredTask)
	}
	if task.Status.State != a2a.TaskStateCompleted || len(task.History) != 1 {
		t.Errorf("got the task %+v", task)
	}
}

func TestNewResumesAReplyWithTheWorkingTask(t *testing.T) {
	config, replies := newConfig(t), make(chan *a2asrv.ExecutorContext, 2)
	config.Executor = newExecutor(func(_ context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		if call.Message.ID == "m" {
			yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateInputRequired, nil), nil)
			return
		}
		replies <- call
		<-t.Context().Done()
	})
	agent := must(idempotency.New(t.Context(), config))
	reply := newReply(must(send(t, agent, "ann", nil)))
	go func() { _, _ = agent.RequestHandler().SendMessage(contextOf(t, "ann"), reply) }()
	first := <-replies
	restarted := must(idempotency.New(t.Context(), config))
	for _, call := range []*a2asrv.ExecutorContext{first, <-replies} {
		if call.StoredTask == nil || call.StoredTask.Status.State != a2a.TaskStateWorking || call.Message.TaskID != call.TaskID {
			t.Errorf("the executor got the message %+v and the task %+v", call.Message, call.StoredTask)
		}
	}
	if _, err := restarted.RequestHandler().SendMessage(contextOf(t, "ann"), reply); err != nil {
		t.Errorf("a replay of the reply got the error %v", err)
	}
}

func TestNewResumesMoreTasksThanMayRunConcurrently(t *testing.T) {
	config, users := newConfig(t), []string{"ann", "bob", "eve"}
	interruptTasks(t, config, users...)
	// The scope makes the SDK call GetMaxExecutions for each attempt. The first task runs until all tasks have had one.
	var attempts atomic.Int32
	config.Options = append(config.Options, a2asrv.WithConcurrencyConfig(limiter.ConcurrencyConfig{
		GetMaxExecutions: func(string) int { attempts.Add(1); return 1 },
	}))
	config.Executor = newExecutor(func(_ context.Context, call *a2asrv.ExecutorContext, yield yieldFunc) {
		waitFor(t, "an attempt for each task", func() bool { return attempts.Load() >= 3 })
		yield(a2a.NewStatusUpdateEvent(call, a2a.TaskStateCompleted, nil), nil)
	})
	agent := must(idempotency.New(limiter.AttachScope(t.Context(), "all"), config))
	for _, user := range users {
		waitForEnd(t, agent, user)
	}
}

func TestAgentSendsNoStackTraceIfItCannotStoreAPanic(t *testing.T) {
	config := newConfig(t)
	config.Executor = newExecutor(func(context.Context, *a2asrv.ExecutorContext, yieldFunc) {
		_ = config.DB.Close()
		panic("secret")
	})
	if _, err := send(t, must(idempotency.New(t.Context(), config)), "ann", nil); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("got the error %v", err)
	}
}

func TestAgentServesTheInterfacesOfItsCard(t *testing.T) {
	config := newConfig(t)
	config.Principal, config.Options = idempotency.SingleCaller, nil
	config.Card.SupportedInterfaces = []*a2a.AgentInterface{
		a2a.NewAgentInterface("https://example.com", a2a.TransportProtocolJSONRPC),
		a2a.NewAgentInterface("https://example.com/rest/", a2a.TransportProtocolHTTPJSON),
		a2a.NewAgentInterface("https://example.org/rest", a2a.TransportProtocolHTTPJSON),
		a2a.NewAgentInterface("127.0.0.1:50051", a2a.TransportProtocolGRPC),
	}
	agent := must(idempotency.New(t.Context(), config))
	check := func(method, path, body string, status int, want string) {
		t.Helper()
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, path, strings.NewReader(body))
		r.Header.Set("A2A-Version", "1.0")
		agent.ServeHTTP(w, r)
		if w.Code != status || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: got %d %s, want %d with %s", path, w.Code, w.Body, status, want)
		}
	}
	const request = `{"message":{"messageId":"m","role":"ROLE_USER","parts":[{"text":"tea"}]}}`
	check(http.MethodGet, a2asrv.WellKnownAgentCardPath, "", http.StatusOK, dedup.ExtensionURI)
	check(http.MethodPost, "/", `{"jsonrpc":"2.0","id":1,"method":"SendMessage","params":`+request+`}`, http.StatusOK, "COMPLETED")
	must(config.DB.Exec("UPDATE a2a_dedup_messages SET task_id = NULL, is_open = TRUE, lease_end = expiry"))
	check(http.MethodPost, "/rest/message:send", request, http.StatusConflict, dedup.ReasonInProgress)
}

func TestNewRefusesAnUnsafeConfig(t *testing.T) {
	for want, change := range map[string]func(*idempotency.Config){
		"Principal":  func(c *idempotency.Config) { c.Principal = nil },
		"negative":   func(c *idempotency.Config) { c.Retention = -1 },
		"one second": func(c *idempotency.Config) { c.Retention = 72 },
		"signature":  func(c *idempotency.Config) { c.Card.Signatures = []a2a.AgentCardSignature{{}} },
	} {
		config := newConfig(t)
		change(&config)
		if _, err := idempotency.New(t.Context(), config); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one with %q", err, want)
		}
	}
}

// The operator's test/conformance runs example/main.go, and go test runs the other example.
func TestREADMEQuotesTheExamples(t *testing.T) {
	read := func(path string) string { return strings.Join(strings.Fields(string(must(os.ReadFile(path)))), " ") }
	code := read("example/main.go") + read("seen/example_test.go")
	blocks := regexp.MustCompile("```go (.*?) ```").FindAllStringSubmatch(read("README.md"), -1)
	if len(blocks) == 0 {
		t.Error("README.md has no Go code")
	}
	for _, block := range blocks {
		if !strings.Contains(code, block[1]) {
			t.Errorf("no example contains this code from README.md: %s", block[1])
		}
	}
}
