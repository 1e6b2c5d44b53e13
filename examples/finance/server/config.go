// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package server

import (
	"errors"
	"fmt"
	"time"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency"
)

// Config configures the agent. Start from [Defaults].
type Config struct {
	// DataDir is the directory for the agent's state. If it is empty, the state is kept in memory.
	DataDir string
	// Token is the bearer token that callers must send. If it is empty, authentication is disabled.
	Token string
	// Dedup makes a repeated message return the original task.
	Dedup bool
	// Retention is how long a messageId is remembered. It defaults to dedup.DefaultRetention.
	Retention time.Duration
	// History includes a task's messages in responses.
	History bool
	// Approval makes a task ask for approval of each unusual adjustment.
	Approval bool
	// Push enables push notifications, including those to private addresses.
	Push bool
	// Delay is the simulated working time between a message and the result or question.
	Delay time.Duration
	// ResumeDelay is how long clients have after a restart to cancel an interrupted task, before it resumes.
	ResumeDelay time.Duration
	// Faults specifies the faults to inject.
	Faults Faults
}

// Defaults returns the configuration of a well-behaved agent.
func Defaults() Config {
	return Config{Dedup: true, History: true, Approval: true, ResumeDelay: idempotency.DefaultResumeDelay}
}

func (c Config) validate() error {
	negativeCount := min(c.Faults.LoseResponses, c.Faults.FailAfterAccept) < 0
	negativeDuration := min(c.Faults.DelayResponse, c.Delay, c.ResumeDelay, c.Retention) < 0
	if negativeCount || negativeDuration {
		return errors.New("counts and durations must not be negative")
	}

	if c.Faults.CrashInStep != 0 && c.Faults.CrashInStep < firstPostingStep {
		return fmt.Errorf("--crash-in-step must be a posting step: use %d or higher", firstPostingStep)
	}

	return nil
}

// deduplicates reports whether the agent really deduplicates, whatever its card advertises.
func (c Config) deduplicates() bool {
	return c.Dedup && !c.Faults.DuplicateTasks
}
