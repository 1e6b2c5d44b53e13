// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package message

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// errSource is what a source fails with.
var errSource = errors.New("the ConfigMap is not there")

// delegation of a message with these parts.
func delegation(parts ...v1alpha1.Part) *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{}
	d.Spec.Message.Parts = parts
	return d
}

func text(s string) v1alpha1.Part   { return v1alpha1.Part{Text: &s} }
func url(s string) v1alpha1.Part    { return v1alpha1.Part{URL: &s} }
func raw(b ...byte) v1alpha1.Part   { return v1alpha1.Part{Raw: b} }
func data(s string) v1alpha1.Part   { return v1alpha1.Part{Data: object(s)} }
func source(k string) v1alpha1.Part { return fromConfigMap("ledger", k) }

func object(s string) *apiextensionsv1.JSON { return &apiextensionsv1.JSON{Raw: []byte(s)} }

func fromConfigMap(name, key string) v1alpha1.Part {
	return v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{Name: name, Key: key}}}
}

func named(p v1alpha1.Part, mediaType, filename string) v1alpha1.Part {
	p.MediaType, p.Filename = mediaType, filename
	return p
}

// contents is a source of these values by key.
type contents map[string]string

func (c contents) read(v v1alpha1.ValueSource) (Value, error) {
	ref := v.ConfigMapKeyRef
	if ref == nil {
		ref = v.SecretKeyRef
	}
	if value, ok := c[ref.Key]; ok {
		return Value{Content: []byte(value)}, nil
	}
	return Value{}, errSource
}

// built fails the test where the message can't be built.
func built(t *testing.T, d *v1alpha1.Delegation, c contents) *Message {
	t.Helper()
	m, err := Build(d, record.Envelope{MessageID: "m-71", ContextID: "c-recon-09"}, c.read)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// builtWithoutDigests leaves out the digests in the metadata, which TestContentDigestsNeverChange pins.
func builtWithoutDigests(t *testing.T, d *v1alpha1.Delegation, c contents) *Message {
	t.Helper()
	m := built(t, d, c)
	delete(m.Request.Message.Metadata, v1alpha1.MessageDigestMetadataKey)
	delete(m.Request.Message.Metadata, v1alpha1.InputsDigestMetadataKey)
	var err error
	if m.Digest, err = digestBody(m.Request, nil); err != nil {
		t.Fatal(err)
	}
	return m
}

// ledger is a message with every field set.
func ledger() *v1alpha1.Delegation {
	d := delegation(
		text("Reconcile September 2026 <now> & for ever"),
		data(`{"period":"2026-09","account":1234567890123456789,"rate":1.10,"open":null}`),
		named(url("https://files.example.com/statement.pdf"), "application/pdf", "statement.pdf"),
		named(raw(0, 1, 0xff), "application/octet-stream", ""),
		named(source("september.csv"), "text/csv", "september.csv"),
		named(source("scan"), "image/png", "scan.png"),
	)
	d.Spec.Message.Metadata = object(`{"https://example.com/priority":7,"https://example.com/limit":1.10}`)
	d.Spec.Message.Extensions = []string{"https://example.com/ext/v1", "https://example.com/ext/v2"}
	d.Spec.AcceptedOutputModes = []string{"text/plain", "application/json"}
	return d
}

var ledgerContents = contents{"september.csv": "date,amount\n2026-09-01,1.10\n", "scan": "\x89PNG\xff"}

// The wire form is the specification's (A2A 1.0, section 4.1.4), written down by hand.
func TestWireForm(t *testing.T) {
	want := `{
	  "configuration": {"acceptedOutputModes": ["text/plain", "application/json"]},
	  "message": {
	    "messageId": "m-71", "contextId": "c-recon-09", "role": "ROLE_USER",
	    "extensions": ["https://example.com/ext/v1", "https://example.com/ext/v2"],
	    "metadata": {"https://example.com/priority": 7, "https://example.com/limit": 1.10},
	    "parts": [
	      {"text": "Reconcile September 2026 <now> & for ever"},
	      {"data": {"period": "2026-09", "account": 1234567890123456789, "rate": 1.10, "open": null}},
	      {"url": "https://files.example.com/statement.pdf", "mediaType": "application/pdf", "filename": "statement.pdf"},
	      {"raw": "AAH/", "mediaType": "application/octet-stream"},
	      {"text": "date,amount\n2026-09-01,1.10\n", "mediaType": "text/csv", "filename": "september.csv"},
	      {"raw": "iVBOR/8=", "mediaType": "image/png", "filename": "scan.png"}
	    ]
	  }
	}`
	sent, err := json.Marshal(builtWithoutDigests(t, ledger(), ledgerContents).Request)
	if err != nil {
		t.Fatal(err)
	}
	if !reflect.DeepEqual(parsed(t, sent), parsed(t, []byte(want))) {
		t.Errorf("the request is\n%s\nwant\n%s", sent, want)
	}
}

// parsed keeps numbers as they are written.
func parsed(t *testing.T, text []byte) any {
	t.Helper()
	dec := json.NewDecoder(bytes.NewReader(text))
	dec.UseNumber()
	var out any
	if err := dec.Decode(&out); err != nil {
		t.Fatal(err)
	}
	return out
}

func TestMinimalWireForm(t *testing.T) {
	sent, err := json.Marshal(builtWithoutDigests(t, delegation(text("")), nil).Request.Message)
	if err != nil {
		t.Fatal(err)
	}
	want := `{"messageId": "m-71", "contextId": "c-recon-09", "role": "ROLE_USER", "parts": [{"text": ""}]}`
	if !reflect.DeepEqual(parsed(t, sent), parsed(t, []byte(want))) {
		t.Errorf("the message is %s, want %s", sent, want)
	}
}

func TestValueFrom(t *testing.T) {
	secret := v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: "ledger", Key: "key"}}}
	cases := []struct {
		name, mediaType, filename, content string
		want                               a2a.PartContent
	}{
		{"text", "", "", "date,amount", a2a.Text("date,amount")},
		{"empty", "", "", "", a2a.Text("")},
		{"text in UTF-8", "", "", "Übertrag € 🙂", a2a.Text("Übertrag € 🙂")},
		{"text with a NUL", "", "", "a\x00b", a2a.Text("a\x00b")},
		{"Latin-1", "", "", "\xdcbertrag", a2a.Raw("\xdcbertrag")},
		{"a character cut off", "", "", "€"[:2], a2a.Raw("€"[:2])},
		{"a lone surrogate", "", "", "\xed\xa0\x80", a2a.Raw("\xed\xa0\x80")},
		{"PDF of plain characters", "application/pdf", "", "%PDF-1.7\n%%EOF", a2a.Raw("%PDF-1.7\n%%EOF")},
		{"PDF by its filename", "", "Statement.PDF", "%PDF-1.7\n%%EOF", a2a.Raw("%PDF-1.7\n%%EOF")},
		{"bytes by media type", "application/octet-stream", "a.txt", "a", a2a.Raw("a")},
		{"image of plain characters", "image/x-portable-pixmap", "", "P3 1 1 255 0 0 0", a2a.Raw("P3 1 1 255 0 0 0")},
		{"Excel workbook", "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet", "", "PK", a2a.Raw("PK")},
		{"text by media type", "text/csv; charset=utf-8", "ledger.pdf", "a,b", a2a.Text("a,b")},
		{"text with an invalid parameter", "text/csv; header", "", "a,b", a2a.Text("a,b")},
		{"text in another character set", "text/csv; charset=iso-8859-1", "", "\xfc,b", a2a.Raw("\xfc,b")},
		{"JSON", "application/json", "", "{}", a2a.Text("{}")},
		{"JSON of a profile", "application/vnd.api+json", "", "{}", a2a.Text("{}")},
		{"XML", "application/xml", "", "<a/>", a2a.Text("<a/>")},
		{"YAML", "application/x-yaml", "", "a: 1", a2a.Text("a: 1")},
		{"SVG", "image/svg+xml", "", "<svg/>", a2a.Text("<svg/>")},
	}
	for _, c := range cases {
		for kind, part := range map[string]v1alpha1.Part{"ConfigMap": source("key"), "Secret": secret} {
			t.Run(c.name+" of a "+kind, func(t *testing.T) {
				m := built(t, delegation(named(part, c.mediaType, c.filename)), contents{"key": c.content})
				if got := m.Request.Message.Parts[0].Content; !reflect.DeepEqual(got, c.want) {
					t.Errorf("the part is %#v, want %#v", got, c.want)
				}
			})
		}
	}
}

// A key made by kubectl create configmap --from-file is the file's name.
func TestPDFIsRecognizedByItsKey(t *testing.T) {
	m := built(t, delegation(source("statement.pdf")), contents{"statement.pdf": "%PDF-1.7"})
	if got := m.Request.Message.Parts[0].Content; !reflect.DeepEqual(got, a2a.Raw("%PDF-1.7")) {
		t.Errorf("the part is %#v, want bytes", got)
	}
}

// A number that isn't the manifest's never reaches an agent unnoticed.
func TestNumbersThatTheAPIServerRounds(t *testing.T) {
	cases := []struct {
		name, data string
		// path locates the rejected number. It is empty if the message is sent.
		path string
	}{
		{name: "largest integer of 64 bits", data: `{"id": 9223372036854775807}`},
		{name: "smallest integer of 64 bits", data: `{"id": -9223372036854775808}`},
		{name: "one more", data: `{"id": 9223372036854775808}`, path: "data.id"},
		{name: "integer after it was rounded", data: `{"wei": 98765432109876540000}`, path: "data.wei"},
		{name: "integer that became a power of ten", data: `{"id": 1e+21}`, path: "data.id"},
		{name: "negative integer in a list", data: `{"a": 1, "b": [2, {"c": -98765432109876540000}]}`, path: "data.b[1].c"},
		{name: "first of several in the order of keys", data: `{"z": 1e30, "b": 1e30, "c": 1e30}`, path: "data.b"},
		{name: "beyond every float", data: `{"n": 1e999}`, path: "data.n"},
		{name: "amount", data: `{"a": 1.10, "b": -0.05, "c": 0, "d": 0.0, "e": 100.0}`},
		{name: "sum of floats", data: `{"a": 0.30000000000000004, "b": 1.5e-7, "c": 2E3}`},
		{name: "fraction before it is rounded", data: `{"rate": 1.0012345678901234567}`, path: "data.rate"},
		{name: "fraction too small for a float", data: `{"rate": 1e-999}`, path: "data.rate"},
		{name: "string", data: `{"wei": "98765432109876543210"}`},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			_, err := Build(delegation(data(c.data)), record.Envelope{}, nil)
			if c.path == "" && err == nil {
				return
			}
			if c.path == "" || !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.path+" is ") {
				t.Errorf("error %v, want one about %q", err, c.path)
			}
		})
	}
}

func TestBuildFails(t *testing.T) {
	big := contents{"all": strings.Repeat("a", MaxBytes), "one": "a", "escaped": strings.Repeat("<", MaxBytes/2)}
	metadata := delegation(text("a"))
	metadata.Spec.Message.Metadata = object(`{"a":`)
	list := delegation(text("a"))
	list.Spec.Message.Metadata = object(`["a"]`)
	long := delegation(text("a"))
	long.Spec.Message.Metadata = object(`{"a": 98765432109876540000}`)
	longInRequest := delegation(text("a"))
	longInRequest.Spec.RequestMetadata = long.Spec.Message.Metadata
	half := strings.Repeat("a", MaxInlineBytes/2)
	halves := delegation(text(half))
	halves.Spec.RequestMetadata = object(`{"a":"` + half + `"}`)
	cases := []struct {
		name string
		d    *v1alpha1.Delegation
		is   error
		at   string
	}{
		{"a source", delegation(text("a"), source("one"), source("missing")), errSource, "spec.message.parts[2]: "},
		{"nothing set", delegation(named(v1alpha1.Part{}, "text/plain", "a")), ErrInvalid, "spec.message.parts[0]: "},
		{"data cut off", delegation(text("a"), data(`{"a":1`)), ErrInvalid, "spec.message.parts[1]: "},
		{"empty data", delegation(data(``)), ErrInvalid, "spec.message.parts[0]: "},
		{"metadata cut off", metadata, ErrInvalid, "spec.message.metadata: "},
		{"metadata that is a list", list, ErrInvalid, "spec.message.metadata: "},
		{"metadata with a long number", long, ErrInvalid, "spec.message.metadata: "},
		{"request metadata with a long number", longInRequest, ErrInvalid, "spec.requestMetadata: "},
		{"too much together with the request metadata", halves, ErrTooLarge, "spec.message: "},
		{"one byte too much in one part", delegation(text("a"), source("all")), ErrTooLarge, "spec.message.parts[1]: "},
		{"one byte too much in the last part", delegation(source("all"), raw(0)), ErrTooLarge, "spec.message.parts[1]: "},
		{"one byte too much in data", delegation(source("all"), data(`{}`)), ErrTooLarge, "spec.message.parts[1]: "},
		{"too much in the manifest", delegation(text(strings.Repeat("a", MaxInlineBytes))), ErrTooLarge, "spec.message: "},
		{"too much once it is written as JSON", delegation(text(strings.Repeat("\x01", MaxInlineBytes/4))), ErrTooLarge, "spec.message: "},
		{"an input that is too much once it is written as JSON", delegation(source("escaped")), ErrTooLarge, "spec.message.parts[0]: "},
		{"one byte too much in a URL", delegation(source("all"), url("x:")), ErrTooLarge, "spec.message.parts[1]: "},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			m, err := Build(c.d, record.Envelope{MessageID: "m-71", ContextID: "c-recon-09"}, big.read)
			if m != nil || !errors.Is(err, c.is) {
				t.Fatalf("%v, want %v", err, c.is)
			}
			if !strings.HasPrefix(err.Error(), c.at) {
				t.Errorf("%q does not begin with the path %q", err, c.at)
			}
			for _, other := range []error{errSource, ErrInvalid, ErrTooLarge} {
				if !errors.Is(other, c.is) && errors.Is(err, other) {
					t.Errorf("%v is %v too", err, other)
				}
			}
		})
	}
}

func TestInvalidDataKeepsItsCause(t *testing.T) {
	_, err := Build(delegation(data(`{"a":1`)), record.Envelope{MessageID: "m-71", ContextID: "c-recon-09"}, nil)
	if !errors.Is(err, ErrInvalid) || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("error %v, want %v and %v", err, ErrInvalid, io.ErrUnexpectedEOF)
	}
}

func TestMaxBytes(t *testing.T) {
	half := contents{"half": strings.Repeat("a", MaxBytes/2)}
	m := built(t, delegation(source("half"), source("half"), text("")), half)
	if n := len(m.Request.Message.Parts); n != 3 {
		t.Errorf("%d parts, want 3", n)
	}
}

// Other goroutines read the Delegation and other attempts send the request: building changes neither.
func TestBuildDoesNotModifyItsInput(t *testing.T) {
	d := ledger()
	first, second := built(t, d, ledgerContents), built(t, d, ledgerContents)
	if !reflect.DeepEqual(d, ledger()) {
		t.Error("the Delegation was changed")
	}
	if !reflect.DeepEqual(first, second) {
		t.Error("built twice, the message differs")
	}
}

func TestBuildPassesValueFromToTheSource(t *testing.T) {
	var asked []v1alpha1.ValueSource
	part := fromConfigMap("ledger", "september.csv")
	envelope := record.Envelope{MessageID: "m-71", ContextID: "c-recon-09"}
	_, err := Build(delegation(text("a"), part), envelope, func(v v1alpha1.ValueSource) (Value, error) {
		asked = append(asked, v)
		return Value{}, nil
	})
	if want := []v1alpha1.ValueSource{*part.ValueFrom}; err != nil || !reflect.DeepEqual(asked, want) {
		t.Errorf("asked for %+v with error %v, want %+v", asked, err, want)
	}
}
