// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

func TestHandlerReportsTheResultOfEachMessage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := newAgent()
		var got []string
		agent.table.Observe = func(principal string, result dedup.Result) { got = append(got, principal+" "+string(result)) }

		task := agent.wantAccepted(t, newRequest("m-1"))
		for _, messageID := range []string{"m-1", "m-2", "m-2", "m-3"} {
			_, _ = agent.send(asUser("ann"), newReply(messageID, task)) // the results show the errors
		}

		want := []string{
			"ann first",       // m-1 creates the task
			"ann mismatch",    // m-1 comes again, as a reply
			"ann first",       // m-2 completes the task
			"ann replay",      // m-2 comes again
			"ann first",       // m-3 is new,
			"ann unsupported", // but the task has ended
		}
		if !slices.Equal(got, want) {
			t.Errorf("got the results %q, want %q", got, want)
		}
	})
}

func TestHandlerSeparatesCallersAndTenants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := newAgent()

		for range 2 {
			agent.wantAccepted(t, newRequest("m"))
			agent.wantAccepted(t, newTenantRequest("m", "other"))
			if _, err := agent.send(asUser("bob"), newRequest("m")); err != nil {
				t.Errorf("bob got error %v, want none", err)
			}
		}

		agent.wantEffects(t, 3)
	})
}

func TestHandlerRefusesAMessageThatItCannotIdentify(t *testing.T) {
	tests := map[string]struct {
		caller    context.Context
		messageID string
		wantErr   error
	}{
		"no user":               {caller: context.Background(), messageID: "m", wantErr: a2a.ErrUnauthenticated},
		"a user without a name": {caller: asUser(""), messageID: "m", wantErr: a2a.ErrUnauthenticated},
		"no messageId":          {caller: asUser("ann"), wantErr: a2a.ErrInvalidParams},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				agent := newAgent()

				_, err := agent.send(tc.caller, newRequest(tc.messageID))

				if !errors.Is(err, tc.wantErr) {
					t.Errorf("got error %v, want %v", err, tc.wantErr)
				}
				agent.wantEffects(t, 0)
			})
		})
	}
}

func TestHandlerRunsNothingAndHidesTheCauseWhileTheStoreIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		agent := newAgent()
		agent.table.Store = unavailableStore{}

		_, err := agent.send(asUser("ann"), newRequest("m"))

		if !errors.Is(err, a2a.ErrInternalError) {
			t.Fatalf("got error %v, want %v", err, a2a.ErrInternalError)
		}
		if strings.Contains(err.Error(), "db.internal") {
			t.Errorf("got error %v, want it without the database's address", err)
		}
		agent.wantEffects(t, 0)
	})
}

func TestHandlerRunsAFailedMessageAgainOnlyIfItHadNoEffect(t *testing.T) {
	tests := map[string]struct {
		newAgent     func() *testAgent
		firstErr     error
		wantRetryErr error
	}{
		"a refusal proves that there was no effect": {
			newAgent: newUntrackedAgent,
			firstErr: a2a.ErrUnsupportedOperation,
		},
		"a refusal is also proof with a tracked store": {
			newAgent: newAgentThatMayWorkFirst,
			firstErr: a2a.ErrInvalidParams,
		},
		"a missing task is proof if the agent stores its task first": {
			newAgent: newAgent,
			firstErr: errBroken,
		},
		"a missing task is no proof if the agent may work first": {
			newAgent:     newAgentThatMayWorkFirst,
			firstErr:     errBroken,
			wantRetryErr: dedup.ErrOutcomeUnknown,
		},
		"any other failure leaves the outcome unknown": {
			newAgent:     newUntrackedAgent,
			firstErr:     errBroken,
			wantRetryErr: dedup.ErrOutcomeUnknown,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				agent := tc.newAgent()
				agent.onStart = func() error { return tc.firstErr }
				agent.wantError(t, newRequest("m"), tc.firstErr)

				agent.onStart = func() error { return nil }

				agent.wantError(t, newRequest("m"), tc.wantRetryErr)
				agent.wantError(t, newRequest("m"), tc.wantRetryErr)
			})
		})
	}
}

func TestHandlerKeepsTheLeaseAndBindsTheTaskAfterTheClientLeft(t *testing.T) {
	for name, send := range senders {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client, leave := context.WithCancel(asUser("ann"))
				agent := newUntrackedAgent()
				agent.onStart = func() error {
					leave()
					time.Sleep(time.Hour)
					return nil
				}
				go func() { _ = send(client, agent, newRequest("m")) }()

				time.Sleep(59 * time.Minute)
				agent.wantError(t, newRequest("m"), dedup.ErrInProgress)

				time.Sleep(2 * time.Minute)
				agent.wantAccepted(t, newRequest("m"))
				agent.wantEffects(t, 1)
			})
		})
	}
}

// senders are the two ways to send a message. The reader of a stream leaves once its context is canceled.
var senders = map[string]func(context.Context, *testAgent, *a2a.SendMessageRequest) error{
	"SendMessage": func(ctx context.Context, agent *testAgent, req *a2a.SendMessageRequest) error {
		_, err := agent.SendMessage(ctx, req)
		return err
	},
	"SendStreamingMessage": func(ctx context.Context, agent *testAgent, req *a2a.SendMessageRequest) error {
		var errs []error
		for _, err := range agent.SendStreamingMessage(ctx, req) {
			errs = append(errs, err)
			if ctx.Err() != nil {
				break
			}
		}
		return errors.Join(errs...)
	},
}
