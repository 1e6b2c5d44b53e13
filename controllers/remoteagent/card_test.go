// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
)

func TestCardSupplementsInterfaces(t *testing.T) {
	const deduplicates, none = v1alpha1.DeduplicationMessageID, v1alpha1.DeduplicationNone
	card := fmt.Sprintf(`{"name":"Payroll","url":"wss://payroll.internal","capabilities":{"streaming":true,"extensions":[{"uri":%q}]}}`,
		v1alpha1.DeduplicationExtensionURI)

	server := newCardServer(t)
	base := server.URL + "/payroll"
	e := newDiscoverer(t, server, "", false)
	e.ra.Spec.Verification = nil
	e.ra.Spec.CardURL = base

	// Each step starts from the status that the previous one left.
	for _, step := range []struct {
		name, card, newEndpoint string
		mode                    v1alpha1.DeduplicationMode
		streams                 bool
		next                    time.Duration
		warning                 string
	}{
		{"the card is invalid", "<html>", base + "/rpc", none, false, initialBackoff, "is not valid"},
		{"the card appears", card, "", deduplicates, true, cardRefresh, ""},
		{"the card is down", "", "", deduplicates, true, initialBackoff, "is not available"},
		{"the endpoint moves meanwhile", "", server.URL + "/direct", none, false, 2 * initialBackoff, "is not available"},
		{"the card is back, for another path", card, "", none, true, cardRefresh, "base URL"},
		{"the endpoint has another port", card, "https://127.0.0.1:1/payroll", none, true, cardRefresh, "base URL"},
	} {
		server.serveCard([]byte(step.card))
		if step.newEndpoint != "" {
			e.ra.Spec.Interfaces = fixtures.AgentSpec(step.newEndpoint).Interfaces
			e.ra.Generation++
		}

		next := e.discover()

		status := e.ra.Status
		ready := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionConfigured)
		if ready.Status != metav1.ConditionTrue || !strings.Contains(ready.Message, step.warning) {
			t.Fatalf("%s: got %+v, want Ready with the warning %q", step.name, ready, step.warning)
		}
		if *status.Endpoint != e.ra.Spec.Interfaces[0] {
			t.Errorf("%s: the endpoint is %+v", step.name, status.Endpoint)
		}

		streams := !status.HasLimitation(v1alpha1.LimitationNoStreaming)
		if status.Deduplication.Mode != step.mode || streams != step.streams || next != step.next {
			t.Errorf("%s: got deduplication %s, streaming %t and a refresh after %s, want %s, %t and %s",
				step.name, status.Deduplication.Mode, streams, next, step.mode, step.streams, step.next)
		}
	}
}

func TestMessageForAnUnreachableCardBeginsWithTheCause(t *testing.T) {
	server := newCardServer(t)
	e := newDiscoverer(t, server, "", false)
	e.ra.Spec.Verification = nil
	server.Close()

	e.discover()

	configured := meta.FindStatusCondition(e.ra.Status.Conditions, v1alpha1.ConditionConfigured)
	if want := "connection refused: "; !strings.HasPrefix(configured.Message, want) {
		t.Errorf("the message is %q, want it to begin with %q", configured.Message, want)
	}
}
