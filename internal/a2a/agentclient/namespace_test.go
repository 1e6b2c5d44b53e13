// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"errors"
	"net/http"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/auth"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestEveryBindingIdentifiesTheNamespace(t *testing.T) {
	for binding, withBinding := range allBindings {
		t.Run(binding, func(t *testing.T) {
			agent := serveHTTP2(t, respondWith(http.StatusInternalServerError, ""))
			client := connect(t, agent, withBinding, inNamespace("books"))

			send(t, client)
			client.Ping(t.Context())

			checkRequestCount(t, agent, 2)
			for _, request := range agent.recorded() {
				assert.Equal(t, "digests", request.Header.Values(egress.NamespaceHeader), []string{egress.NamespaceDigest("books")})
			}
		})
	}
}

// The API server and package auth refuse these settings first.
func TestNoSettingReplacesTheNamespace(t *testing.T) {
	other := egress.NamespaceDigest("shop")
	settings := map[string]func(*Config){
		"a header":           func(c *Config) { c.Header = http.Header{egress.NamespaceHeader: {other}} },
		"a credential":       withCredential(egress.NamespaceHeader, other),
		"the session header": func(c *Config) { c.SessionHeader = egress.NamespaceHeader },
	}
	for name, setting := range settings {
		t.Run(name, func(t *testing.T) {
			agent := serveBody(t, http.StatusInternalServerError, "")

			send(t, connect(t, agent, setting, inNamespace("books")).With(CallOptions{Session: other}))

			assert.Equal(t, "digests", agent.firstRequest(t).Header.Values(egress.NamespaceHeader), []string{egress.NamespaceDigest("books")})
		})
	}
}

func TestRefusalOfTheNamespaceIsDefinite(t *testing.T) {
	agent := serveBody(t, http.StatusForbidden, rpcError(`{"code":-31403,"message":"no"}`), egress.NamespaceRefusedHeader, "true")

	result := send(t, connect(t, agent, withExpiredToken))

	checkOutcome(t, result, wire.Unauthorized, "NamespaceNotServed")
	checkRequestCount(t, agent, 1)
}

func TestCardRefusedForTheNamespaceDoesNotAdviseCredentials(t *testing.T) {
	agent := serveBody(t, http.StatusForbidden, "{}", egress.NamespaceRefusedHeader, "true")
	ra := &v1alpha1.RemoteAgent{Spec: v1alpha1.RemoteAgentSpec{CardURL: agent.url}}

	_, err := FetchCard(t.Context(), Network{Namespace: "books"}, ra, auth.Credentials{}, CardOptions{})

	if !errors.Is(err, ErrCardRefused) {
		t.Fatalf("got error %v, want %v", err, ErrCardRefused)
	}
	assert.Contains(t, "the error", err.Error(), "namespace not served", "NAMESPACES", "--namespaces")
	assert.Omits(t, "the error", err.Error(), "credentials")
	assert.Equal(t, "code", ClassifyCardError(t.Context(), err).Code, "NamespaceNotServed")
	assert.Equal(t, "digest", agent.firstRequest(t).Header.Get(egress.NamespaceHeader), egress.NamespaceDigest("books"))
}

func inNamespace(name string) func(*Config) {
	return func(c *Config) { c.Namespace = name }
}
