// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"
)

func TestSendUsesTheCustomTemplate(t *testing.T) {
	webhook := startWebhook(t, nil)
	configFile := writeFile(t, `
services: {webhook.w: {url: '`+webhook.url+`'}}
templates: {webhook.w: {webhook: {w: {method: PUT, body: '{"name": "custom", "id": {{ toJson .id }}}'}}}}`)
	c, err := readConfig(configFile, t.TempDir())
	must(t, err)

	must(t, c.send("w", map[string]any{"id": "1"}))

	webhook.require(t, "custom/1")
}

func TestSendUsesTheCurrentSecret(t *testing.T) {
	var tokens inbox
	webhook := startWebhook(t, func(r *http.Request, _ string) int {
		tokens.add(r.Header.Get("Token"))
		return http.StatusOK
	})
	secretFile := writeFile(t, "old\n")
	configFile := writeFile(t, `
services: {webhook.w: {url: '`+webhook.url+`', headers: [{name: Token, value: $file}]}}
templates: {webhook.w: {webhook: {w: {method: PUT, body: '{"name": "custom", "id": {{ toJson .id }}}'}}}}`)
	c, err := readConfig(configFile, filepath.Dir(secretFile))
	must(t, err)

	must(t, c.send("w", map[string]any{"id": "1"}))
	must(t, os.WriteFile(secretFile, []byte("new"), 0o600))
	must(t, c.send("w", map[string]any{"id": "2"}))

	webhook.require(t, "custom/1", "custom/2")
	tokens.require(t, "old", "new")
}

func TestFilesAreReadAsWindowsSavesThem(t *testing.T) {
	encodings := map[string]encoding.Encoding{
		"UTF-8 with a byte order mark": unicode.UTF8BOM,
		"UTF-16":                       unicode.UTF16(unicode.LittleEndian, unicode.UseBOM),
	}
	for name, fileEncoding := range encodings {
		t.Run(name, func(t *testing.T) {
			save := func(text string) string {
				encoded, err := fileEncoding.NewEncoder().String(text + " \r\n") // the space is from echo text > file
				must(t, err)
				return writeFile(t, encoded)
			}
			var tokens inbox
			url := serve(t, func(_ http.ResponseWriter, r *http.Request) { tokens.add(r.Header.Get("Token")) })
			configFile := save("services: {webhook.w: {url: '" + url + "', headers: [{name: Token, value: $file}]}}")
			c, err := readConfig(configFile, filepath.Dir(save("s3cret")))
			must(t, err)

			must(t, c.send("w", map[string]any{"id": "1"}))

			tokens.require(t, "s3cret")
		})
	}
}

func TestBadConfigurationNamesTheField(t *testing.T) {
	tests := map[string]struct {
		config    string
		wantError string
	}{
		"rejects an unknown service type": {
			config:    "services: {slak: {}}",
			wantError: "notifier.services.slak: service type 'slak' is not supported",
		},
		"rejects a key that the Secret lacks": {
			config:    "services: {slack: {token: $token}}",
			wantError: "notifier.services.slack: add the key token",
		},
		"rejects Teams without a URL": {
			config:    "services: {teams: {recipientUrls: {}}}",
			wantError: "notifier.services.teams: set url",
		},
		"rejects HTML email with the default template": {
			config:    "services: {email: {html: true}}",
			wantError: "notifier.services.email: the default template is plain text",
		},
		"rejects two services with the same name": {
			config:    "services: {email.a: {}, slack.a: {}}",
			wantError: "also named a",
		},
		"rejects a service type that hides refusals": {
			config:    "services: {newrelic: {}}",
			wantError: "notifier.services.newrelic: this type counts a refused notification as sent",
		},
		"rejects a malformed selector": {
			config:    "subscriptions: [{selector: 'team in'}]",
			wantError: "notifier.subscriptions[0].selector",
		},
		"rejects a template without a service": {
			config:    "templates: {slack: {}}",
			wantError: "notifier.templates.slack",
		},
		"rejects a malformed template": {
			config:    "{services: {slack: {}}, templates: {slack: {message: '{{'}}}",
			wantError: "notifier.services.slack: template",
		},
		"rejects a recipient without a service": {
			config:    "subscriptions: [{recipients: ['slack:a']}]",
			wantError: `notifier.subscriptions[0].recipients: no service is named "slack"`,
		},
		"rejects a subscription to a namespace that isn't watched": {
			config:    "{namespaces: [a], subscriptions: [{namespaces: [b]}]}",
			wantError: "notifier.subscriptions[0].namespaces: b isn't watched",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := readConfig(writeFile(t, tc.config), t.TempDir())

			if err == nil || !strings.Contains(err.Error(), tc.wantError) {
				t.Errorf("readConfig() = %v, want an error with %q", err, tc.wantError)
			}
		})
	}
}
