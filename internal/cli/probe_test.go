// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func answered(id, contextID string, history ...string) wire.Result {
	return wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: id, ContextID: contextID, History: history}}
}

func TestProbeDerivesFindingsAndContract(t *testing.T) {
	reply := "42"
	replied, lost := wire.Result{Outcome: wire.Accepted, DirectMessage: &reply}, wire.Result{Outcome: wire.Ambiguous, Code: "ResponseLost"}
	several := answered("t", "c", "m")
	several.OtherTaskIDs = []string{"u"}
	refused := wire.Result{Outcome: wire.Refused, Code: "InvalidParams"}
	for _, c := range []struct {
		name                            string
		e                               evidence
		dedup, history, context, lookup string
		contract                        string
	}{
		{
			"all is well",
			evidence{
				first:   answered("t", "c"),
				second:  answered("t", "c"),
				poll:    answered("t", "c", "m"),
				lookup:  answered("t", "c"),
				canList: true,
			},
			yes,
			yes,
			yes,
			yes,
			`{"deduplication":{"mode":"MessageID","retention":"1h0m0s"},"taskLookup":{"mode":"BestEffort"},"contextId":"Client"}`,
		},
		{"two tasks", evidence{first: answered("t", "c"), second: answered("u", "c"), poll: answered("t", "c"), lookup: several, canList: true},
			no, no, yes, yes, `{"taskLookup":{"mode":"BestEffort"},"contextId":"Client"}`},
		{
			"a second task is listed only",
			evidence{
				first:   answered("t", "c"),
				second:  answered("t", "c"),
				poll:    answered("t", "c", "m"),
				lookup:  several,
				canList: true,
			},
			no,
			yes,
			yes,
			yes,
			`{"taskLookup":{"mode":"BestEffort"},"contextId":"Client"}`,
		},
		{"twice in one task", evidence{first: answered("t", "c"), second: answered("t", "c"), poll: answered("t", "c", "m", "m")},
			no, yes, yes, no, `{"contextId":"Client"}`},
		{
			"one copy is stored twice",
			evidence{first: answered("t", "c"), shownOnce: 2, second: answered("t", "c"), poll: answered("t", "c", "m", "m")},
			yes,
			yes,
			yes,
			no,
			`{"deduplication":{"mode":"MessageID","retention":"1h0m0s"},"contextId":"Client"}`,
		},
		{
			"the agent names contexts",
			evidence{
				first:   answered("t", "its"),
				second:  answered("t", "its"),
				poll:    answered("t", "its", "m"),
				lookup:  refused,
				canList: true,
			},
			yes,
			yes,
			no,
			no,
			`{"deduplication":{"mode":"MessageID","retention":"1h0m0s"},"taskLookup":{"mode":"None"},"contextId":"Server"}`,
		},
		{"contextIds are refused", evidence{
			contextRefusal: &refused,
			first:          answered("t", "its"),
			second:         answered("t", "its"),
			poll:           answered("t", "its"),
			lookup:         lost,
			canList:        true,
		},
			unclear, no, no, unclear, `{"contextId":"Server"}`},
		{
			"one task for a context, which shows no history",
			evidence{
				first:   answered("t", "c"),
				second:  answered("t", "c"),
				poll:    answered("t", "c"),
				lookup:  answered("t", "c"),
				canList: true,
			},
			unclear,
			no,
			yes,
			yes,
			`{"taskLookup":{"mode":"BestEffort"},"contextId":"Client"}`,
		},
		{
			"one task, which can't be read",
			evidence{first: answered("t", "c"), second: answered("t", "c"), poll: lost, lookup: lost, canList: true},
			unclear, unclear, yes, unclear, `{"contextId":"Client"}`,
		},
		{"replies", evidence{first: replied, second: replied, canList: true}, unclear, unclear, unclear, unclear, `{}`},
		{
			"the first answer is lost",
			evidence{
				first:   lost,
				second:  answered("t", "c"),
				poll:    answered("t", "c", "m"),
				lookup:  answered("t", "c"),
				canList: true,
			},
			unclear,
			yes,
			yes,
			yes,
			`{"taskLookup":{"mode":"BestEffort"},"contextId":"Client"}`,
		},
		{"the second is refused", evidence{
			first:   answered("t", "c"),
			second:  refused,
			poll:    answered("t", "c", "m"),
			lookup:  wire.Result{Outcome: wire.Absent},
			canList: true,
		},
			unclear, yes, yes, no, `{"contextId":"Client"}`},
	} {
		c.e.messageID, c.e.contextID, c.e.replies.answer = "m", "c", yes
		got := []string{assessDeduplication(c.e).answer, assessHistory(c.e).answer, assessContext(c.e).answer, assessLookup(c.e).answer}
		if want := []string{c.dedup, c.history, c.context, c.lookup}; !slices.Equal(got, want) {
			t.Errorf("%s: findings %q, want %q", c.name, got, want)
		}
		contract := deriveContract(c.e, v1alpha1.Contract{}, false, time.Hour)
		if text, err := json.Marshal(contract); err != nil || string(text) != c.contract {
			t.Errorf("%s: contract %s (%v), want %s", c.name, text, err, c.contract)
		}
	}
	promised := v1alpha1.Contract{TaskLookup: v1alpha1.TaskLookup{Mode: v1alpha1.LookupAuthoritative}}
	if contract := deriveContract(evidence{canList: true, lookup: several}, promised, false, time.Hour); contract.TaskLookup.Mode != "" {
		t.Errorf("the owner's promise is taken back: %v", contract)
	}
}

func TestProbeSeesAResponseThatWaitsForAnotherTask(t *testing.T) {
	inState := func(id string, state v1alpha1.TaskState) wire.Result {
		return wire.Result{Outcome: wire.Accepted, Task: &wire.Task{ID: id, State: state}}
	}
	e := evidence{
		first: inState("t", v1alpha1.TaskStateSubmitted), second: inState("u", v1alpha1.TaskStateSubmitted),
		poll: inState("t", v1alpha1.TaskStateCompleted),
	}
	for took, want := range map[time.Duration]string{time.Millisecond: yes, 5 * time.Second: no} {
		if e.secondTook = took; assessResponse(e).answer != want {
			t.Errorf("a second response after %s: %+v, want %s", took, assessResponse(e), want)
		}
	}
}
