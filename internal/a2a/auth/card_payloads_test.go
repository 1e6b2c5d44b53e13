// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package auth

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/test/util/cardtest"
)

func TestSignatureMayCoverAnyCanonicalForm(t *testing.T) {
	// The example of A2A 1.0, section 8.4.1.
	const example = `{"name": "Example Agent", "description": "", ` +
		`"capabilities": {"streaming": false, "pushNotifications": false, "extensions": []}, "skills": []}`
	const withDefaults = `{"name":"a","documentationUrl":"","provider":{},` +
		`"capabilities":{"streaming":false,"extensions":[{"uri":"u","required":false,"description":"",` +
		`"params":{"a":"","b":[],"c":null,"d":0,"e":[1,"",{}]}}]},` +
		`"supportedInterfaces":[{"url":"https://a","tenant":""}],"securitySchemes":` +
		`{"m":{"mtlsSecurityScheme":{"description":""}}},"skills":[],"unknown":{"x":""}}`
	signer, trusted := newTrustedSigner(t)

	tests := map[string]struct {
		served string
		signed string
	}{
		"the example in the specification's form": {
			served: example,
			signed: `{"capabilities":{"pushNotifications":false,"streaming":false},"description":"","name":"Example Agent","skills":[]}`,
		},
		"the example in the SDKs' form": {
			served: example,
			signed: `{"capabilities":{"pushNotifications":false,"streaming":false},"name":"Example Agent"}`,
		},
		"default values as they are served": {
			served: withDefaults,
			signed: withDefaults,
		},
		"default values in the specification's form": {
			served: withDefaults,
			signed: `{"name":"a","documentationUrl":"","provider":{},` +
				`"capabilities":{"streaming":false,"extensions":[{"uri":"u",` +
				`"params":{"a":"","b":[],"c":null,"d":0,"e":[1,"",{}]}}]},"supportedInterfaces":[{"url":"https://a"}],"securitySchemes":` +
				`{"m":{"mtlsSecurityScheme":{}}},"skills":[],"unknown":{"x":""}}`,
		},
		"default values in the SDKs' form": {
			served: withDefaults,
			signed: `{"name":"a","capabilities":{"streaming":false,"extensions":[{"uri":"u","params":{"d":0,"e":[1]}}]},` +
				`"supportedInterfaces":[{"url":"https://a"}]}`,
		},
		"another order, and other spellings of numbers and characters": {
			served: `{"skills":[],"x":{"\ud83d\ude00":1.0e2,"\ufb33":"\u00e9\/"},"name":"a"}`,
			signed: "{\"name\":\"a\",\"skills\":[],\"x\":{\"\U0001f600\":100,\"\ufb33\":\"é/\"}}",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			entry := signer.Entry(t, tc.signed, nil)

			got, err := verifyCard(cardtest.With(t, tc.served, entry), trusted)
			requireError(t, err, nil)

			// The payload is exactly the signed form, so it verifies unchanged.
			again, err := verifyCard(cardtest.With(t, string(got.Payload), entry), trusted)
			requireError(t, err, nil)
			if diff := cmp.Diff(string(got.Payload), string(again.Payload)); diff != "" {
				t.Errorf("the payload changes when it is verified again (-first +second):\n%s", diff)
			}
		})
	}
}

func TestRemovingASignedDefaultInvalidatesTheCard(t *testing.T) {
	const signed = `{"name":"a","description":"","capabilities":{"streaming":false},"skills":[]}`
	signer, trusted := newTrustedSigner(t)

	for name, served := range map[string]string{
		"description removed": `{"name":"a","capabilities":{"streaming":false},"skills":[]}`,
		"streaming removed":   `{"name":"a","description":"","capabilities":{},"skills":[]}`,
		"streaming changed":   `{"name":"a","description":"","capabilities":{"streaming":true},"skills":[]}`,
		"skills removed":      `{"name":"a","description":"","capabilities":{"streaming":false}}`,
	} {
		t.Run(name, func(t *testing.T) {
			expectRejected(t, cardtest.With(t, served, signer.Entry(t, signed, nil)), trusted, errInvalid)
		})
	}
}
