// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/dedupproxy"
)

func TestOperatorRecoversAbandonedLegacyCall(t *testing.T) {
	// The agent holds its response, which is large, until the client has left.
	firstCall, abandonFirstCall := context.WithCancel(t.Context())
	held, releaseAgent := context.WithCancel(t.Context())
	agent := startAgent(t, func(e *exchange) {
		if e.messageNumber == 1 {
			abandonFirstCall()
			<-held.Done()
			e.respond(http.StatusOK, e.execute()+strings.Repeat(" ", 100_000))
		}
	})
	client := newLegacyOperatorClient(t, startProxy(t, agent.url))
	sendAsOperator(firstCall, client, "hello")

	whileHeld := sendAsOperator(t.Context(), client, "hello")
	if whileHeld.Outcome != wire.InProgress {
		t.Errorf("while the agent works, the outcome is %s, want %s", whileHeld.Outcome, wire.InProgress)
	}
	if whileHeld.RetryAfter != time.Second {
		t.Errorf("while the agent works, RetryAfter is %v, want 1s", whileHeld.RetryAfter)
	}

	releaseAgent()
	var settled wire.Result
	waitFor(t, "the message to be no longer in progress", func() bool {
		settled = sendAsOperator(t.Context(), client, "hello")
		return settled.Outcome != wire.InProgress
	})
	if settled.Task == nil {
		t.Errorf("after the agent responded, got %+v, want a task", settled)
	}

	changed := sendAsOperator(t.Context(), client, "else")
	if changed.Code != wire.CodeDigestMismatch {
		t.Errorf("with another body, the code is %q, want %q", changed.Code, wire.CodeDigestMismatch)
	}
	agent.wantExecutions(t, 1)
}

func TestOperatorTakesUnreachableLegacyAgentAsAmbiguous(t *testing.T) {
	client := newLegacyOperatorClient(t, startProxy(t, unreachableAgent))

	result := sendAsOperator(t.Context(), client, "hello")

	if result.Outcome != wire.Ambiguous {
		t.Errorf("the outcome is %s, want %s", result.Outcome, wire.Ambiguous)
	}
}

func TestErrorWithoutReasonNamesItsMessage(t *testing.T) {
	forEachOperation(t, func(t *testing.T, op operation) {
		proxy := startProxy(t, startForbiddenAgent(t), withRESTPath)

		resp := op.send(t, proxy, withParam(hello, `"tenant":"`+strings.Repeat("t", 2000)+`"`))

		resp.wantMention(t, `"metadata":{"messageId":"m-1"}`)
	})
}

func newLegacyOperatorClient(t *testing.T, proxy string) *agentclient.Client {
	t.Helper()

	client, err := agentclient.New(agentclient.Config{Interface: v1alpha1.AgentInterface{URL: proxy + "/a2a", ProtocolVersion: "0.3"}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

// sendAsOperator always uses the same messageId.
func sendAsOperator(ctx context.Context, client *agentclient.Client, text string) wire.Result {
	msg := a2a.NewMessage(a2a.MessageRoleUser, a2a.NewTextPart(text))
	msg.ID = "m-1"
	return client.SendWithoutJournal(ctx, time.Now().Add(patience), &a2a.SendMessageRequest{Message: msg})
}

func TestProxyReportsThatItCannotResolveTheAgent(t *testing.T) {
	proxy := startProxy(t, "http://agent", func(c *dedupproxy.Config) {
		c.Transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			return nil, &net.DNSError{Name: "agent", Err: "i/o timeout", IsTimeout: true}
		}
	})

	got := get(t, proxy+"/.well-known/agent-card.json")

	got.wantStatus(t, http.StatusBadGateway)
	got.wantMention(t, "can't resolve the agent's name")
}
