// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestVerificationSchema(t *testing.T) {
	const of = "spec.verification"
	ref := object("name", "finance-keys", "key", "jwks.json")
	with := func(pairs ...any) *unstructured.Unstructured {
		return remoteAgent(set(object(pairs...), "spec", "verification"))
	}
	published := func(url string) *unstructured.Unstructured { return with("jwksURL", url) }
	interfaces := set([]any{object("url", "https://finance.example.com/a2a")}, "spec", "interfaces")
	verification := set(object("secretRef", ref), "spec", "verification")

	checkManifests(t, []row{
		{name: "accepts keys in a Secret", manifest: with("secretRef", ref)},
		{name: "accepts published keys", manifest: published("https://finance.example.com/.well-known/jwks.json")},
		{name: "accepts a card by http", manifest: remoteAgent(verification, set("http://finance.example.com", "spec", "cardURL"))},
		{name: "refuses no key source", manifest: with(), invalid: of},
		{
			name:     "refuses two key sources",
			manifest: with("secretRef", ref, "jwksURL", "https://finance.example.com/jwks.json"),
			invalid:  of,
		},
		{name: "refuses no key of the Secret", manifest: with("secretRef", object("name", "finance-keys")), invalid: of + ".secretRef.key"},
		{name: "refuses keys by http", manifest: published("http://finance.example.com/jwks.json"), invalid: of + ".jwksURL"},
		{name: "refuses a relative jwksURL", manifest: published("/jwks.json"), invalid: of + ".jwksURL"},
		{
			name:     "refuses a jwksURL with credentials",
			manifest: published("https://a:b@finance.example.com/jwks.json"),
			invalid:  of + ".jwksURL",
		},
		{
			name:     "refuses a jwksURL that is too long",
			manifest: published("https://finance.example.com/" + strings.Repeat("a", 2048)),
			invalid:  of + ".jwksURL",
		},
		{name: "refuses explicit interfaces with a card", manifest: remoteAgent(verification, interfaces), invalid: "spec"},
		{
			name:     "refuses explicit interfaces without a card",
			manifest: remoteAgent(verification, interfaces, unset("spec", "cardURL")),
			invalid:  "spec",
		},
	})
}

// The messages of the rules name the fields and what to do.
func TestVerificationRemedy(t *testing.T) {
	s := cluster.Space(t)

	t.Run("names the key sources", func(t *testing.T) {
		err := tryCreate(t, s, remoteAgent(set(object(), "spec", "verification")))

		assert.Contains(t, "the refusal", requireRefused(t, err, "spec.verification").Message, "exactly one", "secretRef", "jwksURL")
	})

	t.Run("names both ways out of a conflict with interfaces", func(t *testing.T) {
		err := tryCreate(t, s, remoteAgent(
			set("https://finance.example.com/jwks.json", "spec", "verification", "jwksURL"),
			set([]any{object("url", "https://finance.example.com/a2a")}, "spec", "interfaces"),
		))

		assert.Contains(t, "the refusal", requireRefused(t, err, "spec").Message, "remove interfaces", "remove verification", "cardURL")
	})
}
