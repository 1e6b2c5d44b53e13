// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package controllers

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/agent"
	"github.com/delegation-dev/delegation-operator/internal/auth"
	"github.com/delegation-dev/delegation-operator/internal/conditions"
)

func TestAgentViewExplainsWhyAnAgentIsUnusable(t *testing.T) {
	const extension = "https://orders.example.com/signed/v2"
	c := newCluster(t)
	// Each case has a RemoteAgent in the namespace owner, which another namespace may use, and a Delegation of that one.
	for _, s := range []struct {
		name   string
		change func(*v1alpha1.RemoteAgent, *v1alpha1.Delegation)
		// reason is why the agent can't be used; empty if it can. The message to the user has to name some words, and no others.
		reason       v1alpha1.Reason
		names, hides string
	}{
		{"a Delegation may use an agent of another namespace", func(*v1alpha1.RemoteAgent, *v1alpha1.Delegation) {}, "", "", ""},
		{"it may not after the owner withdrew the permission", func(ra *v1alpha1.RemoteAgent, _ *v1alpha1.Delegation) {
			ra.Spec.AllowedNamespaces.From = v1alpha1.NamespacesFromSame
		}, "AgentNotFound", "spec.allowedNamespaces", ""},
		{"an accepted task is still in reach after that", func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
			ra.Spec.AllowedNamespaces.From, d.Status.TaskID = v1alpha1.NamespacesFromSame, "t-1"
		}, "", "", ""},
		{"the owner learns what is wrong with the agent", func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
			ra.Spec.Authentication, d.Namespace = bearerFrom("vault", "token"), ra.Namespace
		}, "ObjectNotFound", "vault", ""},
		{"others only learn the reason", func(ra *v1alpha1.RemoteAgent, _ *v1alpha1.Delegation) {
			ra.Spec.Authentication = bearerFrom("vault", "token")
		}, "ObjectNotFound", "ask its owner", "vault"},
		{"a message without an extension that the agent requires isn't sent", func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
			ra.Status.Card, d.Spec.Message.Extensions = &v1alpha1.CardStatus{RequiredExtensions: []string{extension}}, []string{"other"}
		}, v1alpha1.ReasonInvalidSpec, extension, ""},
		{"a message with the extension is sent", func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
			ra.Status.Card, d.Spec.Message.Extensions = &v1alpha1.CardStatus{RequiredExtensions: []string{extension}}, []string{extension}
		}, "", "", ""},
		{"the task of a message that may have been sent is found without the extension", func(ra *v1alpha1.RemoteAgent, d *v1alpha1.Delegation) {
			ra.Status.Card, d.Finalizers = &v1alpha1.CardStatus{RequiredExtensions: []string{extension}}, []string{v1alpha1.DeliveryFinalizer}
		}, "", "", ""},
	} {
		t.Run(s.name, func(t *testing.T) {
			ra := c.newAgent(c.newNamespace(), "http://127.0.0.1:1", func(spec *v1alpha1.RemoteAgentSpec) {
				spec.AllowedNamespaces.From = v1alpha1.NamespacesFromAll
			})
			d := newDelegation(c.newNamespace(), ra.Namespace)
			s.change(ra, d)
			card := ra.Status.Card
			c.update(ra)
			ra.Status.Card = card
			c.makeReady(ra)
			v, err := c.Agents.view(t.Context(), d)
			switch {
			case err != nil:
				t.Fatal(err)
			case (v.Problem == nil) != (s.reason == "") || (v.client == nil) != (s.reason != "" && s.reason != v1alpha1.ReasonInvalidSpec):
				t.Fatalf("problem %+v, client %p; want %q", v.Problem, v.client, s.reason)
			case v.Problem == nil && !v.IsShared && ra.Spec.AllowedNamespaces.From == v1alpha1.NamespacesFromAll:
				t.Error("the agent isn't known to be shared")
			case v.Problem != nil && (v.Problem.Reason != s.reason || !strings.Contains(v.Problem.Message, s.names)):
				t.Errorf("%+v; want %s, which names %s", v.Problem, s.reason, s.names)
			case s.hides != "" && strings.Contains(v.Problem.Message, s.hides):
				t.Errorf("%q tells another namespace of %s", v.Problem.Message, s.hides)
			}
		})
	}
}

func TestAllowedNamespaces(t *testing.T) {
	c := newCluster(t)
	books, travel, bare := c.newNamespace("team", "books"), c.newNamespace("team", "travel"), c.newNamespace()
	bySelector := func(selector metav1.LabelSelector) v1alpha1.AllowedNamespaces {
		return v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromSelector, Selector: &selector}
	}
	invalid := metav1.LabelSelectorRequirement{Key: "team", Operator: "Like", Values: []string{"b"}}
	for _, s := range []struct {
		name    string
		allowed v1alpha1.AllowedNamespaces
		want    []string
	}{
		{"by default only its own", v1alpha1.AllowedNamespaces{}, nil},
		{"Same: only its own", v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromSame}, nil},
		{"All: also those that don't exist", v1alpha1.AllowedNamespaces{From: v1alpha1.NamespacesFromAll}, []string{books, travel, bare, "gone"}},
		{"Selector: those with the labels", bySelector(metav1.LabelSelector{MatchLabels: map[string]string{"team": "books"}}), []string{books}},
		{"an empty selector: all that exist", bySelector(metav1.LabelSelector{}), []string{books, travel, bare}},
		{"an invalid selector: only its own", bySelector(metav1.LabelSelector{MatchExpressions: []metav1.LabelSelectorRequirement{invalid}}), nil},
		{"an unknown value: only its own", v1alpha1.AllowedNamespaces{From: "Some"}, nil},
	} {
		t.Run(s.name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: "owner"}, Spec: v1alpha1.RemoteAgentSpec{AllowedNamespaces: s.allowed}}
			want := map[string]bool{"owner": true, "gone": false, books: false, travel: false, bare: false}
			for _, ns := range s.want {
				want[ns] = true
			}
			ofSome := &Agents{Client: c.Client, Live: c.Live, Namespaces: []string{"owner", books, travel, bare}}
			for ns, isAllowed := range want {
				for _, a := range []*Agents{c.Agents, ofSome} {
					if got, err := a.allows(t.Context(), ra, ns); err != nil || got != isAllowed {
						t.Errorf("namespace %s, with a manager of %v: %t, error %v; want %t", ns, a.Namespaces, got, err, isAllowed)
					}
				}
			}
		})
	}
}

// Otherwise a Delegation would tell which RemoteAgents other namespaces have.
func TestForbiddenAgentsLookLikeMissingOnes(t *testing.T) {
	c := newCluster(t)
	forbidden, empty, own := c.newNamespace(), c.newNamespace(), c.newNamespace()
	c.newAgent(forbidden, "http://127.0.0.1:1", nil)
	// No watch tells a manager of some namespaces about the others.
	c.Agents.Namespaces = []string{forbidden, empty, own}
	status, now := map[string]string{}, clocktesting.NewFakeClock(time.Now())
	c.Clock = now
	for _, ns := range []string{forbidden, empty} {
		d := newDelegation(own, ns)
		d.Name = ns
		c.create(d)
		c.pass(d)
		now.Step(conditions.MissingGrace)
		if again := c.pass(d).RequeueAfter; again != unwatchedRetry {
			t.Errorf("the RemoteAgent is looked for again after %s, want %s", again, unwatchedRetry)
		}
		for _, condition := range c.read(d).Status.Conditions {
			status[ns] += strings.ReplaceAll(condition.Type+" "+condition.Reason+" "+condition.Message+"\n", ns, "AGENTS")
		}
	}
	if status[forbidden] != status[empty] || !strings.Contains(status[empty], "AgentNotFound") {
		t.Errorf("forbidden:\n%s\nmissing:\n%s", status[forbidden], status[empty])
	}
}

// After a restart many workers need an agent concurrently. A client that lost the race would be closed.
func TestWorkersShareAClient(t *testing.T) {
	c := newCluster(t)
	ns := c.newNamespace()
	c.newAgent(ns, "http://127.0.0.1:1", nil)
	clients := make([]*agent.Client, 16)
	var workers sync.WaitGroup
	for i := range clients {
		workers.Go(func() {
			v, err := c.Agents.view(t.Context(), newDelegation(ns, ""))
			if err != nil || v.Problem != nil {
				t.Error(err, v.Problem)
			}
			clients[i] = v.client
		})
	}
	workers.Wait()
	for i, got := range clients {
		if got == nil || got != clients[0] {
			t.Fatalf("worker %d has another client than worker 0: %p, %p", i, got, clients[0])
		}
	}
}

// The Secrets of a namespace that is deleted may go first, and its tasks have to be canceled anyway.
func TestLastClientCancelsTasksAfterTheSecretIsDeleted(t *testing.T) {
	now := metav1.Now()
	verified := &v1alpha1.Verification{SecretRef: &v1alpha1.KeyReference{Name: "finance-keys", Key: "keys"}}
	last := &v1alpha1.AgentInterface{URL: "https://finance.example.com/a2a", ProtocolBinding: "JSONRPC"}
	other := &v1alpha1.AgentInterface{URL: "https://finance.example.com/evil", ProtocolBinding: "JSONRPC"}
	for _, s := range []struct {
		name         string
		verification *v1alpha1.Verification
		deleted      *metav1.Time
		endpoint     *v1alpha1.AgentInterface
		want         bool
	}{
		{"the last client cancels the task of a deleted Delegation", nil, nil, last, true},
		{"it doesn't while the signature of the card can't be verified", verified, nil, last, false},
		{"it does if the RemoteAgent is deleted too", verified, &now, last, true},
		{"it doesn't if the agent has another endpoint now", nil, nil, other, false},
		{"it doesn't if a deleted RemoteAgent has another endpoint now", verified, &now, other, false},
		{"it doesn't without an endpoint", nil, &now, nil, false},
	} {
		t.Run(s.name, func(t *testing.T) {
			a := &Agents{clients: map[types.UID]*agentClient{"uid-1": {Client: &agent.Client{}, endpoint: digestEndpoint(last)}}}
			ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{UID: "uid-1", DeletionTimestamp: s.deleted, Finalizers: []string{"f"}}}
			ra.Spec.Verification, ra.Status.Endpoint = s.verification, s.endpoint
			meta.SetStatusCondition(&ra.Status.Conditions, metav1.Condition{Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: "ObjectNotFound"})
			d := &v1alpha1.Delegation{ObjectMeta: metav1.ObjectMeta{DeletionTimestamp: &now, Finalizers: []string{v1alpha1.DeliveryFinalizer}}}
			v, err := a.viewOf(t.Context(), ra, d)
			if err != nil || (v.client != nil) != s.want || (v.Problem == nil) != s.want {
				t.Errorf("client %p, problem %+v, error %v; want a client: %t", v.client, v.Problem, err, s.want)
			}
		})
	}
}

func TestContractDecidesPushAndLookup(t *testing.T) {
	pushes, silent := &v1alpha1.CardStatus{PushNotifications: true}, &v1alpha1.CardStatus{}
	for _, s := range []struct {
		name string
		mode v1alpha1.UpdateMode
		card *v1alpha1.CardStatus
		want bool
	}{
		{"Auto: an agent whose card offers it is asked to push", v1alpha1.UpdatesAuto, pushes, true},
		{"Auto: an agent whose card doesn't offer it isn't", v1alpha1.UpdatesAuto, silent, false},
		{"Auto: an agent without a card isn't", v1alpha1.UpdatesAuto, nil, false},
		{"Push: an agent whose card offers it is asked to push", v1alpha1.UpdatesPush, pushes, true},
		{"Push: an agent whose card doesn't offer it isn't", v1alpha1.UpdatesPush, silent, false},
		{"Push: an agent without a card is", v1alpha1.UpdatesPush, nil, true},
		{"Poll: no agent is asked to push", v1alpha1.UpdatesPoll, pushes, false},
	} {
		t.Run(s.name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{}
			ra.Spec.Updates.Mode, ra.Status.Card = s.mode, s.card
			if got := (&Agents{}).readContract(ra).pushes; got != s.want {
				t.Errorf("%t, want %t", got, s.want)
			}
		})
	}
	for _, s := range []struct {
		name, version string
		mode, want    v1alpha1.LookupMode
	}{
		{"a promise about ListTasks counts", "1.0", v1alpha1.LookupAuthoritative, v1alpha1.LookupAuthoritative},
		{"a promise about ListTasks is void with A2A 0.3, which doesn't have it", "0.3.0", v1alpha1.LookupAuthoritative, v1alpha1.LookupNone},
	} {
		t.Run(s.name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{Spec: specOf("https://a.example.com")}
			ra.Spec.Contract.TaskLookup.Mode, ra.Status.Endpoint = s.mode, &ra.Spec.Interfaces[0]
			ra.Status.Endpoint.ProtocolVersion = s.version
			if got := (&Agents{}).readContract(ra).Lookup; got != s.want {
				t.Errorf("%s, want %s", got, s.want)
			}
		})
	}
}

func TestServiceAccountTokens(t *testing.T) {
	const audience = "https://finance.example.com"
	c := newCluster(t)
	newAgent := func(audience string, hasAccount bool) (*v1alpha1.RemoteAgent, *corev1.ServiceAccount) {
		ns := c.newNamespace()
		ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "finance", UID: types.UID(ns)}}
		ra.Spec.Authentication = &v1alpha1.Authentication{ServiceAccountToken: &v1alpha1.ServiceAccountTokenAuthentication{
			ServiceAccountName: "robot", Audience: audience, Expiration: metav1.Duration{Duration: 10 * time.Minute},
		}}
		account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "robot"}}
		if hasAccount {
			c.create(account)
		}
		return ra, account
	}
	check := func(t *testing.T, keeper *auth.Keeper, ra *v1alpha1.RemoteAgent) (auth.Credentials, error) {
		creds, err := keeper.For(t.Context(), ra)
		if err != nil {
			t.Fatal(err)
		}
		return creds, creds.Check(t.Context())
	}
	t.Run("the agent gets a token of its ServiceAccount for its audience", func(t *testing.T) {
		ra, _ := newAgent(audience, true)
		creds, err := check(t, c.Agents.Credentials, ra)
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, audience, nil)
		if err := errors.Join(err, creds.Authorize(request)); err != nil {
			t.Fatal(err)
		}
		token, _ := strings.CutPrefix(request.Header.Get("Authorization"), "Bearer ")
		review := &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: token, Audiences: []string{audience}}}
		c.must(c.admin.Create(t.Context(), review))
		if want := "system:serviceaccount:" + ra.Namespace + ":robot"; !review.Status.Authenticated || review.Status.User.Username != want {
			t.Errorf("the token is of %+v, want %s", review.Status, want)
		}
	})
	t.Run("a missing ServiceAccount is named", func(t *testing.T) {
		ra, _ := newAgent(audience, false)
		_, err := check(t, c.Agents.Credentials, ra)
		if p := explainAuth(err); p == nil || p.Reason != v1alpha1.ReasonObjectNotFound || !strings.Contains(p.Message, `ServiceAccount "robot"`) || !(&RemoteAgentReconciler{Agents: c.Agents}).judgeAuth(err).needsRetry {
			t.Errorf("%v, explained %+v", err, p)
		}
	})
	t.Run("no agent gets a token that the API server accepts", func(t *testing.T) {
		_, account := newAgent("", true)
		own := &authenticationv1.TokenRequest{}
		c.must(c.admin.SubResource("token").Create(t.Context(), account, own))
		ra, _ := newAgent(own.Spec.Audiences[0], true)
		creds, err := check(t, c.Agents.Credentials, ra)
		if !errors.Is(err, auth.ErrAudience) {
			t.Errorf("a token for %s: %v; want %v", own.Spec.Audiences[0], err, auth.ErrAudience)
		}
		if err := creds.Authorize(httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)); !errors.Is(err, auth.ErrAudience) {
			t.Errorf("a request is authorized with it: %v", err)
		}
	})
	t.Run("if the operator may not request tokens, the message says how to permit it", func(t *testing.T) {
		ra, _ := newAgent(audience, true)
		as := rest.CopyConfig(config)
		as.Impersonate.UserName = "system:serviceaccount:" + ra.Namespace + ":stranger"
		weak, err := client.New(as, client.Options{Scheme: c.admin.Scheme()})
		c.must(err)
		_, err = check(t, &auth.Keeper{Live: c.admin, Cluster: weak, Clock: clock.RealClock{}}, ra)
		if p := explainAuth(err); !errors.Is(err, auth.ErrForbidden) || p == nil || !strings.Contains(p.Message, "serviceaccounts/token") {
			t.Errorf("%v, explained %+v", err, p)
		}
	})
}
