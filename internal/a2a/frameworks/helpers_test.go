// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package frameworks_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/forms"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

const (
	// refundPreview is how every form shows a pending call of refund for order 7.
	refundPreview = `Approve refund {"order":7}?`
	// approvalSchema is a JSON Schema for a decision with an optional reason.
	approvalSchema = `{"type":"object","properties":{"approved":{"type":"boolean"},"reason":{"type":"string"}},"required":["approved"]}`
)

var (
	approve = forms.Answer{Decision: forms.Approve}
	reject  = forms.Answer{Decision: forms.Reject, Text: "Too late"}
)

// replyCase follows a question from the agent's response, through the stored request, to the user's reply.
type replyCase struct {
	// question has the JSON members of the task. See askWith.
	question    string
	wantPreview string

	answer forms.Answer
	// wantParts has the parts of the reply, as a comma-separated list of JSON objects.
	wantParts string
	// wantComment is the comment in the reply's metadata, if there is one.
	wantComment string
	// wantErr is part of the error, if the answer is refused.
	wantErr string
}

func runReplyCases(t *testing.T, tests map[string]replyCase) {
	t.Helper()

	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			task := readTask(t, tc.question)
			if task.Message != tc.wantPreview {
				t.Errorf("got the preview %q, want %q", task.Message, tc.wantPreview)
			}

			request := storedRequest(t, task)
			reply, err := request.Encode(tc.answer)

			if tc.wantErr != "" {
				if err == nil || !strings.Contains(err.Error(), tc.wantErr) {
					t.Errorf("got error %v, want one that contains %q", err, tc.wantErr)
				}
				return
			}
			if err != nil {
				t.Fatalf("Encode failed: %v", err)
			}
			checkReply(t, reply, tc.wantParts, tc.wantComment)
		})
	}
}

func checkReply(t *testing.T, reply any, wantParts, wantComment string) {
	t.Helper()

	want := map[string]any{"parts": gjson.Parse("[" + wantParts + "]").Value()}
	if wantComment != "" {
		want["metadata"] = map[string]any{"comment": wantComment}
	}

	encoded, err := json.Marshal(reply)
	if err != nil {
		t.Fatalf("encoding the reply: %v", err)
	}
	if diff := cmp.Diff(want, gjson.ParseBytes(encoded).Value()); diff != "" {
		t.Errorf("unexpected reply (-want +got):\n%s", diff)
	}
}

// askWith returns the members of a task that asks with a status message of these parts.
func askWith(parts ...string) string {
	return `"status":{"state":"input-required","message":{"messageId":"q","role":"agent","parts":[` + strings.Join(parts, ",") + `]}}`
}

// askWithArtifact returns the members of a task that has no status message, and asks with its last artifact.
func askWithArtifact(name string, parts ...string) string {
	return fmt.Sprintf(`"status":{"state":"input-required"},"artifacts":[
		{"artifactId":"0","name":"notes","parts":[{"text":"Earlier"}]},
		{"artifactId":"1","name":%q,"parts":[%s]}]`, name, strings.Join(parts, ","))
}

// askAsRecorded returns the members of a task with which a real framework has asked. The recordings omit its id.
func askAsRecorded(t *testing.T, name string) string {
	t.Helper()

	content, err := os.ReadFile(filepath.Join("testdata", name+".json"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSuffix(strings.TrimPrefix(string(content), "{"), "}\n")
}

// readTask reads a task with the given JSON members through the A2A client, which applies the forms to it.
func readTask(t *testing.T, members string) *wire.Task {
	t.Helper()

	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"result":{"id":"t",`+members+`}}`)
	}))
	defer agent.Close()

	client, err := agentclient.New(agentclient.Config{Interface: v1alpha1.AgentInterface{URL: agent.URL}})
	if err != nil {
		t.Fatalf("creating the client: %v", err)
	}
	defer client.Close()

	result := client.GetTask(t.Context(), "t")
	if result.Task == nil {
		t.Fatalf("got %s (%s), want a task", result.Outcome, result.Detail)
	}

	return result.Task
}

// storedRequest parses the request in the first part of a question, as the plugin and the web UI do.
func storedRequest(t *testing.T, task *wire.Task) *forms.Request {
	t.Helper()

	if len(task.MessageParts) == 0 {
		t.Fatal("the question has no parts, want a stored request")
	}

	stored := task.MessageParts[0]
	request := forms.Read(frameworks.FormByFilename(stored.Filename), stored.Content)

	return &request
}
