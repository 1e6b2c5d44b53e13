// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// The ids of tasks that differ in the size of their metadata.
const (
	smallTask = "small"
	// longTask has more bytes than are read without a reservation.
	longTask = "long"
	// denseTask has more values than are read without a reservation.
	denseTask = "dense"
)

func TestLargeResponsesNeedAReservation(t *testing.T) {
	tests := map[string]func(m *memoryFixture){
		"a holder doesn't wait for a source of the same name": func(m *memoryFixture) {
			m.read(longTask, "a", "a")
		},
		"a small response needs none": func(m *memoryFixture) {
			m.read(longTask, "a", "shared")

			m.read(smallTask, "a", "shared")
		},
		"a reservation outlasts its call, and blocks its holder": func(m *memoryFixture) {
			m.read(longTask, "a", "shared")

			m.checkBlocked(longTask, "a", "own")
			m.checkBlocked(denseTask, "a", "own")
		},
		"a response that is still being read blocks its source": func(m *memoryFixture) {
			m.read(longTask, "a", "shared")
			m.startReading("b", "slow")

			m.checkBlocked(longTask, "c", "slow")
		},
		"a response that was read doesn't block its source": func(m *memoryFixture) {
			m.read(longTask, "a", "shared")
			m.startReading("b", "slow")

			m.read(denseTask, "c", "shared")
		},
		"a fourth reservation waits until one is released": func(m *memoryFixture) {
			first := m.read(longTask, "a", "shared")
			m.startReading("b", "slow")
			m.read(denseTask, "c", "shared")
			m.checkBlocked(longTask, "d", "own")

			first.Release()

			m.read(longTask, "d", "own")
		},
	}

	for name, scenario := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fixture := &memoryFixture{t: t, client: connect(t, serveInMemory(t, respondWithSizedTask))}

				scenario(fixture)

				fixture.releaseAll()
				held, waiting := fixture.memory.queue.Count(nil)
				assert.Equal(t, "reservations left", held, 0)
				assert.Equal(t, "reservations waiting", waiting, 0)
			})
		})
	}
}

func TestResponseThatWaitsForMemoryOutlastsTheAttemptsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		largeReply := fmt.Sprintf(`{"result":{"message":{"messageId":"a","parts":[{"text":%q}]}}}`, strings.Repeat("x", 2*maxFreeBytes))
		client := connect(t, serveInMemory(t, respondWith(200, largeReply)))

		memory := &ResponseMemory{}
		blocker := memory.NewReservation("books", "finance")
		if err := blocker.acquire(t.Context()); err != nil {
			t.Fatalf("acquiring the reservation: %v", err)
		}
		time.AfterFunc(time.Minute, blocker.Release)

		client = client.With(CallOptions{Reservation: memory.NewReservation("books", "finance")})
		result := client.SendMessage(t.Context(), tokenUntil(t, time.Now().Add(time.Second)), newMessage(""), SendOptions{})

		checkOutcome(t, result, wire.Accepted, "")
	})
}

// memoryFixture reads tasks for several holders that share one ResponseMemory. It must run in virtual time.
type memoryFixture struct {
	t      *testing.T
	client *Client
	memory ResponseMemory
	// held has the reservations for releaseAll.
	held []*Reservation
}

// read checks that a task can be read, and keeps its reservation.
func (m *memoryFixture) read(taskID, holder, source string) *Reservation {
	m.t.Helper()

	reservation := m.memory.NewReservation(holder, source)
	m.held = append(m.held, reservation)
	checkOutcome(m.t, m.getTask(taskID, reservation), wire.Accepted, "")

	return reservation
}

// checkBlocked checks that reading a task times out while it waits for a reservation.
func (m *memoryFixture) checkBlocked(taskID, holder, source string) {
	m.t.Helper()

	reservation := m.memory.NewReservation(holder, source)
	defer reservation.Release()

	result := m.getTask(taskID, reservation)
	assert.Equal(m.t, "code for the "+taskID+" task of "+holder, result.Code, wire.CodeTimeout)
}

// startReading acquires a reservation, as a call does whose response hasn't ended yet.
func (m *memoryFixture) startReading(holder, source string) {
	m.t.Helper()

	reservation := m.memory.NewReservation(holder, source)
	m.held = append(m.held, reservation)
	if err := reservation.acquire(m.t.Context()); err != nil {
		m.t.Fatalf("acquiring the reservation: %v", err)
	}
}

func (m *memoryFixture) getTask(taskID string, reservation *Reservation) wire.Result {
	ctx, cancel := context.WithTimeout(m.t.Context(), 100*time.Millisecond)
	defer cancel()

	return m.client.With(CallOptions{Reservation: reservation}).GetTask(ctx, taskID)
}

func (m *memoryFixture) releaseAll() {
	for _, reservation := range m.held {
		reservation.Release()
	}
}

func respondWithSizedTask(w http.ResponseWriter, r received) {
	values := map[string]string{
		smallTask: `""`,
		longTask:  strconv.Quote(strings.Repeat("x", maxFreeBytes)),
		denseTask: "[" + strings.Repeat("0,", maxFreeValues) + "0]",
	}

	id := r.param("id").String()
	writeBody(w, r, rpcResult(fmt.Sprintf(`{"id":%q,"status":{"state":"working"},"metadata":{"x":%s}}`, id, values[id])))
}
