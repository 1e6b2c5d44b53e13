// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestAuthenticationSchema(t *testing.T) {
	const of = "spec.authentication"
	ref := object("name", "finance", "key", "token")
	name := object("name", "finance")
	apiKey := func(header string) *unstructured.Unstructured {
		return authentication("apiKey", object("header", header, "secretRef", ref))
	}

	// oauth2 overrides the members of a valid configuration. A nil value removes one.
	oauth2 := func(pairs ...any) *unstructured.Unstructured {
		members := object("tokenURL", "https://login.example.com/token", "clientId", "operator", "clientSecretRef", ref)
		for key, value := range object(pairs...) {
			members[key] = value
			if value == nil {
				delete(members, key)
			}
		}
		return authentication("oauth2", members)
	}

	robot := object("serviceAccountName", "robot", "audience", "api://AzureADTokenExchange")
	account := func(pairs ...any) *unstructured.Unstructured {
		return authentication("serviceAccountToken", object(pairs...))
	}

	checkManifests(t, []row{
		{name: "accepts a bearer token", manifest: authentication("bearer", object("secretRef", ref))},
		{name: "accepts basic authentication", manifest: authentication("basic", object("secretRef", name))},
		{name: "accepts an API key", manifest: apiKey("X-API-Key")},
		{name: "accepts apiKey in Authorization", manifest: apiKey("Authorization")},
		{
			name:     "accepts OAuth 2.0",
			manifest: oauth2("scopes", []any{"a2a.send", "https://example.com/.default"}, "clientAuthentication", "Post"),
		},
		{
			name:     "accepts a ServiceAccount token",
			manifest: account("serviceAccountName", "robot", "audience", "https://finance.example.com", "expiration", "10m"),
		},
		{name: "accepts a client assertion", manifest: oauth2("clientSecretRef", nil, "clientAssertion", robot)},
		{name: "accepts tokenExchange without clientId", manifest: oauth2("clientSecretRef", nil, "clientId", nil, "tokenExchange", robot)},
		{
			name:     "accepts additional token parameters",
			manifest: oauth2("parameters", object("audience", "https://finance.example.com", "subject_token_type", "x")),
		},
		{
			name:     "refuses clientAssertion without clientId",
			manifest: oauth2("clientSecretRef", nil, "clientId", nil, "clientAssertion", robot),
			invalid:  of + ".oauth2",
		},
		{name: "refuses a client secret and an assertion", manifest: oauth2("clientAssertion", robot), invalid: of + ".oauth2"},
		{name: "refuses no proof of the client", manifest: oauth2("clientSecretRef", nil), invalid: of + ".oauth2"},
		{
			name:     "refuses the parameter grant_type",
			manifest: oauth2("parameters", object("grant_type", "password")),
			invalid:  of + ".oauth2.parameters",
		},
		{
			name:     "refuses the parameter client_secret",
			manifest: oauth2("parameters", object("Client_Secret", "x")),
			invalid:  of + ".oauth2.parameters",
		},
		{
			name:     "refuses the parameter scope with a space",
			manifest: oauth2("parameters", object("scope ", "x")),
			invalid:  of + ".oauth2.parameters",
		},
		{name: "refuses no method", manifest: authentication(), invalid: of},
		{
			name:     "refuses two methods",
			manifest: authentication("bearer", object("secretRef", ref), "basic", object("secretRef", name)),
			invalid:  of,
		},
		{name: "refuses a header with a line break", manifest: apiKey("X-API\nKey"), invalid: of + ".apiKey.header"},
		{name: "refuses apiKey in A2A-Version", manifest: apiKey("a2a-Version"), invalid: of + ".apiKey.header"},
		{name: "refuses apiKey in Content-Length", manifest: apiKey("Content-Length"), invalid: of + ".apiKey.header"},
		{name: "refuses apiKey in Host", manifest: apiKey("host"), invalid: of + ".apiKey.header"},
		{name: "refuses a relative tokenURL", manifest: oauth2("tokenURL", "/token"), invalid: of + ".oauth2.tokenURL"},
		{
			name:     "refuses a tokenURL with credentials",
			manifest: oauth2("tokenURL", "https://a:b@login.example.com/token"),
			invalid:  of + ".oauth2.tokenURL",
		},
		{
			name:     "refuses a tokenURL with a fragment",
			manifest: oauth2("tokenURL", "https://login.example.com/token#x"),
			invalid:  of + ".oauth2.tokenURL",
		},
		{name: "refuses a clientId with a line break", manifest: oauth2("clientId", "a\nb"), invalid: of + ".oauth2.clientId"},
		{name: "refuses two scopes in one", manifest: oauth2("scopes", []any{"a b"}), invalid: of + ".oauth2.scopes[0]"},
		{name: "refuses a scope with a backslash", manifest: oauth2("scopes", []any{`a\b`}), invalid: of + ".oauth2.scopes[0]"},
		{
			name:     "refuses an unknown clientAuthentication",
			manifest: oauth2("clientAuthentication", "JWT"),
			invalid:  of + ".oauth2.clientAuthentication",
		},
		{
			name:     "refuses no audience",
			manifest: account("serviceAccountName", "robot", "audience", ""),
			invalid:  of + ".serviceAccountToken.audience",
		},
		{
			name:     "refuses a ServiceAccount of another namespace",
			manifest: account("serviceAccountName", "hr/robot", "audience", "a"),
			invalid:  of + ".serviceAccountToken.serviceAccountName",
		},
		{
			name:     "refuses an expiration too short",
			manifest: account("serviceAccountName", "robot", "audience", "a", "expiration", "9m"),
			invalid:  of + ".serviceAccountToken.expiration",
		},
	})
}

func TestHeadersSchema(t *testing.T) {
	ref := object("name", "finance", "key", "token")
	headers := func(names ...string) change {
		var list []any
		for _, name := range names {
			list = append(list, object("name", name, "value", "books"))
		}
		return set(list, "spec", "headers")
	}
	bearer := set(object("secretRef", ref), "spec", "authentication", "bearer")
	apiKey := set(object("header", "X-API-Key", "secretRef", ref), "spec", "authentication", "apiKey")
	session := func(name string) change { return set(name, "spec", "sessionHeader") }

	rows := []row{
		{
			name:     "accepts headers beside authentication and a session",
			manifest: remoteAgent(headers("X-Tenant", "Accept-Language"), bearer, session("X-Session")),
		},
		{name: "accepts Authorization without authentication", manifest: remoteAgent(headers("Authorization"))},
		{name: "accepts Authorization beside an API key", manifest: remoteAgent(headers("Authorization"), apiKey)},
		{name: "refuses Authorization beside a token", manifest: remoteAgent(headers("authorization"), bearer), invalid: "spec"},
		{name: "refuses the header of the API key", manifest: remoteAgent(headers("x_api_key"), apiKey), invalid: "spec"},
		{name: "refuses the header of the session", manifest: remoteAgent(headers("x-session"), session("X-Session")), invalid: "spec"},
		{name: "refuses a session in Authorization", manifest: remoteAgent(bearer, session("Authorization")), invalid: "spec"},
		{
			name:     "refuses a session in Authorization without authentication",
			manifest: remoteAgent(session("authorization")),
			invalid:  "spec",
		},
		{
			name:     "refuses a session in Authorization beside an API key",
			manifest: remoteAgent(apiKey, session("Authorization")),
			invalid:  "spec",
		},
		{name: "refuses a session in the header of the API key", manifest: remoteAgent(apiKey, session("x_api_key")), invalid: "spec"},
		{name: "refuses two spellings of a name", manifest: remoteAgent(headers("X-Tenant", "x_tenant")), invalid: "spec.headers"},
		{
			name:     "refuses a value and a Secret",
			manifest: remoteAgent(set([]any{object("name", "X-Key", "value", "a", "secretRef", ref)}, "spec", "headers")),
			invalid:  "spec.headers[0]",
		},
	}

	for _, name := range []v1alpha1.HeaderName{
		"Host", "Transfer_Encoding", "A2A_Version", "traceparent", "Tracestate", "X_Forwarded_For", "X-Idempotency-Key",
	} {
		rows = append(rows, row{
			name:     "refuses the header " + string(name),
			manifest: remoteAgent(headers(string(name))),
			invalid:  "spec.headers[0].name",
		})
		rows = append(rows, row{
			name:     "refuses a session in " + string(name),
			manifest: remoteAgent(session(string(name))),
			invalid:  "spec.sessionHeader",
		})
		if !name.IsReserved() {
			t.Errorf("the manager would send %s", name)
		}
	}

	checkManifests(t, rows)
}

func TestTLSSchema(t *testing.T) {
	ref := object("name", "ca", "key", "ca.crt")
	with := func(pairs ...any) change { return set(object(pairs...), "spec", "tls") }
	explicitInterface := func(url string) change {
		return set([]any{object("url", url)}, "spec", "interfaces")
	}

	checkManifests(t, []row{
		{
			name: "accepts CA, client certificate and serverName",
			manifest: remoteAgent(with("caSecretRef", ref, "clientCertSecretRef",
				object("name", "own"), "serverName", "finance.example.com")),
		},
		{name: "accepts authorities in a ConfigMap", manifest: remoteAgent(with("caConfigMapRef", ref))},
		{
			name:     "accepts explicit interfaces",
			manifest: remoteAgent(unset("spec", "cardURL"), explicitInterface("https://finance.example.com/a2a"), with("caSecretRef", ref)),
		},
		{name: "refuses an empty tls", manifest: remoteAgent(with()), invalid: "spec.tls"},
		{
			name:     "refuses two sources of authorities",
			manifest: remoteAgent(with("caSecretRef", ref, "caConfigMapRef", ref)),
			invalid:  "spec.tls",
		},
		{
			name:     "refuses a serverName with a port",
			manifest: remoteAgent(with("serverName", "finance.example.com:443")),
			invalid:  "spec.tls.serverName",
		},
		{
			name:     "refuses an http cardURL",
			manifest: remoteAgent(set("http://finance.example.com", "spec", "cardURL"), with("caSecretRef", ref)),
			invalid:  "spec",
		},
		{
			name:     "refuses an http interface",
			manifest: remoteAgent(explicitInterface("http://finance.example.com/a2a"), with("caSecretRef", ref)),
			invalid:  "spec",
		},
	})
}

// The message of a rule names the fields and what to do.
func TestAuthenticationRemedy(t *testing.T) {
	s := cluster.Space(t)

	err := tryCreate(t, s, authentication())

	cause := requireRefused(t, err, "spec.authentication")
	assert.Contains(t, "the refusal", cause.Message, "exactly one", "bearer", "basic", "apiKey", "oauth2", "serviceAccountToken", "remove")
}

// The samples of authentication are accepted, with no field that the schema does not know.
func TestAuthenticationSamples(t *testing.T) {
	s := cluster.Space(t)
	files, err := filepath.Glob(filepath.Join(harness.Root(t), "config", "samples", "auth", "*.yaml"))
	if err != nil || len(files) != 10 {
		t.Fatalf("%d samples, error %v; want one for each of the 9 kinds, and one of a verified card", len(files), err)
	}

	for _, file := range files {
		t.Run("accepts "+filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}

			for _, document := range strings.Split(string(text), "\n---\n") {
				u := &unstructured.Unstructured{}
				if err := utilyaml.Unmarshal([]byte(document), &u.Object); err != nil {
					t.Fatal(err)
				}

				if err := tryCreate(t, s, u); err != nil {
					t.Errorf("%s %s is refused: %v", u.GetKind(), u.GetName(), err)
				}
			}
		})
	}
}

func authentication(pairs ...any) *unstructured.Unstructured {
	return remoteAgent(set(object(pairs...), "spec", "authentication"))
}
