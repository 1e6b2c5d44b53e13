// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency_test

import (
	"errors"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
)

func TestNewAuthenticatesBeforeItDeduplicates(t *testing.T) {
	agent := startAgent(t, newConfig(t))
	original := send(t, agent, "ann")

	t.Run("the same user gets the same task", func(t *testing.T) {
		task := send(t, agent, "ann")

		if task.ID != original.ID {
			t.Errorf("got task %s, want %s", task.ID, original.ID)
		}
	})

	t.Run("another user gets another task", func(t *testing.T) {
		task := send(t, agent, "bob")

		if task.ID == original.ID {
			t.Errorf("got ann's task %s, want a new one", task.ID)
		}
	})

	t.Run("an anonymous duplicate is refused", func(t *testing.T) {
		_, err := agent.RequestHandler().SendMessage(t.Context(), newRequest())

		if !errors.Is(err, a2a.ErrUnauthenticated) {
			t.Errorf("got error %v, want %v", err, a2a.ErrUnauthenticated)
		}
	})
}
