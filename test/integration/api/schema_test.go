// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
)

func TestDelegationIDs(t *testing.T) {
	messageID := func(id string) *unstructured.Unstructured { return delegation(set(id, "spec", "messageId")) }
	contextID := func(id string) *unstructured.Unstructured { return delegation(set(id, "spec", "contextId")) }

	checkManifests(t, []row{
		{name: "accepts a Delegation without ids", manifest: delegation()},
		{name: "accepts a valid messageId", manifest: messageID("m-71")},
		{name: "accepts a messageId of one character", manifest: messageID("m")},
		{name: "accepts a messageId that is a URN", manifest: messageID("urn:uuid:01a22a8f-6c94-764a-8466-f4f6f8eeaf80")},
		{name: "accepts a messageId with punctuation", manifest: messageID("a/b.c_d:e-1")},
		{name: "accepts the longest messageId", manifest: messageID(strings.Repeat("m", 200))},
		{name: "refuses a messageId that is too long", manifest: messageID(strings.Repeat("m", 201)), invalid: "spec.messageId"},
		{name: "refuses an empty messageId", manifest: messageID(""), invalid: "spec.messageId"},
		{name: "refuses a messageId with a space", manifest: messageID("m 71"), invalid: "spec.messageId"},
		{name: "refuses a messageId with a line break", manifest: messageID("m-71\n"), invalid: "spec.messageId"},
		{name: "refuses a messageId that ends in punctuation", manifest: messageID("m-71-"), invalid: "spec.messageId"},
		{name: "refuses a messageId that ends like the id of a retry", manifest: messageID("m-71-retry-12"), invalid: "spec.messageId"},
		{name: "accepts a messageId that ends in retry without a number", manifest: messageID("m-71-retry")},
		{name: "accepts a messageId with retry and a number in the middle", manifest: messageID("m-retry-1-b")},
		{name: "refuses a messageId not in ASCII", manifest: messageID("naïve"), invalid: "spec.messageId"},
		{
			name:     "refuses a messageId that is a number",
			manifest: delegation(set(int64(71), "spec", "messageId")),
			invalid:  "spec.messageId",
		},
		{name: "accepts a valid contextId", manifest: contextID("c-recon-09")},
		{name: "accepts a contextId of an agent's own form", manifest: contextID("{V1StGXR8_Z5jdHi6B-my_==}")},
		{name: "accepts the longest contextId", manifest: contextID(strings.Repeat("c", 256))},
		{name: "refuses a contextId that is too long", manifest: contextID(strings.Repeat("c", 257)), invalid: "spec.contextId"},
		{name: "refuses an empty contextId", manifest: contextID(""), invalid: "spec.contextId"},
		{name: "refuses a contextId with a space", manifest: contextID("c 09"), invalid: "spec.contextId"},
		{name: "refuses no agentRef", manifest: delegation(unset("spec", "agentRef")), invalid: "spec.agentRef"},
		{
			name:     "refuses an agentRef without a name",
			manifest: delegation(unset("spec", "agentRef", "name")),
			invalid:  "spec.agentRef.name",
		},
		{
			name:     "refuses an agentRef with an empty name",
			manifest: delegation(set("", "spec", "agentRef", "name")),
			invalid:  "spec.agentRef.name",
		},
		{name: "accepts acceptedOutputModes", manifest: delegation(set([]any{"text/plain"}, "spec", "acceptedOutputModes"))},
		{
			name:     "refuses no output modes",
			manifest: delegation(set([]any{}, "spec", "acceptedOutputModes")),
			invalid:  "spec.acceptedOutputModes",
		},
		{
			name:     "refuses an empty output mode",
			manifest: delegation(set([]any{""}, "spec", "acceptedOutputModes")),
			invalid:  "spec.acceptedOutputModes[0]",
		},
		{
			name:     "refuses too many output modes",
			manifest: delegation(set(repeated("text/plain", 33), "spec", "acceptedOutputModes")),
			invalid:  "spec.acceptedOutputModes",
		},
	})
}

func TestDelegationParts(t *testing.T) {
	const (
		one  = "spec.message.parts[0]"
		from = one + ".valueFrom"
	)
	key := object("name", "september", "key", "ledger.csv")
	value := func(source map[string]any) *unstructured.Unstructured {
		return delegation(parts(object("valueFrom", source)))
	}

	checkManifests(t, []row{
		{name: "refuses no message", manifest: delegation(unset("spec", "message")), invalid: "spec.message"},
		{name: "refuses no parts", manifest: delegation(parts()), invalid: "spec.message.parts"},
		{
			name:     "refuses a message without the field parts",
			manifest: delegation(set(map[string]any{}, "spec", "message")),
			invalid:  "spec.message.parts",
		},
		{name: "refuses too many parts", manifest: delegation(parts(repeated(object("text", "a"), 65)...)), invalid: "spec.message.parts"},
		{name: "accepts 64 parts", manifest: delegation(parts(repeated(object("text", "a"), 64)...))},
		{name: "refuses a part without content", manifest: delegation(parts(object("mediaType", "text/csv"))), invalid: one},
		{
			name:     "refuses a part with two contents",
			manifest: delegation(parts(object("text", "a", "url", "https://a.example.com"))),
			invalid:  one,
		},
		{
			name:     "refuses an empty second part",
			manifest: delegation(parts(object("text", "a"), object())),
			invalid:  "spec.message.parts[1]",
		},
		{name: "accepts empty text", manifest: delegation(parts(object("text", "")))},
		{name: "accepts the longest text", manifest: delegation(parts(object("text", strings.Repeat("a", 262144))))},
		{
			name:     "refuses text that is too long",
			manifest: delegation(parts(object("text", strings.Repeat("a", 262145)))),
			invalid:  one + ".text",
		},
		{
			name:     "accepts a data part",
			manifest: delegation(parts(object("data", object("period", "2026-09", "deep", object("list", []any{int64(1), "a", true}))))),
		},
		{name: "refuses data that is a list", manifest: delegation(parts(object("data", []any{"a"}))), invalid: one + ".data"},
		{name: "refuses data that is a string", manifest: delegation(parts(object("data", "a"))), invalid: one + ".data"},
		{name: "accepts a url part", manifest: delegation(parts(object("url", "https://files.example.com/ledger.csv")))},
		{name: "refuses a relative url", manifest: delegation(parts(object("url", "/ledger.csv"))), invalid: one + ".url"},
		{name: "accepts a raw part", manifest: delegation(parts(object("raw", "AAEC")))},
		{name: "refuses raw that is not base64", manifest: delegation(parts(object("raw", "not base64!"))), invalid: one + ".raw"},
		{name: "refuses an empty raw", manifest: delegation(parts(object("raw", ""))), invalid: one + ".raw"},
		{
			name:     "refuses an empty mediaType",
			manifest: delegation(parts(object("text", "a", "mediaType", ""))),
			invalid:  one + ".mediaType",
		},
		{name: "refuses an empty filename", manifest: delegation(parts(object("text", "a", "filename", ""))), invalid: one + ".filename"},
		{
			name:     "refuses a mediaType that is too long",
			manifest: delegation(parts(object("text", "a", "mediaType", strings.Repeat("a", 129)))),
			invalid:  one + ".mediaType",
		},
		{
			name:     "refuses a filename that is too long",
			manifest: delegation(parts(object("text", "a", "filename", strings.Repeat("a", 257)))),
			invalid:  one + ".filename",
		},
		{name: "accepts valueFrom a ConfigMap", manifest: value(object("configMapKeyRef", key))},
		{name: "accepts valueFrom a Secret", manifest: value(object("secretKeyRef", key))},
		{name: "refuses an empty valueFrom", manifest: value(object()), invalid: from},
		{name: "refuses valueFrom with two sources", manifest: value(object("configMapKeyRef", key, "secretKeyRef", key)), invalid: from},
		{
			name:     "refuses valueFrom without a name",
			manifest: value(object("configMapKeyRef", object("key", "a"))),
			invalid:  from + ".configMapKeyRef.name",
		},
		{
			name:     "refuses valueFrom with an empty key",
			manifest: value(object("secretKeyRef", object("name", "a", "key", ""))),
			invalid:  from + ".secretKeyRef.key",
		},
		{
			name:     "accepts message metadata",
			manifest: delegation(set(object("https://example.com/priority", int64(1)), "spec", "message", "metadata")),
		},
		{
			name:     "refuses requestMetadata that is a list",
			manifest: delegation(set([]any{"a"}, "spec", "requestMetadata")),
			invalid:  "spec.requestMetadata",
		},
		{
			name:     "refuses metadata that is a list",
			manifest: delegation(set([]any{"a"}, "spec", "message", "metadata")),
			invalid:  "spec.message.metadata",
		},
		{name: "accepts extensions", manifest: delegation(set([]any{"https://example.com/ext"}, "spec", "message", "extensions"))},
		{
			name:     "refuses no extensions",
			manifest: delegation(set([]any{}, "spec", "message", "extensions")),
			invalid:  "spec.message.extensions",
		},
		{
			name:     "refuses too many extensions",
			manifest: delegation(set(repeated("https://example.com/ext", 17), "spec", "message", "extensions")),
			invalid:  "spec.message.extensions",
		},
	})
}

func TestRemoteAgentSchema(t *testing.T) {
	endpoint := func(pairs ...any) *unstructured.Unstructured {
		return remoteAgent(unset("spec", "cardURL"), set([]any{object(pairs...)}, "spec", "interfaces"))
	}
	card := func(url string) *unstructured.Unstructured { return remoteAgent(set(url, "spec", "cardURL")) }

	checkManifests(t, []row{
		{name: "accepts a card", manifest: remoteAgent()},
		{name: "accepts a card over http", manifest: card("http://finance-agent.default.svc:8080/card.json")},
		{name: "refuses neither a card nor an endpoint", manifest: remoteAgent(unset("spec", "cardURL")), invalid: "spec"},
		{
			name:     "refuses an empty list of endpoints",
			manifest: remoteAgent(unset("spec", "cardURL"), set([]any{}, "spec", "interfaces")),
			invalid:  "spec",
		},
		{name: "refuses a card without a scheme", manifest: card("finance.example.com"), invalid: "spec.cardURL"},
		{name: "refuses a card with another scheme", manifest: card("ftp://finance.example.com"), invalid: "spec.cardURL"},
		{name: "accepts an endpoint", manifest: endpoint("url", "https://finance.example.com/a2a")},
		{
			name: "refuses two endpoints",
			manifest: remoteAgent(set([]any{object("url", "https://a.example.com"), object("url", "https://b.example.com")},
				"spec", "interfaces")),
			invalid: "spec.interfaces",
		},
		{name: "refuses an endpoint without a url", manifest: endpoint("protocolVersion", "1.0"), invalid: "spec.interfaces[0].url"},
		{name: "refuses an endpoint with a relative url", manifest: endpoint("url", "/a2a"), invalid: "spec.interfaces[0].url"},
		{
			name:     "refuses an unknown protocolBinding",
			manifest: endpoint("url", "https://a.example.com", "protocolBinding", "SOAP"),
			invalid:  "spec.interfaces[0].protocolBinding",
		},
		{
			name:     "accepts a bearer token",
			manifest: remoteAgent(set(object("secretRef", object("name", "a", "key", "token")), "spec", "authentication", "bearer")),
		},
		{
			name:     "refuses empty authentication",
			manifest: remoteAgent(set(object(), "spec", "authentication")),
			invalid:  "spec.authentication",
		},
		{
			name:     "refuses bearer without a Secret",
			manifest: remoteAgent(set(object(), "spec", "authentication", "bearer")),
			invalid:  "spec.authentication.bearer.secretRef",
		},
		{
			name:     "refuses bearer without a key",
			manifest: remoteAgent(set(object("secretRef", object("name", "a")), "spec", "authentication", "bearer")),
			invalid:  "spec.authentication.bearer.secretRef.key",
		},
	})
}

func TestRemoteAgentLimitsSchema(t *testing.T) {
	value := func(v any, path ...string) *unstructured.Unstructured {
		return remoteAgent(set(v, append([]string{"spec"}, path...)...))
	}
	dedup := func(mode, retention string) *unstructured.Unstructured {
		return value(object("mode", mode, "retention", retention), "contract", "deduplication")
	}

	checkManifests(t, []row{
		{name: "accepts deduplication", manifest: dedup("MessageID", "24h")},
		{name: "refuses an unknown deduplication", manifest: dedup("Sometimes", "24h"), invalid: "spec.contract.deduplication.mode"},
		{
			name:     "refuses deduplication without a mode",
			manifest: value(object(), "contract", "deduplication"),
			invalid:  "spec.contract.deduplication.mode",
		},
		{name: "refuses retention 0", manifest: dedup("MessageID", "0s"), invalid: "spec.contract.deduplication.retention"},
		{name: "refuses a malformed retention", manifest: dedup("MessageID", "long"), invalid: "spec.contract.deduplication.retention"},
		{name: "accepts lookup", manifest: value(object("mode", "Authoritative", "consistencyDelay", "0s"), "contract", "taskLookup")},
		{
			name:     "refuses an unknown lookup",
			manifest: value("Perhaps", "contract", "taskLookup", "mode"),
			invalid:  "spec.contract.taskLookup.mode",
		},
		{
			name:     "refuses a negative consistencyDelay",
			manifest: value("-1s", "contract", "taskLookup", "consistencyDelay"),
			invalid:  "spec.contract.taskLookup.consistencyDelay",
		},
		{name: "accepts the shortest attempt", manifest: value("100ms", "delivery", "attemptTimeout")},
		{
			name:     "refuses an attempt that is too short",
			manifest: value("99ms", "delivery", "attemptTimeout"),
			invalid:  "spec.delivery.attemptTimeout",
		},
		{name: "accepts the longest attempt", manifest: value("1h", "delivery", "attemptTimeout")},
		{
			name:     "refuses an attempt that is too long",
			manifest: value("61m", "delivery", "attemptTimeout"),
			invalid:  "spec.delivery.attemptTimeout",
		},
		{name: "refuses maxInFlight 0", manifest: value(int64(0), "delivery", "maxInFlight"), invalid: "spec.delivery.maxInFlight"},
		{name: "refuses maxInFlight 1001", manifest: value(int64(1001), "delivery", "maxInFlight"), invalid: "spec.delivery.maxInFlight"},
		{
			name:     "refuses requestsPerMinute 0",
			manifest: value(int64(0), "delivery", "requestsPerMinute"),
			invalid:  "spec.delivery.requestsPerMinute",
		},
		{name: "accepts returnImmediately false", manifest: value(false, "delivery", "returnImmediately")},
		{
			name: "refuses returnImmediately false with an Authoritative lookup",
			manifest: remoteAgent(
				set(false, "spec", "delivery", "returnImmediately"),
				set("Authoritative", "spec", "contract", "taskLookup", "mode"),
			),
			invalid: "spec",
		},
		{name: "refuses pollInterval 99ms", manifest: value("99ms", "updates", "pollInterval"), invalid: "spec.updates.pollInterval"},
		{
			name:     "refuses maxPollInterval 99ms",
			manifest: value("99ms", "updates", "maxPollInterval"),
			invalid:  "spec.updates.maxPollInterval",
		},
	})
}
