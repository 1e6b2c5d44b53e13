// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package message

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

func fromSecret(key string) v1alpha1.Part {
	return v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: "s", Key: key}}}
}

// Agents keep these digests. A release that computed other ones would reject its own tasks after a rebuild.
func TestContentDigestsNeverChange(t *testing.T) {
	digest := func(s string) string { return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(s))) }
	m := built(t, delegation(text("pay "), source("amount")), contents{"amount": "100"})
	want := wire.Content{
		Message: digest(`{"parts":[{"text":"pay "},{"valueFrom":{"configMapKeyRef":{"key":"amount","name":"ledger"}}}]}`),
		Inputs:  digest("1 3\n100"),
		Text:    digest("pay100"),
	}
	sent := m.Request.Message.Metadata
	if m.Content != want || len(sent) != 2 ||
		sent[v1alpha1.MessageDigestMetadataKey] != want.Message || sent[v1alpha1.InputsDigestMetadataKey] != want.Inputs {
		t.Errorf("the content is %+v and the metadata %v, want %+v", m.Content, sent, want)
	}
}

func TestSpecDigestIgnoresKeyOrderAndSpacing(t *testing.T) {
	digest := func(s string) string { return DigestSpec(delegation(data(s))) }
	first := digest(`{"amount":100,"to":{"bank":"a","name":"€"}}`)
	if second := digest(`{ "to": {"name": "\u20ac", "bank": "a"}, "amount": 100 }`); first != second {
		t.Errorf("one message has the digests %s and %s", first, second)
	}
	if first == digest(`{"amount":900,"to":{"bank":"a","name":"€"}}`) {
		t.Error("another amount has the same digest")
	}
}

func TestInputsDigestLeavesOutSecrets(t *testing.T) {
	d := delegation(source("amount"), fromSecret("pin"))
	digest := func(amount, pin string) string {
		return built(t, d, contents{"amount": amount, "pin": pin}).Content.Inputs
	}
	if digest("100", "1234") != digest("100", "4321") {
		t.Error("the digest depends on a Secret")
	}
	if digest("100", "1234") == digest("900", "1234") {
		t.Error("the digest doesn't depend on a ConfigMap")
	}
	sent := built(t, delegation(text("a"), fromSecret("pin")), contents{"pin": "1234"}).Request.Message.Metadata
	if got, isSent := sent[v1alpha1.InputsDigestMetadataKey]; isSent {
		t.Errorf("a message whose only input is a Secret has the digest %s", got)
	}
}

func TestInputsDigestLeavesOutTheQueryOfALink(t *testing.T) {
	digest := func(link string) string {
		m, err := Build(delegation(source("report")), record.Envelope{},
			func(v1alpha1.ValueSource) (Value, error) { return Value{URL: link}, nil })
		if err != nil {
			t.Fatal(err)
		}
		return m.Content.Inputs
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
		d := delegation(text("a"))
		d.Spec.Message.Metadata = object(fmt.Sprintf(`{%q: "forged"}`, key))
		if _, err := Build(d, record.Envelope{}, nil); !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), key) {
			t.Errorf("%s: the error is %v, want one that names the key", key, err)
		}
	}
}

func TestBodyDigestNeedsTheKeyOfASecret(t *testing.T) {
	digest := func(pin, key string) string {
		m, err := Build(delegation(fromSecret("pin")), record.Envelope{}, func(v1alpha1.ValueSource) (Value, error) {
			return Value{Content: []byte(pin), DigestKey: []byte(key)}, nil
		})
		if err != nil {
			t.Fatal(err)
		}
		return m.Digest
	}
	switch sent := digest("1234", "uid-1"); {
	case sent != digest("1234", "uid-1"):
		t.Error("the same Secret has another digest")
	case sent == digest("1235", "uid-1"):
		t.Error("a changed Secret has the same digest")
	case sent == digest("1234", "uid-2"):
		t.Error("a guess can be tested without the key")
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
