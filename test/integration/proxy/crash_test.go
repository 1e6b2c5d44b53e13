// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

//go:build linux

package proxy

import (
	"fmt"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestProxyKilledAroundTheForwardMakesOneTask(t *testing.T) {
	t.Parallel()
	agent := harness.StartAgent(t, "--dedup=false")

	stores := map[string]func(*testing.T) string{"SQLite": sqliteStore, "PostgreSQL": postgresStore}
	for storeName, newStore := range stores {
		for _, op := range operations {
			for _, point := range []crashPoint{requestLost, requestDelayed, responseLost, responseSent} {
				t.Run(fmt.Sprintf("%s/%s/%s", storeName, op.name, point), func(t *testing.T) {
					t.Parallel()
					messageID := "m-" + t.Name()
					relay := startAgentRelay(t, agent.URL)
					proxy := startSupervisedProxy(t, relay.url, newStore(t))
					relay.arm(crash{call: 1, point: point, kill: proxy.kill})

					taskID := proxy.deliver(op, messageID)

					if !relay.hasFired() {
						t.Error("the proxy was never killed")
					}
					wantOnlyTask(t, agent, messageID, taskID)

					replayedTaskID := proxy.deliver(op, messageID)

					wantOnlyTask(t, agent, messageID, replayedTaskID)
				})
			}
		}
	}
}

func TestProxyKilledTwiceMakesOneTask(t *testing.T) {
	t.Parallel()
	agent := harness.StartAgent(t, "--dedup=false")

	for _, first := range []crashPoint{requestLost, requestDelayed, responseLost} {
		for _, second := range []crashPoint{requestLost, responseLost} {
			t.Run(fmt.Sprintf("%s, then %s", first, second), func(t *testing.T) {
				t.Parallel()
				messageID := "m-" + t.Name()
				relay := startAgentRelay(t, agent.URL)
				proxy := startSupervisedProxy(t, relay.url, sqliteStore(t))
				killAndRearm := func() {
					proxy.kill()
					relay.arm(crash{call: 1, point: second, kill: proxy.kill})
				}
				relay.arm(crash{call: 1, point: first, kill: killAndRearm})

				taskID := proxy.deliver(rpcSend, messageID)

				wantOnlyTask(t, agent, messageID, taskID)
			})
		}
	}
}

// The proxy is killed at each of its round trips with PostgreSQL in turn. Together with the forward, those are all the
// steps that a crash can separate.
func TestProxyKilledAroundATableWriteMakesOneTask(t *testing.T) {
	const (
		minRoundTrips = 2 // the claim and the bind
		maxRoundTrips = 20
	)

	t.Parallel()
	agent := harness.StartAgent(t, "--dedup=false")

	for _, op := range []operation{rpcSend, restSend} {
		for _, point := range []crashPoint{requestLost, responseLost} {
			t.Run(fmt.Sprintf("%s/%s", op.name, point), func(t *testing.T) {
				t.Parallel()

				crashes := 0
				for roundTrip := 1; roundTrip <= maxRoundTrips; roundTrip++ {
					crashed := deliverWithCrashAtTable(t, agent, op, roundTrip, point)
					if !crashed {
						break
					}
					crashes++
				}

				t.Logf("killed the proxy at each of %d round trips", crashes)
				if crashes < minRoundTrips {
					t.Errorf("got %d round trips, want at least %d", crashes, minRoundTrips)
				}
			})
		}
	}
}

func TestKilledProxyNeverForwardsAgainWithoutAuthoritativeLookup(t *testing.T) {
	t.Parallel()
	agent := harness.StartAgent(t, "--dedup=false")

	tests := map[string]struct {
		lookup string
		point  crashPoint
		// wantTask is false if the client is to get MESSAGE_OUTCOME_UNKNOWN.
		wantTask bool
	}{
		"a best-effort lookup finds the task of a lost response": {lookup: "best-effort", point: responseLost, wantTask: true},
		"a best-effort lookup leaves a lost request unknown":     {lookup: "best-effort", point: requestLost},
		"without a lookup, a lost response stays unknown":        {lookup: "none", point: responseLost},
		"without a lookup, a lost request stays unknown":         {lookup: "none", point: requestLost},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			messageID := "m-" + t.Name()
			relay := startAgentRelay(t, agent.URL)
			proxy := startSupervisedProxy(t, relay.url, sqliteStore(t), "--lookup", tc.lookup)
			relay.arm(crash{call: 1, point: tc.point, kill: proxy.kill})

			got := proxy.sendUntilFinal(rpcSend, messageID)

			if tc.wantTask {
				wantOnlyTask(t, agent, messageID, got.taskID)
				return
			}
			if !got.mentions("MESSAGE_OUTCOME_UNKNOWN") {
				t.Errorf("got %v, want MESSAGE_OUTCOME_UNKNOWN", got)
			}

			record := agent.Record(messageID)
			if record.Accepted > 1 {
				t.Errorf("%s; want at most one task", record)
			}
			if tc.point == requestLost && record.Received != 0 {
				t.Errorf("%s; want it never received", record)
			}
		})
	}
}

// deliverWithCrashAtTable kills a new proxy at one round trip with its table, and checks that a message still gets one
// task. It returns false if there were fewer round trips.
func deliverWithCrashAtTable(t *testing.T, agent *harness.Agent, op operation, roundTrip int, point crashPoint) bool {
	t.Helper()

	messageID := fmt.Sprintf("m-%s-%d", t.Name(), roundTrip)
	relay := startTableRelay(t, postgresStore(t))
	proxy := startSupervisedProxy(t, agent.URL, relay.url)
	relay.awaitIdle(t)
	relay.arm(crash{call: roundTrip, point: point, kill: proxy.kill})

	taskID := proxy.deliver(op, messageID)
	wantOnlyTask(t, agent, messageID, taskID)

	replayedTaskID := proxy.deliver(op, messageID)
	wantOnlyTask(t, agent, messageID, replayedTaskID)

	proxy.kill()
	return relay.hasFired()
}
