// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestFollowerUsesAQuarterOfADeclaredLimit(t *testing.T) {
	agent := &v1alpha1.RemoteAgent{}
	assert.Equal(t, "the interval without a limit", readInterval(agent), 2*time.Second)

	agent.Spec.Delivery.RequestsPerMinute = 12
	assert.Equal(t, "the interval at 12 requests a minute", readInterval(agent), 20*time.Second)
}

func TestFollowerBacksOffUntilTheAgentRespondsAgain(t *testing.T) {
	refused := wire.Result{Code: wire.CodeTooManyRequests}
	withDelay := wire.Result{Code: wire.CodeTooManyRequests, RetryAfter: 90 * time.Second}

	assert.Equal(t, "the pause after a 429", pauseAfter(refused, time.Second, 8*time.Second), 16*time.Second)
	assert.Equal(t, "the longest pause", pauseAfter(refused, time.Second, time.Minute), time.Minute)
	assert.Equal(t, "the pause that the agent asks for", pauseAfter(withDelay, time.Second, 0), 90*time.Second)
	assert.Equal(t, "the pause after a read", pauseAfter(wire.Result{}, time.Second, time.Minute), time.Second)
}
