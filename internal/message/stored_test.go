// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package message

import (
	"encoding/json"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

// A message that is on its way carries the digest of the release that sent it first. A new release that computes another
// one would stop every such Delegation, so the canonical form and its digest are written down here and must never change.
func TestStoredBodyDigests(t *testing.T) {
	cases := map[string]struct {
		delegation *v1alpha1.Delegation
		canonical  string
		want       string
	}{
		"a text": {
			delegation: delegation(text("Reconcile September 2026")),
			canonical:  `{"parts":[{"text":"Reconcile September 2026"}],"contextId":"c-recon-09"}`,
			want:       "sha256:c328042b19d1ccb257337779b6a52bb959e1a70cde8cc96a3e15d55079fbdf61",
		},
		"metadata of a part": {
			delegation: delegation(v1alpha1.Part{Text: new("a"), Metadata: object(`{"id": 1}`)}),
			canonical:  `{"parts":[{"text":"a","metadata":{"id":1}}],"contextId":"c-recon-09"}`,
			want:       "sha256:e1fcfa3ecaf3aa0dfc5558316317aa0d4c23b972b927cb0be1784a601ff96722",
		},
		"an empty text": {
			delegation: delegation(text("")),
			canonical:  `{"parts":[{"text":""}],"contextId":"c-recon-09"}`,
			want:       "sha256:b78caddd442952ca5574f9c83fbbcde5aa0e7e68d8da3d0ba0d77a0891d938f3",
		},
		"characters that JSON escapes": {
			delegation: delegation(text("<a> & \"b\"\n\u2028€")),
			canonical:  `{"parts":[{"text":"\u003ca\u003e \u0026 \"b\"\n\u2028€"}],"contextId":"c-recon-09"}`,
			want:       "sha256:4b936bf2727664984700a109e6a64a2a8e028b24702202892f25b14ca6a1903c",
		},
		"data": {
			delegation: delegation(data(`{"period": "2026-09", "account": 1234567890123456789, "rate": 1.10, "open": null}`)),
			canonical: `{"parts":[{"data":{"account":1234567890123456789,"open":null,"period":"2026-09","rate":1.10}}],` +
				`"contextId":"c-recon-09"}`,
			want: "sha256:767fe4d1409ce15b1541a2006a218cdc7685b169cf228c20a56d0139dbeebd0d",
		},
		"a URL": {
			delegation: delegation(named(url("https://files.example.com/a.pdf"), "application/pdf", "a.pdf")),
			canonical: `{"parts":[{"url":"https://files.example.com/a.pdf","mediaType":"application/pdf","filename":"a.pdf"}],` +
				`"contextId":"c-recon-09"}`,
			want: "sha256:4a7626d77dd071104fd0ec77d12f9c592f8e97ebf922046e7d2692478da25064",
		},
		"raw": {
			delegation: delegation(raw(0, 1, 0xff)),
			canonical:  `{"parts":[{"raw":"AAH/"}],"contextId":"c-recon-09"}`,
			want:       "sha256:6b957560803c7f36299337d850bab9da64148b551782ffb48419e42c9bb7c4d1",
		},
		"metadata": {
			delegation: withMetadata(delegation(text("a")), `{"b":1.10,"a":{"d":1234567890123456789,"c":[]}}`),
			canonical:  `{"parts":[{"text":"a"}],"contextId":"c-recon-09","metadata":{"a":{"c":[],"d":1234567890123456789},"b":1.10}}`,
			want:       "sha256:eb0dd02d2ec7db69d0fac1b05b3ed8726c15553e9d6d91b6d3b2c46332ae1071",
		},
		"every field": {
			delegation: ledger(),
			canonical: `{"parts":[{"text":"Reconcile September 2026 \u003cnow\u003e \u0026 for ever"},` +
				`{"data":{"account":1234567890123456789,"open":null,"period":"2026-09","rate":1.10}},` +
				`{"url":"https://files.example.com/statement.pdf","mediaType":"application/pdf","filename":"statement.pdf"},` +
				`{"raw":"AAH/","mediaType":"application/octet-stream"},` +
				`{"text":"date,amount\n2026-09-01,1.10\n","mediaType":"text/csv","filename":"september.csv"},` +
				`{"raw":"iVBOR/8=","mediaType":"image/png","filename":"scan.png"}],` +
				`"contextId":"c-recon-09",` +
				`"metadata":{"https://example.com/limit":1.10,"https://example.com/priority":7},` +
				`"extensions":["https://example.com/ext/v1","https://example.com/ext/v2"],` +
				`"acceptedOutputModes":["text/plain","application/json"]}`,
			want: "sha256:5e1a5114ee1c9e7f95ce6816521191b4216bbde88981899b18a5ad1a14d282b8",
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			assert.Stored(t, "the digest of the canonical form", sha256Of(tc.canonical), tc.want)
			assert.Stored(t, "the digest of the message", mustBuildWithoutDigests(t, tc.delegation, ledgerContents).Digest, tc.want)
		})
	}
}

// The digest of a message that names tasks must never change either.
func TestStoredBodyDigestWithTasks(t *testing.T) {
	const (
		canonical = `{"parts":[{"text":"a"}],"taskId":"t-5a","contextId":"c-recon-09","referenceTaskIds":["t-1","t-2"]}`
		want      = "sha256:f8cafe60d6c84cd661a8e63d2adf183f6942b99c141ab624e51c79ccf09ff398"
	)

	request := mustBuildWithoutDigests(t, delegation(text("a")), nil).Request
	request.Message.TaskID = "t-5a"
	request.Message.ReferenceTasks = []a2a.TaskID{"t-1", "t-2"}

	assert.Stored(t, "the digest of the canonical form", sha256Of(canonical), want)
	assert.Stored(t, "the digest of the message", mustDigestBody(t, request), want)
}

// The body's digest also covers this metadata. Its keys contain the API group, so the tests above leave it out.
func TestStoredDigestMetadata(t *testing.T) {
	m := mustBuild(t, delegation(fromConfigMap("amount")), contents{"amount": "100"})
	prefix := "https://" + v1alpha1.GroupVersion.Group
	want := `{"` + prefix + `/inputs-digest":"` + m.Content.Inputs + `","` + prefix + `/message-digest":"` + m.Content.Message + `"}`

	metadata, err := json.Marshal(m.Request.Message.Metadata)
	if err != nil {
		t.Fatal(err)
	}

	assert.Stored(t, "the metadata", string(metadata), want)
	assert.Stored(t, "the digest", m.Digest, sha256Of(`{"parts":[{"text":"100"}],"contextId":"c-recon-09","metadata":`+want+`}`))
}

func TestStoredBodyDigestWithSecretAndRequestMetadata(t *testing.T) {
	secret := Value{Content: []byte("1234"), DigestKey: []byte("secret-uid")}
	request := mustBuildWithoutDigests(t, withRequestMetadata(delegation(text("1234")), `{"tier":"gold"}`), nil).Request

	got, err := digestBody(request, map[int][]byte{0: secret.contentHMAC()})
	if err != nil {
		t.Fatal(err)
	}

	assert.Stored(t, "the digest", got, "sha256:6561a19a14203a35417b377b0af93c8fb77b3fbd87e66fdba71e9cde259f6eb1")
}

// Agents keep these digests. A release that computed other ones would reject its own tasks after a rebuild.
func TestStoredContentDigests(t *testing.T) {
	m := mustBuild(t, delegation(text("pay "), fromConfigMap("amount")), contents{"amount": "100"})
	spec := `{"parts":[{"text":"pay "},{"valueFrom":{"configMapKeyRef":{"key":"amount","name":"ledger"}}}]}`

	assert.Stored(t, "the digest of the spec", m.Content.Message, sha256Of(spec))
	assert.Stored(t, "the digest of the inputs", m.Content.Inputs, sha256Of("1 3\n100"))
	assert.Stored(t, "the digest of the text", m.Content.Text, sha256Of("pay100"))
	assert.Stored(t, "the digest of one input", m.Inputs[1], sha256Of("100"))
}

func TestStoredSpecDigestWithEveryField(t *testing.T) {
	result := v1alpha1.Part{
		ValueFrom: &v1alpha1.ValueSource{ArtifactRef: &v1alpha1.ArtifactReference{Delegation: "report", Name: "a.csv"}},
		Metadata:  object(`{"id":1}`),
	}
	d := withRequestMetadata(ledger(), `{"tier":"gold"}`)
	d.Spec.Message.Parts = append(d.Spec.Message.Parts, fromSecret("pin"), result)

	assert.Stored(t, "the digest", DigestSpec(d), "sha256:5be0924211794bf1230d6f7df993334fd0893f3728ce516a90e066ec8d0bc20b")
}

// The digests of a message cover these bytes, including the order of the members and each escape sequence.
func TestStoredJoinedResults(t *testing.T) {
	var joined JoinedResults
	joined.Add(mainResult("web", "<a> & \"b\" \\ / €\n\r\t\b\f\x00\x1f\x7f\u2028\ufffd😀"))
	joined.AddFailed("shop")
	joined.Add(mainResult("api", ""))
	joined.Add(mainResult("blog", "\xff"))

	value := joined.Value()

	assert.Stored(t, "the media type", value.MediaType, "application/json")
	assert.Stored(t, "the content", string(value.Content),
		`{"results":[{"name":"web","text":"<a> & \"b\" \\ / €\n\r\t\b\f\u0000\u001f`+"\x7f"+`\u2028`+"\ufffd"+`😀"},`+
			`{"name":"api","text":""}],"failed":["shop","blog"]}`)
}

func TestStoredJoinedResultsWithAttachments(t *testing.T) {
	const (
		inFormat4 = `{"results":[{"name":"web","text":"Attached."}],"failed":[]}`
		whole     = `{"results":[{"name":"web","text":"Attached.","attachments":[{"name":"a.csv","text":"1,2"}],` +
			`"omitted":["b.png"]}],"failed":[]}`
	)

	result := mainResult("web", "Attached.")
	result.Attachments = []NamedText{{Name: "a.csv", Text: "1,2"}}
	result.Omitted = []string{"b.png"}
	var joined JoinedResults
	joined.Add(result)

	assert.Stored(t, "a new message", string(joined.Value().Content), whole)
	assert.Stored(t, "an attempted message", string(joined.Value(sha256Of(whole)).Content), whole)
	assert.Stored(t, "a message that format 4 has attempted", string(joined.Value(sha256Of(inFormat4)).Content), inFormat4)
}

func mainResult(job, text string) JobResult {
	return JobResult{NamedText: NamedText{Name: job, Text: text}}
}

func TestStoredDigestsWithJoinedResults(t *testing.T) {
	const content = `{"results":[{"name":"b","text":"ok"},{"name":"a","text":"ok"}],"failed":[]}`
	batch := &v1alpha1.ResultsReference{Delegations: []string{"b", "a"}, MaxFailed: 1}
	d := delegation(v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ResultsOf: batch}})

	var joined JoinedResults
	joined.Add(mainResult("b", "ok"))
	joined.Add(mainResult("a", "ok"))
	m, err := Build(d, record.Envelope{}, func(v1alpha1.ValueSource) (Value, error) { return joined.Value(), nil })
	if err != nil {
		t.Fatal(err)
	}

	assert.Stored(t, "the text", m.Request.Message.Parts[0].Text(), content)
	assert.Stored(t, "the digest of the input", m.Inputs[0], sha256Of(content))
	assert.Stored(t, "the digest of the spec", m.Content.Message,
		sha256Of(`{"parts":[{"valueFrom":{"resultsOf":{"delegations":["b","a"],"maxFailed":1}}}]}`))
}
