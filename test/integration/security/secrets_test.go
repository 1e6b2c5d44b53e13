// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"unicode"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// startWithSecrets returns a namespace whose Secrets its manager may read.
func startWithSecrets(t *testing.T) (*harness.Space, *harness.Process) {
	t.Helper()
	s := cluster.Space(t)
	s.Kubectl("create", "rolebinding", "secrets", "--clusterrole=delegation-operator-secret-reader-role",
		"--serviceaccount=delegation-operator-system:delegation-operator-controller-manager")
	return s, s.StartManager("--log-level=debug-6")
}

// The test corrects the Secret only after the grace period, whose end would also make the manager read it again.
func TestCorrectedSecretIsNoticedWithoutAWatch(t *testing.T) {
	if testing.Short() {
		t.Skip("this test waits for two minutes: use make test-all")
	}
	t.Parallel()
	s, manager := startWithSecrets(t)
	agent := harness.StartAgent(t, "--bearer-token=right")
	s.Create(s.Secret("credentials", map[string]string{"tocken": "right"}),
		s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build(), s.Reconciliation("d").Build())
	s.AwaitReason("d", v1alpha1.ReasonObjectNotFound, `"token"`)
	if !strings.Contains(manager.Output(), "Secrets are not watched") {
		t.Fatal("the manager may watch Secrets")
	}
	s.Kubectl("patch", "secret", "credentials", "--patch", `{"stringData":{"token":"right"}}`)
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
}

func partFromSecret(name, key string) v1alpha1.Part {
	return v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: name, Key: key}}}
}

// startOneTaskAgent starts an agent that lists nothing, and responds to other calls with one task. describe gets the header Authorization.
func startOneTaskAgent(t *testing.T, describe func(authorization string) (state, text string)) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var call struct {
			ID     json.RawMessage
			Method string
		}
		if _ = json.NewDecoder(r.Body).Decode(&call); call.Method == "ListTasks" {
			_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":{"tasks":[],"nextPageToken":""}}`, call.ID)
			return
		}
		state, text := describe(r.Header.Get("Authorization"))
		quoted, _ := json.Marshal(text)
		parts := `"parts":[{"text":` + strings.ReplaceAll(string(quoted), "/", `\/`) + `}]`
		_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":{"id":"t-1","status":{"state":%q,"message":{%s}},"artifacts":[{%[3]s}]}}`,
			call.ID, state, parts)
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// awaitEventNotes returns the notes of the namespace's Events, once there is one with the reason.
func awaitEventNotes(t *testing.T, s *harness.Space, reason v1alpha1.Reason) (notes []string) {
	t.Helper()
	harness.Eventually(t, harness.Patience, "an Event "+string(reason), func(ctx context.Context) (isFound bool, _ string) {
		events := &eventsv1.EventList{}
		err := s.Client.List(ctx, events, client.InNamespace(s.Namespace))
		notes = nil
		for _, e := range events.Items {
			notes, isFound = append(notes, e.Note), isFound || e.Reason == string(reason)
		}
		return isFound, fmt.Sprint(notes, err)
	})
	return notes
}

// requireHidden checks that a text is nowhere that viewers or readers of the log can look.
func requireHidden(t *testing.T, s *harness.Space, manager *harness.Process, text string) {
	t.Helper()
	if strings.Contains(manager.Output(), "Response Body") { // as a hex dump, which has the text in pieces
		t.Error("the log has the API server's responses, with the Secrets in them")
	}
	for where, shown := range map[string]string{
		"an object": s.Kubectl("get", "delegations,remoteagents,configmaps,events", "-o", "json"), "the log": manager.Output(),
	} {
		if strings.Contains(shown, text) {
			t.Errorf("%s has %q: %s", where, text, shown)
		}
	}
}

// A viewer could compute the digest of each guess. Here the guess is right, and its digest is still another.
func TestDigestsConfirmNoGuessOfASecret(t *testing.T) {
	s, manager := startWithSecrets(t)
	const pin = "493817"
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	secret := s.Secret("bank", map[string]string{"pin": pin})
	s.Create(secret, s.RemoteAgent(agent.URL).Build())
	send := func(name string) string {
		d := s.Script("pay", "now").Part(partFromSecret("bank", "pin")).ContextID("c-1").Build()
		d.Name = name
		s.Create(d)
		journal, err := harness.ReadJournal(s.AwaitPhase(name, v1alpha1.PhaseCompleted))
		if err != nil {
			t.Fatal(err)
		}
		return journal.Body
	}
	sent := send("first")
	if again := send("again"); again != sent {
		t.Fatalf("the same message has the digests %s and %s", sent, again)
	}
	awaitEventNotes(t, s, v1alpha1.ReasonCompleted)
	requireHidden(t, s, manager, string(secret.UID))

	s.Delete(secret)
	s.Create(s.Secret("bank", map[string]string{"pin": pin}))
	if send("guess") == sent {
		t.Error("the digest follows from the Secret's name and content, so a viewer can try all codes")
	}
	if got := agent.Tasks("pay")[0].Parts[1]; got != pin {
		t.Errorf("the agent got %q, want the Secret's content", got)
	}
}

// The task quotes the token that started it, and fails after the Secret has got another token.
func TestFailedTaskShowsNoCredential(t *testing.T) {
	s, manager := startWithSecrets(t)
	var once sync.Once
	var first string
	url := startOneTaskAgent(t, func(authorization string) (string, string) {
		if once.Do(func() { first = authorization }); authorization == first {
			return "TASK_STATE_WORKING", "working for " + first
		}
		return "TASK_STATE_FAILED", "the bank refuses " + first + " and " + authorization
	})
	secret := s.Secret("owner", map[string]string{"token": "OWNER-TOKEN/0815"})
	s.Create(secret, s.RemoteAgent("").Endpoint(url).Bearer("owner", "token").Build(), s.Script("d", "").Build())
	s.AwaitPhase("d", v1alpha1.PhaseWorking)
	s.Kubectl("patch", "secret", "owner", "-p", `{"stringData":{"token":"OWNER-TOKEN/0816"}}`)
	// The manager doesn't watch this Secret. It reads it again after a minute, or when the RemoteAgent changes.
	s.Kubectl("patch", "remoteagent", "finance", "--type=merge", "-p", `{"spec":{"delivery":{"maxInFlight":3}}}`)
	s.AwaitReason("d", v1alpha1.ReasonFailed, "the bank refuses Bearer (redacted) and Bearer (redacted)")
	awaitEventNotes(t, s, v1alpha1.ReasonFailed)
	requireHidden(t, s, manager, "OWNER-TOKEN")
}

func TestSecretWithServiceAccountTokenIsNeverSent(t *testing.T) {
	s, _ := startWithSecrets(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.Kubectl("create", "serviceaccount", "robot")
	legacy := s.Secret("legacy", map[string]string{"token": "filled-in-by-kubernetes"})
	legacy.Type, legacy.Annotations = corev1.SecretTypeServiceAccountToken, map[string]string{corev1.ServiceAccountNameKey: "robot"}
	copied := s.Secret("copied", map[string]string{"token": s.Kubectl("create", "token", "robot")})
	s.Create(legacy, copied, s.RemoteAgent(agent.URL).Build())
	for _, name := range []string{"legacy", "copied"} {
		s.Create(s.RemoteAgent(agent.URL).Named(name).Bearer(name, "token").Build(),
			s.Script("with-"+name, "now").Agent(name).Build(),
			s.Script("from-"+name, "now").Part(partFromSecret(name, "token")).Build())
		const cause = "holds the token of a ServiceAccount"
		s.AwaitAgentReason(name, v1alpha1.ConditionReady, v1alpha1.ReasonAuthenticationFailed, cause, "spec.authentication.bearer.secretRef")
		s.Create(s.RemoteAgent(agent.URL).Named("header-" + name).With(withSecretHeader(name)).Build())
		s.AwaitAgentReason("header-"+name, v1alpha1.ConditionReady, v1alpha1.ReasonAuthenticationFailed, cause, "spec.headers[1].secretRef")
		s.AwaitReason("with-"+name, v1alpha1.ReasonAuthenticationFailed, cause)
		s.AwaitReason("from-"+name, v1alpha1.ReasonRejected, cause, "spec.message.parts[1]", "valueFrom.secretKeyRef")
	}
	if sent := agent.Ledger().Calls["SendMessage"]; sent > 0 {
		t.Errorf("the agent got %d messages", sent)
	}
}

// One text comes from an agent, and the other from a journal that a user has written.
func TestConditionsAndEventsHaveNoControlCharacters(t *testing.T) {
	s, _ := startWithSecrets(t)
	const hostile = "\x1b]0;PWN\a\u009b\u202e\u200f\nkubectl delete"
	url := startOneTaskAgent(t, func(string) (string, string) { return "TASK_STATE_FAILED", hostile })
	forged := s.Script("forged", "").Build()
	task, _ := json.Marshal(hostile)
	forged.Annotations = map[string]string{
		"a2a.delegation.dev/journal": `{"number":1,"body":"x","deadline":"2020-01-01T00:00:00Z","task":` + string(task) + `}`,
	}
	s.Create(s.RemoteAgent("").Endpoint(url).Build(), s.Script("failed", "").Build(), forged)
	var texts []string
	for _, name := range []string{"failed", "forged"} {
		d := s.Await(name, "to quote the text", func(d *v1alpha1.Delegation) bool { return strings.Contains(harness.Ready(d).Message, "PWN") })
		for _, c := range d.Status.Conditions {
			texts = append(texts, c.Message)
		}
	}
	for _, text := range append(texts, awaitEventNotes(t, s, v1alpha1.ReasonFailed)...) {
		if strings.ContainsFunc(text, func(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Bidi_Control) }) {
			t.Errorf("a terminal would act on %q", text)
		}
	}
}
