// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2apb/v1"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// The limits of what is kept. Content is never cut.
const (
	maxID             = 1024 // bytes
	maxState          = 64
	maxMediaType      = 128
	maxPreview        = 1024 // of a state's message
	maxDirectResponse = 4096 // of a message that comes instead of a task
	maxParts          = 100_000
)

// decodeSendResult decodes the response to a message. A task wins over a direct response, so that the id of begun work
// isn't lost. A direct response that names a new task yields both.
func decodeSendResult(result gjson.Result, sent *a2a.Message) wire.Result {
	ex, replied := decodeResponse(result, sent.ID), string(sent.TaskID)
	switch t := ex.Task; {
	case t == nil, replied == "":
		return ex
	case t.ID == replied && ex.DirectMessage != nil:
		ex.Task = nil // the response only names the task, and doesn't show its state
		return ex
	case t.ID == replied:
		return ex
	case t.ContextID == "" || !matchContext(sent.ContextID)(t.ContextID):
		return rejectTask(replied, t.ID)
	}
	// Some agents start a task for each message, and continue the conversation by its context. They have acted on the
	// reply, and the new task counts as their response to it.
	var parts []wire.ArtifactPart
	for _, artifact := range ex.Task.Artifacts {
		parts = append(parts, artifact.Parts...)
	}
	if len(parts) == 0 {
		parts = ex.Task.MessageParts
	}
	return wire.Result{
		Outcome: wire.Accepted, DirectMessage: &ex.Task.Message, DirectMessageParts: parts, Others: []string{ex.Task.ID},
	}
}

func decodeResponse(result gjson.Result, messageID string) wire.Result {
	if task := findObject(result, isTask); task != nil {
		return decodeTaskResult(result, "")
	}
	direct := findObject(result, func(o object) bool { return isAgentMessage(o, messageID) })
	if direct == nil {
		return rejectResult(result)
	}
	parts, _ := decodeParts(direct, maxParts)
	var about resultMetadata
	about.add(direct, "")
	parts = append(parts, about.encode()...)
	preview := readPreview(direct, maxDirectResponse)
	ex := wire.Result{Outcome: wire.Accepted, DirectMessage: &preview, DirectMessageParts: parts}
	if id := keepID(direct.text("taskId")); id != "" {
		ex.Task = &wire.Task{ID: id, ContextID: keepID(direct.text("contextId")), State: v1alpha1.TaskStateSubmitted,
			Message: readPreview(direct, maxPreview), MessageParts: parts}
	}
	return ex
}

// decodeTaskResult returns the Exchange for a result that is a task, which must be the named one if a name is given.
func decodeTaskResult(result gjson.Result, taskID string) wire.Result {
	o := findObject(result, isTask)
	if o == nil {
		return rejectResult(result)
	}
	task := decodeTask(o)
	if taskID != "" && task.ID != taskID {
		return rejectTask(taskID, task.ID)
	}
	decodeResults(o, &task)
	if task.State.Interrupted() {
		decodeQuestion(o, &task)
	}
	return wire.Result{Outcome: wire.Accepted, Task: &task}
}

func rejectTask(named, returned string) wire.Result {
	return ambiguous(wire.CodeTaskMismatch,
		"the request named task "+textutil.Truncate(named, maxName)+" and the response is about task "+textutil.Truncate(returned, maxName))
}

// rejectResult says what is wrong with a result that holds neither a task nor a message.
func rejectResult(result gjson.Result) wire.Result {
	has := func(name string) bool { return findObject(result, func(o object) bool { return o.has(name) }) != nil }
	switch {
	case has("task"), has("status"):
		return ambiguous(wire.CodeInvalidResponse, "the response holds a task without a usable id or without a state")
	case has("message"), has("parts"):
		return ambiguous(wire.CodeInvalidResponse, "the response holds a message that is empty or isn't from the agent")
	}
	return ambiguous(wire.CodeInvalidResponse, "the response holds neither a task nor a message")
}

// wrappers are the members in which agents and gateways put a result.
var wrappers = []string{"result", "response", "payload", "data", "task", "message"}

// findObject returns the outermost accepted object, which is the value itself or in its wrappers, or nil.
func findObject(value gjson.Result, accept func(object) bool) object {
	return findWrapped(value, accept, 4)
}

func findWrapped(value gjson.Result, accept func(object) bool, depth int) object {
	o := readObject(value)
	if o == nil || accept(o) {
		return o
	}
	for _, name := range wrappers {
		if inner := o.get(name); depth > 0 && inner.IsObject() {
			if found := findWrapped(inner, accept, depth-1); found != nil {
				return found
			}
		}
	}
	return nil
}

// isTask reports whether an object is a task: it has a string id and a status with a state.
func isTask(o object) bool {
	return keepID(o.text("id")) != "" && decodeState(o.object("status").get("state")) != ""
}

// isAgentMessage reports whether an object is a message of the agent. Agents also return the sent message.
func isAgentMessage(o object, sentID string) bool {
	id, parts := o.text("messageId"), o.get("parts")
	hasParts := parts.IsArray() && (id != "" || parts.Get("#").Int() > 0) || parts.IsObject() && id != ""
	return hasParts && !isOfUser(o) && (id == "" || id != sentID)
}

func isOfUser(message object) bool {
	role := message.get("role")
	return strings.HasSuffix(strings.ToLower(role.String()), "user") || role.Raw == "1"
}

// readContent returns a message or an artifact. A string becomes its only part.
func readContent(value gjson.Result) object {
	if value.Type == gjson.String {
		return object{"parts": value}
	}
	return readObject(value)
}

// decodeTask reads a task (A2A 1.0, section 4.1.1; A2A 0.3, section 6.1) with its history's ids, but no results.
func decodeTask(o object) wire.Task {
	status := o.object("status")
	task := wire.Task{
		ID:        keepID(o.text("id")),
		ContextID: keepID(o.text("contextId")),
		State:     decodeState(status.get("state")),
		Timestamp: decodeTime(status.get("timestamp").String()),
		Message:   readPreview(readContent(status.get("message")), maxPreview),
	}
	isSeen := map[string]bool{} // some agents show a message twice
	o.forEach("history", func(value gjson.Result) bool {
		entry := readObject(value)
		switch id := strings.Clone(entry.get("messageId").String()); {
		case id == "":
		case cmp.Or(entry.get("taskId").String(), task.ID) != task.ID:
			task.OtherTasksHistory = append(task.OtherTasksHistory, id)
		default:
			task.History = append(task.History, id)
			if isOfUser(entry) && !isSeen[id] && keepID(id) != "" {
				task.UserMessages, isSeen[id] = append(task.UserMessages, decodeUserMessage(entry, id)), true
			}
		}
		return true
	})
	return task
}

// decodeUserMessage reads what a history shows of the content of a message.
func decodeUserMessage(entry object, id string) wire.UserMessage {
	var texts []string
	entry.forEach("parts", func(part gjson.Result) bool {
		texts = append(texts, cmp.Or(part.Str, readObject(part).text("text")))
		return len(texts) < maxParts
	})
	// Users choose the other keys. So these are matched exactly, and after any number of others.
	read := func(key string) string { return keepID(entry.get("metadata").Get(gjson.Escape(key)).Str) }
	return wire.UserMessage{ID: id, Content: wire.Content{
		Message: read(v1alpha1.MessageDigestMetadataKey), Inputs: read(v1alpha1.InputsDigestMetadataKey),
		Text: wire.DigestText(texts),
	}}
}

// decodeResults adds a task's results. Artifacts of the same id and name are chunks of one (A2A 1.0, section 4.1.7).
func decodeResults(o object, task *wire.Task) {
	left := maxParts
	message, about := readContent(o.object("status").get("message")), resultMetadata{}
	task.MessageParts, left = decodeParts(message, left)
	task.MessageID = keepID(message.text("messageId"))
	about.add(message, "")
	if metadata := o.get("metadata"); len(readObject(metadata)) > 0 {
		task.Metadata = compactJSON(metadata.Raw)
	}
	positions, number := map[string]int{}, 0
	add := func(key, value gjson.Result) bool {
		number++
		artifact := readContent(value)
		if artifact == nil {
			return true
		}
		if left == 0 {
			task.MoreArtifacts++
			return true
		}
		id := cmp.Or(cleanName(artifact.text("artifactId")), cleanName(key.Str), fmt.Sprintf("artifact-%d", number))
		name := cleanName(artifact.text("name"))
		at, isKnown := positions[id]
		if !isKnown || name != "" && name != cmp.Or(task.Artifacts[at].Name, name) {
			at, left = len(task.Artifacts), left-1
			positions[id] = at
			task.Artifacts = append(task.Artifacts, wire.Artifact{ID: id, Name: name})
		}
		about.add(artifact, id)
		var parts []wire.ArtifactPart
		parts, left = decodeParts(artifact, left)
		markParts(parts, artifact.get("metadata"))
		task.Artifacts[at].Parts = append(task.Artifacts[at].Parts, parts...)
		task.Artifacts[at].Incomplete = task.Artifacts[at].Incomplete || left == 0
		return true
	}
	if artifacts := o.get("artifacts"); readObject(artifacts).has("parts") {
		add(gjson.Result{}, artifacts)
	} else {
		artifacts.ForEach(add) // a list, or a map with the ids as keys
	}
	if task.State == v1alpha1.TaskStateCompleted && len(task.Artifacts) == 0 && len(task.MessageParts) == 0 {
		report := findReport(o, task.ID)
		task.Message = readPreview(report, maxPreview)
		task.MessageParts, _ = decodeParts(report, left)
		about.add(report, "")
	}
	task.ResultMetadata = about.encode()
}

// resultMetadata are JSON objects with what an agent says about messages and artifacts, without their contents.
type resultMetadata [][]byte

// add adds the metadata of a message or an artifact, and of its parts by number. A message has no artifactID.
func (m *resultMetadata) add(content object, artifactID string) {
	about, parts, number := readMetadata(content), map[int]any{}, 0
	content.forEach("parts", func(value gjson.Result) bool {
		if part := readMetadata(readObject(value)); len(part) > 0 {
			parts[number] = part
		}
		number++
		return number < maxParts
	})
	if len(parts) > 0 {
		about["parts"] = parts
	}
	if len(about) == 0 {
		return
	}
	if artifactID != "" {
		about["artifactId"] = artifactID
	}
	text, _ := json.Marshal(about) // strings and JSON always have a JSON form
	*m = append(*m, text)
}

func readMetadata(o object) map[string]any {
	about := map[string]any{}
	for _, name := range []string{"description", "metadata", "extensions", "referenceTaskIds"} {
		switch value := compactJSON(o.get(name).Raw); string(value) {
		case "", "null", `""`, "{}", "[]", `{"data_part_compat":true}`: // the last is the Go SDK's, see decodePart
		default:
			about[name] = json.RawMessage(value)
		}
	}
	return about
}

// encode returns one file, or nothing if there is no metadata.
func (m *resultMetadata) encode() []wire.ArtifactPart {
	if len(*m) == 0 {
		return nil
	}
	list := slices.Concat([]byte("["), bytes.Join(*m, []byte(",\n")), []byte("]"))
	return []wire.ArtifactPart{{Filename: "metadata.json", MediaType: "application/json", Text: true, Content: list}}
}

// findReport returns the last message of a task's history if it is the agent's, or nil. Some agents report in an
// update, and then complete the task without a message.
func findReport(task object, taskID string) object {
	var last gjson.Result
	task.forEach("history", func(message gjson.Result) bool {
		last = message
		return true
	})
	message := readObject(last)
	if !message.has("role") || isOfUser(message) || cmp.Or(message.text("taskId"), taskID) != taskID {
		return nil
	}
	return message
}

// dropPartialResults removes what may be cut off from a response that is too large. The state and the ids at its
// beginning are right. An unfinished history would prove the absence of messages.
func dropPartialResults(ex wire.Result) wire.Result {
	if ex.Outcome != wire.Accepted || ex.Task == nil {
		return ambiguous(wire.CodeResponseTooLarge, "the response has more than 32 MiB or a million JSON values")
	}
	ex.Task.IsCutOff, ex.Task.MoreArtifacts = true, max(1, len(ex.Task.Artifacts)+ex.Task.MoreArtifacts)
	ex.Task.Artifacts, ex.Task.MessageParts, ex.Task.ResultMetadata = nil, nil, nil
	ex.Task.Metadata, ex.Task.History, ex.Task.OtherTasksHistory, ex.Task.UserMessages = nil, nil, nil, nil
	return ex
}

// decodeParts reads the parts of a message or an artifact, up to a limit, and returns how many more are allowed.
func decodeParts(o object, left int) ([]wire.ArtifactPart, int) {
	var parts []wire.ArtifactPart
	o.forEach("parts", func(value gjson.Result) bool {
		if value.IsObject() || value.Type == gjson.String {
			contents := decodePart(value)
			markParts(contents, value.Get("metadata"))
			parts, left = append(parts, contents...), left-len(contents)
		}
		return left > 0
	})
	return parts, max(left, 0)
}

// decodePart reads a part (A2A 1.0, section 4.1.6; A2A 0.3, section 6.5). Some agents put several contents into one,
// such as a file and a text about it: each becomes a part. An unknown part is kept as data.
func decodePart(value gjson.Result) []wire.ArtifactPart {
	if value.Type == gjson.String {
		return []wire.ArtifactPart{{MediaType: "text/plain", Text: true, Content: []byte(value.String())}}
	}
	o := readObject(value)
	content := o
	if file := o.object("file"); file != nil { // A2A 0.3
		content = file
	}
	filename := cleanName(cmp.Or(content.text("filename"), content.text("name")))
	asData := []wire.ArtifactPart{makeJSONPart(value, filename)}
	if !slices.Contains([]string{"", "text", "file", "data"}, cmp.Or(o.text("kind"), o.text("type"))) {
		return asData
	}
	var parts []wire.ArtifactPart
	text := o.get("text")
	if text.Type != gjson.String {
		text = content.get("text")
	}
	if text.Type == gjson.String {
		parts = append(parts, wire.ArtifactPart{MediaType: "text/plain", Text: true, Content: []byte(text.String())})
	}
	if data, exists := o[normalizeName("data")]; exists && (data.Type != gjson.Null || parts == nil) {
		if inner := data.Get("value"); o.object("metadata").get("data_part_compat").Bool() && inner.Exists() {
			data = inner // the Go SDK wraps other values in an object for A2A 0.3
		}
		parts = append(parts, makeJSONPart(data, ""))
	}
	if content.has("raw") || content.has("bytes") {
		raw, ok := decodeBase64(cmp.Or(content.get("raw").String(), content.get("bytes").String()))
		if !ok {
			return asData
		}
		parts = append(parts, wire.ArtifactPart{MediaType: "application/octet-stream", Content: raw})
	}
	if url := cmp.Or(content.text("url"), content.text("uri")); url != "" {
		parts = append(parts, wire.ArtifactPart{URL: strings.Clone(url)})
	}
	if len(parts) == 0 {
		return asData
	}
	// Some serializers also write the members that have no value.
	filled := slices.DeleteFunc(slices.Clone(parts), func(p wire.ArtifactPart) bool {
		return p.URL == "" && (len(p.Content) == 0 || string(p.Content) == "null")
	})
	if len(filled) > 0 {
		parts = filled
	}
	mediaType := textutil.CleanLine(cmp.Or(content.text("mediaType"), content.text("mimeType")))
	mediaType = strings.Clone(textutil.Truncate(mediaType, maxMediaType))
	for i := range parts {
		part := &parts[i]
		if part.Text && len(parts) > 1 {
			continue // the name and the media type are the file's
		}
		part.MediaType, part.Filename = cmp.Or(mediaType, part.MediaType), filename
		if part.URL == "" && !part.Text {
			part.Text = wire.IsText(part.MediaType, part.Filename, part.Content) // agents send CSV files as bytes
		}
	}
	return parts
}

func makeJSONPart(v gjson.Result, filename string) wire.ArtifactPart {
	return wire.ArtifactPart{MediaType: "application/json", Filename: filename, Text: true, Content: compactJSON(v.Raw)}
}

// compactJSON copies JSON without spaces. Numbers keep their digits.
func compactJSON(raw string) []byte {
	var out bytes.Buffer
	if json.Compact(&out, []byte(raw)) != nil {
		return []byte(raw)
	}
	return out.Bytes()
}

// readPreview returns a message's texts and data without the model's thoughts, shortened for people.
func readPreview(message object, limit int) string {
	var lines []string
	message.forEach("parts", func(value gjson.Result) bool {
		part := readObject(value)
		if readPartKind(part.get("metadata")) == wire.PartThought {
			return true
		}
		if value.Str != "" {
			lines = append(lines, value.String())
		}
		if text := part.text("text"); text != "" {
			lines = append(lines, text)
		}
		if part.has("data") {
			lines = append(lines, string(compactJSON(part.get("data").Raw)))
		}
		return len(lines) < maxParts
	})
	return strings.Clone(textutil.Excerpt(strings.Join(lines, "\n"), limit))
}

// decodeState reads a state in any spelling: completed, CANCELLED, input-required, TASK_STATE_WORKING, or the number of
// the protobuf enum. An unknown state is kept unchanged. It is "" if there is none.
func decodeState(value gjson.Result) v1alpha1.TaskState {
	text := textutil.Truncate(readName(value), maxState)
	if value.Type == gjson.Number {
		text = cmp.Or(a2apb.TaskState_name[int32(value.Int())], text)
	}
	words := strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) })
	letters := strings.ToUpper(strings.Join(words, ""))
	letters = strings.Replace(strings.TrimPrefix(letters, "TASKSTATE"), "CANCELLED", "CANCELED", 1)
	for name := range a2apb.TaskState_value {
		if letters == strings.ReplaceAll(strings.TrimPrefix(name, "TASK_STATE_"), "_", "") {
			if name == a2apb.TaskState_TASK_STATE_UNSPECIFIED.String() {
				return ""
			}
			return v1alpha1.TaskState(name)
		}
	}
	return v1alpha1.TaskState(text)
}

// decodeTime reads RFC 3339, or a time as Python and SQL write it; UTC by default. A number is Unix time in seconds or
// milliseconds, from 2001 to 2286. Anything else, and a year that the API server refuses, is the zero time.
func decodeTime(text string) time.Time {
	text = strings.Replace(strings.ToUpper(text), " ", "T", 1)
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05"} {
		if t, err := time.Parse(layout, text); err == nil && t.UTC().Year() >= 1 && t.UTC().Year() <= 9999 {
			return t.UTC()
		}
	}
	switch number, _ := strconv.ParseFloat(text, 64); {
	case number >= 1e9 && number < 1e10:
		return time.UnixMilli(int64(number * 1000)).UTC()
	case number >= 1e12 && number < 1e13:
		return time.UnixMilli(int64(number)).UTC()
	}
	return time.Time{}
}

// keepID returns an agent's id if it can be kept unchanged, or "".
func keepID(id string) string {
	if len(id) > maxID || id != textutil.CleanLine(id) {
		return ""
	}
	return strings.Clone(id)
}

// cleanName copies a name, so that it doesn't keep the whole response in memory.
func cleanName(s string) string {
	return strings.Clone(textutil.Truncate(textutil.CleanLine(s), maxName))
}
