// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package message

import (
	"slices"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// A message that is on its way carries the digest of the release that sent it first. A new release that computes another
// one would stop every such Delegation, so the canonical form and its digest are written down here and must never change.
func TestGoldenDigests(t *testing.T) {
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
			if got := sha256Of(tc.canonical); got != tc.want {
				t.Errorf("the canonical form has the digest %s, want %s", got, tc.want)
			}
			if got := mustBuildWithoutDigests(t, tc.delegation, ledgerContents).Digest; got != tc.want {
				t.Errorf("the message has the digest %s, want %s", got, tc.want)
			}
		})
	}
}

// The digest of a message that names tasks must never change either.
func TestGoldenDigestWithTasks(t *testing.T) {
	const (
		canonical = `{"parts":[{"text":"a"}],"taskId":"t-5a","contextId":"c-recon-09","referenceTaskIds":["t-1","t-2"]}`
		want      = "sha256:f8cafe60d6c84cd661a8e63d2adf183f6942b99c141ab624e51c79ccf09ff398"
	)

	request := mustBuildWithoutDigests(t, delegation(text("a")), nil).Request
	request.Message.TaskID = "t-5a"
	request.Message.ReferenceTasks = []a2a.TaskID{"t-1", "t-2"}

	if got := sha256Of(canonical); got != want {
		t.Errorf("the canonical form has the digest %s, want %s", got, want)
	}
	if got := mustDigestBody(t, request); got != want {
		t.Errorf("the message has the digest %s, want %s", got, want)
	}
}

func TestEquivalentManifestsHaveOneDigest(t *testing.T) {
	inputs := contents{"text": "a,b", "bytes": "\xff"}
	plain := func() *v1alpha1.Delegation { return delegation(data(`{"a":{"x":1,"y":[1,2]},"b":1.10}`)) }
	plainWith := func(change func(*v1alpha1.Delegation)) *v1alpha1.Delegation {
		d := plain()
		change(d)
		return d
	}

	cases := map[string]struct {
		first  *v1alpha1.Delegation
		second *v1alpha1.Delegation
	}{
		"key order and spacing in data are ignored": {
			first:  plain(),
			second: delegation(data("\n{ \"b\": 1.10,\t\"a\": {\"y\": [1, 2], \"x\": 1}} ")),
		},
		"key order in metadata is ignored": {
			first:  withMetadata(plain(), `{"k":1,"l":{"m":1,"n":2}}`),
			second: withMetadata(plain(), `{"l":{"n":2,"m":1},"k":1}`),
		},
		"the escaping of a character is ignored": {
			first:  delegation(data(`{"a":"\u20ac/"}`)),
			second: delegation(data(`{"a":"€\/"}`)),
		},
		"empty metadata equals none": {
			first:  plain(),
			second: withMetadata(plain(), `{}`),
		},
		"empty lists equal none": {
			first: plain(),
			second: plainWith(func(d *v1alpha1.Delegation) {
				d.Spec.Message.Extensions = []string{}
				d.Spec.AcceptedOutputModes = []string{}
			}),
		},
		"the source of a text is ignored": {
			first:  delegation(text("a,b")),
			second: delegation(fromConfigMap("text")),
		},
		"the source of bytes is ignored": {
			first:  delegation(raw(0xff)),
			second: delegation(fromConfigMap("bytes")),
		},
		"fields outside the message are ignored": {
			first: plain(),
			second: plainWith(func(d *v1alpha1.Delegation) {
				d.Name = "another"
				d.UID = "uid-2"
				d.Generation = 7
				d.Spec.AgentRef.Name = "another"
				d.Spec.MessageID = "m-72"
			}),
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			first := mustBuildWithoutDigests(t, tc.first, inputs).Digest
			second := mustBuildWithoutDigests(t, tc.second, inputs).Digest

			if first != second {
				t.Errorf("the digests are %s and %s, want them equal", first, second)
			}
		})
	}
}

func TestDigestDoesNotDependOnTheMessageID(t *testing.T) {
	digests := map[string]bool{}
	for _, id := range []string{"", "m-71", "m-72"} {
		m, err := Build(ledger(), record.Envelope{MessageID: id, ContextID: "c-recon-09"}, ledgerContents.read)
		if err != nil {
			t.Fatal(err)
		}

		if m.Request.Message.ID != id {
			t.Errorf("the messageId is %q, want %q", m.Request.Message.ID, id)
		}
		digests[m.Digest] = true
	}

	if len(digests) != 1 {
		t.Errorf("one body has %d digests, want 1", len(digests))
	}
}

// Each change of each field is another body. All are compared with each other, so that no two changes look the same.
func TestEveryChangeAltersTheDigest(t *testing.T) {
	changes := map[string]func(*a2a.SendMessageRequest){
		"no change":           func(*a2a.SendMessageRequest) {},
		"context":             func(r *a2a.SendMessageRequest) { r.Message.ContextID = "c-recon-10" },
		"no context":          func(r *a2a.SendMessageRequest) { r.Message.ContextID = "" },
		"task":                func(r *a2a.SendMessageRequest) { r.Message.TaskID = "t-5a" },
		"reference":           func(r *a2a.SendMessageRequest) { r.Message.ReferenceTasks = []a2a.TaskID{"t-5a"} },
		"references":          func(r *a2a.SendMessageRequest) { r.Message.ReferenceTasks = []a2a.TaskID{"t-5a", "t-5b"} },
		"order of references": func(r *a2a.SendMessageRequest) { r.Message.ReferenceTasks = []a2a.TaskID{"t-5b", "t-5a"} },
		"no extensions":       func(r *a2a.SendMessageRequest) { r.Message.Extensions = nil },
		"order of extensions": func(r *a2a.SendMessageRequest) { swapFirstTwo(r.Message.Extensions) },
		"no modes":            func(r *a2a.SendMessageRequest) { r.Config.AcceptedOutputModes = nil },
		"order of modes":      func(r *a2a.SendMessageRequest) { swapFirstTwo(r.Config.AcceptedOutputModes) },
		"modes as extensions": func(r *a2a.SendMessageRequest) { r.Message.Extensions = append(r.Message.Extensions, "text/plain") },
		"no metadata":         func(r *a2a.SendMessageRequest) { r.Message.Metadata = nil },
		"a metadata value":    func(r *a2a.SendMessageRequest) { r.Message.Metadata["https://example.com/priority"] = "7" },
		"a metadata key":      func(r *a2a.SendMessageRequest) { r.Message.Metadata["b"] = nil },
		"request metadata":    func(r *a2a.SendMessageRequest) { r.Metadata = map[string]any{"tier": "gold"} },
		"order of parts":      func(r *a2a.SendMessageRequest) { swapFirstTwo(r.Message.Parts) },
		"a part less":         func(r *a2a.SendMessageRequest) { r.Message.Parts = r.Message.Parts[1:] },
		"a part twice":        func(r *a2a.SendMessageRequest) { r.Message.Parts = append(r.Message.Parts, r.Message.Parts[0]) },
		"media type":          func(r *a2a.SendMessageRequest) { r.Message.Parts[0].MediaType = "text/markdown" },
		"filename":            func(r *a2a.SendMessageRequest) { r.Message.Parts[0].Filename = "text/markdown" },
	}

	for name, content := range map[string]a2a.PartContent{
		"text":              a2a.Text("YQ=="),
		"text with a space": a2a.Text("YQ== "),
		"empty text":        a2a.Text(""),
		"raw":               a2a.Raw("a"),
		"another raw":       a2a.Raw("b"),
		"url":               a2a.URL("YQ=="),
		"data text":         a2a.Data{Value: "YQ=="},
		"data null":         a2a.Data{},
		"data object":       a2a.Data{Value: map[string]any{"text": "YQ=="}},
	} {
		changes["content: "+name] = func(r *a2a.SendMessageRequest) { r.Message.Parts[0].Content = content }
	}

	// Numbers are compared as they are written: a float64 can't tell the first two apart.
	for _, number := range []string{"1234567890123456788", "1234567890123456789", "1.1", "1.10"} {
		changes["number "+number] = func(r *a2a.SendMessageRequest) {
			r.Message.Parts[0] = mustBuild(t, delegation(data(`{"n":`+number+`}`)), nil).Request.Message.Parts[0]
		}
	}

	seen := map[string]string{}
	for name, change := range changes {
		req := mustBuild(t, ledger(), ledgerContents).Request
		change(req)

		got := mustDigestBody(t, req)

		if other, ok := seen[got]; ok {
			t.Errorf("%q and %q have the same digest", name, other)
		}
		if !strings.HasPrefix(got, "sha256:") || len(got) != len("sha256:")+64 {
			t.Errorf("%s: %q isn't a SHA-256 digest", name, got)
		}
		seen[got] = name
	}
}

func swapFirstTwo[T any](s []T) { slices.Reverse(s[:2]) }
