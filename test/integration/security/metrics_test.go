// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	authenticationv1 "k8s.io/api/authentication/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// Metrics require HTTPS and the ClusterRole metrics-reader.
func TestWhoReadsMetrics(t *testing.T) {
	const metricPrefix = "controller_runtime_"

	s := cluster.Space(t)
	reader := tokenOf(t, s, "prometheus")
	s.Create(&rbacv1.ClusterRoleBinding{
		ObjectMeta: metav1.ObjectMeta{Name: s.Namespace + "-metrics"},
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: "delegation-operator-metrics-reader"},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.ServiceAccountKind, Namespace: s.Namespace, Name: "prometheus"}},
	})

	address := harness.FreeAddress(t)
	s.StartManager("--metrics-bind-address", address)
	harness.Eventually(t, harness.Patience, "the metrics", func(ctx context.Context) (bool, string) {
		status, text := scrape(ctx, "https://"+address+"/metrics", reader)
		return status == http.StatusOK && strings.Contains(text, metricPrefix), fmt.Sprintf("%d %.200s", status, text)
	})

	tests := map[string]struct {
		scheme string
		token  string
		// wantStatus is 0 if any refusal will do.
		wantStatus int
	}{
		"refuses a request without a token":    {scheme: "https", wantStatus: http.StatusUnauthorized},
		"refuses an invalid token":             {scheme: "https", token: "secret"},
		"refuses an account without the role":  {scheme: "https", token: tokenOf(t, s, "stranger"), wantStatus: http.StatusForbidden},
		"refuses a token for another audience": {scheme: "https", token: tokenOf(t, s, "client", "https://finance.example.com")},
		"refuses plain HTTP":                   {scheme: "http", token: reader},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			status, text := scrape(t.Context(), tt.scheme+"://"+address+"/metrics", tt.token)

			if status == http.StatusOK {
				t.Errorf("got status %d; want a refusal", status)
			}
			if tt.wantStatus != 0 && status != tt.wantStatus {
				t.Errorf("got status %d, %.200s; want %d", status, text, tt.wantStatus)
			}
			assert.Omits(t, "the response", text, metricPrefix)
		})
	}
}

// On loopback the manager may serve metrics without TLS and authentication.
func TestPlainMetricsOnLoopback(t *testing.T) {
	s := cluster.Space(t)
	address := harness.FreeAddress(t)

	s.StartManager("--metrics-bind-address", address, "--metrics-secure=false")

	harness.Eventually(t, harness.Patience, "the metrics", func(ctx context.Context) (bool, string) {
		status, text := scrape(ctx, "http://"+address+"/metrics", "")
		return status == http.StatusOK, fmt.Sprintf("%d %.200s", status, text)
	})
}

// tokenOf makes a ServiceAccount, and returns a token of it.
func tokenOf(t *testing.T, s *harness.Space, name string, audiences ...string) string {
	t.Helper()
	account := &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, Name: name}}
	s.Create(account)
	request := &authenticationv1.TokenRequest{Spec: authenticationv1.TokenRequestSpec{Audiences: audiences}}
	if err := s.Client.SubResource("token").Create(t.Context(), account, request); err != nil {
		t.Fatal(err)
	}
	return request.Status.Token
}

// scrape returns the status and the body at a URL. The status is 0 without a response.
func scrape(ctx context.Context, url, token string) (int, string) {
	selfSigned := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	httpClient := &http.Client{Transport: selfSigned, Timeout: harness.Patience}
	defer httpClient.CloseIdleConnections()

	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	if err != nil {
		return 0, err.Error()
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}

	resp, err := httpClient.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = resp.Body.Close() }()

	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}
