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
	shared := controllertest.StartCluster(t)

	t.Run("the agent gets a token of its ServiceAccount for its audience", func(t *testing.T) {
		c := forSubtest(t, shared)
		account := createServiceAccount(c)
		credentials := credentialsFor(c, c.Pool.Credentials, account.Namespace, audience)
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, audience, nil)

		c.Must(credentials.Check(t.Context()))
		c.Must(credentials.Authorize(request))

		token := strings.TrimPrefix(request.Header.Get("Authorization"), "Bearer ")
		review := &authenticationv1.TokenReview{Spec: authenticationv1.TokenReviewSpec{Token: token, Audiences: []string{audience}}}
		c.Must(c.Admin.Create(t.Context(), review))

		want := "system:serviceaccount:" + account.Namespace + ":robot"
		if !review.Status.Authenticated || review.Status.User.Username != want {
			t.Errorf("the review of the token is %+v, want it to authenticate %s", review.Status, want)
		}
	})

	t.Run("a missing ServiceAccount is named and retried", func(t *testing.T) {
		c := forSubtest(t, shared)
		r := &Reconciler{Agents: c.Pool}

		err := credentialsFor(c, c.Pool.Credentials, c.NewNamespace(), audience).Check(t.Context())

		problem := agentpool.ExplainAuth(err)
		if problem == nil || problem.Reason != v1alpha1.ReasonObjectNotFound {
			t.Fatalf("the error %v is explained as %+v, want ObjectNotFound", err, problem)
		}
		if want := `ServiceAccount "robot"`; !strings.Contains(problem.Message, want) {
			t.Errorf("the message is %q, want it to contain %q", problem.Message, want)
		}
		if !r.classifyAuthError(err).needsRetry {
			t.Errorf("the error %v isn't retried", err)
		}
	})

	t.Run("no agent gets a token that the API server accepts", func(t *testing.T) {
		c := forSubtest(t, shared)
		account := createServiceAccount(c)
		defaulted := &authenticationv1.TokenRequest{}
		c.Must(c.Admin.SubResource("token").Create(t.Context(), account, defaulted))
		apiServerAudience := defaulted.Spec.Audiences[0]

		credentials := credentialsFor(c, c.Pool.Credentials, account.Namespace, apiServerAudience)

		if err := credentials.Check(t.Context()); !errors.Is(err, auth.ErrAudience) {
			t.Errorf("Check() = %v, want %v", err, auth.ErrAudience)
		}
		request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", nil)
		if err := credentials.Authorize(request); !errors.Is(err, auth.ErrAudience) {
			t.Errorf("Authorize() = %v, want %v", err, auth.ErrAudience)
		}
	})

	t.Run("if the operator may not request tokens, the message explains how to permit it", func(t *testing.T) {
		c := forSubtest(t, shared)
		account := createServiceAccount(c)
		config := rest.CopyConfig(controllertest.Config)
		config.Impersonate.UserName = "system:serviceaccount:" + account.Namespace + ":stranger"
		unprivileged, err := client.New(config, client.Options{Scheme: c.Admin.Scheme()})
		c.Must(err)
		provider := &auth.Provider{APIReader: c.Admin, Cluster: unprivileged, Clock: clock.RealClock{}}

		err = credentialsFor(c, provider, account.Namespace, audience).Check(t.Context())

		if !errors.Is(err, auth.ErrForbidden) {
			t.Errorf("Check() = %v, want %v", err, auth.ErrForbidden)
		}
		if problem := agentpool.ExplainAuth(err); problem == nil || !strings.Contains(problem.Message, "serviceaccounts/token") {
			t.Errorf("the error is explained as %+v, want it to name serviceaccounts/token", problem)
		}
	})
}

// createServiceAccount creates the ServiceAccount "robot" in a new namespace.
func createServiceAccount(c *controllertest.Cluster) *corev1.ServiceAccount {
	c.Helper()

	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: c.NewNamespace(), Name: "robot"}}
	c.Create(account)
	return account
}

// credentialsFor returns the credentials of a RemoteAgent that uses tokens of the ServiceAccount "robot".
func credentialsFor(c *controllertest.Cluster, provider *auth.Provider, namespace, audience string) auth.Credentials {
	c.Helper()

	ra := &v1alpha1.RemoteAgent{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: "finance", UID: types.UID(namespace)}}
	ra.Spec.Authentication = &v1alpha1.Authentication{
		ServiceAccountToken: &v1alpha1.ServiceAccountTokenAuthentication{
			ServiceAccountName: "robot",
			Audience:           audience,
			Expiration:         metav1.Duration{Duration: 10 * time.Minute},
		},
	}

	credentials, err := provider.For(c.Context(), ra)
	c.Must(err)
	return credentials
}
