// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"cmp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect"
	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// TaskWithTranscript is like [TaskResult], and also sets the task's Transcript.
func TaskWithTranscript(value gjson.Result, taskID string) wire.Result {
	result := TaskResult(value, taskID)
	if result.Task == nil {
		return result
	}

	rawTask := findObject(value, isTask)
	task, entries := decodeTask(rawTask)
	reader := transcriptReader{seen: map[[2]string]bool{}}
	reader.quirks = frameworks.ReadTask(&task, rawTask.Get("metadata"))

	for _, entry := range entries {
		reader.turn = entry.turn
		reader.addMessage(rawjson.AsObject(entry.message), !entry.fromAgent)
	}
	inHistory := len(reader.reports)

	// A2A doesn't say when an artifact was added. A running task's status message is its latest event.
	reader.addArtifacts(rawTask)
	if !reader.quirks.HasStockMessage {
		reader.addMessage(partsContainer(rawTask.Object("status").Get("message")), false)
	}
	reader.endText()

	result.Task.Transcript = wire.NewTranscript(reader.texts, reader.reports, inHistory, reader.turn)
	return result
}

// transcriptReader accumulates the texts and the reports of a conversation.
type transcriptReader struct {
	quirks  dialect.Quirks
	texts   []wire.Entry
	reports []wire.ToolReport
	// turn is the number of user messages so far.
	turn int
	// seen has the id and the parts of each message so far, because a task may list a message twice.
	seen map[[2]string]bool
	// fragments are the agent's consecutive texts that aren't in texts yet.
	fragments []string
}

func (r *transcriptReader) addMessage(message rawjson.Object, fromUser bool) {
	key := [2]string{message.Text("messageId"), message.Get("parts").Raw}
	if key[0] != "" && r.seen[key] {
		return
	}
	r.seen[key] = true

	r.addParts(message, fromUser)
}

// addArtifacts skips the reports that the history has too. ADK 2.17 repeats its last event as an artifact.
func (r *transcriptReader) addArtifacts(rawTask rawjson.Object) {
	inHistory := len(r.reports)
	stages := map[wire.CallKey]wire.CallStage{}
	for _, report := range r.reports {
		stages[report.CallKey] = report.Stage
	}

	rawTask.ForEach("artifacts", func(artifact gjson.Result) bool {
		r.addParts(partsContainer(artifact), false)
		return true
	})

	added := slices.DeleteFunc(r.reports[inHistory:], func(report wire.ToolReport) bool {
		stage, isKnown := stages[report.CallKey]
		return isKnown && report.Stage <= stage
	})
	r.reports = r.reports[:inHistory+len(added)]
}

func (r *transcriptReader) addParts(container rawjson.Object, fromUser bool) {
	container.ForEach("parts", func(value gjson.Result) bool {
		if fromUser || !r.addCalls(value) {
			r.addContent(value, container.Get("metadata"), fromUser)
		}
		return len(r.texts)+len(r.reports) < maxParts
	})
}

// addCalls adds the calls and results that a part of the agent reports, and returns false if it has none.
func (r *transcriptReader) addCalls(part gjson.Result) bool {
	before := len(r.reports)
	for read := range reportsIn(part, r.quirks) {
		r.endText()

		report := decodeReport(read)
		report.Turn = r.turn
		report.Position = len(r.texts)
		if read.Args.Exists() {
			report.Arguments = compactJSON(read.Args.Raw)
		}
		r.reports = append(r.reports, report)
	}

	return len(r.reports) > before
}

// addContent adds a part's text, data or file. It leaves out the model's thoughts.
func (r *transcriptReader) addContent(value, containerMetadata gjson.Result, fromUser bool) {
	parts := decodePart(value)
	markParts(parts, value.Get("metadata"))
	markParts(parts, containerMetadata)

	for _, part := range parts {
		isFile := part.Filename != "" || !part.Text
		switch {
		case part.Kind == wire.PartThought && !fromUser:
		case isFile:
			r.addText("(file "+cmp.Or(part.Filename, part.MediaType, "without a name")+")", fromUser)
		case fromUser && part.IsData():
			r.addText(cmp.Or(frameworks.ConfirmationSummary(string(part.Content)), string(part.Content)), fromUser)
		case fromUser || part.IsData():
			r.addText(string(part.Content), fromUser)
		default:
			r.fragments = appendWholeText(r.fragments, string(part.Content))
		}
	}
}

func (r *transcriptReader) addText(text string, fromUser bool) {
	r.endText()
	r.appendText(text, fromUser)
}

// endText joins the pending fragments into statements.
func (r *transcriptReader) endText() {
	start := 0
	for end := 1; end <= len(r.fragments); end++ {
		if end == len(r.fragments) || !areFragments(r.fragments[end-1], r.fragments[end]) {
			r.appendText(strings.Join(r.fragments[start:end], ""), false)
			start = end
		}
	}

	r.fragments = nil
}

// appendText drops a repetition of the last text, as in an artifact with the model's final words.
func (r *transcriptReader) appendText(text string, fromUser bool) {
	entry := wire.Entry{FromUser: fromUser, Text: strings.TrimSpace(text)}
	isRepeated := !fromUser && len(r.texts) > 0 && r.texts[len(r.texts)-1] == entry

	if entry.Text != "" && !isRepeated {
		r.texts = append(r.texts, entry)
	}
}
