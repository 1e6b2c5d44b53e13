// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// questionScenarios have an agent that asks without a status message.
//
// Time is virtual.
var questionScenarios = map[string]func(*world){
	"questions in the history get immediate replies": func(w *world) {
		w.answerQuestionsInHistory(func() {})
	},
	"questions in the history survive a restart": func(w *world) {
		w.answerQuestionsInHistory(func() {
			w.restartManager()
			time.Sleep(10 * time.Minute) // the successor polls the waiting task several times
		})
	},
}

func (w *world) answerQuestionsInHistory(beforeReply func()) {
	w.setUp(traits{holdsResponse: true, asksInHistory: true}).submit(books, script{Name: "pay", Work: 2 * time.Minute, Questions: 2})

	for range 2 {
		w.mustAwait(books, "pay", v1alpha1.ReasonInputRequired)
		beforeReply()
		w.answerQuestionOf("pay")
		time.Sleep(2*time.Minute + time.Second) // the task works on the reply
	}

	w.mustAwait(books, "pay", v1alpha1.ReasonCompleted)
}

func oneMessagePerWord(text string) []json.RawMessage {
	var messages []json.RawMessage
	for word := range strings.SplitAfterSeq(text, " ") {
		messages = append(messages, fmt.Appendf(nil, `{"role":"ROLE_AGENT","parts":[{"text":%q}]}`, word))
	}
	return messages
}
