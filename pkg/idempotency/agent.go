// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package idempotency makes an agent built on the A2A Go SDK safe to retry.
//
// A client that gets no response to SendMessage can't know whether the agent created a task. If it retries, most
// agents do the work twice. An agent returned by [New] creates one task for all copies of a message, even after a
// crash. Its executor wraps each side effect in [Step], so that a resumed task doesn't repeat the finished ones.
//
// To write a proxy or a store, use the dedup package instead.
package idempotency

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/debug"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqltasks"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/steps"
)

// Agent is an A2A server that is safe to retry.
type Agent struct {
	handler a2asrv.RequestHandler
	card    *a2a.AgentCard
	mux     *http.ServeMux
	delay   *resumeDelay
}

// New returns an agent that deduplicates messages. It creates or upgrades its tables in config.DB. It fails the
// tasks that the previous process didn't finish, unless [Config.Resume] or [Config.DisableResume] is set.
//
// ctx must live until the agent shuts down. Until it is canceled, the agent deletes expired rows in the background.
// With [Config.Resume], a task that fails afterwards is left unfinished, and resumes at the next startup.
func New(ctx context.Context, config Config) (*Agent, error) {
	agent, err := newAgent(ctx, config)
	if err != nil {
		return nil, fmt.Errorf("idempotency: %w", err)
	}
	return agent, nil
}

// ServeHTTP serves the agent card at its well-known path, and each of the card's A2A 1.0 JSON-RPC and HTTP+JSON
// interfaces at the path of its URL.
func (a *Agent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a.delay.start()
	a.mux.ServeHTTP(w, r)
}

// RequestHandler returns the deduplicating handler, for a transport that ServeHTTP doesn't serve, such as gRPC.
func (a *Agent) RequestHandler() a2asrv.RequestHandler { return a.handler }

// Card returns the card that the agent serves, including the deduplication extension. It must not be modified.
// It names the store as of the call of [New], whereas ServeHTTP also notices a database that was emptied since.
func (a *Agent) Card() *a2a.AgentCard { return a.card }

func newAgent(ctx context.Context, config Config) (*Agent, error) {
	if err := config.validate(); err != nil {
		return nil, err
	}

	stores, err := openStores(ctx, config)
	if err != nil {
		return nil, err
	}

	sdk, err := newSDKHandler(ctx, config, stores)
	if err != nil {
		return nil, err
	}

	delay := newResumeDelay(config.resumeDelay())

	// Move the interceptors in front of the table. Behind it, a duplicate would skip authentication.
	handler := &a2asrv.InterceptedHandler{
		Handler:      dedup.Handler(accessGuard{RequestHandler: sdk}, stores.table, config.Principal),
		Interceptors: append([]a2asrv.CallInterceptor{delay}, sdk.Interceptors...),
		Logger:       sdk.Logger,
	}
	sdk.Interceptors = nil

	cards := cardSource{base: *config.Card, table: stores.table}
	card, err := cards.current(ctx)
	if err != nil {
		return nil, err
	}

	mux, err := newMux(cards, handler)
	if err != nil {
		return nil, err
	}

	switch {
	case config.Resume:
		err = resumeTasks(ctx, sdk, stores.tasks, delay, config.Logger)
	case !config.DisableResume:
		err = failInterruptedTasks(ctx, stores.tasks, config.Logger)
	}
	if err != nil {
		return nil, err
	}

	go stores.table.Sweep(ctx)
	go stores.tasks.Sweep(ctx, config.taskRetention(), stores.steps, config.Logger)

	return &Agent{handler: handler, card: card, mux: mux, delay: delay}, nil
}

// agentStores holds an agent's durable state.
type agentStores struct {
	table *dedup.Table
	tasks *sqltasks.Store
	steps steps.Store
}

func openStores(ctx context.Context, config Config) (*agentStores, error) {
	messages, err := dedup.NewSQL(ctx, config.DB)
	if err != nil {
		return nil, err
	}

	stepStore, err := steps.NewSQL(ctx, config.DB)
	if err != nil {
		return nil, err
	}

	tasks, err := sqltasks.New(ctx, config.DB, preferTaskOwner(config.Principal))
	if err != nil {
		return nil, err
	}

	table := &dedup.Table{
		Store:     messages,
		Retention: config.retention(),
		Lease:     config.Lease,
		Logger:    config.Logger,
		Observe:   config.Observe,

		StoresTaskFirst: true, // see executor
	}
	return &agentStores{table: table, tasks: tasks, steps: stepStore}, nil
}

// newSDKHandler returns the handler that runs the executor. It doesn't deduplicate.
func newSDKHandler(ctx context.Context, config Config, stores *agentStores) (*a2asrv.InterceptedHandler, error) {
	tasks := stores.table.Track(stores.tasks)
	if config.Resume {
		tasks = resumableTasks{
			Store:        tasks,
			shuttingDown: func() bool { return ctx.Err() != nil },
		}
	}

	// Later options win, so config.Options can replace the panic handler but not the task store.
	options := []a2asrv.RequestHandlerOption{withPanicLogging(config.Logger)}
	options = append(options, config.Options...)
	options = append(options, a2asrv.WithTaskStore(tasks), dedup.WithDurableReplies())
	if config.Logger != nil {
		options = append(options, a2asrv.WithLogger(config.Logger))
	}

	wrapped := &executor{AgentExecutor: config.Executor, steps: stores.steps}
	sdk, ok := a2asrv.NewHandler(wrapped, options...).(*a2asrv.InterceptedHandler)
	if !ok {
		return nil, errors.New("this version of a2a-go isn't supported: upgrade this library")
	}
	return sdk, nil
}

// withPanicLogging logs an executor's panic and hides it from the client. By default, a2a-go v2 sends the stack trace
// to the client if the task's failure can't be stored.
func withPanicLogging(logger *slog.Logger) a2asrv.RequestHandlerOption {
	return a2asrv.WithExecutionPanicHandler(func(value any) error {
		cmp.Or(logger, slog.Default()).Error("an execution panicked", "panic", value, "stack", string(debug.Stack()))
		return a2a.ErrInternalError
	})
}
