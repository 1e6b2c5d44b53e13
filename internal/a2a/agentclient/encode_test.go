// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// Agents compare a replay with the original, and an upgrade may come between the two. If a change here or in the SDK
// fails this test, raise record.LatestEncoding and add a file. Never edit the file of a released encoding.
func TestEncodingsNeverChange(t *testing.T) {
	d := &v1alpha1.Delegation{}
	if err := json.Unmarshal([]byte(`{"acceptedOutputModes": ["text/csv"], "message": {
		"extensions": ["https://example.com/x"], "metadata": {"b": 1.5, "a": null}, "parts": [
		{"text": "<pay> €", "metadata": {"n": 1}}, {"text": "a,b", "filename": "a.csv", "mediaType": "text/csv"},
		{"data": {"account": 4711}}, {"url": "https://example.com/a.pdf"}, {"raw": "AP8="},
		{"valueFrom": {"configMapKeyRef": {"name": "books", "key": "b.csv"}}}]}}`), &d.Spec); err != nil {
		t.Fatal(err)
	}
	source := func(v1alpha1.ValueSource) (message.Value, error) { return message.Value{Content: []byte("c,d")}, nil }
	to := record.Envelope{MessageID: "m-1", ContextID: "c-1", TaskID: "t-2", References: []string{"t-1"}}
	for to.Encoding = 1; to.Encoding <= record.LatestEncoding; to.Encoding++ {
		m, err := message.Build(d, to, source)
		if err != nil {
			t.Fatal(err)
		}
		got := m.Digest + "\n"
		for _, binding := range []func(*Config){func(*Config) {}, withLegacy, withREST, withGRPC} {
			req, err := connect(t, unused(), binding).encode(t.Context(), m.Request)
			if err != nil {
				t.Fatal(err)
			}
			got += strings.Replace(string(compactJSON(string(req.body))), `"id":"`+req.id+`"`, `"id":"1"`, 1) + "\n"
		}
		file := fmt.Sprintf("testdata/encoding-%d.txt", to.Encoding)
		if want, err := os.ReadFile(file); err != nil || got != string(want) {
			t.Errorf("the messages differ from %s (%v):\n%s", file, err, got)
		}
	}
}

func TestEveryBindingSendsRequestMetadata(t *testing.T) {
	const metadata = `{"user":{"id":4711}}`
	d := &v1alpha1.Delegation{}
	if err := json.Unmarshal([]byte(`{"message": {"parts": [{"text": "a"}]}, "requestMetadata": `+metadata+`}`), &d.Spec); err != nil {
		t.Fatal(err)
	}
	m, err := message.Build(d, record.Envelope{MessageID: "m-1"}, nil)
	if err != nil {
		t.Fatal(err)
	}

	for name, c := range map[string]struct {
		binding func(*Config)
		path    string
	}{
		"JSON-RPC":  {func(*Config) {}, "params.metadata"},
		"A2A 0.3":   {withLegacy, "params.metadata"},
		"HTTP+JSON": {withREST, "metadata"},
		"gRPC":      {withGRPC, "metadata"},
	} {
		req, err := connect(t, unused(), c.binding).encode(t.Context(), m.Request)
		if err != nil {
			t.Fatal(err)
		}
		if got := gjson.GetBytes(req.body, c.path+"|@ugly").Raw; got != metadata {
			t.Errorf("%s: the request's metadata is %q, want %s", name, got, metadata)
		}
	}
}

func TestTextFileJoinsItsNeighborsInA2A03(t *testing.T) {
	file := a2a.NewTextPart("lamp,2")
	file.Filename = "returns.csv"
	for want, parts := range map[string][]*a2a.Part{
		`["Count\n\nFile returns.csv:\n\nlamp,2"]`: {a2a.NewTextPart("Count"), a2a.NewTextPart("File returns.csv:"), file},
		`["eu","us"]`: {a2a.NewTextPart("eu"), a2a.NewTextPart("us")},
	} {
		request := &a2a.SendMessageRequest{Message: a2a.NewMessage(a2a.MessageRoleUser, parts...), Config: &a2a.SendMessageConfig{}}
		req, err := connect(t, unused(), withLegacy).encode(t.Context(), request)
		if err != nil {
			t.Fatal(err)
		}
		if got := gjson.GetBytes(req.body, "params.message.parts.#.text").Raw; got != want {
			t.Errorf("the texts are %s, want %s", got, want)
		}
	}
}
