// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentpool

import (
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestStoredEndpointDigest(t *testing.T) {
	endpoint := &v1alpha1.AgentInterface{URL: "https://example.com/a2a", ProtocolBinding: "JSONRPC", ProtocolVersion: "1.0", Tenant: "acme"}

	assert.Stored(t, "the digest", digestEndpoint(endpoint), "sha256:b3d259a7eb4928244baef1528b5f02af")
}

// The digest covers the JSON of the Go types, so it also changes if a field moves or loses its omitempty.
func TestStoredCredentialsDigests(t *testing.T) {
	const (
		secret = "{name: s, key: k}"
		token  = "{serviceAccountName: a, audience: b, expiration: 10m}"
	)

	tests := map[string]struct {
		spec string
		want string
	}{
		"no credentials":          {spec: "{}", want: ""},
		"a bearer token":          {spec: "authentication: {bearer: {secretRef: " + secret + "}}", want: "d45e7e52253d8f7c"},
		"a password":              {spec: "authentication: {basic: {secretRef: {name: s}}}", want: "74c414ce29fcb9e0"},
		"an API key":              {spec: "authentication: {apiKey: {header: X-Key, secretRef: " + secret + "}}", want: "c95f08c6894d8bac"},
		"a service account token": {spec: "authentication: {serviceAccountToken: " + token + "}", want: "ba62beb57f135342"},
		"a client certificate":    {spec: "tls: {clientCertSecretRef: {name: s}}", want: "e2bdeaeeedc52c91"},
		"headers":                 {spec: "headers: [{name: B, value: b}, {name: A, secretRef: " + secret + "}]", want: "b093934cb8441b49"},
		"a session header":        {spec: "sessionHeader: X-Session", want: "cfd7f3077c7cebc3"},
		"OAuth 2.0":               {spec: "authentication: {oauth2: {tokenURL: 'https://example.com'}}", want: "4c6f10151ad74083"},
		"OAuth 2.0 with every field": {
			spec: "authentication: {oauth2: {tokenURL: 'https://example.com', clientId: c, clientSecretRef: " + secret +
				", clientAssertion: " + token + ", tokenExchange: " + token + "" +
				", parameters: {a: b}, scopes: [s], clientAuthentication: Basic}}",
			want: "8c81f435fb1e5a09",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			ra := &v1alpha1.RemoteAgent{}
			if err := yaml.UnmarshalStrict([]byte(tc.spec), &ra.Spec); err != nil {
				t.Fatal(err)
			}

			assert.Stored(t, "the digest", digestCaller(ra), tc.want)
		})
	}
}
