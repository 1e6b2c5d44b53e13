// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestSummaryNamesTheCause(t *testing.T) {
	fail := func(w *world, operation wire.Operation, outcome wire.Outcome, code wire.Code, detail string) {
		w.Respond(operation, outcome)
		w.Result.Code = code
		for _, result := range w.Calls {
			result.Detail = detail
		}
	}
	failAttempt := func(w *world, outcome wire.Outcome, code wire.Code, detail string) {
		w.JournalAttempt(1)
		w.SetAttemptDeadline(defaultAttemptTimeout)
		fail(w, wire.SendMessage, outcome, code, detail)
	}

	tests := map[string]struct {
		given func(*world)
		want  string
	}{
		"a message that can't connect names the dial error": {
			given: func(w *world) {
				failAttempt(w, wire.NotSent, wire.CodeConnectionFailed, "dial tcp: connect: connection refused")
			},
			want: "connection refused",
		},
		"a message in doubt names what happened to the response": {
			given: func(w *world) { failAttempt(w, wire.Ambiguous, wire.CodeResponseLost, "EOF") },
			want:  "response lost; recovering",
		},
		"a message in doubt names the error that the agent returned": {
			given: func(w *world) {
				failAttempt(w, wire.Ambiguous, "InternalError", "no database")
				w.Result.ErrorReturned = true
			},
			want: "InternalError; recovering",
		},
		"an Unknown job names what happened to the response": {
			given: func(w *world) {
				failAttempt(w, wire.Ambiguous, wire.CodeResponseLost, "EOF")
				w.Settle()
				w.SetClock(time.Hour)
				w.FindNothing()
			},
			want: "response lost; the agent may have the message",
		},
		"a failed lookup names the failure": {
			given: func(w *world) { fail(w, wire.ListTasks, wire.NotSent, wire.CodeTLSFailed, "bad certificate") },
			want:  "TLS handshake failed",
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			test.given(w)

			w.Settle()

			assert.Same(t, "the summary", w.Delegation.Status.Summary, test.want)
		})
	}
}
