// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

var oversizedCard = strings.Repeat(" ", 1<<20) + cardOf("http://127.0.0.1:1")

func TestCardPastALimitNamesItAndTheRemedy(t *testing.T) {
	cases := map[string]struct {
		host        http.HandlerFunc
		wantReason  string
		wantMessage []string
	}{
		"a card above 1 MiB": {
			host:        func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, oversizedCard) },
			wantReason:  "WrongEndpoint",
			wantMessage: []string{"the limit of 1 MiB", "serve a smaller card"},
		},
		"such a card at the legacy path": {
			host: func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/.well-known/agent.json" {
					w.WriteHeader(http.StatusNotFound)
				}
				_, _ = io.WriteString(w, oversizedCard)
			},
			wantReason:  "WrongEndpoint",
			wantMessage: []string{"agent.json", "the limit of 1 MiB"},
		},
		"100 KB of headers": {
			host:        func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("X-Long", strings.Repeat("x", 100_000)) },
			wantReason:  "AgentUnreachable",
			wantMessage: []string{"the limit of 64 KiB", "send smaller headers"},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			d := newDiscoverer(t, newCardServer(t), "")
			d.agent.Spec = fixtures.AgentSpecWithCard(serve(t, tc.host))

			d.discoverAfter(time.Minute)

			expectConfigured(t, &d.agent.Status, metav1.ConditionFalse, tc.wantReason, tc.wantMessage...)
			assert.Omits(t, "the message", configuredCondition(t, &d.agent.Status).Message, "is running")
		})
	}
}

func TestAgentWhoseCardOutgrowsTheLimitStaysConfiguredWithAWarning(t *testing.T) {
	server := newCardServer(t)
	server.serveCard([]byte(cardOf(server.endpoint())))
	d := newDiscoverer(t, server, "")
	d.agent.Spec.Verification = nil
	d.discoverAfter(time.Minute)

	server.serveCard([]byte(oversizedCard))
	d.discoverAfter(time.Hour)

	expectConfigured(t, &d.agent.Status, metav1.ConditionTrue, "AsExpected", "The last card still applies", "the limit of 1 MiB")
}
