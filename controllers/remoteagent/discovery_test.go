// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/fake"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/test/util/cardtest"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
	"github.com/delegation-dev/delegation-operator/test/util/fixtures"
	"github.com/delegation-dev/delegation-operator/test/util/nameserver"
)

// A problem with the Secret of the keys says nothing about the card, so the endpoint stays: tasks are canceled there.
func TestSecretsWithCardKeys(t *testing.T) {
	owner := cardtest.NewSigner(t, jose.ES256, "k1")
	server := newCardServer(t)
	server.serveCard(owner.Signed(t, cardOf(server.endpoint())))

	cases := map[string]struct {
		given      func(*discoverer)
		wantReason v1alpha1.Reason
	}{
		"a Secret without public keys": {
			given:      func(d *discoverer) { d.trust("s3cr3t") },
			wantReason: v1alpha1.ReasonAuthenticationFailed,
		},
		"a missing Secret": {
			given:      func(d *discoverer) { d.agent.Spec.Verification.SecretRef.Name = "missing" },
			wantReason: v1alpha1.ReasonObjectNotFound,
		},
	}
	for name, tc := range cases {
		for rule, unwatched := range map[string]bool{"waits for its watch": false, "is read again if it isn't watched": true} {
			t.Run(name+" "+rule, func(t *testing.T) {
				d := newDiscoverer(t, server, cardtest.Set(t, owner))
				d.reconciler.Agents.UnwatchedSecrets = unwatched
				d.expectVerified(server.endpoint())
				tc.given(d)

				status, result := d.runChecks()

				if result.problem == nil || result.problem.Reason != tc.wantReason {
					t.Fatalf("got the problem %+v, want %s", result.problem, tc.wantReason)
				}
				if strings.Contains(result.problem.Message, "s3cr3t") {
					t.Errorf("the message %q reveals the Secret", result.problem.Message)
				}
				if result.needsRetry != unwatched {
					t.Errorf("needsRetry = %t, want %t", result.needsRetry, unwatched)
				}
				if status.Endpoint == nil {
					t.Error("the endpoint was removed")
				}
			})
		}
	}
}

func TestRefreshIntervalOfCardKeys(t *testing.T) {
	cases := map[string]struct {
		published bool
		unwatched bool
		want      time.Duration
	}{
		"keys in an unwatched Secret are read every minute": {unwatched: true, want: time.Minute},
		"keys in a watched Secret are read with the card":   {want: cardRefresh},
		"published keys are read with the card":             {published: true, unwatched: true, want: cardRefresh},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			server := newCardServer(t)
			d := newDiscoverer(t, server, "")
			if tc.published {
				d = newJWKSDiscoverer(t, server)
			}
			d.reconciler.Agents.UnwatchedSecrets = tc.unwatched

			if got := d.reconciler.refreshInterval(d.agent); got != tc.want {
				t.Errorf("refreshInterval() = %s, want %s", got, tc.want)
			}
		})
	}
}

func TestMissingSecretStallsARemoteAgentAfterAMinute(t *testing.T) {
	t.Run("a watched Secret causes one discovery at the end of the minute", func(t *testing.T) {
		d := newDiscovererWithMissingSecret(t)

		d.expectStep(discoveryStep{wantReason: v1alpha1.ReasonWaitingForObjects, wantRefresh: time.Minute})
		d.expectStep(discoveryStep{after: 45 * time.Second, wantReason: v1alpha1.ReasonWaitingForObjects, wantRefresh: 15 * time.Second})
		d.expectStep(discoveryStep{after: 15 * time.Second, wantReason: v1alpha1.ReasonObjectNotFound})

		d.agent.Spec.Authentication = fixtures.BearerFrom("finance-keys", "keys")
		d.expectStep(discoveryStep{after: time.Hour, wantReason: v1alpha1.ReasonAsExpected})
	})

	t.Run("the backoff for an unwatched Secret doesn't skip the end of the minute", func(t *testing.T) {
		d := newDiscovererWithMissingSecret(t)
		d.reconciler.Agents.UnwatchedSecrets = true

		d.expectStep(discoveryStep{wantReason: v1alpha1.ReasonWaitingForObjects, wantRefresh: initialBackoff})
		d.expectStep(discoveryStep{after: 59 * time.Second, wantReason: v1alpha1.ReasonWaitingForObjects, wantRefresh: time.Second})
		d.expectStep(discoveryStep{after: time.Second, wantReason: v1alpha1.ReasonObjectNotFound, wantRefresh: 4 * initialBackoff})
	})

	t.Run("a RemoteAgent that is being deleted keeps its status and isn't refreshed every second", func(t *testing.T) {
		d := newDiscovererWithMissingSecret(t)
		d.expectStep(discoveryStep{wantReason: v1alpha1.ReasonWaitingForObjects, wantRefresh: time.Minute})

		d.agent.DeletionTimestamp = &metav1.Time{Time: d.clock.Now()}

		d.expectStep(discoveryStep{after: time.Hour, wantReason: v1alpha1.ReasonWaitingForObjects})
	})
}

func TestProblemsWithoutAWatchAreRetried(t *testing.T) {
	cases := map[string]struct {
		err       auth.Error
		wantRetry bool
	}{
		"a missing Secret is watched":         {err: auth.Error{Kind: auth.KindSecret, Cause: auth.ErrNotFound}},
		"a missing ConfigMap is watched":      {err: auth.Error{Kind: auth.KindConfigMap, Cause: auth.ErrNotFound}},
		"an unreadable Secret is retried":     {err: auth.Error{Kind: auth.KindSecret, Cause: auth.ErrUnreadable}, wantRetry: true},
		"a missing ServiceAccount is retried": {err: auth.Error{Kind: auth.KindServiceAccount, Cause: auth.ErrNotFound}, wantRetry: true},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			r := &Reconciler{Agents: controllertest.NewPool(agentpool.Config{Credentials: &auth.Provider{}})}

			if got := r.classifyAuthError(&tc.err).needsRetry; got != tc.wantRetry {
				t.Errorf("needsRetry = %t, want %t", got, tc.wantRetry)
			}
		})
	}
}

func TestNoPauseForAnUnreadableCardExceeds30Seconds(t *testing.T) {
	retries := newBackoff()

	for range 100 {
		if pause := retries.When(client.ObjectKey{Name: "finance"}); pause > 30*time.Second {
			t.Fatalf("the card is read again after %s, want at most 30s", pause)
		}
	}
}

func TestDeniedEndpoints(t *testing.T) {
	policy := newTestPolicy(t)

	cases := map[string]struct {
		spec          v1alpha1.RemoteAgentSpec
		wantInMessage string
	}{
		"an interface with a denied address": {
			spec:          fixtures.AgentSpec("http://169.254.169.254/latest"),
			wantInMessage: "169.254.169.254",
		},
		"an interface whose name has a denied address": {
			spec:          fixtures.AgentSpec("https://metadata.example.com:8443/a2a"),
			wantInMessage: "metadata.example.com",
		},
		"a card that names a denied address": {
			spec:          specWithCardNaming(t, "http://169.254.169.254/latest"),
			wantInMessage: "169.254.169.254",
		},
		"a card that writes the address as a number": {
			spec:          specWithCardNaming(t, "http://2852039166/"),
			wantInMessage: "2852039166",
		},
		"a card that names a host with a denied address": {
			spec:          specWithCardNaming(t, "http://metadata.example.com/"),
			wantInMessage: "metadata.example.com",
		},
		"a card at a denied address": {
			spec:          fixtures.AgentSpecWithCard("http://metadata.example.com/card.json"),
			wantInMessage: "metadata.example.com",
		},
	}
	for name, tc := range cases {
		t.Run(name+" is denied even if the agent was ready before", func(t *testing.T) {
			agent := &v1alpha1.RemoteAgent{Spec: tc.spec}
			agent.Status.Endpoint = &fixtures.AgentSpec("http://finance.example.com").Interfaces[0]
			agent.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionConfigured, Status: metav1.ConditionTrue}}

			expectDiscoveryRetried(t, policy, agent, "EgressDenied", tc.wantInMessage)
		})
	}

	t.Run("a card behind a redirect is unreachable", func(t *testing.T) {
		url := serve(t, http.RedirectHandler("http://169.254.169.254/card.json", http.StatusFound))
		agent := &v1alpha1.RemoteAgent{Spec: fixtures.AgentSpecWithCard(url)}

		expectDiscoveryRetried(t, policy, agent, "AgentUnreachable", "169.254.169.254")
	})
}

func TestAllowedEndpoints(t *testing.T) {
	policy := newTestPolicy(t)

	cases := map[string]v1alpha1.RemoteAgentSpec{
		"an interface that also has an allowed address": fixtures.AgentSpec("http://agent.example.com/"),
		"an interface whose name doesn't exist yet":     fixtures.AgentSpec("http://unknown.example.com/"),
		"a card that names an allowed address":          specWithCardNaming(t, "http://agent.example.com"),
	}
	for name, spec := range cases {
		t.Run(name, func(t *testing.T) {
			status, refresh, err := newReconcilerWithPolicy(policy).discover(t.Context(), &v1alpha1.RemoteAgent{Spec: spec})
			if err != nil {
				t.Fatal(err)
			}

			expectConfigured(t, status, metav1.ConditionTrue, "AsExpected")
			if refresh == initialBackoff {
				t.Errorf("the discovery is retried after %s, want no retry", refresh)
			}
		})
	}
}

func TestConnectionsToDeniedAddressesAreRefused(t *testing.T) {
	t.Run("without a policy the defaults apply", func(t *testing.T) {
		expectConnectionDenied(t, newReconcilerWithPolicy(nil), "http://127.0.0.1:9/")
	})

	t.Run("a name that gets a denied address after the discovery isn't connected to", func(t *testing.T) {
		const url = "http://rebinding.example.com/"
		r := newReconcilerWithPolicy(newTestPolicy(t))

		result := r.checkEgress(t.Context(), &fixtures.AgentSpec(url).Interfaces[0])
		if result.problem != nil {
			t.Errorf("the discovery reports %+v, want no problem yet", result.problem)
		}

		expectConnectionDenied(t, r, url)
	})
}

func newDiscovererWithMissingSecret(t *testing.T) *discoverer {
	t.Helper()

	d := newDiscoverer(t, newCardServer(t), "t0ken")
	d.agent.Spec = fixtures.AgentSpec("https://127.0.0.1:1")
	d.agent.Spec.Authentication = fixtures.BearerFrom("token", "token")
	return d
}

// discoveryStep is one discovery, some time after the previous one.
type discoveryStep struct {
	after      time.Duration
	wantReason v1alpha1.Reason
	// wantRefresh is the delay until the next discovery; 0 if none is planned.
	wantRefresh time.Duration
}

func (d *discoverer) expectStep(step discoveryStep) {
	d.t.Helper()

	refresh := d.discoverAfter(step.after)

	conditions := d.agent.Status.Conditions
	if got := v1alpha1.ReadyReason(conditions); got != step.wantReason {
		d.t.Fatalf("the reason is %s, want %s", got, step.wantReason)
	}
	if refresh != step.wantRefresh {
		d.t.Fatalf("the next refresh is after %s, want %s", refresh, step.wantRefresh)
	}

	wantStalled := step.wantReason == v1alpha1.ReasonObjectNotFound
	if got := meta.IsStatusConditionTrue(conditions, v1alpha1.ConditionStalled); got != wantStalled {
		d.t.Fatalf("Stalled is %t, want %t", got, wantStalled)
	}
}

// newTestPolicy returns the default policy with loopback allowed, and a resolver of test names.
func newTestPolicy(t *testing.T) *egress.Policy {
	t.Helper()

	names := nameserver.Start(t, nameserver.Names{
		"metadata.example.com.":  {{"169.254.169.254"}},
		"agent.example.com.":     {{"127.0.0.1", "169.254.169.254"}},
		"rebinding.example.com.": {{"192.0.2.1"}, {"169.254.169.254"}},
	})
	policy, err := egress.NewPolicy(egress.PolicyConfig{Allow: []string{"127.0.0.0/8"}, Resolver: names.Resolver()})
	if err != nil {
		t.Fatal(err)
	}
	return policy
}

func newReconcilerWithPolicy(policy *egress.Policy) *Reconciler {
	return &Reconciler{Clock: clock.RealClock{}, backoff: newBackoff(), Agents: controllertest.NewPool(agentpool.Config{Egress: policy})}
}

// specWithCardNaming returns the spec of an agent whose card names the endpoint.
func specWithCardNaming(t *testing.T, endpoint string) v1alpha1.RemoteAgentSpec {
	t.Helper()
	return fixtures.AgentSpecWithCard(serveDocument(t, cardOf(endpoint)))
}

// expectDiscoveryRetried runs a first discovery, and expects it to fail with the reason and to be retried.
func expectDiscoveryRetried(t *testing.T, policy *egress.Policy, agent *v1alpha1.RemoteAgent, reason, inMessage string) {
	t.Helper()

	status, refresh, err := newReconcilerWithPolicy(policy).discover(t.Context(), agent)
	if err != nil {
		t.Fatal(err)
	}

	expectConfigured(t, status, metav1.ConditionFalse, reason, inMessage)
	if refresh != initialBackoff {
		t.Errorf("the next refresh is after %s, want %s", refresh, initialBackoff)
	}
}

// expectConnectionDenied calls a ready RemoteAgent at the URL, and expects the egress policy to stop the request.
func expectConnectionDenied(t *testing.T, r *Reconciler, url string) {
	t.Helper()

	ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: "books", Name: "agent"}, Spec: fixtures.AgentSpec(url)}
	ra.Status.Endpoint = &ra.Spec.Interfaces[0]
	ra.Status.Conditions = []metav1.Condition{{Type: v1alpha1.ConditionConfigured, Status: metav1.ConditionTrue}}
	r.Agents.Client = fake.NewClientBuilder().WithScheme(controllertest.NewScheme()).WithObjects(ra).Build()

	agent, err := r.Agents.Connect(t.Context(), fixtures.Delegation("books", ""))
	if err != nil {
		t.Fatal(err)
	}
	defer agent.Client.Close()

	result := agent.Client.GetTask(t.Context(), "t-1")
	if result.Outcome != wire.NotSent || result.Code != wire.CodeEgressDenied {
		t.Errorf("got %s with the code %q, want %s with %q", result.Outcome, result.Code, wire.NotSent, wire.CodeEgressDenied)
	}
}
