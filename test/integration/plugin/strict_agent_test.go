// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	hitl            = "https://kagent.dev/extensions/hitl/v1"
	structuredInput = "https://github.com/a2aproject/experimental-ext-structured-input/tree/main/v1"
)

// script is a question and the only reply that the agent takes: the members parts, extensions and metadata of each.
type script struct {
	question string
	reply    string
}

// strictAgent requires both extensions, and fails its test if a reply deviates from the script. The text of a first
// message is the id of its task.
type strictAgent struct {
	t *testing.T
	// scripts has the script of each task, by id.
	scripts sync.Map
	// replied has the ids of the tasks that have got their reply.
	replied sync.Map
}

// startStrictAgent runs a strictAgent and the operator.
func startStrictAgent(t *testing.T, s *harness.Space) *strictAgent {
	t.Helper()

	agent := &strictAgent{t: t}
	endpoint := httptest.NewServer(agent)
	t.Cleanup(endpoint.Close)

	s.StartManager()
	s.Create(s.RemoteAgent(endpoint.URL).Build())
	s.AwaitAgentReady(harness.AgentName)

	return agent
}

func (a *strictAgent) setScript(task string, s script) {
	a.scripts.Store(task, s)
}

func (a *strictAgent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	if r.Method == http.MethodGet {
		_, _ = fmt.Fprintf(w, `{"name":"Strict","url":"/a2a","protocolVersion":"1.0","skills":[],
				"capabilities":{"extensions":[{"uri":%q,"required":true},{"uri":%q,"required":true}]}}`, hitl, structuredInput)
		return
	}

	active := strings.Split(r.Header.Get("A2A-Extensions"), ",")
	slices.Sort(active)
	assert.Equal(a.t, "active extensions", active, []string{structuredInput, hitl})

	body, _ := io.ReadAll(r.Body)
	params := gjson.GetBytes(body, "params")
	task := params.Get("[id,message.taskId,message.parts.0.text].0").Str
	if params.Get("message.taskId").Exists() {
		a.takeReply(task, params.Get("message").Raw)
	}

	result := a.result(task)
	if params.Get("message").Exists() {
		result = `{"task":` + result + `}`
	}
	_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%s,"result":%s}`, gjson.GetBytes(body, "id").Raw, result)
}

func (a *strictAgent) takeReply(task, message string) {
	stored, _ := a.scripts.Load(task)
	script, _ := stored.(script)

	var got, want struct {
		Parts      []any
		Extensions []any
		Metadata   map[string]any
	}
	want.Metadata = map[string]any{}
	if err := json.Unmarshal([]byte("{"+script.reply+"}"), &want); err != nil {
		a.t.Errorf("parsing the script of %s: %v", task, err)
	}
	if err := json.Unmarshal([]byte(message), &got); err != nil {
		a.t.Errorf("parsing the reply to %s: %v", task, err)
	}

	delete(got.Metadata, v1alpha1.MessageDigestMetadataKey)
	delete(got.Metadata, v1alpha1.InputsDigestMetadataKey)
	assert.Equal(a.t, "reply to "+task, got, want)

	_, isSecond := a.replied.Swap(task, true)
	if isSecond {
		a.t.Errorf("task %s got a second reply, want only one", task)
	}
}

// result returns a task as JSON, or an empty list if the request names no known task.
func (a *strictAgent) result(task string) string {
	stored, isKnown := a.scripts.Load(task)
	if !isKnown {
		return `{"tasks":[]}`
	}

	status := `{"state":"TASK_STATE_INPUT_REQUIRED","message":{"messageId":"q","role":"ROLE_AGENT",` + stored.(script).question + `}}`
	if _, hasReply := a.replied.Load(task); hasReply {
		status = `{"state":"TASK_STATE_COMPLETED","message":{"messageId":"r","role":"ROLE_AGENT","parts":[{"text":"Done."}]}}`
	}

	return fmt.Sprintf(`{"id":%q,"contextId":%[1]q,"status":%s}`, task, status)
}

// hitlMessage returns a message of kagent's human-in-the-loop extension.
func hitlMessage(text, payload string) string {
	return fmt.Sprintf(`"parts":[{"text":%q}],"extensions":[%q],"metadata":{%[2]q:%s}`, text, hitl, payload)
}

// inputMessage returns a message of Structured Input. The text is optional.
func inputMessage(text, data, tag string) string {
	if text != "" {
		text = fmt.Sprintf(`{"text":%q},`, text)
	}
	return fmt.Sprintf(`"parts":[%s{"data":%s,"metadata":{%q:%s}}],"extensions":[%[3]q]`, text, data, structuredInput, tag)
}
