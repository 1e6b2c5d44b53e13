// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup_test

import (
	"encoding/json"
	"runtime"
	"strings"
	"testing"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

const baseMessage = `{"messageId":"m","role":"ROLE_USER","contextId":"c",` +
	`"parts":[{"text":"a<b"},{"data":{"x":1,"y":[2,{"b":1,"a":2}]}}]}`

func TestDigestIgnoresSpellingAndEnvelope(t *testing.T) {
	messages := map[string]string{
		"the messageId":            baseWith(`"m"`, `"n"`),
		"the role":                 baseWith("ROLE_USER", "ROLE_AGENT"),
		"the message's metadata":   baseWith(`"role"`, `"metadata":{"trace":"1"},"role"`),
		"extensions":               baseWith(`"role"`, `"extensions":["u"],"role"`),
		"an unknown member":        baseWith(`"role"`, `"kind":"message","role"`),
		"empty members":            baseWith(`"role"`, `"taskId":"","referenceTaskIds":[],"role"`),
		"empty members of a part":  baseWith(`{"text":"a<b"}`, `{"text":"a<b","metadata":{},"filename":""}`),
		"the spelling of a number": baseWith(`"x":1`, `"x":1.0e0`),
		"escapes":                  baseWith(`a<b`, `\u0061\u003cb`),
		"white space":              strings.ReplaceAll(baseMessage, `,`, " ,\n"),
		"the order of members": `{"contextId":"c",` +
			`"parts":[{"text":"a<b"},{"data":{"y":[2,{"a":2,"b":1}],"x":1}}],"messageId":"m","role":"ROLE_USER"}`,
	}
	for name, message := range messages {
		t.Run(name, func(t *testing.T) {
			wantDigest(t, digestOf(t, message), digestOf(t, baseMessage))
		})
	}
}

func TestDigestChangesWithTheBody(t *testing.T) {
	messages := map[string]string{
		"a text":             baseWith(`a<b`, `a<c`),
		"data":               baseWith(`"x":1`, `"x":2`),
		"the type of a part": baseWith(`{"text":"a<b"}`, `{"raw":"YTxi"}`),
		"a filename":         baseWith(`"text":"a<b"`, `"text":"a<b","filename":"f"`),
		"a media type":       baseWith(`"text":"a<b"`, `"text":"a<b","mediaType":"text/csv"`),
		"a part's metadata":  baseWith(`"text":"a<b"`, `"text":"a<b","metadata":{"k":"v"}`),
		"the context":        baseWith(`"c"`, `"d"`),
		"the task":           baseWith(`"role"`, `"taskId":"t","role"`),
		"references":         baseWith(`"role"`, `"referenceTaskIds":["t"],"role"`),
		"the order of parts": `{"messageId":"m","role":"ROLE_USER","contextId":"c",` +
			`"parts":[{"data":{"x":1,"y":[2,{"b":1,"a":2}]}},{"text":"a<b"}]}`,
	}
	for name, message := range messages {
		t.Run(name, func(t *testing.T) {
			if got := digestOf(t, message); got == digestOf(t, baseMessage) {
				t.Errorf("the digest is still %s, want another one", got)
			}
		})
	}
}

// A digest outlives the process that made it, so its value must not change from release to release.
func TestDigestIsStable(t *testing.T) {
	wantDigest(t, digestOf(t, baseMessage), "sha256:a77e45586f53869fdc49f35efe7ac5036968f64de9ddb658c6fe063a4ac90225")
}

func TestDigestOfGoValuesIsThatOfTheirJSON(t *testing.T) {
	type unsorted struct {
		B int
		A int
	}
	message := a2a.NewMessage(a2a.MessageRoleUser, a2a.NewDataPart(unsorted{B: 1, A: 2}), a2a.NewRawPart([]byte("x")))

	got, err := dedup.Digest(message)
	if err != nil {
		t.Fatal(err)
	}

	wantDigest(t, got, digestOf(t, messageWith(`"parts":[{"data":{"A":2,"B":1}},{"raw":"eA=="}]`)))
}

func TestDigestRefusesContentWithoutJSONForm(t *testing.T) {
	message := a2a.NewMessage(a2a.MessageRoleUser, a2a.NewDataPart(func() {}))

	digest, err := dedup.Digest(message)

	if err == nil {
		t.Errorf("got the digest %s, want an error", digest)
	}
}

// The proxy digests the bytes of a request, and an agent digests what the SDK has decoded from them. Both must
// recognize the same message.
func TestDigestJSONAgreesWithDigest(t *testing.T) {
	messages := map[string]string{
		"the base message":        baseMessage,
		"text with escapes":       messageWith(`"parts":[{"text":"ünï\u2028<&>\u0000 \ud83d\ude02"}]`),
		"empty text":              messageWith(`"parts":[{"text":""}]`),
		"a file":                  messageWith(`"parts":[{"raw":"/+8=","mediaType":"a/b","filename":"f"}]`),
		"a URL":                   messageWith(`"parts":[{"url":"https://x/?a=1&b=<2>"}]`),
		"an object":               messageWith(`"parts":[{"data":{"b":[1.50,-0,1e21,1e-7,123456789012345678],"a":{"y":null,"x":true}}}]`),
		"an array":                messageWith(`"parts":[{"data":[[],{},"",null,false]}]`),
		"a string":                messageWith(`"parts":[{"data":"s"}]`),
		"a large number":          messageWith(`"parts":[{"data":100000000000000000000000}]`),
		"a long float":            messageWith(`"parts":[{"data":0.1000000000000000055511151231257827}]`),
		"a part's metadata":       messageWith(`"parts":[{"text":"x","metadata":{"k":[1,{"b":1,"a":2}]}}]`),
		"no parts":                messageWith(`"parts":[]`),
		"several parts":           messageWith(`"parts":[{"text":"x"},{"raw":""},{"url":"u"},{"data":0}]`),
		"names sorted as UTF-16":  messageWith(`"parts":[{"data":{"\ufb33":1,"\ud83d\ude00":2,"<":3}}]`),
		"all members of the body": messageWith(`"parts":[{"text":"x"}],"taskId":"t","contextId":"c<","referenceTaskIds":["b","a&"]`),
		"null members": messageWith(`"parts":[{"text":"x","metadata":null,"filename":null,"url":null}],` +
			`"taskId":null,"contextId":null,"referenceTaskIds":null`),
		"empty members": messageWith(`"parts":[{"text":"x","metadata":{},"filename":"","mediaType":"","url":""}],` +
			`"taskId":"","contextId":"","referenceTaskIds":[]`),
	}
	for name, message := range messages {
		t.Run(name, func(t *testing.T) {
			got, err := dedup.DigestJSON([]byte(message))
			if err != nil {
				t.Fatal(err)
			}

			wantDigest(t, got, digestOf(t, message))
		})
	}
}

func TestDigestJSONRefusesInvalidOrAmbiguousMessages(t *testing.T) {
	messages := map[string]string{
		"nothing":                        ``,
		"null":                           `null`,
		"an array":                       `[]`,
		"two values":                     `{} {}`,
		"a number as taskId":             `{"taskId":7}`,
		"a number as reference":          `{"referenceTaskIds":[1]}`,
		"a string as part":               `{"parts":["x"]}`,
		"a duplicate member":             `{"taskId":"t","taskId":"u"}`,
		"an escaped duplicate in data":   `{"parts":[{"data":{"a":1,"\u0061":2}}]}`,
		"a lone surrogate":               `{"parts":[{"text":"\ud800"}]}`,
		"invalid UTF-8":                  "{\"parts\":[{\"text\":\"\xff\"}]}",
		"a number beyond float64":        `{"parts":[{"data":1e400}]}`,
		"data that is nested too deeply": `{"parts":[{"data":` + strings.Repeat("[", 20_000) + strings.Repeat("]", 20_000) + `}]}`,
	}
	for name, message := range messages {
		t.Run(name, func(t *testing.T) {
			_, err := dedup.DigestJSON([]byte(message))

			if err == nil || !strings.HasPrefix(err.Error(), "message") {
				t.Errorf(`got error %v, want one that starts with "message"`, err)
			}
		})
	}
}

func TestDigestOfManySmallValuesNeedsLittleMemory(t *testing.T) {
	const maxFactor = 50
	message := []byte(`{"parts":[{"data":[` + strings.Repeat("0,", 200_000) + `0]}]}`)

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := dedup.DigestJSON(message)
	runtime.ReadMemStats(&after)
	if err != nil {
		t.Fatal(err)
	}

	if factor := (after.TotalAlloc - before.TotalAlloc) / uint64(len(message)); factor > maxFactor {
		t.Errorf("allocated %d times the message's size, want at most %d", factor, maxFactor)
	}
}

// baseWith returns baseMessage with the first occurrence of a text replaced.
func baseWith(text, replacement string) string {
	return strings.Replace(baseMessage, text, replacement, 1)
}

// messageWith returns a message with an id, a role and the given members.
func messageWith(members string) string {
	return `{"messageId":"m","role":"ROLE_USER",` + members + `}`
}

// digestOf decodes a message with the SDK and digests the result, as an agent does.
func digestOf(t *testing.T, messageJSON string) string {
	t.Helper()

	var message a2a.Message
	if err := json.Unmarshal([]byte(messageJSON), &message); err != nil {
		t.Fatalf("decoding the message: %v", err)
	}

	digest, err := dedup.Digest(&message)
	if err != nil {
		t.Fatalf("digesting the message: %v", err)
	}
	return digest
}

func wantDigest(t *testing.T, got, want string) {
	t.Helper()
	if got != want {
		t.Errorf("the digest is %s, want %s", got, want)
	}
}
