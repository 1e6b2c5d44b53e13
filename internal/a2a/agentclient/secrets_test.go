// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/a2aproject/a2a-go/v2/a2apb/v1"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestRedactJSON(t *testing.T) {
	secrets := []string{"nice/token+12", `pass"word\€😀`, "123456789012", "nice/token+12-and-more", "with a\ttab <&>"}

	tests := map[string]struct {
		text string
		want string
	}{
		"finds an escaped slash":                {text: `"\"nice\/token+12\""`, want: `"\"(redacted)\""`},
		"finds escaped letters":                 {text: `"\u006eice\u002Ftoken\u002b12\n"`, want: `"(redacted)\n"`},
		"finds characters that must be escaped": {text: `"pass\"word\\€😀"`, want: `"(redacted)"`},
		"finds a surrogate pair":                {text: `"pass\"word\\\u20ac\ud83d\ude00"`, want: `"(redacted)"`},
		"finds escaped HTML":                    {text: `"\u003cb\u003ewith a\ttab \u003c\u0026\u003e"`, want: `"<b>(redacted)"`},
		"finds an escaped tab":                  {text: `"with a\ttab <&>"`, want: `"(redacted)"`},

		"redacts the name of a member":           {text: `{"nice/token+12":1}`, want: `{"(redacted)":1}`},
		"redacts a secret that contains another": {text: `"nice/token+12-and-more."`, want: `"(redacted)."`},
		"redacts an element after the word id":   {text: `["id","nice/token+12"]`, want: `["id","(redacted)"]`},
		"redacts each occurrence": {
			text: `["a nice/token+12 b nice/token+12","nice/token+12"]`,
			want: `["a (redacted) b (redacted)","(redacted)"]`,
		},
		"redacts an event after a comment with a quotation mark": {
			text: ": \"\ndata: \"nice/token+12\"",
			want: ": \"\ndata: \"(redacted)\"",
		},

		"handles text that ends after a backslash":  {text: `{"a":"nice/token+12 \`, want: `{"a":"(redacted) \`},
		"handles text that ends within an escape":   {text: `"nice\/token+12 \u20a`, want: `"(redacted) \u20a`},
		"handles text that ends within a character": {text: `"nice\/token+12 ` + "\xe2\x82", want: `"(redacted) ` + "\xe2\x82"},

		"keeps the escapes of other strings": {text: `["caf\u00e9 au lait","nice\/token+12"]`, want: `["caf\u00e9 au lait","(redacted)"]`},
		"keeps an escape complete":           {text: `"\nice/token+12"`, want: `"\nice/token+12"`},
		"keeps a number":                     {text: `{"n":1234567890123}`, want: `{"n":1234567890123}`},
		"keeps an id":                        {text: `{"message_id" : "nice/token+12"}`, want: `{"message_id" : "nice/token+12"}`},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, "text", redactJSON(tc.text, secrets, protocolMembers), tc.want)
		})
	}

	t.Run("doesn't copy a response without a secret", func(t *testing.T) {
		text := `"` + strings.Repeat(`\u20ac text\n`, 10_000) + `"`

		got := redactJSON(text, secrets, nil)

		if unsafe.StringData(got) != unsafe.StringData(text) {
			t.Error("got a copy, want the same string")
		}
	})
}

func TestTasksHaveNoCredentials(t *testing.T) {
	tests := map[string]struct {
		option func(*Config)
		text   string
		want   string
	}{
		"a bearer token is redacted": {
			text: "Bearer " + secret,
			want: "Bearer (redacted)",
		},
		"a bearer token is redacted over HTTP+JSON": {
			option: withREST,
			text:   secret,
			want:   "(redacted)",
		},
		"an API key is redacted": {
			option: withCredential("X-Key", "key with spaces"),
			text:   "key with spaces",
			want:   "(redacted)",
		},
		"a password and its base64 form are redacted": {
			option: withCredential("Authorization", "Basic "+basicCredential("correct horse")),
			text:   "correct horse, " + basicCredential("correct horse"),
			want:   "(redacted), (redacted)",
		},
		"an OAuth client's secret is redacted": {
			option: withSecret("the-client-secret"),
			text:   "the-client-secret",
			want:   "(redacted)",
		},
		"a password that is a word of the protocol breaks nothing": {
			option: withCredential("Authorization", "Basic "+basicCredential("task")),
			text:   "a task",
			want:   "a task",
		},
		"a short password isn't singled out among guesses": {
			option: withCredential("Authorization", "Basic "+basicCredential("4711")),
			text:   "4710 4711 " + basicCredential("4711"),
			want:   "4710 4711 " + basicCredential("4711"),
		},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			result := send(t, connect(t, serveBody(t, 200, taskQuoting(tc.text)), tc.option))

			checkTaskQuotes(t, result, tc.want)
		})
	}
}

func TestCredentialIsRedactedFromAnEventThatArrivesByteByByte(t *testing.T) {
	agent := serve(t, respondWithEvents(strings.Split("data: "+taskQuoting(secret)+"\n\n", "")...))

	result := send(t, connect(t, agent))

	checkTaskQuotes(t, result, "(redacted)")
}

func TestCredentialIsRedactedOverGRPC(t *testing.T) {
	agent := &grpcAgent{task: grpcTask()}
	agent.task.Status.Message = &a2apb.Message{Parts: []*a2apb.Part{{Content: &a2apb.Part_Text{Text: secret}}}}

	task := requireTask(t, send(t, connect(t, agent.serve(t))))

	assert.Equal(t, "message", task.Message, redacted)
}

func TestTokenIsRedactedEvenAfterItWasReplaced(t *testing.T) {
	agent := serveBody(t, 200, taskQuoting("the-first-token"))
	history := &SecretHistory{}

	for _, token := range []string{"the-first-token", "the-second-token"} {
		client := connect(t, agent, withCredential("Authorization", "Bearer "+token), func(c *Config) { c.History = history })

		checkTaskQuotes(t, client.GetTask(t.Context(), "task-1"), "(redacted)")
	}
}

func TestEvenAShortKeyIsRedactedFromErrors(t *testing.T) {
	agents := map[string]agentHandler{
		"in a message":  respondWith(200, rpcError(`{"code":-32602,"message":"hunter2 is wrong"}`)),
		"in a redirect": respondWith(308, "", "Location", "/login/hunter2"),
	}

	for name, agent := range agents {
		t.Run(name, func(t *testing.T) {
			result := send(t, connect(t, serve(t, agent), withCredential("X-Key", "hunter2")))

			assert.Omits(t, "detail", result.Detail, "hunter2")
			assert.Contains(t, "detail", result.Detail, "redacted")
		})
	}
}

func TestArtifactCannotSmuggleACredential(t *testing.T) {
	const key = "sk-0123456789abcdef"
	artifacts := map[string]string{
		"in fragments":                 `{"parts":[{"text":"The key is sk-0123"},{"text":"4567"},{"text":"89abcdef."}]}`,
		"in a data member named state": `{"parts":[{"data":{"state":"bad key ` + key + `"}}]}`,
	}

	for name, artifact := range artifacts {
		t.Run(name, func(t *testing.T) {
			agent := serveBody(t, 200, rpcResult(`{"id":"t-1","status":{"state":"completed"},"artifacts":[`+artifact+`]}`))

			task := requireTask(t, connect(t, agent, withSecret(key)).GetTask(t.Context(), "t-1"))

			joined := strings.Join(firstArtifactContents(t, task), "")
			assert.Omits(t, "artifact", textutil.Clean(joined), "012345678")
		})
	}
}

func TestRedactCardKeepsURLsThatTheSpecShows(t *testing.T) {
	const card = `{"name":"books","description":"use %s","url":"https://example.com/%s"}`

	tests := map[string]struct {
		cardURL   string
		wantInURL string
	}{
		"a secret that is in spec.cardURL stays": {cardURL: "https://example.com/" + secret, wantInURL: secret},
		"any other secret is redacted":           {cardURL: "https://example.com", wantInURL: redacted},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			got := redactCard(fmt.Appendf(nil, card, secret, secret), []string{secret}, tc.cardURL)

			assert.Equal(t, "card", string(got), fmt.Sprintf(card, redacted, tc.wantInURL))
		})
	}
}

func TestSecretHistoryIsBoundedAndKeepsTheSecretInUse(t *testing.T) {
	const secretInUse = "the-client-secret"

	tests := map[string]struct {
		tokenBytes  int
		wantSecrets int
	}{
		"by number": {tokenBytes: 20, wantSecrets: maxSecrets},
		"by size":   {tokenBytes: maxSecretBytes / 2, wantSecrets: 3},
	}

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			var history SecretHistory

			for i := range 2 * maxSecrets {
				token := fmt.Sprintf("%0*d", tc.tokenBytes, i)
				history.add(secretTexts(nil, []string{token, secretInUse}))
			}

			secrets := history.list(minSecret)
			assert.Equal(t, "number of secrets", len(secrets), tc.wantSecrets)
			assert.Equal(t, "presence of the secret in use", slices.Contains(secrets, secretInUse), true)
		})
	}
}

// withSecret tells the client about a secret that it doesn't send itself.
func withSecret(value string) func(*Config) {
	return func(c *Config) {
		c.Secrets = func() []string { return []string{value} }
	}
}

func basicCredential(password string) string {
	return base64.StdEncoding.EncodeToString([]byte("operator:" + password))
}

// taskQuoting returns a task that has the text in its status message, in an artifact and in its metadata.
func taskQuoting(text string) string {
	return fmt.Sprintf(`{"id":"task-1","contextId":"c-1","status":{"state":"TASK_STATE_FAILED","message":{"parts":[{"text":%q}]}},`+
		`"artifacts":[{"parts":[{"data":{"said":%[1]q}}]}],"metadata":{"said":%[1]q}}`, text)
}

// checkTaskQuotes checks each place in which taskQuoting puts its text.
func checkTaskQuotes(t *testing.T, result wire.Result, want string) {
	t.Helper()

	task := requireTask(t, result)
	wantJSON := fmt.Sprintf(`{"said":%q}`, want)

	assert.Equal(t, "id", task.ID, "task-1")
	assert.Equal(t, "message", task.Message, want)
	assert.Equal(t, "artifact", firstArtifactContents(t, task), []string{wantJSON})
	assert.Equal(t, "metadata", string(task.Metadata), wantJSON)
}

func TestJoinedPreviewMasksASecretThatSpansFragments(t *testing.T) {
	fragments := map[string]string{
		"in the history": `"history":[
			{"messageId":"a","role":"agent","parts":["Use open-"]},
			{"messageId":"b","role":"agent","parts":["sesame?"]}]`,
		"in an artifact": `"artifacts":[{"parts":["Use open-","sesame?"]}],"history":[]`,
	}

	for name, members := range fragments {
		t.Run(name, func(t *testing.T) {
			question := gjson.Parse(`{"id":"t","status":{"state":"input-required"},` + members + `}`)
			result := wire.Result{Outcome: wire.Accepted, Task: requireTask(t, decode.TaskResult(question, "t"))}

			maskAcrossParts(&result, []string{"open-sesame"})

			assert.Equal(t, "preview", result.Task.Message, "Use ***********?")
		})
	}
}
