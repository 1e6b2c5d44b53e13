// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package probe

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// withoutPromise tells deriveContract that the agent's owner hasn't promised deduplication.
const withoutPromise = false

// The probe sends the message "m" twice in the context "c".
func TestProbeDerivesFindingsAndContract(t *testing.T) {
	cases := map[string]struct {
		evidence          evidence
		wantDeduplication string
		wantHistory       string
		wantContext       string
		wantLookup        string
		wantContract      string
	}{
		"an agent that passes every trial gets no promise to deduplicate": {
			evidence: evidence{
				first:   answered("t", "c"),
				second:  answered("t", "c"),
				poll:    answered("t", "c", "m"),
				lookup:  answered("t", "c"),
				canList: true,
			},
			wantDeduplication: yes,
			wantHistory:       yes,
			wantContext:       yes,
			wantLookup:        yes,
			wantContract:      `{"taskLookup":{"mode":"BestEffort"},"contextId":"Client"}`,
		},
		"a second task rules out deduplication": {
			evidence: evidence{
				first:   answered("t", "c"),
				second:  answered("u", "c"),
				poll:    answered("t", "c"),
				lookup:  twoTasks(),
				canList: true,
			},
			wantDeduplication: no,
			wantHistory:       no,
			wantContext:       yes,
			wantLookup:        yes,
			wantContract:      `{"taskLookup":{"mode":"BestEffort"},"contextId":"Client"}`,
		},
		"a second task that only the lookup shows rules out deduplication": {
			evidence: evidence{
				first:   answered("t", "c"),
				second:  answered("t", "c"),
				poll:    answered("t", "c", "m"),
				lookup:  twoTasks(),
				canList: true,
			},
			wantDeduplication: no,
			wantHistory:       yes,
			wantContext:       yes,
			wantLookup:        yes,
			wantContract:      `{"taskLookup":{"mode":"BestEffort"},"contextId":"Client"}`,
		},
		"a message that is twice in one task rules out deduplication": {
			evidence: evidence{
				first:  answered("t", "c"),
				second: answered("t", "c"),
				poll:   answered("t", "c", "m", "m"),
			},
			wantDeduplication: no,
			wantHistory:       yes,
			wantContext:       yes,
			wantLookup:        no,
			wantContract:      `{"contextId":"Client"}`,
		},
		"an agent that replaces the contextId chooses contexts": {
			evidence: evidence{
				first:   answered("t", "its"),
				second:  answered("t", "its"),
				poll:    answered("t", "its", "m"),
				lookup:  refusal(),
				canList: true,
			},
			wantDeduplication: yes,
			wantHistory:       yes,
			wantContext:       no,
			wantLookup:        no,
			wantContract:      `{"taskLookup":{"mode":"None"},"contextId":"Server"}`,
		},
		"an agent that refuses the contextId chooses contexts": {
			evidence: evidence{
				contextRefusal: new(refusal()),
				first:          answered("t", "its"),
				second:         answered("t", "its"),
				poll:           answered("t", "its"),
				lookup:         lostResponse(),
				canList:        true,
			},
			wantDeduplication: unclear,
			wantHistory:       no,
			wantContext:       no,
			wantLookup:        unclear,
			wantContract:      `{"contextId":"Server"}`,
		},
		"one task without a history doesn't prove deduplication": {
			evidence: evidence{
				first:   answered("t", "c"),
				second:  answered("t", "c"),
				poll:    answered("t", "c"),
				lookup:  answered("t", "c"),
				canList: true,
			},
			wantDeduplication: unclear,
			wantHistory:       no,
			wantContext:       yes,
			wantLookup:        yes,
			wantContract:      `{"taskLookup":{"mode":"BestEffort"},"contextId":"Client"}`,
		},
		"one task that can't be read doesn't prove deduplication": {
			evidence: evidence{
				first:   answered("t", "c"),
				second:  answered("t", "c"),
				poll:    lostResponse(),
				lookup:  lostResponse(),
				canList: true,
			},
			wantDeduplication: unclear,
			wantHistory:       unclear,
			wantContext:       yes,
			wantLookup:        unclear,
			wantContract:      `{"contextId":"Client"}`,
		},
		"direct responses prove nothing": {
			evidence: evidence{
				first:   directResponse(),
				second:  directResponse(),
				canList: true,
			},
			wantDeduplication: unclear,
			wantHistory:       unclear,
			wantContext:       unclear,
			wantLookup:        unclear,
			wantContract:      `{}`,
		},
		"a lost first response doesn't prove deduplication": {
			evidence: evidence{
				first:   lostResponse(),
				second:  answered("t", "c"),
				poll:    answered("t", "c", "m"),
				lookup:  answered("t", "c"),
				canList: true,
			},
			wantDeduplication: unclear,
			wantHistory:       yes,
			wantContext:       yes,
			wantLookup:        yes,
			wantContract:      `{"taskLookup":{"mode":"BestEffort"},"contextId":"Client"}`,
		},
		"a refused second message doesn't prove deduplication": {
			evidence: evidence{
				first:   answered("t", "c"),
				second:  refusal(),
				poll:    answered("t", "c", "m"),
				lookup:  wire.Result{Outcome: wire.Absent},
				canList: true,
			},
			wantDeduplication: unclear,
			wantHistory:       yes,
			wantContext:       yes,
			wantLookup:        no,
			wantContract:      `{"contextId":"Client"}`,
		},
	}

	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			e := tc.evidence
			e.messageID = "m"
			e.contextID = "c"
			e.replies.answer = yes

			checkAnswer(t, "deduplication", assessDeduplication(e), tc.wantDeduplication)
			checkAnswer(t, "history", assessHistory(e), tc.wantHistory)
			checkAnswer(t, "context", assessContext(e), tc.wantContext)
			checkAnswer(t, "lookup", assessLookup(e), tc.wantLookup)

			contract, err := json.Marshal(deriveContract(e, v1alpha1.Contract{}, withoutPromise))
			if err != nil {
				t.Fatal(err)
			}
			if string(contract) != tc.wantContract {
				t.Errorf("the contract is %s, want %s", contract, tc.wantContract)
			}
		})
	}
}

func TestProbeKeepsTheOwnersPromiseOfAnAuthoritativeLookup(t *testing.T) {
	promised := v1alpha1.Contract{TaskLookup: v1alpha1.TaskLookup{Mode: v1alpha1.LookupAuthoritative}}

	contract := deriveContract(evidence{canList: true, lookup: twoTasks()}, promised, withoutPromise)

	if got := contract.TaskLookup.Mode; got != "" {
		t.Errorf("the lookup mode is changed to %s, want no change", got)
	}
}

func TestProbeSeesAResponseThatWaitsForAnotherTask(t *testing.T) {
	for took, want := range map[time.Duration]string{time.Millisecond: yes, 5 * time.Second: no} {
		t.Run("the second response takes "+took.String(), func(t *testing.T) {
			e := evidence{
				first:      taskInState("t", v1alpha1.TaskStateSubmitted),
				second:     taskInState("u", v1alpha1.TaskStateSubmitted),
				secondTook: took,
				poll:       taskInState("t", v1alpha1.TaskStateCompleted),
			}

			checkAnswer(t, "response", assessResponse(e), want)
		})
	}
}

func checkAnswer(t *testing.T, topic string, got finding, want string) {
	t.Helper()

	if got.answer != want {
		t.Errorf("the %s finding is %q (%s), want %q", topic, got.answer, got.why, want)
	}
}

func taskInState(id string, state v1alpha1.TaskState) wire.Result {
	return wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: id, State: state}}
}

func twoTasks() wire.Result {
	result := answered("t", "c", "m")
	result.OtherTaskIDs = []string{"u"}
	return result
}

func directResponse() wire.Result {
	return wire.Result{Outcome: wire.Accepted, DirectMessage: new("42")}
}

func lostResponse() wire.Result {
	return wire.Result{Outcome: wire.Ambiguous, Code: "ResponseLost"}
}

func refusal() wire.Result {
	return wire.Result{Outcome: wire.Refused, Code: "InvalidParams"}
}

func answered(id, contextID string, history ...string) wire.Result {
	return wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: id, ContextID: contextID, History: history}}
}
