// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package server is the finance agent: an example of an A2A agent on the Go SDK that survives retries and crashes.
//
// Start with workflow.go, which has the steps of a task. conformance.go has the workarounds for the SDK. Only tests
// and the demo need faults.go, injector.go and witness.go; leave them out of your own agent.
//
// Your own agent should call idempotency.New, as pkg/idempotency/example does. This agent assembles the library's
// parts itself, because tests disable its deduplication, observe its task store and make it respond without a task.
package server

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"slices"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/a2aproject/a2a-go/v2/a2asrv/push"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/sqltasks"
)

const (
	dedupLease  = 5 * time.Second
	pushTimeout = 5 * time.Second
)

// principal names the caller. This agent has one token, so all callers share their tasks and messageIds. An agent with
// several callers needs dedup.AuthenticatedUser, and must resume each task as its user.
var principal = dedup.SingleCaller

// Server is the agent's HTTP handler.
type Server struct {
	http.Handler

	config  Config
	storage storage
	table   *dedup.Table
	witness *witness
	// stop stops the sweepers, and keeps interrupted tasks from resuming.
	stop context.CancelFunc
}

// New opens the agent's storage. Serve the result at once, because the tasks that the previous process didn't finish
// resume after [Config.ResumeDelay]. It returns an error if the configuration is invalid, or if the data directory is
// unusable or locked by another agent.
func New(ctx context.Context, config Config) (*Server, error) {
	if err := config.validate(); err != nil {
		return nil, err
	}

	ctx, stop := context.WithCancel(ctx)
	s := &Server{config: config, stop: stop}
	if err := s.start(ctx); err != nil {
		return nil, errors.Join(err, s.Close())
	}

	return s, nil
}

// Close closes the storage. It doesn't wait for running tasks: the next process resumes them, as after a crash.
func (s *Server) Close() error {
	s.stop()
	return s.storage.close()
}

func (s *Server) start(ctx context.Context) error {
	if err := s.storage.open(ctx, s.config.DataDir); err != nil {
		return err
	}

	s.witness = newWitness(s.storage.tasks)
	s.table = &dedup.Table{
		Store:     s.storage.messages,
		Retention: s.config.Retention,
		Lease:     dedupLease,
		Logger:    slog.Default(),

		StoresTaskFirst: true, // see startTask; a direct response has no side effect
	}
	metrics := exportMetrics(s.table)
	tasks := s.newTaskStore()
	s.startSweepers(ctx)

	sdk := s.newSDKHandler(tasks)
	handler, err := s.withMiddleware(sdk, tasks)
	if err != nil {
		return err
	}
	s.Handler = s.routes(handler, metrics)

	go s.resumeTasks(ctx, sdk)

	return nil
}

func (s *Server) newTaskStore() *watchedTasks {
	if !s.config.deduplicates() {
		return &watchedTasks{Store: s.witness}
	}

	return &watchedTasks{Store: s.table.Track(s.witness)}
}

// startSweepers deletes expired messageIds and tasks in the background, until ctx is done.
func (s *Server) startSweepers(ctx context.Context) {
	if s.config.deduplicates() {
		go s.table.Sweep(ctx)
	}

	if durable, ok := s.storage.tasks.(*sqltasks.Store); ok {
		retention := max(s.config.Retention, dedup.DefaultRetention)
		go durable.Sweep(ctx, retention, s.storage.steps, slog.Default())
	}
}

func (s *Server) newSDKHandler(tasks *watchedTasks) a2asrv.RequestHandler {
	options := []a2asrv.RequestHandlerOption{
		a2asrv.WithTaskStore(tasks),
		dedup.WithDurableReplies(),
	}
	if s.config.Push {
		sender := push.NewHTTPPushSender(&push.HTTPSenderConfig{Timeout: pushTimeout, AllowPrivateNetworks: true})
		options = append(options, a2asrv.WithPushNotifications(push.NewInMemoryStore(), sender))
	}

	return a2asrv.NewHandler(&executor{
		config:   s.config,
		tasks:    tasks,
		steps:    s.storage.steps,
		ledger:   s.storage.ledger,
		witness:  s.witness,
		canceled: map[a2a.TaskID]bool{},
	}, options...)
}

// withMiddleware wraps the SDK's handler, starting with the innermost layer.
func (s *Server) withMiddleware(handler a2asrv.RequestHandler, tasks *watchedTasks) (a2asrv.RequestHandler, error) {
	handler = &conformingHandler{RequestHandler: handler, tasks: tasks, pushEnabled: s.config.Push}
	if s.config.deduplicates() {
		handler = dedup.Handler(handler, s.table, principal)
	}

	capabilities := newCard(s.config, "").Capabilities
	enforcer, err := a2asrv.NewAgentCardEnforcer(&a2a.AgentCard{Capabilities: capabilities})
	if err != nil {
		return nil, err
	}

	interceptors := []a2asrv.CallInterceptor{enforcer}
	if !s.config.History {
		interceptors = append(interceptors, historyHider{})
	}

	// InterceptedHandler also refuses an unsupported A2A-Version, before any other layer can respond.
	return &a2asrv.InterceptedHandler{Handler: handler, Interceptors: interceptors}, nil
}

// resumeTasks restarts the interrupted tasks, once their clients have had time to cancel them.
func (s *Server) resumeTasks(ctx context.Context, sdk a2asrv.RequestHandler) {
	if err := sleep(ctx, s.config.ResumeDelay); err != nil {
		return
	}

	for _, stored := range s.storage.interrupted {
		err := s.resumeTask(ctx, sdk, stored.Task.ID)
		if err != nil && ctx.Err() == nil {
			slog.WarnContext(ctx, "can't resume a task", "task", stored.Task.ID, "error", err)
		}
	}
}

// resumeTask replays the last user message of a task that hasn't been canceled, bypassing deduplication. The SDK starts
// an execution and leaves the history unchanged.
func (s *Server) resumeTask(ctx context.Context, sdk a2asrv.RequestHandler, id a2a.TaskID) error {
	stored, err := s.storage.tasks.Get(ctx, id)
	if err != nil {
		return err
	}
	if stored.Task.Status.State.Terminal() {
		return nil
	}

	message := lastUserMessage(stored.Task)
	message.TaskID = id

	req := &a2a.SendMessageRequest{Message: message, Config: &a2a.SendMessageConfig{ReturnImmediately: true}}
	_, err = sdk.SendMessage(ctx, req)

	return err
}

// lastUserMessage returns the task's latest reply, or else its request.
func lastUserMessage(task *a2a.Task) *a2a.Message {
	for _, message := range slices.Backward(task.History) {
		if message.Role == a2a.MessageRoleUser {
			return message
		}
	}

	return task.History[0]
}
