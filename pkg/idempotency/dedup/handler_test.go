// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup_test

import (
	"context"
	"errors"
	"iter"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/push"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// agent runs on the SDK. It asks a question in each new task, and completes the task after a reply.
type agent struct {
	a2asrv.RequestHandler
	table   *dedup.Table
	tasks   faultyTasks
	onStart func() error // runs before the first event
	effects atomic.Int32
}

const tracked, untracked = true, false

func newAgent(isTracked bool) *agent {
	a := &agent{table: &dedup.Table{Store: dedup.NewMemory()}, onStart: func() error { return nil }}
	a.tasks.Store = taskstore.NewInMemory(&taskstore.InMemoryStoreConfig{Authenticator: dedup.AuthenticatedUser})
	var tasks taskstore.Store = &a.tasks
	if isTracked {
		tasks = a.table.Track(tasks)
	}
	sdk := a2asrv.NewHandler(a2asrv.AgentExecutorFunc(a.execute), a2asrv.WithTaskStore(tasks), dedup.WithDurableReplies())
	a.RequestHandler = dedup.Handler(sdk, a.table, dedup.AuthenticatedUser)
	return a
}

func (a *agent) execute(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		if err := a.onStart(); err != nil {
			yield(nil, err)
			return
		}
		state := a2a.TaskStateCompleted
		if call.StoredTask == nil {
			state = a2a.TaskStateInputRequired
			if !yield(a2a.NewSubmittedTask(call, call.Message), nil) || dedup.WaitForTask(ctx) != nil {
				return
			}
		}
		a.effects.Add(1)
		yield(a2a.NewStatusUpdateEvent(call, state, nil), nil)
	}
}

// send runs in a synctest bubble. It returns after the SDK has cleaned up.
func (a *agent) send(ctx context.Context, messageID string, task a2a.TaskID) (a2a.TaskID, error) {
	defer synctest.Wait()
	result, err := a.SendMessage(ctx, newRequest(messageID, task))
	if err != nil {
		return "", err
	}
	return result.TaskInfo().TaskID, nil
}

func (a *agent) wantEffects(t *testing.T, want int32) {
	t.Helper()
	if got := a.effects.Load(); got != want {
		t.Errorf("the agent did its work %d times, want %d", got, want)
	}
}

func (a *agent) wantResponse(t *testing.T, messageID string, task a2a.TaskID, want error) a2a.TaskID {
	t.Helper()
	id, err := a.send(as("ann"), messageID, task)
	if !errors.Is(err, want) {
		t.Errorf("message %q: got error %v, want %v", messageID, err, want)
	}
	return id
}

func newRequest(messageID string, task a2a.TaskID) *a2a.SendMessageRequest {
	return &a2a.SendMessageRequest{Message: &a2a.Message{
		ID:     messageID,
		TaskID: task,
		Role:   a2a.MessageRoleUser,
		Parts:  a2a.ContentParts{a2a.NewTextPart("tea")},
	}}
}

func as(user string) context.Context {
	ctx, call := a2asrv.NewCallContext(context.Background(), nil)
	call.User = a2asrv.NewAuthenticatedUser(user, nil)
	return ctx
}

var errBroken = errors.New("connection to db.internal broke")

// faultyTasks fails updates before or after they are written, and delays the creation of tasks.
type faultyTasks struct {
	taskstore.Store
	before, after error
	createDelay   atomic.Int64
}

func (f *faultyTasks) Create(ctx context.Context, task *a2a.Task) (taskstore.TaskVersion, error) {
	time.Sleep(time.Duration(f.createDelay.Swap(0)))
	return f.Store.Create(ctx, task)
}

func (f *faultyTasks) Update(ctx context.Context, req *taskstore.UpdateRequest) (taskstore.TaskVersion, error) {
	if f.before != nil {
		return 0, f.before
	}
	version, err := f.Store.Update(ctx, req)
	return version, errors.Join(err, f.after)
}

// faultyStore loses the background renewals, as a paused process does. It fails claims if isDown is set.
type faultyStore struct {
	dedup.Store
	isDown bool
}

func (f faultyStore) Claim(ctx context.Context, claim dedup.Claim) (dedup.Row, error) {
	if f.isDown {
		return dedup.Row{}, errBroken
	}
	return f.Store.Claim(ctx, claim)
}

func (f faultyStore) Renew(ctx context.Context, claim dedup.Claim, planned a2a.TaskID) error {
	if planned == "" {
		return errBroken
	}
	return f.Store.Renew(ctx, claim, planned)
}

// run gives the test an agent and synctest's clock.
func run(t *testing.T, name string, isTracked bool, test func(*testing.T, *agent)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, newAgent(isTracked)) }) })
}

func TestHandler(t *testing.T) {
	run(t, "reports the result of each message", tracked, func(t *testing.T, a *agent) {
		var got []string
		a.table.Observe = func(principal string, result dedup.Result) { got = append(got, principal+" "+string(result)) }
		task := a.wantResponse(t, "m-1", "", nil)
		for _, messageID := range []string{"m-1", "m-2", "m-2", "m-3"} {
			_, _ = a.send(as("ann"), messageID, task) // the results show the errors
		}
		if want := "ann first, ann mismatch, ann first, ann replay, ann first, ann unsupported"; strings.Join(got, ", ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	})
	run(t, "separates callers and tenants", tracked, func(t *testing.T, a *agent) {
		for range 2 {
			for _, caller := range [][2]string{{"ann", ""}, {"bob", ""}, {"ann", "other"}} {
				req := newRequest("m", "")
				req.Tenant = caller[1]
				if _, err := a.SendMessage(as(caller[0]), req); err != nil {
					t.Error(err)
				}
			}
		}
		a.wantEffects(t, 3)
	})
	run(t, "refuses a message without principal or id", tracked, func(t *testing.T, a *agent) {
		for _, ctx := range []context.Context{t.Context(), as("")} {
			if _, err := a.send(ctx, "m", ""); !errors.Is(err, a2a.ErrUnauthenticated) {
				t.Errorf("got error %v", err)
			}
		}
		a.wantResponse(t, "", "", a2a.ErrInvalidParams)
		a.wantEffects(t, 0)
	})
	run(t, "runs nothing and hides the cause while the store is down", tracked, func(t *testing.T, a *agent) {
		a.table.Store = faultyStore{isDown: true}
		if _, err := a.send(as("ann"), "m", ""); !errors.Is(err, a2a.ErrInternalError) || strings.Contains(err.Error(), "db.internal") {
			t.Errorf("got error %v", err)
		}
		a.wantEffects(t, 0)
	})
	run(t, "remembers a message for the retention, then Sweep deletes it", tracked, func(t *testing.T, a *agent) {
		go a.table.Sweep(t.Context())
		a.wantResponse(t, "m", "", nil)
		time.Sleep(dedup.DefaultRetention - time.Second)
		a.wantResponse(t, "m", "", nil)
		a.wantEffects(t, 1)
		time.Sleep(2 * time.Minute)
		if left, _ := a.table.Store.DeleteExpired(t.Context(), 1); left > 0 {
			t.Error("Sweep left the expired row")
		}
		a.wantResponse(t, "m", "", nil)
		a.wantEffects(t, 2)
	})
	for name, c := range map[string]struct {
		isTracked     bool
		first, second error
	}{
		"runs a refused message again":                          {untracked, a2a.ErrUnsupportedOperation, nil},
		"runs a failed message again if it wrote no task":       {tracked, errBroken, nil},
		"reports an unknown outcome after an untracked failure": {untracked, errBroken, dedup.ErrOutcomeUnknown},
	} {
		run(t, name, c.isTracked, func(t *testing.T, a *agent) {
			a.onStart = func() error { return c.first }
			a.wantResponse(t, "m", "", c.first)
			a.onStart = func() error { return nil }
			a.wantResponse(t, "m", "", c.second)
			a.wantResponse(t, "m", "", c.second)
		})
	}
	for name, send := range map[string]func(context.Context, *agent){
		"call": func(ctx context.Context, a *agent) { _, _ = a.SendMessage(ctx, newRequest("m", "")) },
		"stream": func(ctx context.Context, a *agent) {
			a.SendStreamingMessage(ctx, newRequest("m", ""))(func(a2a.Event, error) bool { return false })
		},
	} {
		run(t, "keeps the lease and binds the task after the client left its "+name, untracked, func(t *testing.T, a *agent) {
			client, leave := context.WithCancel(as("ann"))
			a.onStart = func() error { leave(); time.Sleep(time.Hour); return nil }
			go send(client, a)
			time.Sleep(59 * time.Minute)
			a.wantResponse(t, "m", "", dedup.ErrInProgress)
			time.Sleep(2 * time.Minute)
			a.wantResponse(t, "m", "", nil)
			a.wantEffects(t, 1)
		})
	}
	run(t, "runs a reply once whose first attempt never reached the task", tracked, func(t *testing.T, a *agent) {
		task := a.wantResponse(t, "m", "", nil)
		a.tasks.before = errBroken
		a.wantResponse(t, "reply", task, errBroken)
		a.tasks.before = nil
		a.wantResponse(t, "reply", task, nil)
		a.wantResponse(t, "reply", task, nil)
		a.wantEffects(t, 2)
	})
	run(t, "binds a stored reply and leaves its task ready to resume", tracked, func(t *testing.T, a *agent) {
		task := a.wantResponse(t, "m", "", nil)
		a.tasks.after = errBroken
		a.wantResponse(t, "reply", task, errBroken)
		a.tasks.after = nil
		if stored, err := a.GetTask(as("ann"), &a2a.GetTaskRequest{ID: task}); err != nil || stored.Status.State != a2a.TaskStateWorking {
			t.Errorf("got %+v and error %v, want a working task", stored, err)
		}
		a.wantResponse(t, "reply", task, nil)
		a.wantEffects(t, 1)
	})
	for name, pause := range map[string]func(*agent){
		"before it planned its task": func(a *agent) {
			var hasPaused atomic.Bool
			a.onStart = func() error {
				if !hasPaused.Swap(true) {
					time.Sleep(2 * dedup.DefaultLease)
				}
				return nil
			}
		},
		"while it stored its task": func(a *agent) { a.tasks.createDelay.Store(int64(2 * dedup.DefaultLease)) },
	} {
		run(t, "stops a copy that lost its lease "+name, tracked, func(t *testing.T, a *agent) {
			a.table.Store = faultyStore{Store: a.table.Store}
			pause(a)
			paused := make(chan error)
			go func() { _, err := a.SendMessage(as("ann"), newRequest("m", "")); paused <- err }()
			time.Sleep(dedup.DefaultLease + time.Second)
			a.wantResponse(t, "m", "", nil)
			if <-paused == nil {
				t.Error("the paused copy returned a second task")
			}
			if left, err := a.ListTasks(as("ann"), &a2a.ListTasksRequest{Status: a2a.TaskStateSubmitted}); err != nil || len(left.Tasks) > 0 {
				t.Errorf("a restart would resume %+v; error %v", left, err)
			}
			a.wantEffects(t, 1)
		})
	}
}

func TestTicketIsHeldOnlyWhileRenewalsSucceed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, store := range map[bool]dedup.Store{true: dedup.NewMemory(), false: faultyStore{Store: dedup.NewMemory()}} {
			ticket, _, _ := (&dedup.Table{Store: store}).Claim(t.Context(), dedup.Key{}, "d")
			time.Sleep(dedup.DefaultLease)
			if ticket.IsHeld() != want {
				t.Errorf("%T: IsHeld is %v after one lease", store, !want)
			}
			if ticket.EndLease(); ticket.IsHeld() {
				t.Error("IsHeld is true after EndLease")
			}
		}
	})
}

func TestRESTErrorsHaveTheExtensionsStatusAndReason(t *testing.T) {
	table := &dedup.Table{Store: dedup.NewMemory()}
	server := dedup.ConflictStatus(a2asrv.NewRESTHandler(dedup.Handler(nil, table, dedup.SingleCaller)))
	check := func(message string, status int, reason, retryAfter string) {
		t.Helper()
		w := httptest.NewRecorder()
		server.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/message:send", strings.NewReader(`{"message":`+message+`}`)))
		if w.Code != status || strings.Count(w.Body.String(), reason) != 1 ||
			w.Header().Get("Retry-After") != retryAfter || !strings.Contains(w.Header().Get("Content-Type"), "json") {
			t.Errorf("got %d %v %s, want %d %s", w.Code, w.Header(), w.Body, status, reason)
		}
	}
	ticket, _, _ := table.Claim(t.Context(), dedup.Key{Principal: "single-caller", MessageID: "m"}, digestOf(t, base))
	check(base, http.StatusConflict, dedup.ReasonInProgress, "1")
	check(strings.Replace(base, "a<b", "other", 1), http.StatusBadRequest, dedup.ReasonMismatch, "")
	ticket.EndLease()
	check(base, http.StatusConflict, dedup.ReasonOutcomeUnknown, "")
}

// unconfirmedTasks stores each new task and reports an error, like a database whose response is lost.
type unconfirmedTasks struct{ taskstore.Store }

func (u unconfirmedTasks) Create(ctx context.Context, task *a2a.Task) (taskstore.TaskVersion, error) {
	_, err := u.Store.Create(ctx, task)
	return 0, errors.Join(err, errBroken)
}

func TestRecovery(t *testing.T) {
	run(t, "finds the task in a store that separates tenants", tracked, func(t *testing.T, a *agent) {
		a.tasks.Store = unconfirmedTasks{taskstore.NewInMemory(&taskstore.InMemoryStoreConfig{
			Authenticator: func(ctx context.Context) (string, error) {
				tenant, _ := a2a.TenantFrom(ctx)
				return "tenant " + tenant, nil
			},
		})}
		req := newRequest("m", "")
		req.Tenant = "acme"
		for range 2 {
			_, _ = a.SendMessage(as("ann"), req)
			synctest.Wait()
		}
		if all, err := a.ListTasks(as("ann"), &a2a.ListTasksRequest{Tenant: "acme"}); err != nil || len(all.Tasks) != 1 {
			t.Errorf("got %+v and error %v, want one task", all, err)
		}
	})
	run(t, "stops a paused copy whose row another copy released", tracked, func(t *testing.T, a *agent) {
		a.table.Store = faultyStore{Store: a.table.Store}
		a.tasks.createDelay.Store(int64(2 * dedup.DefaultLease))
		var starts atomic.Int32
		a.onStart = func() error {
			if starts.Add(1) == 2 {
				return errBroken
			}
			return nil
		}
		go func() { _, _ = a.SendMessage(as("ann"), newRequest("m", "")) }()
		time.Sleep(dedup.DefaultLease + time.Second)
		a.wantResponse(t, "m", "", errBroken)
		time.Sleep(dedup.DefaultLease)
		a.wantResponse(t, "m", "", nil)
		a.wantEffects(t, 1)
	})
}

func TestReplyRunsAfterItsPushConfigWasRefused(t *testing.T) {
	for name, send := range map[string]func(*agent, *a2a.SendMessageRequest) error{
		"call": func(a *agent, req *a2a.SendMessageRequest) error { _, err := a.SendMessage(as("ann"), req); return err },
		"stream": func(a *agent, req *a2a.SendMessageRequest) (all error) {
			for _, err := range a.SendStreamingMessage(as("ann"), req) {
				all = errors.Join(all, err)
			}
			return all
		},
	} {
		run(t, name, tracked, func(t *testing.T, a *agent) {
			configs := push.NewInMemoryStore()
			sdk := a2asrv.NewHandler(a2asrv.AgentExecutorFunc(a.execute), a2asrv.WithTaskStore(a.table.Track(&a.tasks)),
				a2asrv.WithPushNotifications(configs, push.NewHTTPPushSender(nil)))
			a.RequestHandler = dedup.Handler(sdk, a.table, dedup.AuthenticatedUser)
			reply := newRequest("reply", a.wantResponse(t, "m", "", nil))
			for _, url := range []string{"invalid", "http://127.0.0.1:1"} {
				reply.Config = &a2a.SendMessageConfig{PushConfig: &a2a.PushConfig{URL: url}}
				if err := send(a, reply); (err != nil) != (url == "invalid") {
					t.Errorf("URL %s: got error %v", url, err)
				}
				synctest.Wait()
			}
			a.wantEffects(t, 2)
			if saved, err := configs.List(t.Context(), reply.Message.TaskID); len(saved) != 1 {
				t.Errorf("got %v and error %v, want one push configuration", saved, err)
			}
		})
	}
}
