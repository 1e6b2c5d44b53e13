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
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
)

func TestConnectExplainsWhyAnAgentIsUnusable(t *testing.T) {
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
		}, "ObjectNotFound", "spec.allowedNamespaces", ""},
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
			v, err := c.Agents.Connect(t.Context(), d)
			switch {
			case err != nil:
				t.Fatal(err)
			case (v.Problem == nil) != (s.reason == "") || (v.Client == nil) != (s.reason != "" && s.reason != v1alpha1.ReasonInvalidSpec):
				t.Fatalf("problem %+v, client %p; want %q", v.Problem, v.Client, s.reason)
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
		c.reconcile(d)
		now.Step(conditions.MissingGrace)
		if again := c.reconcile(d).RequeueAfter; again != agentpool.UnwatchedRetry {
			t.Errorf("the RemoteAgent is looked for again after %s, want %s", again, agentpool.UnwatchedRetry)
		}
		for _, condition := range c.read(d).Status.Conditions {
			status[ns] += strings.ReplaceAll(condition.Type+" "+condition.Reason+" "+condition.Message+"\n", ns, "AGENTS")
		}
	}
	if status[forbidden] != status[empty] || !strings.Contains(status[empty], "ObjectNotFound") {
		t.Errorf("forbidden:\n%s\nmissing:\n%s", status[forbidden], status[empty])
	}
}

// After a restart many workers need an agent concurrently. A client that lost the race would be closed.
func TestWorkersShareAClient(t *testing.T) {
	c := newCluster(t)
	ns := c.newNamespace()
	c.newAgent(ns, "http://127.0.0.1:1", nil)
	clients := make([]*agentclient.Client, 16)
	var workers sync.WaitGroup
	for i := range clients {
		workers.Go(func() {
			v, err := c.Agents.Connect(t.Context(), newDelegation(ns, ""))
			if err != nil || v.Problem != nil {
				t.Error(err, v.Problem)
			}
			clients[i] = v.Client
		})
	}
	workers.Wait()
	for i, got := range clients {
		if got == nil || got != clients[0] {
			t.Fatalf("worker %d has another client than worker 0: %p, %p", i, got, clients[0])
		}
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
	check := func(t *testing.T, keeper *auth.Provider, ra *v1alpha1.RemoteAgent) (auth.Credentials, error) {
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
		if p := agentpool.ExplainAuth(err); p == nil || p.Reason != v1alpha1.ReasonObjectNotFound || !strings.Contains(p.Message, `ServiceAccount "robot"`) || !(&RemoteAgentReconciler{Agents: c.Agents}).classifyAuthError(err).needsRetry {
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
		_, err = check(t, &auth.Provider{APIReader: c.admin, Cluster: weak, Clock: clock.RealClock{}}, ra)
		if p := agentpool.ExplainAuth(err); !errors.Is(err, auth.ErrForbidden) || p == nil || !strings.Contains(p.Message, "serviceaccounts/token") {
			t.Errorf("%v, explained %+v", err, p)
		}
	})
}
