// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestEditorCannotRecordANotificationInAdvance(t *testing.T) {
	t.Parallel()
	s, webhook := startWithWebhook(t)
	for _, name := range []string{"other", "d"} {
		setStatus(t, s, name, asking("one"))
		awaitRecord(s, name, "question-1", 1)
	}
	setStatus(t, s, "other", failed())
	awaitRecord(s, "other", "failure", 1)

	d := s.Get("d")
	other := s.Get("other")
	ownQuestion := readRecord(d)[recordKey(d, "w0")][0]
	editedEntry := strings.Replace(ownQuestion, "question-1", "failure", 1)
	copiedEntry := readRecord(other)[recordKey(other, "w0")][1]
	forged := fmt.Sprintf(`{%q: ["failure", %q, %q]}`, recordKey(d, "w0"), copiedEntry, editedEntry)
	s.Kubectl("annotate", "--overwrite", "delegation/d", v1alpha1.NotifiedAnnotation+"="+forged)
	setStatus(t, s, "d", failed())

	webhook.require(t, "other/question-1", "other/failure", "d/question-1", "d/failure")
}
