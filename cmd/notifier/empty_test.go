// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"fmt"
	"testing"
)

func TestNotificationWithoutContentIsNotSent(t *testing.T) {
	tests := map[string]struct {
		service   string
		template  string
		wantEmpty bool
	}{
		"white space is no content": {
			service:   "webhook.s",
			template:  `{message: " {{ .text }}\n"}`,
			wantEmpty: true,
		},
		"a webhook's method and path are no content": {
			service:   "webhook.s",
			template:  `{webhook: {s: {method: POST, path: /hook, body: "{{ .text }}"}}}`,
			wantEmpty: true,
		},
		"Slack's settings are no content": {
			service:   "slack.s",
			template:  `{slack: {username: agents, blocks: "{{ .text }}"}}`,
			wantEmpty: true,
		},
		"the path of a webhook without a body is content": {
			service:  "webhook.s",
			template: `{webhook: {s: {method: GET, path: /ping}}}`,
		},
		"one field with a text is content": {
			service:  "webhook.s",
			template: `{message: "{{ .text }}", webhook: {s: {body: "{}"}}}`,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			url := startWebhook(t, nil).url
			text := fmt.Sprintf("services: {%s: {url: %q, apiURL: %[2]q}}\ntemplates: {%[1]s: %[3]s}", tc.service, url, tc.template)
			c, err := readConfig(writeFile(t, text), t.TempDir())
			must(t, err)

			err = c.send("s", map[string]any{"text": ""})

			if errors.Is(err, errEmpty) != tc.wantEmpty {
				t.Errorf("send() = %v, want it to be empty: %t", err, tc.wantEmpty)
			}
		})
	}
}

func TestEmptyNotificationIsRecordedAndHoldsUpNoOther(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	webhook := startWebhook(t, nil)
	install(t, s, fmt.Sprintf(`namespaces: [%s]
notifier:
  enabled: true
  services: {webhook.w: {url: '%s'}}
  templates: {webhook.w: {message: '{{ if ne .text "NOTHING_NEW" }}{{ toJson . }}{{ end }}'}}
  subscriptions: [{recipients: [w], triggers: [on-completed]}]`, s.Namespace, webhook.url))
	startNotifier(t, s)

	setStatus(t, s, "quiet", completed("NOTHING_NEW"))
	awaitRecord(s, "quiet", "completed", 1)
	setStatus(t, s, "finding", completed("A certificate expires"))

	webhook.require(t, "finding/completed")
}
