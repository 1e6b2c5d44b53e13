// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package message

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func TestSpecDigestIgnoresKeyOrderAndSpacing(t *testing.T) {
	digest := func(s string) string { return DigestSpec(delegation(data(s))) }
	want := digest(`{"amount":100,"to":{"bank":"a","name":"€"}}`)

	if got := digest(`{ "to": {"name": "\u20ac", "bank": "a"}, "amount": 100 }`); got != want {
		t.Errorf("the reformatted message has the digest %s, want %s", got, want)
	}
	if digest(`{"amount":900,"to":{"bank":"a","name":"€"}}`) == want {
		t.Error("another amount has the same digest")
	}
}

// A task's history lacks the request's metadata, so only the digest can show that the task belongs to another request.
func TestSpecDigestCoversRequestMetadata(t *testing.T) {
	digest := func(metadata string) string {
		d := delegation(text("a"))
		d.Spec.RequestMetadata = object(metadata)
		return DigestSpec(d)
	}

	if digest(`{"a":1}`) == digest(`{"a":2}`) {
		t.Error("different metadata have the same digest")
	}
	if digest(`{"a":1,"b":2}`) != digest(`{"b": 2, "a": 1}`) {
		t.Error("the digest depends on the order of keys")
	}
}

func TestInputsDigestLeavesOutSecrets(t *testing.T) {
	digest := func(amount, pin string) string {
		d := delegation(fromConfigMap("amount"), fromSecret("pin"))
		return mustBuild(t, d, contents{"amount": amount, "pin": pin}).Content.Inputs
	}

	if digest("100", "1234") != digest("100", "4321") {
		t.Error("the digest depends on a Secret")
	}
	if digest("100", "1234") == digest("900", "1234") {
		t.Error("the digest doesn't depend on a ConfigMap")
	}
}

func TestMessageWhoseOnlyInputIsASecretHasNoInputsDigest(t *testing.T) {
	m := mustBuild(t, delegation(text("a"), fromSecret("pin")), contents{"pin": "1234"})

	if got, ok := m.Request.Message.Metadata[v1alpha1.InputsDigestMetadataKey]; ok {
		t.Errorf("the inputs digest is %s, want none", got)
	}
}

func TestInputsDigestLeavesOutTheQueryOfALink(t *testing.T) {
	digest := func(link string) string {
		return mustBuildWithValue(t, fromConfigMap("report"), Value{URL: link}).Content.Inputs
	}

	if digest("https://example.com/a?signature=1") != digest("https://example.com/a?signature=2") {
		t.Error("the digest depends on the signature")
	}
	if digest("https://example.com/a") == digest("https://example.com/b") {
		t.Error("the digest doesn't depend on the path")
	}
}

func TestUsersCannotSetTheOperatorsMetadata(t *testing.T) {
	for _, key := range []string{v1alpha1.MessageDigestMetadataKey, v1alpha1.InputsDigestMetadataKey} {
		t.Run(key, func(t *testing.T) {
			d := withMetadata(delegation(text("a")), fmt.Sprintf(`{%q: "forged"}`, key))

			_, err := Build(d, record.Envelope{}, nil)

			if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), key) {
				t.Errorf("got the error %v, want %v with the key", err, ErrInvalid)
			}
		})
	}
}

func TestBodyDigestNeedsTheKeyOfASecret(t *testing.T) {
	digest := func(pin, key string) string {
		return mustBuildWithValue(t, fromSecret("pin"), Value{Content: []byte(pin), DigestKey: []byte(key)}).Digest
	}
	sent := digest("1234", "uid-1")

	if digest("1234", "uid-1") != sent {
		t.Error("the same Secret has another digest")
	}
	if digest("1235", "uid-1") == sent {
		t.Error("a changed Secret has the same digest")
	}
	if digest("1234", "uid-2") == sent {
		t.Error("a guess can be tested without the key")
	}
}
