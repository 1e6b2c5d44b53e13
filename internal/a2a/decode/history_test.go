// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

const (
	// inputRequired is the status of a task that asks without a status message.
	inputRequired = `"status":{"state":"input-required"}`
	thoughtPart   = `{"text":"Let me see.","metadata":{"thought":true}}`
)

func TestAgentsLastTurnStandsInForAMissingStatusMessage(t *testing.T) {
	const lastTurn = "Shelf 44 is empty."
	history := historyOf(
		agentMessage("a", `"Which shelf?"`),
		`{"messageId":"m-2","role":"user","parts":["The last."]}`,
		agentMessage("b", thoughtPart),
		agentMessage("c", `"Shelf "`),
		agentMessage("c", `"Shelf "`),
		agentMessage("d", `"4"`),
		agentMessage("e", `"4"`),
		`{"role":"agent","taskId":"other","parts":["Hello."]}`,
		agentMessage("f", `" is empty."`),
	)

	tests := map[string]struct {
		members     string
		wantMessage string
	}{
		"in a question":                    {members: inputRequired, wantMessage: lastTurn},
		"in a question with an artifact":   {members: inputRequired + `,"artifacts":[{"parts":["Draft"]}]`, wantMessage: lastTurn},
		"in a request for credentials":     {members: `"status":{"state":"auth-required"}`, wantMessage: lastTurn},
		"in a result":                      {members: `"status":{"state":"completed"}`, wantMessage: lastTurn},
		"in a failure with an artifact":    {members: `"status":{"state":"failed"},"artifacts":[{"parts":["Draft"]}]`, wantMessage: lastTurn},
		"not in a running task":            {members: `"status":{"state":"working"}`},
		"not in a canceled task":           {members: `"status":{"state":"canceled"}`},
		"not in a question with a message": {members: `"status":{"state":"input-required","message":"Refill?"}`, wantMessage: "Refill?"},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			task := decodeMembers(t, tc.members, history)

			assert.Equal(t, "message", task.Message, tc.wantMessage)
			assert.Equal(t, "MessageFromHistory", task.MessageFromHistory, tc.wantMessage == lastTurn)
		})
	}
}

func TestArtifactIsTheQuestionIfTheLastTurnAddsNothing(t *testing.T) {
	lastTurns := map[string]string{
		"it repeats the artifact": `"Refill?"`,
		"it is blank":             `" "`,
		"it is a thought":         thoughtPart,
	}

	for name, part := range lastTurns {
		t.Run(name, func(t *testing.T) {
			task := decodeMembers(t, inputRequired, `"artifacts":[{"parts":["Refill?"]}]`, historyOf(agentMessage("a", part)))

			assert.Equal(t, "message", task.Message, "Refill?")
			assert.Equal(t, "MessageFromHistory", task.MessageFromHistory, false)
		})
	}
}

func TestQuestionFromHistoryIgnoresIDsMetadataAndMemberOrder(t *testing.T) {
	first := decodeMembers(t, inputRequired, historyOf(agentMessage("a", `{"data":{"tool":"order","count":2},"metadata":{"trace":"x"}}`)))
	second := decodeMembers(t, inputRequired, historyOf(agentMessage("b", `{"data":{"count":2,"tool":"order"},"metadata":{"trace":"y"}}`)))

	assert.Equal(t, "MessageFromHistory", first.MessageFromHistory, true)
	assert.Equal(t, "parts of the second question", second.MessageParts, first.MessageParts)
}
