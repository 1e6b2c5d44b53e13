// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup_test

import (
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/taskstore"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

var errBroken = errors.New("connection to db.internal broke")

// testAgent runs on the SDK, behind dedup.Handler. It asks a question in each new task, and completes the task after a
// reply. Use it only in a synctest bubble.
type testAgent struct {
	a2asrv.RequestHandler

	table *dedup.Table
	tasks *faultyTasks
	// onStart runs before the executor's first event. Its error fails the execution.
	onStart func() error
	// effects counts how often the agent has done its work.
	effects atomic.Int32
}

// newAgent returns an agent whose task store is tracked by the table, and that does no work before its task is stored.
func newAgent() *testAgent {
	agent := newAgentThatMayWorkFirst()
	agent.table.StoresTaskFirst = true
	return agent
}

// newAgentThatMayWorkFirst returns an agent with a tracked task store that doesn't declare StoresTaskFirst.
func newAgentThatMayWorkFirst() *testAgent {
	agent := newUntrackedAgent()
	agent.useSDKOptions(a2asrv.WithTaskStore(agent.table.Track(agent.tasks)), dedup.WithDurableReplies())
	return agent
}

func newUntrackedAgent() *testAgent {
	agent := &testAgent{
		table:   &dedup.Table{Store: dedup.NewMemory()},
		tasks:   &faultyTasks{Store: taskstore.NewInMemory(&taskstore.InMemoryStoreConfig{Authenticator: dedup.AuthenticatedUser})},
		onStart: func() error { return nil },
	}
	agent.useSDKOptions(a2asrv.WithTaskStore(agent.tasks), dedup.WithDurableReplies())
	return agent
}

// useSDKOptions replaces the agent's handler.
func (a *testAgent) useSDKOptions(options ...a2asrv.RequestHandlerOption) {
	sdk := a2asrv.NewHandler(a2asrv.AgentExecutorFunc(a.execute), options...)
	a.RequestHandler = dedup.Handler(sdk, a.table, dedup.AuthenticatedUser)
}

func (a *testAgent) execute(ctx context.Context, call *a2asrv.ExecutorContext) iter.Seq2[a2a.Event, error] {
	return func(yield func(a2a.Event, error) bool) {
		if err := a.onStart(); err != nil {
			yield(nil, err)
			return
		}

		state := a2a.TaskStateCompleted
		if call.StoredTask == nil {
			state = a2a.TaskStateInputRequired
			if !yield(a2a.NewSubmittedTask(call, call.Message), nil) {
				return
			}
			if err := dedup.WaitForTask(ctx); err != nil {
				return
			}
		}

		a.effects.Add(1)
		yield(a2a.NewStatusUpdateEvent(call, state, nil), nil)
	}
}

// send returns after the SDK has cleaned up.
func (a *testAgent) send(ctx context.Context, req *a2a.SendMessageRequest) (a2a.TaskID, error) {
	defer synctest.Wait()

	result, err := a.SendMessage(ctx, req)
	if err != nil {
		return "", err
	}
	return result.TaskInfo().TaskID, nil
}

// wantAccepted sends a request as ann, and returns its task.
func (a *testAgent) wantAccepted(t *testing.T, req *a2a.SendMessageRequest) a2a.TaskID {
	t.Helper()

	task, err := a.send(asUser("ann"), req)
	if err != nil {
		t.Errorf("message %q got error %v, want none", req.Message.ID, err)
	}
	return task
}

// wantError sends a request as ann, and checks its error.
func (a *testAgent) wantError(t *testing.T, req *a2a.SendMessageRequest, want error) {
	t.Helper()

	_, err := a.send(asUser("ann"), req)
	if !errors.Is(err, want) {
		t.Errorf("message %q got error %v, want %v", req.Message.ID, err, want)
	}
}

func (a *testAgent) wantEffects(t *testing.T, want int32) {
	t.Helper()
	if got := a.effects.Load(); got != want {
		t.Errorf("the agent did its work %d times, want %d", got, want)
	}
}

// wantTaskCount checks how many of ann's tasks match a filter.
func (a *testAgent) wantTaskCount(t *testing.T, filter *a2a.ListTasksRequest, want int) {
	t.Helper()

	list, err := a.ListTasks(asUser("ann"), filter)
	if err != nil {
		t.Fatalf("listing the tasks: %v", err)
	}
	if got := len(list.Tasks); got != want {
		t.Errorf("%d tasks match %+v, want %d", got, filter, want)
	}
}

func newRequest(messageID string) *a2a.SendMessageRequest {
	return &a2a.SendMessageRequest{
		Message: &a2a.Message{ID: messageID, Role: a2a.MessageRoleUser, Parts: a2a.ContentParts{a2a.NewTextPart("tea")}},
	}
}

func newReply(messageID string, task a2a.TaskID) *a2a.SendMessageRequest {
	req := newRequest(messageID)
	req.Message.TaskID = task
	return req
}

func newTenantRequest(messageID, tenant string) *a2a.SendMessageRequest {
	req := newRequest(messageID)
	req.Tenant = tenant
	return req
}

func asUser(name string) context.Context {
	ctx, call := a2asrv.NewCallContext(context.Background(), nil)
	call.User = a2asrv.NewAuthenticatedUser(name, nil)
	return ctx
}

// faultyTasks is a task store whose writes can be delayed or fail.
type faultyTasks struct {
	taskstore.Store

	// errBeforeUpdate prevents updates.
	errBeforeUpdate error
	// errAfterUpdate and errAfterCreate follow a successful write, as if the database's response was lost.
	errAfterUpdate error
	errAfterCreate error

	nextCreateDelay atomic.Int64
}

func (f *faultyTasks) delayNextCreate(delay time.Duration) { f.nextCreateDelay.Store(int64(delay)) }

func (f *faultyTasks) Create(ctx context.Context, task *a2a.Task) (taskstore.TaskVersion, error) {
	time.Sleep(time.Duration(f.nextCreateDelay.Swap(0)))

	version, err := f.Store.Create(ctx, task)
	if f.errAfterCreate != nil {
		return 0, f.errAfterCreate
	}
	return version, err
}

func (f *faultyTasks) Update(ctx context.Context, req *taskstore.UpdateRequest) (taskstore.TaskVersion, error) {
	if f.errBeforeUpdate != nil {
		return 0, f.errBeforeUpdate
	}

	version, err := f.Store.Update(ctx, req)
	return version, errors.Join(err, f.errAfterUpdate)
}

// unavailableStore fails every claim.
type unavailableStore struct{ dedup.Store }

func (unavailableStore) Claim(context.Context, dedup.Claim) (dedup.Row, error) {
	return dedup.Row{}, errBroken
}

// storeWithoutRenewals loses the background renewals of a lease, as a paused process does.
type storeWithoutRenewals struct{ dedup.Store }

func (s storeWithoutRenewals) Renew(ctx context.Context, claim dedup.Claim, planned a2a.TaskID) error {
	if planned == "" {
		return errBroken
	}
	return s.Store.Renew(ctx, claim, planned)
}
