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
