// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package remoteagent

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/rest"
	"k8s.io/utils/clock"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/test/util/controllertest"
)

func TestServiceAccountTokens(t *testing.T) {
	const audience = "https://finance.example.com"
	c := controllertest.StartCluster(t)
	newAgent := func(audience string, hasAccount bool) (*v1alpha1.RemoteAgent, *corev1.ServiceAccount) {
		ns := c.NewNamespace()
		ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "finance", UID: types.UID(ns)}}
		ra.Spec.Authentication = &v1alpha1.Authentication{ServiceAccountToken: &v1alpha1.ServiceAccountTokenAuthentication{
			ServiceAccountName: "robot", Audience: audience, Expiration: metav1.Duration{Duration: 10 * time.Minute},
		}}
		account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: ns, Name: "robot"}}
		if hasAccount {
			c.Create(account)
		}
		return ra, account
	}
	check := func(t *testing.T, provider *auth.Provider, ra *v1alpha1.RemoteAgent) (auth.Credentials, error) {
		creds, err := provider.For(t.Context(), ra)
		if err != nil {
			t.Fatal(err)
		}
		return creds, creds.Check(t.Context())
	}
	t.Run("the agent gets a token of its ServiceAccount for its audience", func(t *testing.T) {
		ra, _ := newAgent(audience, true)
		creds, err := check(t, c.Pool.Credentials, ra)
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, audience, nil)
		if err := errors.Join(err, creds.Authorize(request)); err != nil {
			t.Fatal(err)
		}
		token, _ := strings.CutPrefix(request.Header.Get("Authorization"), "Bearer ")
		review := &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: token, Audiences: []string{audience}}}
		c.Must(c.Admin.Create(t.Context(), review))
		if want := "system:serviceaccount:" + ra.Namespace + ":robot"; !review.Status.Authenticated || review.Status.User.Username != want {
			t.Errorf("the token is of %+v, want %s", review.Status, want)
		}
	})
	t.Run("a missing ServiceAccount is named", func(t *testing.T) {
		ra, _ := newAgent(audience, false)
		_, err := check(t, c.Pool.Credentials, ra)
		p := agentpool.ExplainAuth(err)
		if p == nil || p.Reason != v1alpha1.ReasonObjectNotFound || !strings.Contains(p.Message, `ServiceAccount "robot"`) ||
			!(&Reconciler{Agents: c.Pool}).classifyAuthError(err).needsRetry {
			t.Errorf("%v, explained %+v", err, p)
		}
	})
	t.Run("no agent gets a token that the API server accepts", func(t *testing.T) {
		_, account := newAgent("", true)
		own := &authenticationv1.TokenRequest{}
		c.Must(c.Admin.SubResource("token").Create(t.Context(), account, own))
		ra, _ := newAgent(own.Spec.Audiences[0], true)
		creds, err := check(t, c.Pool.Credentials, ra)
		if !errors.Is(err, auth.ErrAudience) {
			t.Errorf("a token for %s: %v; want %v", own.Spec.Audiences[0], err, auth.ErrAudience)
		}
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
		if err := creds.Authorize(request); !errors.Is(err, auth.ErrAudience) {
			t.Errorf("a request is authorized with it: %v", err)
		}
	})
	t.Run("if the operator may not request tokens, the message explains how to permit it", func(t *testing.T) {
		ra, _ := newAgent(audience, true)
		as := rest.CopyConfig(controllertest.Config)
		as.Impersonate.UserName = "system:serviceaccount:" + ra.Namespace + ":stranger"
		weak, err := client.New(as, client.Options{Scheme: c.Admin.Scheme()})
		c.Must(err)
		_, err = check(t, &auth.Provider{APIReader: c.Admin, Cluster: weak, Clock: clock.RealClock{}}, ra)
		p := agentpool.ExplainAuth(err)
		if !errors.Is(err, auth.ErrForbidden) || p == nil || !strings.Contains(p.Message, "serviceaccounts/token") {
			t.Errorf("%v, explained %+v", err, p)
		}
	})
}
