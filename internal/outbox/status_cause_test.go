// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package outbox

import (
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

func TestSummaryBeginsWithTheCause(t *testing.T) {
	fail := func(w *world, operation wire.Operation, outcome wire.Outcome, code wire.Code, detail string) {
		w.result(operation, outcome).code(code)
		for _, result := range w.Calls {
			result.Detail = detail
		}
	}

	tests := map[string]struct {
		given func(*world)
		want  string
	}{
		"a message that can't connect names the dial error": {
			given: func(w *world) {
				fail(w.attempted(1), wire.SendMessage, wire.NotSent, wire.CodeConnectionFailed, "dial tcp: connect: connection refused")
			},
			want: "connection refused: ",
		},
		"a message in doubt names what happened to the response": {
			given: func(w *world) { fail(w.attempted(1), wire.SendMessage, wire.Ambiguous, wire.CodeResponseLost, "EOF") },
			want:  "response lost, ",
		},
		"an Unknown job names what happened to the response": {
			given: func(w *world) {
				fail(w.attempted(1), wire.SendMessage, wire.Ambiguous, wire.CodeResponseLost, "EOF")
				w.advance().at(time.Hour).notFound()
			},
			want: "response lost: the agent may have the message",
		},
		"a failed lookup names the failure": {
			given: func(w *world) { fail(w, wire.ListTasks, wire.NotSent, wire.CodeTLSFailed, "bad certificate") },
			want:  "TLS handshake failed: ",
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := oldWorld()
			test.given(w)

			got := w.advance().Delegation.Status.Summary

			if !strings.HasPrefix(got, test.want) {
				t.Errorf("the summary is %q, want it to begin with %q", got, test.want)
			}
		})
	}
}
