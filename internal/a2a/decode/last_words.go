// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"cmp"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// This file finds what the model said just before a question. A model speaks, calls tools, reads their results, and
// speaks again. Only the words of the step that asks are grounds for the question: "I'll only read the logs" must not
// appear beside a restart.

// modelStep is the model's latest text, and what has become of the calls that came with it.
type modelStep struct {
	// texts has the text of each message.
	texts []string
	// hasReturned tells, for each call, whether it has a result.
	hasReturned map[string]bool
	hasResults  bool
	// asksForCall is true if the agent has asked about one of the calls, whose result is then only a placeholder.
	asksForCall bool
}

// decodeLastWords sets the LastWords of a task whose question is already decoded.
func decodeLastWords(rawTask Object, task *wire.Task) {
	question := rawTask.Object("status").Object("message")
	questionText := messageText(question)

	var step modelStep
	turn := lastAgentTurn(rawTask, task.ID)
	for _, value := range turn[max(0, len(turn)-maxParts):] {
		message := AsObject(value)
		hasQuestionID := task.MessageID != "" && message.Text("messageId") == task.MessageID
		if hasQuestionID {
			continue
		}

		if text := messageText(message); text != questionText {
			step.addText(text)
		}
		step.addReports(task, message)
	}
	step.addQuestion(question)

	if step.isOver() {
		return
	}

	start := startOfLastStatement(step.texts)
	words := strings.TrimSpace(strings.Join(step.texts[start:], ""))
	if strings.Contains(questionText, words) || strings.Contains(task.Message, words) {
		return
	}

	// Without the copies, the strings would keep the whole response in memory.
	task.LastWords = strings.Clone(words)
	task.TextBeforeLastWords = strings.Clone(strings.Join(step.texts[:start], ""))
}

// messageText joins the plain texts of a message, without thoughts, data and files.
func messageText(message Object) string {
	var text strings.Builder
	message.ForEach("parts", func(value gjson.Result) bool {
		part := AsObject(value)
		if decodePartKind(part.Get("metadata")) == "" && !part.Has("filename") {
			text.WriteString(cmp.Or(value.Str, part.Text("text")))
		}
		return true
	})

	return text.String()
}

func (s *modelStep) addText(text string) {
	if text == "" {
		return
	}

	if s.hasResults {
		*s = modelStep{}
	}
	s.texts = appendWholeText(s.texts, text)
}

func (s *modelStep) addReports(task *wire.Task, message Object) {
	message.ForEach("parts", func(part gjson.Result) bool {
		switch decodePartKind(part.Get("metadata")) {
		case wire.PartToolCall:
			s.addCall(ToolCall(part.Get("data")))
		case wire.PartToolResult:
			s.addResult(AsObject(part.Get("data")))
		default:
			s.hasResults = s.hasResults || langGraphToolReports(task, part).Exists()
		}
		return true
	})
}

func (s *modelStep) addCall(call wire.ToolCall) {
	if call.NeedsApproval || call.SignInFor != "" {
		s.addRequest(call)
		return
	}
	if call.Name == "" {
		return
	}

	if s.hasResults {
		*s = modelStep{} // the model has moved on without a word
	}
	if s.hasReturned == nil {
		s.hasReturned = map[string]bool{}
	}
	s.hasReturned[cmp.Or(call.ID, call.Name)] = false
}

func (s *modelStep) addResult(result Object) {
	s.hasResults = true

	key := cmp.Or(result.Text("id"), result.Text("toolCallId"), result.Text("name"))
	if _, isKnown := s.hasReturned[key]; isKnown {
		s.hasReturned[key] = true
	}
}

// addQuestion notes the calls that a status message asks about.
func (s *modelStep) addQuestion(message Object) {
	message.ForEach("parts", func(part gjson.Result) bool {
		if decodePartKind(part.Get("metadata")) == wire.PartToolCall {
			s.addRequest(ToolCall(part.Get("data")))
		}
		return true
	})
}

func (s *modelStep) addRequest(call wire.ToolCall) {
	_, isKnown := s.hasReturned[cmp.Or(call.SignInFor, call.ID, call.Name)]
	s.asksForCall = s.asksForCall || isKnown
}

// isOver reports whether all that the step has called has returned, so that the question belongs to a later one.
func (s *modelStep) isOver() bool {
	for _, hasReturned := range s.hasReturned {
		if !hasReturned {
			return false
		}
	}
	return s.hasResults && !s.asksForCall
}

// startOfLastStatement returns the index of the first fragment of the last statement. A history doesn't mark whether
// its messages are separate progress reports or the fragments of a stream, so this goes by their white space.
func startOfLastStatement(texts []string) int {
	start := max(0, len(texts)-1)
	for start > 0 && areFragments(texts[start-1], texts[start]) {
		start--
	}
	return start
}

// areFragments reports whether two texts meet at white space, or are both as short as a model's tokens.
func areFragments(first, second string) bool {
	endsWithSpace := strings.TrimRightFunc(first, unicode.IsSpace) != first
	beginsWithSpace := strings.TrimLeftFunc(second, unicode.IsSpace) != second
	areTokens := isOneWord(first) && isOneWord(second)

	return endsWithSpace || beginsWithSpace || areTokens
}

func isOneWord(text string) bool {
	return !strings.ContainsFunc(strings.TrimSpace(text), unicode.IsSpace)
}
