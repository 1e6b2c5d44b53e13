// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package idempotency_test

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

func TestCardNamesTheStore(t *testing.T) {
	t.Run("a restart keeps the id", func(t *testing.T) {
		config := newConfig(t)
		before := readStoreID(t, startAgent(t, config))

		after := readStoreID(t, startAgent(t, config))

		if after != before {
			t.Errorf("the id is %q, want %q as before the restart", after, before)
		}
	})

	t.Run("the id changes if the table is emptied under a running agent", func(t *testing.T) {
		config := newConfig(t)
		agent := startAgent(t, config)
		before := readStoreID(t, agent)

		execSQL(t, config.DB, "DELETE FROM a2a_dedup_messages")

		if after := readStoreID(t, agent); after == before {
			t.Errorf("the id is still %q, want a new one", after)
		}
	})

	t.Run("a database without an id gets one, and keeps its messages", func(t *testing.T) {
		config := newConfig(t)
		first := send(t, startAgent(t, config), "ann")
		execSQL(t, config.DB, "DELETE FROM a2a_dedup_messages WHERE digest = 'store-id'")

		upgraded := startAgent(t, config)

		readStoreID(t, upgraded)
		if replayed := send(t, upgraded, "ann"); replayed.ID != first.ID {
			t.Errorf("the replay got task %s, want %s", replayed.ID, first.ID)
		}
	})

	t.Run("there is no card while the store can't be read", func(t *testing.T) {
		config := newConfig(t)
		agent := startAgent(t, config)
		execSQL(t, config.DB, "DROP TABLE a2a_dedup_messages")

		resp := serve(agent, http.MethodGet, a2asrv.WellKnownAgentCardPath, "")

		wantResponse(t, resp, http.StatusServiceUnavailable, "database is unavailable")
	})
}

func readStoreID(t *testing.T, agent http.Handler) string {
	t.Helper()

	body := serve(agent, http.MethodGet, a2asrv.WellKnownAgentCardPath, "").Body
	var card a2a.AgentCard
	if err := json.Unmarshal(body.Bytes(), &card); err != nil {
		t.Fatalf("decoding the card %s: %v", body, err)
	}

	id, _ := card.Capabilities.Extensions[0].Params[dedup.StoreIDParam].(string)
	if id == "" {
		t.Fatalf("the card is %s, want one with a storeId", body)
	}
	return id
}
