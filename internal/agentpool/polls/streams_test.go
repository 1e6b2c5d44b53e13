// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package polls

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestStreamEventCausesAPollImmediately(t *testing.T) {
	inPollLoop(t, func(t *testing.T, loop *pollLoop) {
		loop.start(streamedTask(0))
		loop.wait(maxPoll)
		loop.agent.takeCalls()

		loop.agent.setState("t-0", v1alpha1.TaskStateAuthRequired)
		loop.wait(HintInterval)

		if got := loop.agent.takeCalls()["GetTask"]; got == 0 {
			t.Errorf("got no poll within %s of the event, want one", HintInterval)
		}
	})
}

func TestPollsAreRareWhileAStreamIsOpen(t *testing.T) {
	inPollLoop(t, func(t *testing.T, loop *pollLoop) {
		loop.start(streamedTask(0))
		loop.wait(maxPoll)
		loop.agent.takeCalls()

		loop.wait(10 * maxPoll)

		// A stream that is silent for 2 minutes is opened again, and its end is a hint too.
		if got := loop.agent.takeCalls()["GetTask"]; got < 9 || got > 15 {
			t.Errorf("got %d polls in 10 maximum intervals, want 9 to 15", got)
		}
	})
}

func TestEndedTaskGetsNoFurtherStreamEvenBeforeItsStatusShowsIt(t *testing.T) {
	inPollLoop(t, func(t *testing.T, loop *pollLoop) {
		task := loop.start(streamedTask(0))
		loop.wait(time.Second)
		loop.agent.takeCalls()

		loop.Polled(task.UID, time.Now(), accepted(wire.Task{ID: task.ID, State: v1alpha1.TaskStateCompleted}))
		synctest.Wait()
		loop.Track(task) // still Working
		synctest.Wait()

		if got := loop.agent.takeCalls()["SubscribeToTask"]; got != 0 {
			t.Errorf("got %d further streams, want none", got)
		}
	})
}

func TestTaskThatWaitsForInputHasNoStream(t *testing.T) {
	inPollLoop(t, func(t *testing.T, loop *pollLoop) {
		loop.start(streamedTask(0))

		loop.agent.setState("t-0", v1alpha1.TaskStateInputRequired)
		loop.wait(time.Second)

		loop.agent.expectStreams(t, 0)
	})
}

func TestStreamMovesToANewClient(t *testing.T) {
	inPollLoop(t, func(t *testing.T, loop *pollLoop) {
		task := loop.start(streamedTask(0))
		loop.wait(time.Second)

		loop.connect(t)
		loop.follow(task)
		loop.wait(time.Second)

		loop.agent.expectStreams(t, 1)
		if got := loop.agent.takeCalls()["SubscribeToTask"]; got != 2 {
			t.Errorf("%d streams were opened, want 2", got)
		}
	})
}

func TestMovedStreamEndsWithItsTask(t *testing.T) {
	inPollLoop(t, func(t *testing.T, loop *pollLoop) {
		task := loop.start(streamedTask(0))
		loop.wait(time.Second)
		loop.connect(t)
		loop.follow(task)
		loop.wait(time.Second)
		loop.agent.expectStreams(t, 1)

		loop.Forget(task.UID)
		synctest.Wait()

		loop.agent.expectStreams(t, 0)
	})
}

func TestStreamsOfOneAgentAreLimited(t *testing.T) {
	inPollLoop(t, func(t *testing.T, loop *pollLoop) {
		for i := range 5 {
			task := streamedTask(i)
			task.MaxStreams = 2
			loop.start(task)
		}
		loop.wait(time.Second)
		loop.agent.expectStreams(t, 2)

		loop.agent.setState(loop.agent.streamedTasks()[0], v1alpha1.TaskStateCompleted)
		loop.wait(2 * maxPoll)

		loop.agent.expectStreams(t, 2) // another task has the free permit
	})
}

func TestStreamsOfAllAgentsAreLimited(t *testing.T) {
	inPollLoop(t, func(t *testing.T, loop *pollLoop) {
		loop.MaxStreams = 3

		for i := range 5 {
			task := streamedTask(i)
			task.AgentID = types.UID(fmt.Sprint("agent-", i))
			loop.start(task)
		}
		loop.wait(time.Minute)

		loop.agent.expectStreams(t, 3)
	})
}

func TestReopeningStreams(t *testing.T) {
	tests := map[string]struct {
		given   func(*fakeAgent)
		wantMin int
		wantMax int
	}{
		"a stream that ends is opened again with backoff": {
			given:   func(agent *fakeAgent) { agent.endsStreams = true },
			wantMin: 9,
			wantMax: 11,
		},
		"an agent without the method is asked again after 10 minutes": {
			given:   func(agent *fakeAgent) { agent.streamError = `{"code":-32601,"message":"no"}` },
			wantMin: 2,
			wantMax: 2,
		},
		"a refused stream isn't opened again for the same state": {
			given:   func(agent *fakeAgent) { agent.streamError = `{"code":-32004,"message":"no"}` },
			wantMin: 1,
			wantMax: 1,
		},
		"a stream isn't opened again for the same state if a2a-go reports an idle task as not found": {
			given:   func(agent *fakeAgent) { agent.streamError = recording(agent.t, "a2a-go-0.3.15-subscription") },
			wantMin: 1,
			wantMax: 1,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			inPollLoop(t, func(t *testing.T, loop *pollLoop) {
				tc.given(loop.agent)

				loop.start(streamedTask(0))
				loop.wait(11 * time.Minute)

				if got := loop.agent.takeCalls()["SubscribeToTask"]; got < tc.wantMin || got > tc.wantMax {
					t.Errorf("got %d streams in 11 minutes, want %d to %d", got, tc.wantMin, tc.wantMax)
				}
			})
		})
	}
}

// streamedTask returns the task t-N of the Delegation d-N, at an agent that offers streams.
func streamedTask(n int) Task {
	task := polledTask(fmt.Sprint("d-", n), fmt.Sprint("t-", n))
	task.HasStream = true
	return task
}

// recording returns a response of a real framework, in the version that the file's name gives.
func recording(t *testing.T, name string) string {
	t.Helper()

	content, err := os.ReadFile(filepath.Join("..", "..", "a2a", "decode", "testdata", name+".json"))
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}
