// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
	"unicode"

	corev1 "k8s.io/api/core/v1"
	eventsv1 "k8s.io/api/events/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const noTasksResponse = `{"jsonrpc":"2.0","id":%s,"result":{"tasks":[],"nextPageToken":""}}`

type rpcCall struct {
	ID     json.RawMessage
	Method string
}

// The test corrects the Secret only after the grace period, whose end would also make the manager read it again.
func TestCorrectedSecretIsNoticedWithoutAWatch(t *testing.T) {
	t.Parallel()

	s, manager := startWithSecrets(t)
	agent := harness.StartAgent(t, "--bearer-token=right")
	s.Create(
		s.Secret("credentials", map[string]string{"tocken": "right"}),
		s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build(),
		s.Reconciliation("d").Build(),
	)
	s.AwaitReason("d", v1alpha1.ReasonObjectNotFound, `"token"`)
	if !strings.Contains(manager.Output(), "Secrets are not watched") {
		t.Fatal("the manager may watch Secrets; the test needs one that may not")
	}

	s.Kubectl("patch", "secret", "credentials", "--patch", `{"stringData":{"token":"right"}}`)

	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
}

// A viewer could compute the digest of each guess. Here the guess is right, and its digest is still another.
func TestDigestsConfirmNoGuessOfASecret(t *testing.T) {
	const pin = "493817"

	s, manager := startWithSecrets(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	secret := s.Secret("bank", map[string]string{"pin": pin})
	s.Create(secret, s.RemoteAgent(agent.URL).Build())

	sendForDigest := func(name string) string {
		d := s.Script("pay", "now").Part(partFromSecret("bank", "pin")).ContextID("c-1").Build()
		d.Name = name
		s.Create(d)

		journal, err := harness.ReadJournal(s.AwaitPhase(name, v1alpha1.PhaseCompleted))
		if err != nil {
			t.Fatal(err)
		}
		return journal.Body
	}

	first := sendForDigest("first")
	again := sendForDigest("again")
	if again != first {
		t.Fatalf("the same message has the digests %s and %s", first, again)
	}
	awaitEventNotes(t, s, v1alpha1.ReasonCompleted)
	checkHidden(t, s, manager, string(secret.UID))

	s.Delete(secret)
	s.Create(s.Secret("bank", map[string]string{"pin": pin}))
	guess := sendForDigest("guess")

	if guess == first {
		t.Error("the digest follows from the Secret's name and content, so a viewer can try all codes")
	}
	if got := agent.Tasks("pay")[0].Parts[1]; got != pin {
		t.Errorf("the agent got %q; want the Secret's content", got)
	}
}

// The task quotes the token that started it, and fails after the Secret has got another token.
func TestFailedTaskShowsNoCredential(t *testing.T) {
	s, manager := startWithSecrets(t)
	var once sync.Once
	var first string
	url := startOneTaskAgent(t, func(authorization string) (string, string) {
		once.Do(func() { first = authorization })
		if authorization == first {
			return "TASK_STATE_WORKING", "working for " + first
		}
		return "TASK_STATE_FAILED", "the bank refuses " + first + " and " + authorization
	})
	s.Create(
		s.Secret("owner", map[string]string{"token": "OWNER-TOKEN/0815"}),
		s.RemoteAgent("").Endpoint(url).Bearer("owner", "token").Build(),
		s.Script("d", "").Build(),
	)
	s.AwaitPhase("d", v1alpha1.PhaseWorking)

	s.Kubectl("patch", "secret", "owner", "-p", `{"stringData":{"token":"OWNER-TOKEN/0816"}}`)
	// The manager doesn't watch this Secret. It reads it again after a minute, or when the RemoteAgent changes.
	s.Kubectl("patch", "remoteagent", "finance", "--type=merge", "-p", `{"spec":{"delivery":{"maxInFlight":3}}}`)

	s.AwaitReason("d", v1alpha1.ReasonFailed, "the bank refuses Bearer (redacted) and Bearer (redacted)")
	awaitEventNotes(t, s, v1alpha1.ReasonFailed)
	checkHidden(t, s, manager, "OWNER-TOKEN")
}

func TestSecretWithServiceAccountTokenIsNeverSent(t *testing.T) {
	const cause = "holds the token of a ServiceAccount"

	s, _ := startWithSecrets(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.Kubectl("create", "serviceaccount", "robot")

	legacy := s.Secret("legacy", map[string]string{"token": "filled-in-by-kubernetes"})
	legacy.Type = corev1.SecretTypeServiceAccountToken
	legacy.Annotations = map[string]string{corev1.ServiceAccountNameKey: "robot"}
	copied := s.Secret("copied", map[string]string{"token": s.Kubectl("create", "token", "robot")})
	s.Create(legacy, copied, s.RemoteAgent(agent.URL).Build())

	for _, name := range []string{"legacy", "copied"} {
		t.Run("a "+name+" token isn't sent as a bearer token", func(t *testing.T) {
			s := s.In(t)

			s.Create(s.RemoteAgent(agent.URL).Named(name).Bearer(name, "token").Build(), s.Script("with-"+name, "now").Agent(name).Build())

			s.AwaitAgentReason(name, v1alpha1.ConditionReady, v1alpha1.ReasonAuthenticationFailed, cause, "spec.authentication.bearer.secretRef")
			s.AwaitReason("with-"+name, v1alpha1.ReasonAuthenticationFailed, cause)
		})

		t.Run("a "+name+" token isn't sent in a header", func(t *testing.T) {
			s := s.In(t)

			s.Create(s.RemoteAgent(agent.URL).Named("header-" + name).With(withSecretHeader(name)).Build())

			s.AwaitAgentReason("header-"+name, v1alpha1.ConditionReady, v1alpha1.ReasonAuthenticationFailed, cause, "spec.headers[1].secretRef")
		})

		t.Run("a "+name+" token isn't sent as a part", func(t *testing.T) {
			s := s.In(t)

			s.Create(s.Script("from-"+name, "now").Part(partFromSecret(name, "token")).Build())

			s.AwaitReason("from-"+name, v1alpha1.ReasonRejected, cause, "spec.message.parts[1]", "valueFrom.secretKeyRef")
		})
	}

	if sent := agent.Ledger().Calls["SendMessage"]; sent > 0 {
		t.Errorf("the agent got %d messages; want none", sent)
	}
}

// One text comes from an agent, and the other from a journal that a user has written.
func TestConditionsAndEventsHaveNoControlCharacters(t *testing.T) {
	const hostile = "\x1b]0;PWN\a\u009b\u202e\u200f\nkubectl delete"

	s, _ := startWithSecrets(t)
	url := startOneTaskAgent(t, func(string) (string, string) { return "TASK_STATE_FAILED", hostile })
	forged := s.Script("forged", "").Build()
	forged.Annotations = map[string]string{
		v1alpha1.JournalAnnotation: `{"number":1,"body":"x","deadline":"2020-01-01T00:00:00Z","task":` + toJSON(t, hostile) + `}`,
	}

	s.Create(s.RemoteAgent("").Endpoint(url).Build(), s.Script("failed", "").Build(), forged)

	var texts []string
	for _, name := range []string{"failed", "forged"} {
		d := s.Await(name, "to quote the text", func(d *v1alpha1.Delegation) bool { return strings.Contains(harness.Ready(d).Message, "PWN") })
		for _, condition := range d.Status.Conditions {
			texts = append(texts, condition.Message)
		}
	}
	texts = append(texts, awaitEventNotes(t, s, v1alpha1.ReasonFailed)...)

	for _, text := range texts {
		if strings.ContainsFunc(text, isTerminalControl) {
			t.Errorf("a terminal would act on %q", text)
		}
	}
}

// If the manager may not read a Secret, the condition names the command that grants it. The manager doesn't watch RBAC,
// so it takes up to a minute to notice.
func TestSecretsAreGranted(t *testing.T) {
	s := cluster.Space(t)
	protected := harness.StartAgent(t, "--bearer-token=right")
	open := harness.StartAgent(t)
	s.StartManager("--namespaces=", "--health-probe-bind-address=0")

	withSecretPart := s.Delegation("part").Agent("open").FileFrom("ledger", "ledger.csv").Build()
	file := &withSecretPart.Spec.Message.Parts[len(withSecretPart.Spec.Message.Parts)-1]
	file.ValueFrom = &v1alpha1.ValueSource{SecretKeyRef: file.ValueFrom.ConfigMapKeyRef}
	s.Create(
		s.Secret("credentials", map[string]string{"token": "right"}),
		s.Secret("ledger", map[string]string{"ledger.csv": harness.LedgerTable}),
		s.RemoteAgent(protected.URL).Bearer("credentials", "token").Build(),
		s.RemoteAgent(open.URL).Named("open").Build(),
		s.Reconciliation("d").Build(),
		withSecretPart,
	)
	s.AwaitReason("d", v1alpha1.ReasonWaitingForObjects, `"credentials"`, "not allowed")
	s.AwaitReason("part", v1alpha1.ReasonWaitingForObjects, `"ledger"`, "not allowed")

	endGracePeriod(s, "d")
	endGracePeriod(s, "part")
	stalled := s.AwaitWithin(conditions.MissingGrace+harness.Patience, "d", "to be stalled", func(d *v1alpha1.Delegation) bool {
		return d.Status.Reason() == v1alpha1.ReasonAccessDenied
	})

	grant := regexp.MustCompile(`bind ClusterRole (\S+) to user (\S+)`).FindStringSubmatch(harness.Ready(stalled).Message)
	if grant == nil {
		t.Fatalf("the condition names no role and user: %s", harness.Describe(stalled))
	}
	s.Kubectl("create", "rolebinding", "secrets", "--clusterrole", grant[1], "--user", grant[2])
	s.Shell("until " + s.SuggestedCommand("d") + "; do echo still stalled; done")

	for _, name := range []string{"d", "part"} {
		s.AwaitWithin(time.Minute+harness.Patience, name, "to be sent", func(d *v1alpha1.Delegation) bool { return d.Status.Attempts > 0 })
	}
}

// startWithSecrets returns a namespace whose Secrets its manager may read.
func startWithSecrets(t *testing.T) (*harness.Space, *harness.Process) {
	t.Helper()

	s := cluster.Space(t)
	grantManager(s, "secret-reader")
	return s, s.StartManager("--log-level=debug-6")
}

func partFromSecret(name, key string) v1alpha1.Part {
	return v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: name, Key: key}}}
}

// startOneTaskAgent starts an agent that lists nothing, and responds to other calls with one task. describe gets the Authorization header.
func startOneTaskAgent(t *testing.T, describe func(authorization string) (state, text string)) string {
	t.Helper()

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		call := decodeCall(r)
		if call.Method == "ListTasks" {
			_, _ = fmt.Fprintf(w, noTasksResponse, call.ID)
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

// decodeCall returns the zero value for a request that isn't a JSON-RPC call.
func decodeCall(r *http.Request) rpcCall {
	var call rpcCall
	_ = json.NewDecoder(r.Body).Decode(&call)
	return call
}

// awaitEventNotes returns the notes of the namespace's Events, once there is one with the reason.
func awaitEventNotes(t *testing.T, s *harness.Space, reason v1alpha1.Reason) []string {
	t.Helper()

	var notes []string
	harness.Eventually(t, harness.Patience, "an Event "+string(reason), func(ctx context.Context) (bool, string) {
		events := &eventsv1.EventList{}
		if err := s.Client.List(ctx, events, client.InNamespace(s.Namespace)); err != nil {
			return false, err.Error()
		}

		notes = nil
		for _, event := range events.Items {
			notes = append(notes, event.Note)
		}
		return slices.ContainsFunc(events.Items, func(e eventsv1.Event) bool { return e.Reason == string(reason) }), fmt.Sprint(notes)
	})
	return notes
}

// checkHidden checks that a text is nowhere that viewers or readers of the log can look.
func checkHidden(t *testing.T, s *harness.Space, manager *harness.Process, text string) {
	t.Helper()

	if strings.Contains(manager.Output(), "Response Body") { // as a hex dump, which has the text in pieces
		t.Error("the log has the API server's responses, with the Secrets in them")
	}

	assert.Omits(t, "the list of objects", s.Kubectl("get", "delegations,remoteagents,configmaps,events", "-o", "json"), text)
	assert.Omits(t, "the log", manager.Output(), text)
}

// endGracePeriod backdates the Reconciling condition, as if a Delegation had waited for a missing object for long.
func endGracePeriod(s *harness.Space, name string) {
	index := slices.IndexFunc(s.Get(name).Status.Conditions, func(c metav1.Condition) bool { return c.Type == v1alpha1.ConditionReconciling })
	if index < 0 {
		return // the grace period has ended by itself
	}

	s.Kubectl("patch", "delegation", name, "--subresource=status", "--type=json", "-p",
		fmt.Sprintf(`[{"op":"replace","path":"/status/conditions/%d/lastTransitionTime","value":"2020-01-01T00:00:00Z"}]`, index))
	s.Kubectl("annotate", "delegation", name, "example.com/reconcile=now")
}

func isTerminalControl(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Bidi_Control) }
