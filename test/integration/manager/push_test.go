// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agentpool/push"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// A push updates the status although no poll is due, and costs no extra write.
func TestPush(t *testing.T) {
	t.Parallel()
	tests := map[string]struct {
		taskDuration string
	}{
		"while the task is followed":      {taskDuration: "3s"},
		"before the response is recorded": {taskDuration: "1ms"},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, "--push", "--delay="+tc.taskDuration)
			relay := harness.StartRelay(t, agent.URL, nil)
			proxy := s.StartAPIProxy()
			s.StartManagerBehind(proxy, newPushReceiver(t).flags...)
			s.Create(pushOnlyAgent(s, relay.URL))
			s.AwaitAgentReady(harness.AgentName)

			s.Create(s.Reconciliation("d").MessageID("m-1").Build())

			s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			harness.Eventually(t, harness.Patience, "the push configuration to be deleted", func(context.Context) (bool, string) {
				calls := relay.Calls()
				return calls[deletePushConfig] == 1, fmt.Sprint(calls)
			})
			requireQuiet(t, proxy, relay)
			requirePushConfigCalls(t, relay, createPushConfig, 1)
			agent.Require("m-1", 1, 1)
			if patches := proxy.DelegationWrites()[harness.AmendDelegation]; patches != 1 {
				t.Errorf("the Delegation was patched %d times; want once, for the journal", patches)
			}
		})
	}
}

// A push without news causes no write. A forged push doesn't even cause a poll.
func TestStaleAndForgedPushesWriteNothing(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	receiver := newPushReceiver(t)
	agent := harness.StartAgent(t, "--push", "--delay=10m")
	relay := harness.StartRelay(t, agent.URL, nil)
	proxy := s.StartAPIProxy()
	s.StartManagerBehind(proxy, receiver.flags...)
	s.Create(pushOnlyAgent(s, relay.URL))
	s.AwaitAgentReady(harness.AgentName)

	s.Create(s.Reconciliation("d").MessageID("m-1").Build())
	d := awaitTaskInStatus(t, s, "d")
	awaitPolls(t, relay, 1) // the one that follows the registration
	requireQuiet(t, proxy, relay)
	wantWrites := proxy.DelegationWrites()
	wantPolls := relay.Calls()["GetTask"]
	now := time.Now()

	for _, tc := range uselessPushes {
		t.Run(tc.name, func(t *testing.T) {
			notification := pushNotification{
				uid:    d.UID,
				token:  pushTokenOf(t, d.UID),
				taskID: d.Status.TaskID,
				state:  v1alpha1.TaskStateFailed,
				time:   now,
			}
			tc.given(t, &notification)

			status := receiver.post(t, notification)

			if status != tc.wantStatus {
				t.Errorf("HTTP status = %d; want %d", status, tc.wantStatus)
			}
			if tc.wantPoll {
				wantPolls++
			}
			harness.Eventually(t, harness.Patience, fmt.Sprintf("%d polls in total", wantPolls), func(context.Context) (bool, string) {
				polls := relay.Calls()["GetTask"]
				return polls == wantPolls, fmt.Sprint(polls)
			})
		})
	}

	want := fmt.Sprintf("writes %v and %d polls", wantWrites, wantPolls)
	harness.Throughout(t, quietPeriod, want, func(context.Context) (bool, string) {
		writes := proxy.DelegationWrites()
		polls := relay.Calls()["GetTask"]
		return maps.Equal(writes, wantWrites) && polls == wantPolls, fmt.Sprintf("writes %v and %d polls", writes, polls)
	})
}

// uselessPushes are sent in order. Each changes an authentic push that claims that the task has just failed.
var uselessPushes = []struct {
	name       string
	given      func(*testing.T, *pushNotification)
	wantStatus int
	wantPoll   bool
}{
	{
		name: "a stale push causes a poll",
		given: func(_ *testing.T, n *pushNotification) {
			n.state = v1alpha1.TaskStateWorking
			n.time = n.time.Add(-time.Hour)
		},
		wantStatus: http.StatusAccepted,
		wantPoll:   true,
	},
	{
		name: "a repeated stale push causes another poll",
		given: func(_ *testing.T, n *pushNotification) {
			n.state = v1alpha1.TaskStateWorking
			n.time = n.time.Add(-time.Hour)
		},
		wantStatus: http.StatusAccepted,
		wantPoll:   true,
	},
	{
		name:       "a false completion causes a poll",
		given:      func(_ *testing.T, n *pushNotification) { n.state = v1alpha1.TaskStateCompleted },
		wantStatus: http.StatusAccepted,
		wantPoll:   true,
	},
	{
		name: "a push out of order causes a poll",
		given: func(_ *testing.T, n *pushNotification) {
			n.state = v1alpha1.TaskStateWorking
			n.time = n.time.Add(-time.Second)
		},
		wantStatus: http.StatusAccepted,
		wantPoll:   true,
	},
	{
		name:       "a push about another task causes a poll",
		given:      func(_ *testing.T, n *pushNotification) { n.taskID = "t-other" },
		wantStatus: http.StatusAccepted,
		wantPoll:   true,
	},
	{
		name:       "a push that isn't JSON causes a poll",
		given:      func(_ *testing.T, n *pushNotification) { n.rawBody = "<xml/>" },
		wantStatus: http.StatusAccepted,
		wantPoll:   true,
	},
	{
		name:       "a push without a token is refused",
		given:      func(_ *testing.T, n *pushNotification) { n.token = "" },
		wantStatus: http.StatusUnauthorized,
	},
	{
		name:       "a push with a token of another key is refused",
		given:      func(_ *testing.T, n *pushNotification) { n.token = strings.Repeat("A", len(n.token)) },
		wantStatus: http.StatusUnauthorized,
	},
	{
		name: "a push for an unknown Delegation is refused",
		given: func(t *testing.T, n *pushNotification) {
			n.uid = "unknown"
			n.token = pushTokenOf(t, n.uid)
		},
		wantStatus: http.StatusNotFound,
	},
}

// Both replicas read the key from a Secret, with the permissions of the manifests.
func TestStandbyReplicaPassesPushesToTheLeader(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--push", "--delay=4s")
	standbyAddress := harness.FreeAddress(t)
	flagsFor := func(bindAddress string) []string {
		return []string{
			"--leader-elect",
			"--leader-election-namespace=" + harness.OperatorNamespace,
			"--push-key-namespace=" + harness.OperatorNamespace,
			"--push-bind-address=" + bindAddress,
			"--push-url=http://" + standbyAddress + "/a2a",
		}
	}

	s.StartManagerBehind(s.StartAPIProxy(), flagsFor(harness.FreeAddress(t))...)
	s.Create(pushOnlyAgent(s, agent.URL))
	s.AwaitAgentReady(harness.AgentName) // so this manager is the leader
	standbyProxy := s.StartAPIProxy()
	s.StartManagerBehind(standbyProxy, flagsFor(standbyAddress)...).AwaitOutput("taking push notifications")

	s.Create(s.Reconciliation("d").MessageID("m-1").Build())

	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 1, 1)
	if annotations := s.Get("d").Annotations; annotations[v1alpha1.HintAnnotation] == "" {
		t.Errorf("the annotations are %v; want %s", annotations, v1alpha1.HintAnnotation)
	}

	// The agent pushes a few times, and the standby may write for each push of the first burst.
	writes := standbyProxy.DelegationWrites()
	if hints := writes[harness.AmendDelegation]; hints < 1 || hints > 5 {
		t.Errorf("the standby wrote %d hints; want 1 to 5", hints)
	}
	if updates := writes[harness.UpdateStatus]; updates != 0 {
		t.Errorf("the standby wrote the status %d times; want never", updates)
	}
}

// An agent still has the tokens of deleted Delegations, and holds many pushes open.
func TestUnfinishedPushesCostLittleAndTheReceiverRecovers(t *testing.T) {
	t.Parallel()
	const (
		connections  = 1100
		maxGrowthMiB = 100
		headerFormat = "POST /%s HTTP/1.1\r\nHost: a\r\nA2A-Notification-Token: %s\r\nContent-Length: 1048576\r\n\r\n"
	)
	s := cluster.Space(t)
	receiver := newPushReceiver(t)
	agent := harness.StartAgent(t, "--push", "--delay=1s")
	manager := s.StartManager(receiver.flags...)
	s.Create(pushOnlyAgent(s, agent.URL))
	s.AwaitAgentReady(harness.AgentName)
	memoryBefore := manager.PeakMemory()

	headers := make([]string, connections)
	for i := range headers {
		uid := types.UID(fmt.Sprint("deleted-", i))
		headers[i] = fmt.Sprintf(headerFormat, uid, pushTokenOf(t, uid))
	}
	partialBody := strings.Repeat(" ", 256<<10)

	disconnect := harness.Flood(t, receiver.address, connections, func(i int) []string { return []string{headers[i], partialBody} })
	disconnect()
	s.Create(s.Reconciliation("d").MessageID("m-1").Build())

	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	growthMiB := (manager.PeakMemory() - memoryBefore) >> 20
	t.Logf("the peak memory grew by %d MiB", growthMiB)
	if growthMiB > maxGrowthMiB {
		t.Errorf("the peak memory grew by %d MiB; want at most %d", growthMiB, maxGrowthMiB)
	}
}

func TestPushTokenOutlivesTheManagerThatIssuedIt(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	receiver := newPushReceiver(t)
	agent := harness.StartAgent(t, "--push", "--delay=10m")
	relay := harness.StartRelay(t, agent.URL, nil)
	manager := s.StartManager(receiver.flags...)
	s.Create(pushOnlyAgent(s, relay.URL), s.Reconciliation("d").MessageID("m-1").Build())
	d := s.AwaitPhase("d", v1alpha1.PhaseSubmitted)
	awaitPolls(t, relay, 1) // the one that follows the registration

	manager.Kill()
	s.StartManager(receiver.flags...).AwaitOutput("taking push notifications")
	agent.CancelTask(d.Status.TaskID)

	s.AwaitPhase("d", v1alpha1.PhaseCanceled)
	agent.Require("m-1", 1, 1)
}

func TestPushesAreConfiguredForATaskThatALookupFound(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--push", "--dedup=false", "--delay=10m")
	relay := harness.StartRelay(t, agent.URL, nil)
	relay.LoseAnswers(1)
	s.StartManager(newPushReceiver(t).flags...)
	s.Create(pushOnlyAgent(s, relay.URL), s.Reconciliation("d").MessageID("m-1").Build())
	taskID := s.AwaitPhase("d", v1alpha1.PhaseSubmitted).Status.TaskID

	agent.CancelTask(taskID)

	d := s.AwaitPhase("d", v1alpha1.PhaseCanceled)
	if d.Status.RecoveredBy != v1alpha1.RecoveredByLookup {
		t.Errorf("recoveredBy = %q; want a lookup", d.Status.RecoveredBy)
	}
	requirePushConfigCalls(t, relay, createPushConfig, 1)
	agent.Require("m-1", 1, 1)
}

// The card offers pushes, but the agent refuses them.
func TestAgentThatRefusesPushesIsNotAskedAgain(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false", "--delay=1s")
	relay := harness.StartRelay(t, agent.URL, nil, advertisePushesInCard)
	s.StartManager(newPushReceiver(t).flags...)

	s.Create(s.RemoteAgent(relay.URL).Mode(v1alpha1.UpdatesPush).Build(), s.Reconciliation("first").MessageID("m-1").Build())

	first := s.AwaitPhase("first", v1alpha1.PhaseCompleted)
	if first.Status.Attempts != 1 {
		t.Errorf("%s; want one attempt", harness.Describe(first))
	}
	agent.Require("m-1", 1, 1)

	s.Create(s.Reconciliation("second").MessageID("m-2").Build())

	s.AwaitPhase("second", v1alpha1.PhaseCompleted)
	agent.Require("m-2", 1, 1)
	requirePushConfigCalls(t, relay, createPushConfig, 1)
	requirePushConfigCalls(t, relay, deletePushConfig, 0)
}

const (
	createPushConfig = "CreateTaskPushNotificationConfig"
	deletePushConfig = "DeleteTaskPushNotificationConfig"
)

func requirePushConfigCalls(t *testing.T, relay *harness.Relay, method string, want int) {
	t.Helper()
	if got := relay.Calls()[method]; got != want {
		t.Errorf("%s was called %d times; want %d", method, got, want)
	}
}

// pollIntervalBeyondTest is longer than any test waits.
const pollIntervalBeyondTest = 10 * time.Minute

// pushOnlyAgent builds a RemoteAgent for which no poll is due, so that only a push can update a status.
func pushOnlyAgent(s *harness.Space, url string) *v1alpha1.RemoteAgent {
	return s.RemoteAgent(url).Mode(v1alpha1.UpdatesPush).Poll(pollIntervalBeyondTest, pollIntervalBeyondTest).Build()
}

// pushKey is the key of a test's managers.
var pushKey = strings.Repeat("k", push.KeyBytes)

func pushTokenOf(t *testing.T, uid types.UID) string {
	t.Helper()
	tokens, err := push.NewTokens([]byte(pushKey))
	if err != nil {
		t.Fatal(err)
	}
	return tokens.Of(uid)
}

// pushNotification is a status update that an agent pushes for a Delegation.
type pushNotification struct {
	uid    types.UID
	token  string
	taskID string
	state  v1alpha1.TaskState
	time   time.Time
	// rawBody, if set, is sent instead of the status update.
	rawBody string
}

func (n pushNotification) body() string {
	if n.rawBody != "" {
		return n.rawBody
	}
	return fmt.Sprintf(`{"statusUpdate":{"taskId":%q,"contextId":"c","status":{"state":%q,"timestamp":%q}}}`,
		n.taskID, n.state, n.time.UTC().Format(time.RFC3339Nano))
}

// pushReceiver is the push endpoint of a manager that is started with its flags.
type pushReceiver struct {
	address string
	flags   []string
}

func newPushReceiver(t *testing.T) pushReceiver {
	t.Helper()
	keyFile := filepath.Join(t.TempDir(), "key")
	writeFile(t, keyFile, pushKey)

	address := harness.FreeAddress(t)
	return pushReceiver{
		address: address,
		flags:   []string{"--push-bind-address=" + address, "--push-url=http://" + address + "/a2a", "--push-key-file=" + keyFile},
	}
}

// post sends a push and returns the HTTP status.
func (r pushReceiver) post(t *testing.T, notification pushNotification) int {
	t.Helper()
	url := "http://" + r.address + "/a2a/" + string(notification.uid)
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, strings.NewReader(notification.body()))
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("A2A-Notification-Token", notification.token)

	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	_ = response.Body.Close()
	return response.StatusCode
}

// advertisePushesInCard adds the pushNotifications capability to the card.
func advertisePushesInCard(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			next.ServeHTTP(w, r)
			return
		}

		original := httptest.NewRecorder()
		next.ServeHTTP(original, r)
		var card map[string]any
		if err := json.Unmarshal(original.Body.Bytes(), &card); err != nil {
			http.Error(w, err.Error(), http.StatusBadGateway)
			return
		}

		card["capabilities"].(map[string]any)["pushNotifications"] = true
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(card)
	})
}
