// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestLocalWebUIRefusesStrangersBeforeCallingTheCluster(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	server, calls := startCountingProxy(t)
	address, _ := s.startWebUI("--server", server, "--token", issueToken("anna", time.Hour), "-n", s.Namespace)

	inbox := request(t, address, "")

	expectResponse(t, inbox, http.StatusOK)
	if policy := inbox.header.Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") {
		t.Errorf("the Content-Security-Policy is %q, want default-src 'none'", policy)
	}
	callsBefore := calls.Load()
	if callsBefore == 0 {
		t.Fatal("the proxy counted no call for an admitted request, want at least one")
	}

	tests := map[string]struct {
		address string
		form    string
		headers []string
	}{
		"the printed address works only once": {
			address: address,
		},
		"another host is refused": {
			address: inbox.url,
			headers: []string{"Host: rebound.example"},
		},
		"a foreign origin is refused": {
			address: inbox.url,
			headers: []string{"Origin: https://evil.example"},
		},
		"a foreign form is refused": {
			address: inbox.url + "/mine",
			form:    "choice=approve",
			headers: []string{"Origin: null", "Sec-Fetch-Site: same-site"},
		},
		"a wrong secret is refused": {
			address: strings.Replace(inbox.url, "/inbox/", "A/inbox/", 1),
		},
		"a missing secret is refused": {
			address: address[:strings.LastIndex(address, "/")] + "/inbox/" + s.Namespace,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			got := request(t, tc.address, tc.form, tc.headers...)

			expectResponse(t, got, http.StatusForbidden)
		})
	}

	assert.Equal(t, "number of calls to the cluster", calls.Load(), callsBefore)
}

func TestWebUIShowsNoSecretAndNoCredential(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.startFinance()
	s.grant("anna", "cluster-admin")
	const value = "correct-horse"
	s.Create(s.Secret("bank-login", map[string]string{"password": value}))
	s.ask(s.reconciliation("mine").Part(v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{
		SecretKeyRef: &v1alpha1.KeyReference{Name: "bank-login", Key: "password"},
	}}))

	token := issueToken("anna", time.Hour)
	address, _ := s.startWebUI("--token", token, "-n", s.Namespace)
	root := rootOf(t, address)

	// Each response is searched with its address and headers.
	all := fmt.Sprint(request(t, root+"file/"+s.Namespace+"/mine/sent/3", ""))
	if !strings.Contains(all, "Secret bank-login") {
		t.Errorf("want the name of the Secret bank-login in: %s", all)
	}
	for _, path := range s.allPaths() {
		got := request(t, root+path, "")
		expectResponse(t, got, http.StatusOK)
		all += fmt.Sprint(got)
	}

	for _, secret := range []string{value, base64.StdEncoding.EncodeToString([]byte(value)), token} {
		if strings.Contains(all, secret) {
			t.Errorf("a response contains %s", secret)
		}
	}
}

func TestSharedWebUIUsesOnlyTheTokenOfEachRequest(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	other := scene{Space: cluster.Space(t), t: t}
	other.grant("eve", approver)
	s.startFinance()
	approval := "choice=approve&digest=" + s.ask(s.reconciliation("mine")).Status.Questions[0].Digest

	// This process has an administrator's kubeconfig, which it must not use.
	root := s.awaitAddress(s.StartPlugin("ui", "--shared=127.0.0.1:0", "--namespaces", s.Namespace+","+other.Namespace))
	question := root + "inbox/" + s.Namespace + "/mine"
	ben := bearer("ben")

	t.Run("an approver reads every page", func(t *testing.T) {
		for _, path := range s.allPaths() {
			expectResponse(t, request(t, root+path, "", ben), http.StatusOK)
		}
	})

	strangers := map[string]struct {
		header     string
		wantStatus int
	}{
		"a proxy's user header": {header: "X-Forwarded-User: ben", wantStatus: http.StatusUnauthorized},
		"an empty token":        {header: "Authorization: Bearer ", wantStatus: http.StatusUnauthorized},
		"a forged token":        {header: "Authorization: Bearer forged", wantStatus: http.StatusUnauthorized},
		"an expired token":      {header: "Authorization: Bearer " + issueToken("ben", -time.Hour), wantStatus: http.StatusUnauthorized},
		"another team's token":  {header: bearer("eve"), wantStatus: http.StatusForbidden},
	}
	for name, tc := range strangers {
		t.Run(name+" gives no access", func(t *testing.T) {
			responses := []response{request(t, question, approval, tc.header)}
			for _, path := range append(s.allPaths(), "events/"+s.Namespace) {
				responses = append(responses, request(t, root+path, "", tc.header))
			}

			for _, got := range responses {
				expectResponse(t, got, tc.wantStatus)
				assert.Omits(t, got.url, got.body, "finance", "(1)") // neither the agent nor the number of questions
			}
		})
	}

	t.Run("a user is offered only readable namespaces", func(t *testing.T) {
		got := request(t, root+"?namespace=", "", bearer("eve"))

		if !strings.Contains(got.body, other.Namespace) {
			t.Errorf("want the namespace %s in:\n%s", other.Namespace, got.body)
		}
		assert.Omits(t, got.url, got.body, s.Namespace)
	})

	t.Run("another site's form is refused despite the session", func(t *testing.T) {
		expectResponse(t, request(t, question, approval, ben, "Sec-Fetch-Site: cross-site"), http.StatusForbidden)
	})

	t.Run("a reply to another digest is refused", func(t *testing.T) {
		expectResponse(t, request(t, question, approval+"0", ben), http.StatusConflict)
	})

	if names := s.Kubectl("get", "delegations", "-o", "name"); strings.Contains(names, "reply") {
		t.Errorf("want no reply after these refusals, got: %s", names)
	}

	s.Kubectl("delete", "rolebinding", "ben-"+approver)
	harness.Eventually(t, harness.Patience, "ben to lose access although his watch runs", func(context.Context) (bool, string) {
		got := request(t, root+"work/"+s.Namespace, "", ben)
		return got.status == http.StatusForbidden, got.body
	})
}

// allPaths returns the paths of all pages and files of the Delegation mine.
func (s scene) allPaths() []string {
	return []string{
		"inbox/" + s.Namespace,
		"inbox/" + s.Namespace + "/mine",
		"work/" + s.Namespace,
		"conversation/" + s.Namespace + "/mine",
		"agents/" + s.Namespace,
		"file/" + s.Namespace + "/mine/sent/1",
		"file/" + s.Namespace + "/mine/1/message.txt",
	}
}

// startCountingProxy runs a proxy in front of the API server. It returns its URL and the number of calls that the
// web UI has made on behalf of requests. Each admitted request begins with an access review.
func startCountingProxy(t *testing.T) (string, *atomic.Int32) {
	t.Helper()

	calls := &atomic.Int32{}
	proxy := startProxy(t, func(r *http.Request) {
		if !r.URL.Query().Has("watch") {
			calls.Add(1)
		}
	})

	return proxy.URL, calls
}

// startProxy runs a proxy in front of the API server, which passes each request to observe.
func startProxy(t *testing.T, observe func(*http.Request)) *httptest.Server {
	t.Helper()

	target, err := url.Parse(config.Host)
	if err != nil {
		t.Fatal(err)
	}
	transport, err := rest.TransportFor(rest.AnonymousClientConfig(config))
	if err != nil {
		t.Fatal(err)
	}

	proxy := httptest.NewTLSServer(&httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(target)
		observe(r.In)
	}})
	t.Cleanup(proxy.Close)

	return proxy
}
