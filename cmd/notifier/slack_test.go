// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"testing"

	"github.com/argoproj/notifications-engine/pkg/services"
	engineslack "github.com/argoproj/notifications-engine/pkg/util/slack"
)

// The manual refers to the engine's documentation for Slack's options and templates.
func TestSlackGetsTheSameRequestsAsFromTheEngine(t *testing.T) {
	tests := map[string]struct {
		options services.SlackOptions
		message *services.SlackNotification
	}{
		"for a plain text": {},
		"for the service's options": {
			options: services.SlackOptions{Token: "xoxb", Username: "agents", Icon: ":robot_face:", DisableUnfurl: true},
		},
		"for a template that overrides them": {
			options: services.SlackOptions{Username: "agents", Icon: ":robot_face:"},
			message: &services.SlackNotification{Username: "finance", Icon: "https://example.com/icon.png"},
		},
		"for an invalid icon": {
			message: &services.SlackNotification{Icon: "robot"},
		},
		"for blocks and attachments": {
			message: &services.SlackNotification{Blocks: `[{"type": "divider"}]`, Attachments: `[{"title": "Report"}]`},
		},
		"for a thread": {
			message: &services.SlackNotification{GroupingKey: "job", NotifyBroadcast: true},
		},
		"for an update": {
			message: &services.SlackNotification{GroupingKey: "job", DeliveryPolicy: engineslack.Update},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			n := services.Notification{Message: "Approve <this>?", Slack: tc.message}
			newOwn := func(options services.SlackOptions) services.NotificationService { return &slackService{options} }

			want := sendTwiceToSlack(t, services.NewSlackService, tc.options, n)
			got := sendTwiceToSlack(t, newOwn, tc.options, n)

			if !slices.Equal(got, want) {
				t.Errorf("got the requests\n%q, want\n%q", got, want)
			}
		})
	}
}

// sendTwiceToSlack returns the requests that a service makes for two notifications to one channel.
func sendTwiceToSlack(
	t *testing.T, newService func(services.SlackOptions) services.NotificationService, options services.SlackOptions, n services.Notification,
) []string {
	t.Helper()
	var requests inbox
	options.ApiURL = serve(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // an incomplete body shows as a wrong request
		form, _ := url.ParseQuery(string(body))
		if form.Get("attachments") == "[]" {
			form.Del("attachments") // means the same as none
		}

		requests.add(fmt.Sprint(r.URL.Path, form))
		_, _ = io.WriteString(w, `{"ok": true, "channel": "C1", "ts": "1.2"}`)
	}) + "/"

	for range 2 {
		must(t, newService(options).Send(n, services.Destination{Recipient: t.Name()}))
	}
	return requests.await(t, 2)
}
