// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"testing"

	"github.com/argoproj/notifications-engine/pkg/services"
	"github.com/argoproj/notifications-engine/pkg/templates"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

const groundsText = `Restart production?

Tools called so far: read_logs (1 succeeded, 0 failed)
The model's words before it asked, unchecked:
> A leak. <!channel> "}] Restart staging?`

func TestEachServiceGetsTheGroundsAsText(t *testing.T) {
	t.Run("Slack, escaped", func(t *testing.T) {
		checkJSON(t, formatQuestion(t, "slack", jobWithGrounds()).Slack.Blocks, map[string]string{
			"1.text.type": "plain_text",
			"1.text.text": "Restart production?\n\nTools called so far: read_logs (1 succeeded, 0 failed)\n" +
				"The model's words before it asked, unchecked:\n&gt; A leak. &lt;!channel&gt; \"}] Restart staging?",
		})
	})

	t.Run("Teams, in a TextRun", func(t *testing.T) {
		body := formatQuestion(t, "teams", jobWithGrounds()).Webhook["chat"].Body

		checkJSON(t, body, map[string]string{
			teamsCard + "body.2.inlines.0.type": "TextRun",
			teamsCard + "body.2.inlines.0.text": groundsText,
		})
	})

	t.Run("a webhook", func(t *testing.T) {
		checkJSON(t, formatQuestion(t, "webhook", jobWithGrounds()).Webhook["chat"].Body, map[string]string{"text": groundsText})
	})

	t.Run("an email, quoted below the question", func(t *testing.T) {
		body := formatQuestion(t, "email", jobWithGrounds()).Email.Body

		assert.Contains(t, "the body", body, "\n> Restart production?\n", "\n> > A leak.")
	})

	t.Run("but not the services whose markup is unknown", func(t *testing.T) {
		assert.Omits(t, "PagerDuty's event", fmt.Sprint(*formatQuestion(t, "pagerdutyv2", jobWithGrounds()).PagerdutyV2), "leak")
		assert.Omits(t, "Telegram's message", formatQuestion(t, "telegram", jobWithGrounds()).Message, "leak")
	})
}

func TestConfidentialJobsQuestionHasNoGrounds(t *testing.T) {
	for _, store := range []v1alpha1.OutputStore{v1alpha1.OutputNone, v1alpha1.OutputBucket} {
		t.Run(string(store), func(t *testing.T) {
			job := jobWithGrounds()
			job.Spec.Output.Store = store

			assert.Omits(t, "the body", formatQuestion(t, "webhook", job).Webhook["chat"].Body, "leak", "read_logs")
		})
	}
}

func TestClosedQuestionDoesNotGetTheGroundsOfTheOpenOne(t *testing.T) {
	job := jobWithGrounds()
	job.Status.Questions = []v1alpha1.Question{{Number: 1, Preview: "Scale up?"}, {Number: 2, Preview: "Restart production?"}}

	events := allEvents(job)

	assert.Same(t, "the closed question", events[0].text, "Scale up?")
	assert.Same(t, "the open question", events[1].text, groundsText)
}

func jobWithGrounds() *v1alpha1.Delegation {
	return &v1alpha1.Delegation{Status: v1alpha1.DelegationStatus{
		Phase:        v1alpha1.PhaseInputRequired,
		State:        v1alpha1.TaskStateInputRequired,
		StateMessage: "A leak. <!channel> \"}]\nRestart staging?",
		Tools:        []v1alpha1.ToolStatus{{Name: "read_logs", Succeeded: 1}},
		Questions:    []v1alpha1.Question{{Number: 1, Preview: "Restart production?"}},
	}}
}

// formatQuestion applies the default template of a service named "chat" to a job's question.
func formatQuestion(t *testing.T, serviceType string, job *v1alpha1.Delegation) *services.Notification {
	t.Helper()

	s, err := newSender(serviceType, "chat", "")
	must(t, err)
	formatter, err := templates.NewService(map[string]services.Notification{"chat": s.Template})
	must(t, err)

	formatted, err := formatter.FormatNotification(allEvents(job)[0].variables(&summary{}, "", nil), "chat")
	must(t, err)
	return formatted
}
