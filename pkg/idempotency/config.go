// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// DefaultResumeDelay is the default of [Config.ResumeDelay]. The operator repeats a cancellation at least every
// 30 seconds.
const DefaultResumeDelay = 45 * time.Second

// Config configures an agent. DB, Executor, Card and Principal are required.
type Config struct {
	// DB holds the messages, tasks and steps. Open it with sqlite.Open or postgres.Open, which make writes durable.
	DB *sql.DB

	// Executor does the agent's work. It starts only after the task is stored, so every message gets a task: a direct
	// response completes the task, and an error fails it. To reject a message without a task, use a call interceptor.
	Executor a2asrv.AgentExecutor

	// Card is the unsigned agent card. The agent serves a copy that also declares the deduplication extension.
	// It never adds the reported-work extension, because only the author of Executor knows whether that is true.
	Card *a2a.AgentCard

	// Principal returns the caller's name, which scopes messageIds and tasks. An empty name is rejected.
	// Use [AuthenticatedUser], [SingleCaller] or your own function. It is called on every update of a running task, so
	// it must not check credential expiry: authenticate in a call interceptor instead.
	Principal func(ctx context.Context) (string, error)

	// Options are passed to a2asrv.NewHandler. Call interceptors run before deduplication, so they can authenticate.
	// New replaces the task store and the update materializer, and doesn't support the SDK's cluster mode.
	Options []a2asrv.RequestHandlerOption

	// Retention is how long a message is remembered. It must exceed every client's retry window.
	// The default is 72 hours, and the minimum is one second.
	Retention time.Duration

	// TaskRetention is how long a task and its steps are kept after the task reaches a terminal state.
	// The default is Retention, and lower values are raised to it.
	TaskRetention time.Duration

	// Lease is how long duplicates fail with [dedup.ErrInProgress] after the process that handled the first copy has
	// died. The default is 15 seconds.
	Lease time.Duration

	// Resume makes New run Executor again for each task that a crash or a shutdown has interrupted. Set it only if
	// every side effect is in a [Step], and the API that the step calls honors its idempotency key.
	// By default, New fails those tasks, because some of their work may be done.
	Resume bool

	// ResumeDelay is how long the agent serves requests before it resumes the interrupted tasks, so that a client can
	// cancel a task that it gave up during the outage. The default is [DefaultResumeDelay].
	// The delay starts at the first request, which shows that the agent is reachable. An agent that gets no request
	// starts it after four times that duration. It has no effect without Resume.
	ResumeDelay time.Duration

	// DisableResume makes New neither resume nor fail interrupted tasks, which then stay unfinished until a client
	// cancels them. Set it if several processes share DB, because New can't distinguish an interrupted task from one
	// that another process is running. It can't be combined with Resume.
	DisableResume bool

	// Logger receives the SDK's logs, and errors that aren't returned to any client. If it is nil, the SDK's logs and
	// executor panics go to the default logger, and those errors are discarded.
	Logger *slog.Logger

	// Observe, if set, is called with the [dedup.Result] of each message, for use in metrics.
	// It must be fast and safe for concurrent use.
	Observe func(principal string, result dedup.Result)
}

// AuthenticatedUser is a [Config.Principal] that returns the user authenticated by a call interceptor.
// It returns [a2a.ErrUnauthenticated] if there is none.
func AuthenticatedUser(ctx context.Context) (string, error) { return dedup.AuthenticatedUser(ctx) }

// SingleCaller is a [Config.Principal] that gives all callers the same name, so they can see each other's tasks.
func SingleCaller(ctx context.Context) (string, error) { return dedup.SingleCaller(ctx) }

func (c Config) validate() error {
	hasRequiredFields := c.DB != nil && c.Executor != nil && c.Card != nil && c.Principal != nil
	if !hasRequiredFields {
		return errors.New("the DB, Executor, Card and Principal fields are required")
	}

	if c.Resume && c.DisableResume {
		return errors.New("the Resume and DisableResume fields contradict each other: set at most one")
	}

	if min(c.Retention, c.TaskRetention, c.Lease, c.ResumeDelay) < 0 {
		return errors.New("durations must not be negative: use 0 for the default")
	}
	if c.retention() < time.Second {
		return fmt.Errorf("retention %s is less than one second: add a unit, as in 72 * time.Hour", c.Retention)
	}

	if len(c.Card.Signatures) > 0 {
		return errors.New("adding the extension would break the card's signature: " +
			"pass an unsigned card, then sign and serve the result of Agent.Card")
	}
	return nil
}

func (c Config) retention() time.Duration { return cmp.Or(c.Retention, dedup.DefaultRetention) }

func (c Config) taskRetention() time.Duration { return max(c.TaskRetention, c.retention()) }

func (c Config) resumeDelay() time.Duration { return cmp.Or(c.ResumeDelay, DefaultResumeDelay) }
