// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package message

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// errSource is what a source fails with.
var errSource = errors.New("the ConfigMap is not there")

var testEnvelope = record.Envelope{MessageID: "m-71", ContextID: "c-recon-09"}

// delegation returns a Delegation whose message has these parts.
func delegation(parts ...v1alpha1.Part) *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{}
	d.Spec.Message.Parts = parts
	return d
}

func withMetadata(d *v1alpha1.Delegation, metadata string) *v1alpha1.Delegation {
	d.Spec.Message.Metadata = object(metadata)
	return d
}

func withRequestMetadata(d *v1alpha1.Delegation, metadata string) *v1alpha1.Delegation {
	d.Spec.RequestMetadata = object(metadata)
	return d
}

func text(s string) v1alpha1.Part { return v1alpha1.Part{Text: &s} }
func url(s string) v1alpha1.Part  { return v1alpha1.Part{URL: &s} }
func raw(b ...byte) v1alpha1.Part { return v1alpha1.Part{Raw: b} }
func data(s string) v1alpha1.Part { return v1alpha1.Part{Data: object(s)} }

func object(s string) *apiextensionsv1.JSON { return &apiextensionsv1.JSON{Raw: []byte(s)} }

func fromConfigMap(key string) v1alpha1.Part {
	return v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{Name: "ledger", Key: key}}}
}

func fromSecret(key string) v1alpha1.Part {
	return v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: "s", Key: key}}}
}

func named(part v1alpha1.Part, mediaType, filename string) v1alpha1.Part {
	part.MediaType = mediaType
	part.Filename = filename
	return part
}

// ledger is a message with every field set.
func ledger() *v1alpha1.Delegation {
	d := delegation(
		text("Reconcile September 2026 <now> & for ever"),
		data(`{"period":"2026-09","account":1234567890123456789,"rate":1.10,"open":null}`),
		named(url("https://files.example.com/statement.pdf"), "application/pdf", "statement.pdf"),
		named(raw(0, 1, 0xff), "application/octet-stream", ""),
		named(fromConfigMap("september.csv"), "text/csv", "september.csv"),
		named(fromConfigMap("scan"), "image/png", "scan.png"),
	)
	d.Spec.Message.Metadata = object(`{"https://example.com/priority":7,"https://example.com/limit":1.10}`)
	d.Spec.Message.Extensions = []string{"https://example.com/ext/v1", "https://example.com/ext/v2"}
	d.Spec.AcceptedOutputModes = []string{"text/plain", "application/json"}
	return d
}

var ledgerContents = contents{"september.csv": "date,amount\n2026-09-01,1.10\n", "scan": "\x89PNG\xff"}

// contents is a source of these values by key.
type contents map[string]string

func (c contents) read(source v1alpha1.ValueSource) (Value, error) {
	ref := source.ConfigMapKeyRef
	if ref == nil {
		ref = source.SecretKeyRef
	}

	value, ok := c[ref.Key]
	if !ok {
		return Value{}, errSource
	}
	return Value{Content: []byte(value)}, nil
}

func mustBuild(t *testing.T, d *v1alpha1.Delegation, inputs contents) *Message {
	t.Helper()

	m, err := Build(d, testEnvelope, inputs.read)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// mustBuildWithValue builds a message of one part whose source returns the value.
func mustBuildWithValue(t *testing.T, part v1alpha1.Part, value Value) *Message {
	t.Helper()

	m, err := Build(delegation(part), record.Envelope{}, func(v1alpha1.ValueSource) (Value, error) { return value, nil })
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// mustBuildWithoutDigests leaves out the digests in the metadata, which TestContentDigestsNeverChange pins.
func mustBuildWithoutDigests(t *testing.T, d *v1alpha1.Delegation, inputs contents) *Message {
	t.Helper()

	m := mustBuild(t, d, inputs)
	delete(m.Request.Message.Metadata, v1alpha1.MessageDigestMetadataKey)
	delete(m.Request.Message.Metadata, v1alpha1.InputsDigestMetadataKey)
	m.Digest = mustDigestBody(t, m.Request)
	return m
}

func mustDigestBody(t *testing.T, request *a2a.SendMessageRequest) string {
	t.Helper()

	digest, err := digestBody(request, nil)
	if err != nil {
		t.Fatal(err)
	}
	return digest
}

func sha256Of(s string) string {
	return fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(s)))
}
