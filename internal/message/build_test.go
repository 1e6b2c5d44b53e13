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
	"github.com/google/go-cmp/cmp"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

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

	m := mustBuildWithoutDigests(t, ledger(), ledgerContents)

	expectJSON(t, m.Request, want)
}

func TestMinimalWireForm(t *testing.T) {
	m := mustBuildWithoutDigests(t, delegation(text("")), nil)

	expectJSON(t, m.Request.Message, `{"messageId": "m-71", "contextId": "c-recon-09", "role": "ROLE_USER", "parts": [{"text": ""}]}`)
}

func TestValueFrom(t *testing.T) {
	cases := map[string]struct {
		mediaType string
		filename  string
		content   string
		wantRaw   bool
	}{
		"ASCII is text":            {content: "date,amount"},
		"an empty value is text":   {content: ""},
		"UTF-8 is text":            {content: "Übertrag € 🙂"},
		"UTF-8 with a NUL is text": {content: "a\x00b"},
		"JSON is text":             {mediaType: "application/json", content: "{}"},
		"a JSON profile is text":   {mediaType: "application/vnd.api+json", content: "{}"},
		"XML is text":              {mediaType: "application/xml", content: "<a/>"},
		"YAML is text":             {mediaType: "application/x-yaml", content: "a: 1"},
		"SVG is text":              {mediaType: "image/svg+xml", content: "<svg/>"},

		"a text type overrides the filename":   {mediaType: "text/csv; charset=utf-8", filename: "ledger.pdf", content: "a,b"},
		"a binary type overrides the filename": {mediaType: "application/octet-stream", filename: "a.txt", content: "a", wantRaw: true},
		"an invalid type parameter is ignored": {mediaType: "text/csv; header", content: "a,b"},

		"Latin-1 is raw":               {content: "\xdcbertrag", wantRaw: true},
		"a truncated character is raw": {content: "€"[:2], wantRaw: true},
		"a lone surrogate is raw":      {content: "\xed\xa0\x80", wantRaw: true},
		"another character set is raw": {mediaType: "text/csv; charset=iso-8859-1", content: "\xfc,b", wantRaw: true},
		"a PDF by media type is raw":   {mediaType: "application/pdf", content: "%PDF-1.7\n%%EOF", wantRaw: true},
		"a PDF by filename is raw":     {filename: "Statement.PDF", content: "%PDF-1.7\n%%EOF", wantRaw: true},
		"an ASCII image is raw":        {mediaType: "image/x-portable-pixmap", content: "P3 1 1 255 0 0 0", wantRaw: true},
		"an Excel workbook is raw": {
			mediaType: "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet",
			content:   "PK",
			wantRaw:   true,
		},
	}
	for name, tc := range cases {
		for kind, part := range map[string]v1alpha1.Part{"ConfigMap": fromConfigMap("key"), "Secret": fromSecret("key")} {
			t.Run(name+" in a "+kind, func(t *testing.T) {
				m := mustBuild(t, delegation(named(part, tc.mediaType, tc.filename)), contents{"key": tc.content})

				var want a2a.PartContent = a2a.Text(tc.content)
				if tc.wantRaw {
					want = a2a.Raw(tc.content)
				}
				if got := m.Request.Message.Parts[0].Content; !reflect.DeepEqual(got, want) {
					t.Errorf("the part is %#v, want %#v", got, want)
				}
			})
		}
	}
}

// A key made by kubectl create configmap --from-file is the file's name.
func TestPDFIsRecognizedByItsKey(t *testing.T) {
	m := mustBuild(t, delegation(fromConfigMap("statement.pdf")), contents{"statement.pdf": "%PDF-1.7"})

	if got := m.Request.Message.Parts[0].Content; !reflect.DeepEqual(got, a2a.Raw("%PDF-1.7")) {
		t.Errorf("the part is %#v, want bytes", got)
	}
}

// A number that isn't the manifest's never reaches an agent unnoticed.
func TestNumbersThatTheAPIServerRounds(t *testing.T) {
	cases := []struct {
		name string
		data string
		// wantPath locates the rejected number. It is empty if the message is sent.
		wantPath string
	}{
		{name: "largest integer of 64 bits", data: `{"id": 9223372036854775807}`},
		{name: "smallest integer of 64 bits", data: `{"id": -9223372036854775808}`},
		{name: "one more", data: `{"id": 9223372036854775808}`, wantPath: "data.id"},
		{name: "integer after it was rounded", data: `{"wei": 98765432109876540000}`, wantPath: "data.wei"},
		{name: "integer that became a power of ten", data: `{"id": 1e+21}`, wantPath: "data.id"},
		{name: "negative integer in a list", data: `{"a": 1, "b": [2, {"c": -98765432109876540000}]}`, wantPath: "data.b[1].c"},
		{name: "first of several in the order of keys", data: `{"z": 1e30, "b": 1e30, "c": 1e30}`, wantPath: "data.b"},
		{name: "beyond every float", data: `{"n": 1e999}`, wantPath: "data.n"},
		{name: "amount", data: `{"a": 1.10, "b": -0.05, "c": 0, "d": 0.0, "e": 100.0}`},
		{name: "sum of floats", data: `{"a": 0.30000000000000004, "b": 1.5e-7, "c": 2E3}`},
		{name: "fraction before it is rounded", data: `{"rate": 1.0012345678901234567}`, wantPath: "data.rate"},
		{name: "fraction too small for a float", data: `{"rate": 1e-999}`, wantPath: "data.rate"},
		{name: "string", data: `{"wei": "98765432109876543210"}`},
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			_, err := Build(delegation(data(c.data)), record.Envelope{}, nil)

			if c.wantPath == "" {
				if err != nil {
					t.Errorf("unexpected error: %v", err)
				}
				return
			}
			if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), c.wantPath+" is ") {
				t.Errorf("got the error %v, want %v about %s", err, ErrInvalid, c.wantPath)
			}
		})
	}
}

func TestBuildFails(t *testing.T) {
	inputs := contents{"all": strings.Repeat("a", MaxBytes), "one": "a", "escaped": strings.Repeat("<", MaxBytes/2)}
	half := strings.Repeat("a", MaxInlineBytes/2)

	cases := map[string]struct {
		delegation *v1alpha1.Delegation
		wantErr    error
		wantPath   string
	}{
		"if a source fails": {
			delegation: delegation(text("a"), fromConfigMap("one"), fromConfigMap("missing")),
			wantErr:    errSource,
			wantPath:   "spec.message.parts[2]",
		},
		"if a part is empty": {
			delegation: delegation(named(v1alpha1.Part{}, "text/plain", "a")),
			wantErr:    ErrInvalid,
			wantPath:   "spec.message.parts[0]",
		},
		"if data is truncated": {
			delegation: delegation(text("a"), data(`{"a":1`)),
			wantErr:    ErrInvalid,
			wantPath:   "spec.message.parts[1]",
		},
		"if data is empty": {
			delegation: delegation(data(``)),
			wantErr:    ErrInvalid,
			wantPath:   "spec.message.parts[0]",
		},
		"if the metadata is truncated": {
			delegation: withMetadata(delegation(text("a")), `{"a":`),
			wantErr:    ErrInvalid,
			wantPath:   "spec.message.metadata",
		},
		"if the metadata is a list": {
			delegation: withMetadata(delegation(text("a")), `["a"]`),
			wantErr:    ErrInvalid,
			wantPath:   "spec.message.metadata",
		},
		"if the metadata has a rounded number": {
			delegation: withMetadata(delegation(text("a")), `{"a": 98765432109876540000}`),
			wantErr:    ErrInvalid,
			wantPath:   "spec.message.metadata",
		},
		"if the request metadata has a rounded number": {
			delegation: withRequestMetadata(delegation(text("a")), `{"a": 98765432109876540000}`),
			wantErr:    ErrInvalid,
			wantPath:   "spec.requestMetadata",
		},
		"if the request metadata makes the message too large": {
			delegation: withRequestMetadata(delegation(text(half)), `{"a":"`+half+`"}`),
			wantErr:    ErrTooLarge,
			wantPath:   "spec.message",
		},
		"if an input exceeds the limit by one byte": {
			delegation: delegation(text("a"), fromConfigMap("all")),
			wantErr:    ErrTooLarge,
			wantPath:   "spec.message.parts[1]",
		},
		"if a raw part exceeds the limit by one byte": {
			delegation: delegation(fromConfigMap("all"), raw(0)),
			wantErr:    ErrTooLarge,
			wantPath:   "spec.message.parts[1]",
		},
		"if a data part exceeds the limit": {
			delegation: delegation(fromConfigMap("all"), data(`{}`)),
			wantErr:    ErrTooLarge,
			wantPath:   "spec.message.parts[1]",
		},
		"if the inline content is too large": {
			delegation: delegation(text(strings.Repeat("a", MaxInlineBytes))),
			wantErr:    ErrTooLarge,
			wantPath:   "spec.message",
		},
		"if the inline content is too large once it is encoded": {
			delegation: delegation(text(strings.Repeat("\x01", MaxInlineBytes/4))),
			wantErr:    ErrTooLarge,
			wantPath:   "spec.message",
		},
		"if an input is too large once it is encoded": {
			delegation: delegation(fromConfigMap("escaped")),
			wantErr:    ErrTooLarge,
			wantPath:   "spec.message.parts[0]",
		},
		"if a URL exceeds the limit": {
			delegation: delegation(fromConfigMap("all"), url("x:")),
			wantErr:    ErrTooLarge,
			wantPath:   "spec.message.parts[1]",
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			m, err := Build(tc.delegation, testEnvelope, inputs.read)

			if m != nil || !errors.Is(err, tc.wantErr) {
				t.Fatalf("got the error %v, want %v and no message", err, tc.wantErr)
			}
			if !strings.HasPrefix(err.Error(), tc.wantPath+": ") {
				t.Errorf("the error is %q, want it to begin with %s", err, tc.wantPath)
			}
			for _, other := range []error{errSource, ErrInvalid, ErrTooLarge} {
				if !errors.Is(other, tc.wantErr) && errors.Is(err, other) {
					t.Errorf("the error %q also matches %q", err, other)
				}
			}
		})
	}
}

func TestInvalidDataKeepsItsCause(t *testing.T) {
	_, err := Build(delegation(data(`{"a":1`)), testEnvelope, nil)

	if !errors.Is(err, ErrInvalid) || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("error %v, want %v and %v", err, ErrInvalid, io.ErrUnexpectedEOF)
	}
}

func TestMessageOfExactlyMaxBytesIsAccepted(t *testing.T) {
	half := contents{"half": strings.Repeat("a", MaxBytes/2)}

	m := mustBuild(t, delegation(fromConfigMap("half"), fromConfigMap("half"), text("")), half)

	if n := len(m.Request.Message.Parts); n != 3 {
		t.Errorf("%d parts, want 3", n)
	}
}

// Other goroutines read the Delegation and other attempts send the request: building changes neither.
func TestBuildDoesNotModifyItsInput(t *testing.T) {
	d := ledger()

	first := mustBuild(t, d, ledgerContents)
	second := mustBuild(t, d, ledgerContents)

	if !reflect.DeepEqual(d, ledger()) {
		t.Error("the Delegation was changed")
	}
	if !reflect.DeepEqual(first, second) {
		t.Error("built twice, the message differs")
	}
}

func TestBuildPassesValueFromToTheSource(t *testing.T) {
	var asked []v1alpha1.ValueSource
	part := fromConfigMap("september.csv")

	_, err := Build(delegation(text("a"), part), testEnvelope, func(v v1alpha1.ValueSource) (Value, error) {
		asked = append(asked, v)
		return Value{}, nil
	})

	if want := []v1alpha1.ValueSource{*part.ValueFrom}; err != nil || !reflect.DeepEqual(asked, want) {
		t.Errorf("asked for %+v with error %v, want %+v", asked, err, want)
	}
}

// expectJSON compares the encoding of a value with a JSON document, ignoring spacing and key order.
func expectJSON(t *testing.T, value any, want string) {
	t.Helper()

	got, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}

	if diff := cmp.Diff(parseJSON(t, []byte(want)), parseJSON(t, got)); diff != "" {
		t.Errorf("unexpected JSON (-want +got):\n%s", diff)
	}
}

// parseJSON keeps numbers as they are written.
func parseJSON(t *testing.T, document []byte) any {
	t.Helper()

	decoder := json.NewDecoder(bytes.NewReader(document))
	decoder.UseNumber()

	var value any
	if err := decoder.Decode(&value); err != nil {
		t.Fatal(err)
	}
	return value
}
