// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"unsafe"

	"github.com/a2aproject/a2a-go/v2/a2apb/v1"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

func TestRedactJSON(t *testing.T) {
	secrets := []string{"nice/token+12", `pass"word\€😀`, "123456789012", "nice/token+12-and-more", "with a\ttab <&>"}
	for _, c := range []struct{ name, text, want string }{
		{"each occurrence", `["a nice/token+12 b nice/token+12","nice/token+12"]`, `["a (redacted) b (redacted)","(redacted)"]`},
		{"an escaped slash", `"\"nice\/token+12\""`, `"\"(redacted)\""`},
		{"escaped letters", `"\u006eice\u002Ftoken\u002b12\n"`, `"(redacted)\n"`},
		{"characters that must be escaped", `"pass\"word\\€😀"`, `"(redacted)"`},
		{"a surrogate pair", `"pass\"word\\\u20ac\ud83d\ude00"`, `"(redacted)"`},
		{"escaped HTML", `"\u003cb\u003ewith a\ttab \u003c\u0026\u003e"`, `"<b>(redacted)"`},
		{"an escaped tab", `"with a\ttab <&>"`, `"(redacted)"`},
		{"other strings keep their escapes", `["caf\u00e9 au lait","nice\/token+12"]`, `["caf\u00e9 au lait","(redacted)"]`},
		{"the name of a member", `{"nice/token+12":1}`, `{"(redacted)":1}`},
		{"a secret that contains another", `"nice/token+12-and-more."`, `"(redacted)."`},
		{"a response that is cut off", `{"a":"nice/token+12 \`, `{"a":"(redacted) \`},
		{"cut off within an escape", `"nice\/token+12 \u20a`, `"(redacted) \u20a`},
		{"cut off within a character", `"nice\/token+12 ` + "\xe2\x82", `"(redacted) ` + "\xe2\x82"},
		{"an event after a comment with a quotation mark", ": \"\ndata: \"nice/token+12\"", ": \"\ndata: \"(redacted)\""},
		{"an element after the word id", `["id","nice/token+12"]`, `["id","(redacted)"]`},
		{"an escape stays complete", `"\nice/token+12"`, `"\nice/token+12"`},
		{"a number stays", `{"n":1234567890123}`, `{"n":1234567890123}`},
		{"an id stays", `{"message_id" : "nice/token+12"}`, `{"message_id" : "nice/token+12"}`},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := redactJSON(c.text, secrets, protocolMembers); got != c.want {
				t.Errorf("got %s, want %s", got, c.want)
			}
		})
	}
	t.Run("a response without a secret isn't copied", func(t *testing.T) {
		text := `"` + strings.Repeat(`\u20ac text\n`, 10_000) + `"`
		if unsafe.StringData(redactJSON(text, secrets, nil)) != unsafe.StringData(text) {
			t.Error("the result is a copy")
		}
	})
}

// failedTask returns a task that has a text in its state's message, in an artifact and in its metadata.
func failedTask(text string) string {
	return fmt.Sprintf(`{"id":"task-1","contextId":"c-1","status":{"state":"TASK_STATE_FAILED","message":{"parts":[{"text":%q}]}},`+
		`"artifacts":[{"parts":[{"data":{"said":%[1]q}}]}],"metadata":{"said":%[1]q}}`, text)
}

func requireTaskText(t *testing.T, ex wire.Result, want string) {
	t.Helper()
	expect(t, ex, wire.Accepted, "")
	asJSON, _ := json.Marshal(map[string]string{"said": want})
	if task := ex.Task; task == nil || task.ID != "task-1" || task.Message != want ||
		string(task.Artifacts[0].Parts[0].Content) != string(asJSON) || string(task.Metadata) != string(asJSON) {
		t.Errorf("got %+v, want the text %q", task, want)
	}
}

func withHeader(name, value string) func(*Config) {
	return func(c *Config) { c.Authorize = func(r *http.Request) error { r.Header.Set(name, value); return nil } }
}

func TestTasksHaveNoCredentials(t *testing.T) {
	encode := func(password string) string { return base64.StdEncoding.EncodeToString([]byte("operator:" + password)) }
	for _, c := range []struct {
		name       string
		adapt      func(*Config)
		said, want string
	}{
		{"a bearer token", func(*Config) {}, "Bearer " + secret, "Bearer (redacted)"},
		{"HTTP+JSON", withREST, secret, "(redacted)"},
		{"an API key", withHeader("X-Key", "key with spaces"), "key with spaces", "(redacted)"},
		{"a password and its base64 form", withHeader("Authorization", "Basic "+encode("correct horse")),
			"correct horse, " + encode("correct horse"), "(redacted), (redacted)"},
		{"an OAuth client's secret", func(c *Config) { c.Secrets = func() []string { return []string{"the-client-secret"} } },
			"the-client-secret", "(redacted)"},
		{"a password that is a word of the protocol breaks nothing", withHeader("Authorization", "Basic "+encode("task")),
			"a task", "a task"},
		{"a short password isn't singled out among guesses", withHeader("Authorization", "Basic "+encode("4711")),
			"4710 4711 " + encode("4711"), "4710 4711 " + encode("4711")},
	} {
		t.Run(c.name, func(t *testing.T) {
			requireTaskText(t, send(t, connect(t, serveBody(t, 200, failedTask(c.said)), c.adapt)), c.want)
		})
	}
	t.Run("events that arrive byte by byte", func(t *testing.T) {
		a := serve(t, func(w http.ResponseWriter, _ received) {
			w.Header().Set("Content-Type", "text/event-stream")
			for _, b := range "data: " + failedTask(secret) + "\n\n" {
				_, _ = io.WriteString(w, string(b))
				w.(http.Flusher).Flush()
			}
		})
		requireTaskText(t, send(t, connect(t, a)), "(redacted)")
	})
	t.Run("gRPC", func(t *testing.T) {
		task := grpcTask()
		task.Status.Message = &a2apb.Message{Parts: []*a2apb.Part{{Content: &a2apb.Part_Text{Text: secret}}}}
		if ex := send(t, connect(t, (&grpcAgent{task: task}).serve(t))); ex.Task == nil || ex.Task.Message != redacted {
			t.Errorf("got %+v", ex.Task)
		}
	})
	t.Run("a token that was replaced since", func(t *testing.T) {
		a, history := serveBody(t, 200, failedTask("the-first-token")), &SecretHistory{}
		for _, token := range []string{"the-first-token", "the-second-token"} {
			c := connect(t, a, withHeader("Authorization", "Bearer "+token), func(c *Config) { c.History = history })
			requireTaskText(t, c.GetTask(t.Context(), "task-1"), "(redacted)")
		}
	})
}

func TestErrorsHaveNoCredentials(t *testing.T) {
	for name, a := range map[string]*testAgent{
		"a message":  serveBody(t, 200, rpcError(`{"code":-32602,"message":"hunter2 is wrong"}`)),
		"a redirect": serveBody(t, 308, "", "Location", "/login/hunter2"),
	} {
		ex := send(t, connect(t, a, withHeader("X-Key", "hunter2")))
		if strings.Contains(ex.Detail, "hunter2") || !strings.Contains(ex.Detail, "redacted") {
			t.Errorf("%s with a short key: %s", name, ex.Detail)
		}
	}
}

func TestRedactCardKeepsURLsThatTheSpecShows(t *testing.T) {
	const card = `{"name":"books","description":"use %s","url":"https://example.com/%s"}`
	for cardURL, inURL := range map[string]string{"https://example.com/" + secret: secret, "https://example.com": redacted} {
		got := redactCard(fmt.Appendf(nil, card, secret, secret), []string{secret}, cardURL)
		if string(got) != fmt.Sprintf(card, redacted, inURL) {
			t.Errorf("from %s: got %s", cardURL, got)
		}
	}
}

func TestSecretHistoryIsBounded(t *testing.T) {
	for size, want := range map[int]int{20: maxSecrets, maxSecretBytes / 2: 3} {
		var history SecretHistory
		for i := range 2 * maxSecrets {
			history.add(secretTexts(nil, []string{fmt.Sprintf("%0*d", size, i), "the-client-secret"}))
		}
		if got := history.list(minSecret); len(got) != want || !slices.Contains(got, "the-client-secret") {
			t.Errorf("the history has %d secrets after tokens of %d bytes, want %d with the secret in use", len(got), size, want)
		}
	}
}

func TestCredentialIsNotPutTogetherAfterItsRemoval(t *testing.T) {
	const key = "sk-0123456789abcdef"
	for name, parts := range map[string]string{
		"a model quotes it in pieces":     `{"text":"The key is sk-0123"},{"text":"4567"},{"text":"89abcdef."}`,
		"a data part has it as its state": `{"data":{"state":"bad key ` + key + `"}}`,
	} {
		t.Run(name, func(t *testing.T) {
			a := serveBody(t, http.StatusOK, rpcResult(`{"id":"t-1","status":{"state":"completed"},"artifacts":[{"parts":[`+parts+`]}]}`))
			c := connect(t, a, func(c *Config) { c.Secrets = func() []string { return []string{key} } })
			joined := ""
			for _, part := range c.GetTask(t.Context(), "t-1").Task.Artifacts[0].Parts {
				joined += string(part.Content)
			}
			if strings.Contains(textutil.Clean(joined), key[3:12]) {
				t.Errorf("the result is %q", joined)
			}
		})
	}
}
