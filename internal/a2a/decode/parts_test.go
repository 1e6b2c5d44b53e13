// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestDecodeParts(t *testing.T) {
	const csv = "date,sum\n"
	encodedCSV := base64.StdEncoding.EncodeToString([]byte(csv))
	longURL := "https://x.example.com/" + strings.Repeat("a", 3000)

	tests := map[string]struct {
		part string
		want wire.ArtifactPart
	}{
		"text":            {part: `{"text":"done"}`, want: textPart("done")},
		"text of A2A 0.3": {part: `{"kind":"text","text":"done"}`, want: textPart("done")},
		"text of A2A 0.2": {part: `{"type":"text","text":"done"}`, want: textPart("done")},
		"a bare string":   {part: `"done"`, want: textPart("done")},
		"text keeps its filename and media type": {
			part: `{"text":"# x","filename":"x.md","mediaType":"text/markdown"}`,
			want: wire.ArtifactPart{MediaType: "text/markdown", Filename: "x.md", Text: true, Content: []byte("# x")},
		},
		"data keeps its digits": {
			part: `{"data": {"iban": 12345678901234567890, "sum": 1.50}}`,
			want: jsonPart(`{"iban":12345678901234567890,"sum":1.50}`),
		},
		"data may be a list": {
			part: `{"data":[1,2]}`,
			want: jsonPart(`[1,2]`),
		},
		"data loses the Go SDK's wrapper": {
			part: `{"kind":"data","data":{"value":[1]},"metadata":{"data_part_compat":true}}`,
			want: jsonPart(`[1]`),
		},
		"bytes": {
			part: `{"raw":"/wA=","filename":"x.bin"}`,
			want: wire.ArtifactPart{MediaType: "application/octet-stream", Filename: "x.bin", Content: []byte{255, 0}},
		},
		"bytes may use the URL-safe alphabet": {
			part: `{"raw":"_wA"}`,
			want: wire.ArtifactPart{MediaType: "application/octet-stream", Content: []byte{255, 0}},
		},
		"bytes may be text": {
			part: `{"raw":"` + encodedCSV + `","mediaType":"text/csv"}`,
			want: wire.ArtifactPart{MediaType: "text/csv", Text: true, Content: []byte(csv)},
		},
		"a file of A2A 0.3": {
			part: `{"kind":"file","file":{"name":"x.csv","mimeType":"text/csv","bytes":"` + encodedCSV + `"}}`,
			want: wire.ArtifactPart{MediaType: "text/csv", Filename: "x.csv", Text: true, Content: []byte(csv)},
		},
		"a long link is kept whole": {
			part: `{"url":"` + longURL + `","mediaType":"application/pdf"}`,
			want: wire.ArtifactPart{MediaType: "application/pdf", URL: longURL},
		},
		"a link of A2A 0.3": {
			part: `{"kind":"file","file":{"uri":"https://x.example.com/a"}}`,
			want: wire.ArtifactPart{URL: "https://x.example.com/a"},
		},
		"members without a value": {
			part: `{"text":"","raw":"","data":null,"url":"https://x.example.com/a"}`,
			want: wire.ArtifactPart{URL: "https://x.example.com/a"},
		},
		"an unknown kind is kept as JSON": {
			part: `{"kind":"video", "text":"x", "fps":25}`,
			want: jsonPart(`{"kind":"video","text":"x","fps":25}`),
		},
		"invalid base64 is kept as JSON": {
			part: `{"raw":"%"}`,
			want: jsonPart(`{"raw":"%"}`),
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, "parts", decodePart(gjson.Parse(tc.part)), []wire.ArtifactPart{tc.want})
		})
	}
}

// A part should have one content. If it has several, none is lost.
func TestDecodePart_severalContents(t *testing.T) {
	tests := map[string]struct {
		part string
		want []wire.ArtifactPart
	}{
		"text and data": {
			part: `{"text":"3 open items","data":{"open":3}}`,
			want: []wire.ArtifactPart{textPart("3 open items"), jsonPart(`{"open":3}`)},
		},
		"a link and a text about it": {
			part: `{"url":"https://x.example.com/q3","text":"the ledger","filename":"q3.pdf","mediaType":"application/pdf"}`,
			want: []wire.ArtifactPart{
				textPart("the ledger"),
				{MediaType: "application/pdf", Filename: "q3.pdf", URL: "https://x.example.com/q3"},
			},
		},
		"a file of A2A 0.3 with bytes, a link and a text": {
			part: `{"kind":"file","text":"signed","file":{"name":"q3.bin","bytes":"/wA=","uri":"https://x.example.com/q3"}}`,
			want: []wire.ArtifactPart{
				textPart("signed"),
				{MediaType: "application/octet-stream", Filename: "q3.bin", Content: []byte{255, 0}},
				{Filename: "q3.bin", URL: "https://x.example.com/q3"},
			},
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, "parts", decodePart(gjson.Parse(tc.part)), tc.want)
		})
	}
}
