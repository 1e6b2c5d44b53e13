// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/url"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

func TestDecodeState(t *testing.T) {
	for spelling, want := range map[string]v1alpha1.TaskState{
		`"TASK_STATE_COMPLETED"`: v1alpha1.TaskStateCompleted, `"completed"`: v1alpha1.TaskStateCompleted,
		`"Completed"`: v1alpha1.TaskStateCompleted,
		`3`:           v1alpha1.TaskStateCompleted, `"TASK_STATE_CANCELLED"`: v1alpha1.TaskStateCanceled,
		`"cancelled"`: v1alpha1.TaskStateCanceled,
		`"CANCELED"`:  v1alpha1.TaskStateCanceled, `"input-required"`: v1alpha1.TaskStateInputRequired,
		`"input_required"`: v1alpha1.TaskStateInputRequired,
		`"inputRequired"`:  v1alpha1.TaskStateInputRequired, `"auth-required"`: v1alpha1.TaskStateAuthRequired,
		`"task_state_working"`: v1alpha1.TaskStateWorking,
		`"TaskState.failed"`:   v1alpha1.TaskStateFailed, `"paused"`: "paused", `"TASK_STATE_PAUSED"`: "TASK_STATE_PAUSED",
		`99`:                       "99",
		`"TASK_STATE_UNSPECIFIED"`: "", `0`: "", `""`: "", `null`: "", `{}`: "", `true`: "",
	} {
		if got := decodeState(gjson.Parse(spelling)); got != want {
			t.Errorf("%s: got %q, want %q", spelling, got, want)
		}
	}
}

func TestDecodeTime(t *testing.T) {
	want := time.Date(2026, 11, 3, 14, 5, 6, 0, time.UTC)
	for text, want := range map[string]time.Time{
		"2026-11-03T14:05:06Z": want, "2026-11-03T16:05:06+02:00": want, "2026-11-03T16:05:06+0200": want,
		"2026-11-03t14:05:06z": want,
		"2026-11-03T14:05:06":  want, "2026-11-03 14:05:06": want, "2026-11-03 14:05:06.25": want.Add(250 * time.Millisecond),
		"1793714706": want, "1793714706000": want, "1793714706.25": want.Add(250 * time.Millisecond), "20261103140506": {}, "7": {},
		"": {}, "yesterday": {}, "0000-11-03T14:05:06Z": {}, "9999-12-31T23:59:59-01:00": {},
	} {
		if got := decodeTime(text); !got.Equal(want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestDecodeParts(t *testing.T) {
	raw := base64.StdEncoding.EncodeToString([]byte("date,sum\n"))
	for _, c := range []struct {
		name, part string
		want       wire.ArtifactPart
	}{
		{"text", `{"text":"done"}`, wire.ArtifactPart{MediaType: "text/plain", Text: true, Content: []byte("done")}},
		{"text of A2A 0.3", `{"kind":"text","text":"done"}`, wire.ArtifactPart{MediaType: "text/plain", Text: true,
			Content: []byte("done")}},
		{"text of A2A 0.2", `{"type":"text","text":"done"}`, wire.ArtifactPart{MediaType: "text/plain", Text: true,
			Content: []byte("done")}},
		{"a bare string", `"done"`, wire.ArtifactPart{MediaType: "text/plain", Text: true, Content: []byte("done")}},
		{"named text", `{"text":"# x","filename":"x.md","mediaType":"text/markdown"}`,
			wire.ArtifactPart{MediaType: "text/markdown", Filename: "x.md", Text: true, Content: []byte("# x")}},
		{"data keeps its digits", `{"data": {"iban": 12345678901234567890, "sum": 1.50}}`,
			wire.ArtifactPart{MediaType: "application/json", Text: true,
				Content: []byte(`{"iban":12345678901234567890,"sum":1.50}`)}},
		{"data that is a list", `{"data":[1,2]}`, wire.ArtifactPart{MediaType: "application/json", Text: true,
			Content: []byte(`[1,2]`)}},
		{"data that the Go SDK wrapped", `{"kind":"data","data":{"value":[1]},"metadata":{"data_part_compat":true}}`,
			wire.ArtifactPart{MediaType: "application/json", Text: true, Content: []byte(`[1]`)}},
		{"bytes", `{"raw":"/wA=","filename":"x.bin"}`, wire.ArtifactPart{MediaType: "application/octet-stream",
			Filename: "x.bin", Content: []byte{255, 0}}},
		{"bytes in the other alphabet", `{"raw":"_wA"}`, wire.ArtifactPart{MediaType: "application/octet-stream",
			Content: []byte{255, 0}}},
		{"bytes that are text", `{"raw":"` + raw + `","mediaType":"text/csv"}`, wire.ArtifactPart{MediaType: "text/csv",
			Text: true, Content: []byte("date,sum\n")}},
		{"a file of A2A 0.3", `{"kind":"file","file":{"name":"x.csv","mimeType":"text/csv","bytes":"` + raw + `"}}`,
			wire.ArtifactPart{MediaType: "text/csv", Filename: "x.csv", Text: true, Content: []byte("date,sum\n")}},
		{"a link", `{"url":"https://x.example.com/` + strings.Repeat("a", 3000) + `","mediaType":"application/pdf"}`,
			wire.ArtifactPart{MediaType: "application/pdf", URL: "https://x.example.com/" + strings.Repeat("a", 3000)}},
		{"a link of A2A 0.3", `{"kind":"file","file":{"uri":"https://x.example.com/a"}}`,
			wire.ArtifactPart{URL: "https://x.example.com/a"}},
		{"an unknown kind", `{"kind":"video", "text":"x", "fps":25}`,
			wire.ArtifactPart{MediaType: "application/json", Text: true,
				Content: []byte(`{"kind":"video","text":"x","fps":25}`)}},
		{"members without a value", `{"text":"","raw":"","data":null,"url":"https://x.example.com/a"}`,
			wire.ArtifactPart{URL: "https://x.example.com/a"}},
		{"bytes that are none", `{"raw":"%"}`, wire.ArtifactPart{MediaType: "application/json", Text: true,
			Content: []byte(`{"raw":"%"}`)}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if diff := cmp.Diff([]wire.ArtifactPart{c.want}, decodePart(gjson.Parse(c.part))); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// A part should have one content. Of several, none is lost.
func TestDecodePart_severalContents(t *testing.T) {
	text := func(s string) wire.ArtifactPart {
		return wire.ArtifactPart{MediaType: "text/plain", Text: true, Content: []byte(s)}
	}
	for _, c := range []struct {
		name, part string
		want       []wire.ArtifactPart
	}{
		{"text and data", `{"text":"3 open items","data":{"open":3}}`, []wire.ArtifactPart{text("3 open items"),
			{MediaType: "application/json", Text: true, Content: []byte(`{"open":3}`)}}},
		{"a link and a text about it",
			`{"url":"https://x.example.com/q3","text":"the ledger","filename":"q3.pdf","mediaType":"application/pdf"}`,
			[]wire.ArtifactPart{text("the ledger"),
				{MediaType: "application/pdf", Filename: "q3.pdf", URL: "https://x.example.com/q3"}}},
		{"a file of A2A 0.3 with bytes, a link and a text",
			`{"kind":"file","text":"signed","file":{"name":"q3.bin","bytes":"/wA=","uri":"https://x.example.com/q3"}}`,
			[]wire.ArtifactPart{text("signed"),
				{MediaType: "application/octet-stream", Filename: "q3.bin", Content: []byte{255, 0}},
				{Filename: "q3.bin", URL: "https://x.example.com/q3"}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			if diff := cmp.Diff(c.want, decodePart(gjson.Parse(c.part))); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// Everything that the work produced is complete. Previews are cut.
func TestGetTask_results(t *testing.T) {
	long := strings.Repeat("All lines agree. ", 1000)
	a := serveBody(t, 200, rpcResult(`{"id":"t-1","contextId":"c-1","metadata":{"tokens": 512},"history":[
		{"messageId":"m-1"},{"messageId":"m-0","taskId":"t-0"},{"message_id":"m-2","task_id":"t-1"},{},7],
		"status":{"state":"completed","timestamp":"2026-11-03T14:05:06","message":{"messageId":"s",
			"parts":[{"text":"`+long+`"},{"data":{"id":"call-5"}}]}},
		"artifacts":[{"artifactId":"r","name":"report","parts":[{"text":"a"}]},{"parts":[{"text":"b"}]},null,
			{"artifactId":"r","parts":[{"text":"c"}]},{"artifactId":"r","name":"invoice","parts":[{"text":"d"}]}]}`))
	decoded := connect(t, a).GetTask(t.Context(), "t-1")
	expect(t, decoded, wire.Accepted, "")
	text := func(s string) wire.ArtifactPart {
		return wire.ArtifactPart{MediaType: "text/plain", Text: true, Content: []byte(s)}
	}
	want := &wire.Task{
		ID:                "t-1",
		ContextID:         "c-1",
		State:             v1alpha1.TaskStateCompleted,
		Timestamp:         time.Date(2026, 11, 3, 14, 5, 6, 0, time.UTC),
		Message:           textutil.Excerpt(long+"\n"+`{"id":"call-5"}`, maxPreview),
		Metadata:          []byte(`{"tokens":512}`),
		History:           []string{"m-1", "m-2"},
		OtherTasksHistory: []string{"m-0"},
		MessageID:         "s",
		MessageParts:      []wire.ArtifactPart{text(long), {MediaType: "application/json", Text: true, Content: []byte(`{"id":"call-5"}`)}},
		Artifacts: []wire.Artifact{
			{ID: "r", Name: "report", Parts: []wire.ArtifactPart{text("a"), text("c")}}, {ID: "artifact-2",
				Parts: []wire.ArtifactPart{text("b")}},
			{ID: "r", Name: "invoice", Parts: []wire.ArtifactPart{text("d")}},
		},
	}
	if diff := cmp.Diff(want, decoded.Task); diff != "" {
		t.Error(diff)
	}
}

// Result metadata is stored as a single file, regardless of the number of parts.
func TestResultMetadata(t *testing.T) {
	const message = `"parts":[{"text":"Paid."},{"data":7,"metadata":{"cost":1.10}}],"metadata":{"model":"m"},"extensions":[]`
	const aboutMessage = `{"metadata":{"model":"m"},"parts":{"1":{"metadata":{"cost":1.10}}}}`
	for _, c := range []struct{ name, result, want string }{
		{"a task", `{"id":"t-1","status":{"state":"completed","message":{` + message + `}},"artifacts":[
			{"artifactId":"a","description":"Open items","metadata":{"page": 1},` +
			`"parts":[{"text":"x","metadata":{}},{"text":"y","metadata":{"thought":true}}]}]}`,
			"[" + aboutMessage + ",\n" +
				`{"artifactId":"a","description":"Open items","metadata":{"page":1},"parts":{"1":{"metadata":{"thought":true}}}}]`},
		{"a reply", `{"messageId":"r",` + message + `}`, "[" + aboutMessage + "]"},
		{
			"a report at the end of the history",
			`{"id":"t-1","status":{"state":"completed"},"history":[{"role":"agent",` + message + `}]}`,
			"[" + aboutMessage + "]",
		},
		{"nothing", `{"id":"t-1","status":{"state":"completed"},"artifacts":[{"artifactId":"a","description":"","metadata":null,
			"parts":[{"data":{"value":7},"metadata":{"data_part_compat":true}}]}]}`, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			decoded := decodeSendResult(gjson.Parse(c.result), newMessage("").Message)
			parts := decoded.DirectMessageParts
			if decoded.Task != nil {
				parts = decoded.Task.ResultMetadata
			}
			got := ""
			if len(parts) > 0 {
				got = string(parts[len(parts)-1].Content)
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestGetTask_numericTimestamp(t *testing.T) {
	task := `{"id":"t-1","status":{"state":"working","timestamp":1793714706000}}`
	decoded := connect(t, serveBody(t, 200, rpcResult(task))).GetTask(t.Context(), "t-1")
	expect(t, decoded, wire.Accepted, "")
	if want := time.Date(2026, 11, 3, 14, 5, 6, 0, time.UTC); !decoded.Task.Timestamp.Equal(want) {
		t.Errorf("got %s, want %s", decoded.Task.Timestamp, want)
	}
}

// Whatever form the result of a completed task has, it is found.
func TestGetTask_unusualResults(t *testing.T) {
	for _, c := range []struct{ name, message, members, wantMessage, wantArtifact string }{
		{"the status has a string as its message", `"Paid."`, `"history":[]`, "Paid.", ""},
		{"the message's parts are one object", `{"parts":{"text":"Paid."}}`, `"history":[]`, "Paid.", ""},
		{"the artifact's parts are one object", `null`, `"artifacts":[{"artifactId":"receipt","parts":{"text":"Paid."}}]`, "",
			"receipt"},
		{"the artifacts are one object", `null`, `"artifacts":{"artifactId":"receipt","parts":[{"text":"Paid."}]}`, "", "receipt"},
		{"the artifacts are a map", `null`, `"artifacts":{"receipt":{"parts":[{"text":"Paid."}]}}`, "", "receipt"},
		{"the history ends with the agent's report", `null`,
			`"history":[{"messageId":"m-1","role":"user","parts":["Pay."]},{"role":"agent","taskId":"","parts":["Paid."]}]`,
			"Paid.", ""},
		{"the history ends with the user's message", `null`,
			`"history":[{"role":"agent","parts":[{"text":"Which one?"}]},{"role":"ROLE_USER","parts":[{"text":"All."}]}]`, "", ""},
		{"the history ends with another task's report", `null`,
			`"history":[{"role":"agent","taskId":"t-0","parts":[{"text":"Paid."}]}]`, "", ""},
		{"an artifact counts more than the history", `null`,
			`"history":[{"role":"agent","parts":["Paying …"]}],"artifacts":[{"artifactId":"receipt","parts":["Paid."]}]`, "",
			"receipt"},
	} {
		t.Run(c.name, func(t *testing.T) {
			task := `{"id":"t-1","status":{"state":"completed","message":` + c.message + `},` + c.members + `}`
			decoded := connect(t, serveBody(t, 200, rpcResult(task))).GetTask(t.Context(), "t-1")
			expect(t, decoded, wire.Accepted, "")
			paid := []wire.ArtifactPart{{MediaType: "text/plain", Text: true, Content: []byte("Paid.")}}
			want := &wire.Task{ID: "t-1", State: v1alpha1.TaskStateCompleted, Message: c.wantMessage}
			if c.wantMessage != "" {
				want.MessageParts = paid
				want.MessageFromHistory = c.message == "null"
			}
			if c.wantArtifact != "" {
				want.Artifacts = []wire.Artifact{{ID: c.wantArtifact, Parts: paid}}
			}
			decoded.Task.History, decoded.Task.OtherTasksHistory, decoded.Task.UserMessages = nil, nil, nil
			if diff := cmp.Diff(want, decoded.Task); diff != "" {
				t.Error(diff)
			}
		})
	}
}

// A small response must not take much memory: neither for messages, nor for parts, nor for artifacts.
func TestGetTask_manySmallElements(t *testing.T) {
	repeat := func(element string) string { return strings.Repeat(element+",", maxResponseValues/2-100) + element }
	for name, members := range map[string]string{
		"history":   `"history":[` + repeat(`{}`) + `]`,
		"parts":     `"artifacts":[{"parts":[` + repeat(`{}`) + `]}]`,
		"artifacts": `"artifacts":[` + repeat(`{}`) + `]`,
	} {
		t.Run(name, func(t *testing.T) {
			c := connect(t, serveBody(t, 200, rpcResult(`{"id":"t-1","status":{"state":"working"},`+members+`}`)))
			var before, after runtime.MemStats
			runtime.GC()
			runtime.ReadMemStats(&before)
			decoded := c.GetTask(t.Context(), "t-1")
			expect(t, decoded, wire.Accepted, "")
			runtime.GC()
			runtime.ReadMemStats(&after)
			if grown := int64(after.HeapAlloc) - int64(before.HeapAlloc); grown > 100<<20 {
				t.Errorf("the task takes %d MiB", grown>>20)
			}
			if isCut := decoded.Task.MoreArtifacts > 0 || len(decoded.Task.Artifacts) > 0 &&
				decoded.Task.Artifacts[0].Incomplete; isCut != (name != "history") {
				t.Errorf("what is missing isn't marked: %d more artifacts", decoded.Task.MoreArtifacts)
			}
		})
	}
}

// A response of more than 32 MiB still names the task and its state, or the listing does.
func TestGetTask_tooLarge(t *testing.T) {
	artifacts := `"artifacts":[{"artifactId":"a","parts":[{"text":"` + strings.Repeat("x", maxResponseBytes) + `"}]}]`
	status := `"status":{"state":"completed"}`
	for _, c := range []struct {
		name, task, list string
		outcome          wire.Outcome
		code             string
	}{
		{"the state comes first", `{"id":"t-1",` + status + `,` + artifacts + `}`, `[]`, wire.Accepted, ""},
		{"the agent lists the task", `{"id":"t-1",` + artifacts + `,` + status + `}`, `[{"id":"t-1",` + status + `}]`,
			wire.Accepted, ""},
		{"nothing shows the state", `{"id":"t-1",` + artifacts + `,` + status + `}`, `[]`, wire.Ambiguous, "ResponseTooLarge"},
	} {
		t.Run(c.name, func(t *testing.T) {
			a := serve(t, func(w http.ResponseWriter, r received) {
				body := rpcResult(c.task)
				if strings.Contains(r.body, "ListTasks") {
					body = rpcResult(`{"tasks":` + c.list + `}`)
				}
				_, _ = w.Write([]byte(strings.Replace(body, "$ID", r.id(), 1)))
			})
			decoded := connect(t, a).GetTask(t.Context(), "t-1")
			expect(t, decoded, c.outcome, c.code)
			if decoded.Task != nil && (decoded.Task.State != v1alpha1.TaskStateCompleted || decoded.Task.MoreArtifacts == 0 ||
				decoded.Task.Artifacts != nil) {
				t.Errorf("got state %s, %d artifacts and %d more",
					decoded.Task.State, len(decoded.Task.Artifacts), decoded.Task.MoreArtifacts)
			}
		})
	}
}

// FuzzDecode checks that no response ends the process, and that no task is accepted without an id.
func FuzzDecode(f *testing.F) {
	for _, seed := range []string{
		rpcResult(working), `{"task":` + working + `}`, `{"kind":"message","parts":[{"text":"x"}]}`,
		`{"error":{"code":-32601,"data":[{"reason":"X"}]}}`,
		`{"result":{"result":{"task":{"id":"","status":{"state":3}}}}}`, `{"tasks":[{"id":"t"}],"nextPageToken":"x"}`,
		`{"result":{"id":"t","status":{"state":NaN}`,
		`{"id":"t","status":{"state":"x","message":{"parts":["a",{"file":{"bytes":"=="}},{"data":null}]}},` +
			`"artifacts":[{"parts":[{}]}],"history":[{"messageId":1}]}`,
	} {
		f.Add(seed, true, 200)
		f.Add(seed, false, 400)
	}
	f.Fuzz(func(t *testing.T, text string, tooLarge bool, status int) {
		req := &request{id: "1", url: &url.URL{}}
		resp := response{sent: true, status: status, body: text, tooLarge: tooLarge, header: http.Header{}}
		result, decoded := classifyResponse(req, resp, time.Now())
		if decoded.Outcome != wire.Accepted {
			return
		}
		for _, decoded := range []wire.Result{decodeSendResult(result, newMessage("").Message), decodeTaskResult(result, "")} {
			if decoded.Outcome == wire.Accepted && decoded.DirectMessage == nil &&
				(decoded.Task == nil || decoded.Task.ID == "" || decoded.Task.State == "") {
				t.Errorf("accepted %+v", decoded)
			}
		}
		if tasks, _, decoded := decodePage(result); decoded.Outcome == wire.Accepted {
			for _, task := range tasks {
				if task.ID == "" {
					t.Errorf("listed %+v", task)
				}
			}
		}
	})
}

func TestDecodeUserMessages(t *testing.T) {
	task := decodeTask(asObject(gjson.Parse(fmt.Sprintf(`{"id": "t-1", "status": {"state": "working"}, "history": [
		{"messageId": "m-0", "role": "user", "taskId": "t-0"},
		{"messageId": "m-1", "role": "ROLE_USER", "parts": [{"text": "pay "}, {"data": {}}, {"text": "100"}],
		 "metadata": {%q: "sha256:a", %q: "sha256:b"}},
		{"messageId": "q-1", "role": "ROLE_AGENT", "parts": [{"text": "Sure?"}]},
		{"messageId": "m-1", "role": "ROLE_USER"},
		{"role": "user", "parts": [{"text": "without an id"}]},
		{"messageId": "m\u0007", "role": "user"},
		{"message_id": "m-2", "task_id": "t-1", "role": 1, "metadata": "none"}
	]}`, v1alpha1.MessageDigestMetadataKey, v1alpha1.InputsDigestMetadataKey))))
	content := wire.Content{Message: "sha256:a", Inputs: "sha256:b", Text: wire.DigestText([]string{"pay 100"})}
	want := []wire.UserMessage{{ID: "m-1", Content: content}, {ID: "m-2"}}
	if diff := cmp.Diff(want, task.UserMessages); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestUsersCannotImitateOrHideTheOperatorsMetadata(t *testing.T) {
	members := []string{}
	for n := range maxMembers {
		members = append(members, fmt.Sprintf(`"a%d":0`, n))
	}
	members = append(members, `"https://a2a.delegation.dev/message-digest":"own"`, `"https://a2a.delegation.dev/message_digest":"imitated"`)
	entry := asObject(gjson.Parse(`{"metadata":{` + strings.Join(members, ",") + `}}`))
	if got := decodeUserMessage(entry, "m-1").Content.Message; got != "own" {
		t.Errorf("the digest is %q, want own", got)
	}
}
