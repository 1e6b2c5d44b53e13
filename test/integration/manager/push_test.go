// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (

	// calm is how long a test checks that nothing happens.
	calm = 2 * time.Second
	// seldom is a poll interval that is longer than any test waits.
	seldom = 10 * time.Minute
)

// pushKey is the key of a test's managers.
func pushKey() []byte { return bytes.Repeat([]byte("k"), push.KeyBytes) }

// receiver is the push endpoint of a test's manager.
type receiver struct {
	address string
	flags   []string
}

func newReceiver(t *testing.T) receiver {
	t.Helper()
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, pushKey(), 0o600); err != nil {
		t.Fatal(err)
	}
	return receiverWith(t, "--push-key-file="+key)
}

func receiverWith(t *testing.T, keyFlag string) receiver {
	t.Helper()
	address := harness.FreeAddress(t)
	return receiver{address: address, flags: []string{"--push-bind-address=" + address, "--push-url=http://" + address + "/a2a", keyFlag}}
}

// post sends a push about a Delegation and returns the HTTP status.
func (r receiver) post(t *testing.T, uid types.UID, token, body string) int {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+r.address+"/a2a/"+string(uid), strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("A2A-Notification-Token", token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	return resp.StatusCode
}

func tokenOf(t *testing.T, uid types.UID) string {
	t.Helper()
	tokens, err := push.NewTokens(pushKey())
	if err != nil {
		t.Fatal(err)
	}
	return tokens.Of(uid)
}

func statusPush(task string, state v1alpha1.TaskState, at time.Time) string {
	return fmt.Sprintf(`{"statusUpdate":{"taskId":%q,"contextId":"c","status":{"state":%q,"timestamp":%q}}}`,
		task, state, at.UTC().Format(time.RFC3339Nano))
}

// requirePushed ends the task of a Delegation at the agent. No poll is due, so only a push can bring that to the status.
func requirePushed(s *harness.Space, agent *harness.Agent, name string) {
	agent.CancelTask(s.Get(name).Status.TaskID)
	s.AwaitPhase(name, v1alpha1.PhaseCanceled)
}

// A push updates the status although no poll is due, and costs no extra write.
func TestPush(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ name, delay string }{
		{"while the task is followed", "3s"},
		{"before the response is recorded", "1ms"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s, at := cluster.Space(t), newReceiver(t)
			agent := harness.StartAgent(t, "--push", "--delay="+c.delay)
			relay := harness.StartRelay(t, agent.URL, nil)
			proxy := s.StartAPIProxy()
			s.StartManagerBehind(proxy, at.flags...)
			s.Create(s.RemoteAgent(relay.URL).Mode(v1alpha1.UpdatesPush).Poll(seldom, seldom).Build())
			s.AwaitAgentReady(harness.AgentName)
			s.Create(s.Reconciliation("d").MessageID("m-1").Build())
			s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			// The message carried the push configuration. The operator deletes it at the end.
			harness.Eventually(t, harness.Patience, "the push configuration to be deleted", func(context.Context) (bool, string) {
				calls := relay.Calls()
				return calls["DeleteTaskPushNotificationConfig"] == 1 && calls["CreateTaskPushNotificationConfig"] == 0, fmt.Sprint(calls)
			})
			requireQuiet(t, proxy, relay)
			agent.Require("m-1", 1, 1)
			if n := proxy.DelegationWrites()[harness.AmendDelegation]; n != 1 {
				t.Errorf("%d writes to the object, want the journal only", n)
			}
		})
	}
}

// A push without news causes no write. A forged push doesn't even cause a poll.
func TestStaleAndForgedPushesWriteNothing(t *testing.T) {
	t.Parallel()
	s, at := cluster.Space(t), newReceiver(t)
	agent := harness.StartAgent(t, "--push", "--delay=10m")
	relay := harness.StartRelay(t, agent.URL, nil)
	proxy := s.StartAPIProxy()
	s.StartManagerBehind(proxy, at.flags...)
	s.Create(s.RemoteAgent(relay.URL).Mode(v1alpha1.UpdatesPush).Poll(seldom, seldom).Build())
	s.AwaitAgentReady(harness.AgentName)
	s.Create(s.Reconciliation("d").MessageID("m-1").Build())
	d := s.Await("d", "to be bound", func(d *v1alpha1.Delegation) bool { return d.Status.TaskID != "" })
	// The agent's own push about the new task causes a poll.
	awaitPolls(t, relay, 1)
	requireQuiet(t, proxy, relay)
	before, polls := proxy.DelegationWrites(), relay.Calls()["GetTask"]
	now, token := time.Now(), tokenOf(t, d.UID)
	for _, c := range []struct {
		name, token, body string
		uid               types.UID
		want, polls       int
	}{
		{"stale", token, statusPush(d.Status.TaskID, v1alpha1.TaskStateWorking, now.Add(-time.Hour)), d.UID, 202, 1},
		{"stale and repeated", token, statusPush(d.Status.TaskID, v1alpha1.TaskStateWorking, now.Add(-time.Hour)), d.UID, 202, 1},
		{"false completion", token, statusPush(d.Status.TaskID, v1alpha1.TaskStateCompleted, now), d.UID, 202, 1},
		{"out of order", token, statusPush(d.Status.TaskID, v1alpha1.TaskStateWorking, now.Add(-time.Second)), d.UID, 202, 1},
		{"another task", token, statusPush("t-other", v1alpha1.TaskStateFailed, now), d.UID, 202, 1},
		{"no JSON", token, "<xml/>", d.UID, 202, 1},
		{"forged: no token", "", statusPush(d.Status.TaskID, v1alpha1.TaskStateFailed, now), d.UID, 401, 0},
		{"forged: a token of another key", strings.Repeat("A", 43), statusPush(d.Status.TaskID, v1alpha1.TaskStateFailed, now), d.UID, 401, 0},
		{"unknown Delegation", tokenOf(t, "uid"), statusPush("t", v1alpha1.TaskStateFailed, now), "uid", 404, 0},
	} {
		if got := at.post(t, c.uid, c.token, c.body); got != c.want {
			t.Errorf("%s: status %d, want %d", c.name, got, c.want)
		}
		polls += c.polls
		harness.Eventually(t, harness.Patience, fmt.Sprintf("%d polls after the push %q", polls, c.name), func(context.Context) (bool, string) {
			calls := relay.Calls()["GetTask"]
			return calls == polls, fmt.Sprint(calls)
		})
	}
	harness.Throughout(t, calm, "no writes and no calls", func(context.Context) (bool, string) {
		writes, calls := proxy.DelegationWrites(), relay.Calls()
		return maps.Equal(writes, before) && calls["GetTask"] == polls,
			fmt.Sprintf("writes %v after %v, calls %v after %d polls", writes, before, calls, polls)
	})
}

// A standby replica receives the pushes and passes them to the leader through the API server. Both read the key from a
// Secret, with the permissions of the manifests.
func TestPushToTheReplicaThatDoesNotLead(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	shared := "--push-key-namespace=" + harness.OperatorNamespace
	lease := []string{"--leader-elect", "--leader-election-namespace=" + harness.OperatorNamespace}
	leaderAt, otherAt := receiverWith(t, shared), receiverWith(t, shared)
	// Agents get the standby's address.
	leaderAt.flags[1] = otherAt.flags[1]
	agent := harness.StartAgent(t, "--push", "--delay=4s")
	leader := s.StartAPIProxy()
	s.StartManagerBehind(leader, append(leaderAt.flags, lease...)...)
	s.Create(s.RemoteAgent(agent.URL).Mode(v1alpha1.UpdatesPush).Poll(seldom, seldom).Build())
	s.AwaitAgentReady(harness.AgentName) // so this manager is the leader
	other := s.StartAPIProxy()
	s.StartManagerBehind(other, append(otherAt.flags, lease...)...).AwaitOutput("taking push notifications")
	s.Create(s.Reconciliation("d").MessageID("m-1").Build())
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)
	hint := s.Get("d").Annotations[v1alpha1.HintAnnotation]
	if hint == "" {
		t.Error("the Delegation has no hint")
	}
	// The agent pushes a few times, and the replica may write for each push of the first burst.
	if n := other.DelegationWrites(); n[harness.AmendDelegation] < 1 || n[harness.AmendDelegation] > 5 || n[harness.UpdateStatus] != 0 {
		t.Errorf("the replica that does not lead wrote %v", n)
	}
}

// An agent still has the tokens of deleted Delegations, and holds many pushes open.
func TestUnfinishedPushesCostLittleAndTheReceiverRecovers(t *testing.T) {
	t.Parallel()
	s, at := cluster.Space(t), newReceiver(t)
	agent := harness.StartAgent(t, "--push", "--delay=1s")
	manager := s.StartManager(at.flags...)
	s.Create(s.RemoteAgent(agent.URL).Mode(v1alpha1.UpdatesPush).Poll(seldom, seldom).Build())
	s.AwaitAgentReady(harness.AgentName)
	before, body := manager.PeakMemory(), strings.Repeat(" ", 256<<10)
	headers := make([]string, 1100)
	for i := range headers {
		uid := types.UID(fmt.Sprint("deleted-", i))
		headers[i] = fmt.Sprintf("POST /%s HTTP/1.1\r\nHost: a\r\nA2A-Notification-Token: %s\r\nContent-Length: 1048576\r\n\r\n",
			uid, tokenOf(t, uid))
	}
	disconnect := harness.Flood(t, at.address, len(headers), func(i int) []string { return []string{headers[i], body} })
	disconnect()

	s.Create(s.Reconciliation("d").MessageID("m-1").Build())
	s.Await("d", "to be completed", func(d *v1alpha1.Delegation) bool { return d.Status.Phase == v1alpha1.PhaseCompleted })
	growth := (manager.PeakMemory() - before) >> 20
	if t.Logf("the peak memory grew by %d MiB", growth); growth > 100 {
		t.Error("the manager keeps the bodies")
	}
}

// Tokens outlive the manager that made them.
func TestPushAfterARestart(t *testing.T) {
	t.Parallel()
	s, at := cluster.Space(t), newReceiver(t)
	agent := harness.StartAgent(t, "--push", "--delay=10m")
	first := s.StartManager(at.flags...)
	s.Create(s.RemoteAgent(agent.URL).Mode(v1alpha1.UpdatesPush).Poll(seldom, seldom).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	s.AwaitPhase("d", v1alpha1.PhaseSubmitted)
	first.Kill()
	s.StartManager(at.flags...).AwaitOutput("taking push notifications")
	requirePushed(s, agent, "d")
	agent.Require("m-1", 1, 1)
}

// The response is lost and a lookup finds the task. The operator then configures pushes for it.
func TestPushOfATaskThatWasFound(t *testing.T) {
	t.Parallel()
	s, at := cluster.Space(t), newReceiver(t)
	agent := harness.StartAgent(t, "--push", "--dedup=false", "--delay=10m")
	relay := harness.StartRelay(t, agent.URL, nil)
	relay.LoseAnswers(1)
	s.StartManager(at.flags...)
	s.Create(s.RemoteAgent(relay.URL).Mode(v1alpha1.UpdatesPush).Poll(seldom, seldom).Build(), s.Reconciliation("d").MessageID("m-1").Build())
	s.AwaitPhase("d", v1alpha1.PhaseSubmitted)
	requirePushed(s, agent, "d")
	if d := s.Get("d"); d.Status.RecoveredBy != v1alpha1.RecoveredByLookup {
		t.Errorf("%s; want it found", harness.Describe(d))
	}
	if n := relay.Calls()["CreateTaskPushNotificationConfig"]; n != 1 {
		t.Errorf("pushes were configured %d times, want once", n)
	}
	agent.Require("m-1", 1, 1)
}

// The card offers pushes, but the agent refuses them. The operator sends without, and doesn't offer them again.
func TestAnAgentThatRefusesPushes(t *testing.T) {
	t.Parallel()
	s, at := cluster.Space(t), newReceiver(t)
	agent := harness.StartAgent(t, "--dedup=false")
	relay := harness.StartRelay(t, agent.URL, nil, promisingPushes)
	s.StartManager(at.flags...)
	s.Create(s.RemoteAgent(relay.URL).Mode(v1alpha1.UpdatesPush).Build(), s.Reconciliation("first").MessageID("m-1").Build())
	if d := s.AwaitPhase("first", v1alpha1.PhaseCompleted); d.Status.Attempts != 1 {
		t.Errorf("%s; want one attempt", harness.Describe(d))
	}
	agent.Require("m-1", 2, 1)
	s.Create(s.Reconciliation("second").MessageID("m-2").Build())
	s.AwaitPhase("second", v1alpha1.PhaseCompleted)
	agent.Require("m-2", 1, 1)
	if calls := relay.Calls(); calls["DeleteTaskPushNotificationConfig"]+calls["CreateTaskPushNotificationConfig"] != 0 {
		t.Errorf("calls %v; want none about pushes", calls)
	}
}

// promisingPushes adds the capability pushNotifications to the card.
func promisingPushes(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			next.ServeHTTP(w, r)
			return
		}
		kept := httptest.NewRecorder()
		next.ServeHTTP(kept, r)
		var card map[string]any
		if json.Unmarshal(kept.Body.Bytes(), &card) != nil {
			http.Error(w, "no card", http.StatusBadGateway)
			return
		}
		card["capabilities"].(map[string]any)["pushNotifications"] = true
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(card)
	})
}
