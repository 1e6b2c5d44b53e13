// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"cmp"
	"strings"
	"unicode"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/frameworks"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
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
func (d *resultsDecoder) decodeLastWords(question rawjson.Object) {
	task := d.task
	questionText := messageText(question)

	var step modelStep
	turn := d.history.lastAgentTurn()
	for _, entry := range turn[max(0, len(turn)-maxParts):] {
		message := rawjson.AsObject(entry.message)
		hasQuestionID := task.MessageID != "" && message.Text("messageId") == task.MessageID
		if hasQuestionID {
			continue
		}

		if text := messageText(message); text != questionText {
			step.addText(text)
		}
		for _, report := range entry.reports {
			step.addReport(report)
		}
	}
	for _, report := range d.questionReports {
		step.addRequest(report)
	}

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
func messageText(message rawjson.Object) string {
	var text strings.Builder
	message.ForEach("parts", func(value gjson.Result) bool {
		part := rawjson.AsObject(value)
		if frameworks.PartKind(part.Get("metadata")) == "" && !part.Has("filename") {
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

func (s *modelStep) addReport(report wire.ToolReport) {
	key := cmp.Or(report.ID, report.Name)

	switch {
	case report.Result != nil:
		s.addResult(key)
	case report.Stage == wire.CallAwaitingApproval, report.SignInFor != "":
		s.addRequest(report)
	case report.Name != "":
		s.addCall(key)
	}
}

func (s *modelStep) addResult(key string) {
	s.hasResults = true
	if _, isKnown := s.hasReturned[key]; isKnown {
		s.hasReturned[key] = true
	}
}

func (s *modelStep) addCall(key string) {
	if s.hasResults {
		*s = modelStep{} // the model has moved on without a word
	}
	if s.hasReturned == nil {
		s.hasReturned = map[string]bool{}
	}
	s.hasReturned[key] = false
}

func (s *modelStep) addRequest(call wire.ToolReport) {
	_, isKnown := s.hasReturned[cmp.Or(call.SignInFor, call.ID, call.Name)]
	s.asksForCall = s.asksForCall || (isKnown && call.Result == nil)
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
