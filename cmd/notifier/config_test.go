// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"maps"
	"mime/quotedprintable"
	"net/http"
	"net/mail"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

const hostileText = "<!channel> \"}] [Open](https://evil.example) & {{ .id }}\n.\nBcc: x@evil.example"

const escapedText = "&lt;!channel&gt; \"}] [Open](https://evil.example) &amp; {{ .id }}\n.\nBcc: x@evil.example"

func TestDocumentedExampleReachesAllServices(t *testing.T) {
	t.Parallel()
	t.Run("with a command", func(t *testing.T) { runExample(t, "") })
	t.Run("with a link", func(t *testing.T) { runExample(t, "https://ui.example.com") })
}

func runExample(t *testing.T, uiURL string) {
	s, other := cluster.Space(t), cluster.Space(t)
	var slack, teams, pagerDuty, webhook, email inbox
	hosts := map[string]*inbox{
		"slack.com":            &slack,
		"teams.example.com":    &teams,
		"events.pagerduty.com": &pagerDuty,
		"audit.example.com":    &webhook,
	}
	env := startInternet(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Host == "slack.com" {
			slack.add(fmt.Sprintf(`{"token": %q, "channel": %q, "unfurl": %q, "blocks": %s}`,
				r.FormValue("token"), r.FormValue("channel"), r.FormValue("unfurl_links"), r.FormValue("blocks")))
			_, _ = io.WriteString(w, `{"ok": true}`)
			return
		}
		if got := r.Method + " " + r.Header.Get("Content-Type"); got != "POST application/json" {
			t.Errorf("%s got %s", r.Host, got)
		}
		body, _ := io.ReadAll(r.Body)
		hosts[r.Host].add(string(body))
		w.WriteHeader(http.StatusAccepted)
		if r.Host == "events.pagerduty.com" {
			_, _ = io.WriteString(w, `{"status": "success"}`)
		}
	}, slices.Collect(maps.Keys(hosts))...)

	page, err := os.ReadFile("../../docs/operate/notifications.md")
	check(t, err)
	blocks := regexp.MustCompile("(?s)```\\w+\n(?:\\$ )?(.*?)```").FindAllStringSubmatch(string(page), 2)
	local := strings.NewReplacer("delegation-operator-system", s.Namespace, "books", s.Namespace, "payroll", other.Namespace,
		"smtp.example.com", "127.0.0.1", "587", fmt.Sprint(startSMTP(t, &email)))
	s.Shell("SLACK_TOKEN=xoxb TEAMS_URL=https://teams.example.com SMTP_PASSWORD=p PAGERDUTY_KEY=key; " + local.Replace(blocks[0][1]))
	var flags []string
	if uiURL != "" {
		flags = []string{"--set=ui.url=" + uiURL}
	}
	install(t, s, local.Replace(blocks[1][1]), flags...)
	startNotifier(t, s, env...)

	// The first two would be the first notification of a recipient who isn't subscribed to them.
	setStatus(t, other, "other-namespace", asking(0, "?"))
	awaitRecord(other, "other-namespace", "question-1", 1) // only the notifications of one namespace keep their order
	setStatus(t, s, "failed", failed(0))
	setStatus(t, s, "d", asking(0, hostileText, strings.Repeat("&", 1024), ""))
	awaitRecord(s, "d", "question-3", 4) // the two Slack channels share an inbox
	report := s.Delegation("report").Build()
	report.Labels = map[string]string{v1alpha1.ScheduleLabel: "nightly-report"}
	s.Create(report)
	setStatus(t, s, "report", completed(0, hostileText))
	awaitRecord(s, "failed", "failure", 2)

	const card = "attachments.0.content."
	action := "kubectl delegation describe d -n " + s.Namespace
	slackAction, teamsPath, webhookPath, failureLink := "`"+action+"`", card+"body.1.text", "command", ""
	if uiURL != "" {
		action, failureLink = uiURL+"/inbox/"+s.Namespace+"/d", uiURL+"/conversation/"+s.Namespace+"/failed"
		slackAction, teamsPath, webhookPath = "<"+action+"|Open>", card+"actions.0.url", "link"
	}
	title := s.Namespace + "/d: agent " + s.Get("d").Spec.AgentRef.Name + " is waiting for a reply"
	for _, c := range []struct {
		inbox      *inbox
		index      int
		path, want string
	}{
		{&slack, 0, "[token,channel,unfurl,blocks.1.text.type]", `["xoxb","approvals","false","plain_text"]`},
		{&slack, 0, "blocks.1.text.text", escapedText},
		{&slack, 1, "blocks.1.text.text", strings.Repeat("&amp;", 600)[:2997] + "..."},
		{&slack, 2, "blocks.0.text.text", "*" + title + "*\n" + slackAction},
		{&slack, 2, "blocks.1.text.text", "(no text)"},
		{&slack, 3, "[channel,blocks.1.text.type]", `["reports","plain_text"]`},
		{&slack, 3, "blocks.1.text.text", escapedText},
		{&teams, 0, card + `body.#(type=="RichTextBlock").inlines.0.text`, hostileText},
		{&teams, 2, teamsPath, action},
		{&pagerDuty, 0, "[routing_key,payload.severity,payload.source]", `["key","error","` + s.Namespace + `/failed"]`},
		{&pagerDuty, 0, "client_url", failureLink},
		{&webhook, 2, "@keys", `["command","id","link","name","namespace","text","title","trigger"]`},
		{&webhook, 2, "text", hostileText},
		{&webhook, 4, webhookPath, action},
	} {
		body := c.inbox.await(t, c.index+1)[c.index]
		if got := gjson.Get(body, c.path).String(); !gjson.Valid(body) || got != c.want {
			t.Errorf("%s is %q, want %q in valid JSON:\n%s", c.path, got, c.want, body)
		}
	}
	for index, want := range map[int]string{0: "\n> .\n> Bcc: x@evil.example", 2: action} {
		m, err := mail.ReadMessage(strings.NewReader(email.await(t, 3)[index]))
		check(t, err)
		body, err := io.ReadAll(quotedprintable.NewReader(m.Body))
		check(t, err)
		if !strings.Contains(string(body), want) ||
			!strings.HasPrefix(m.Header.Get("Content-Type"), "text/plain") || m.Header.Get("To") != "cfo@example.com" {
			t.Errorf("want plain text with %q, got %v\n%s", want, m.Header, body)
		}
	}
}

func TestSendUsesCustomTemplateAndCurrentSecret(t *testing.T) {
	var tokens inbox
	webhook := startWebhook(t, func(r *http.Request, _ string) int { tokens.add(r.Header.Get("Token")); return http.StatusOK })
	secret := writeFile(t, "old\n")
	c, err := readConfig(writeFile(t, `
services: {webhook.w: {url: '`+webhook.url+`', headers: [{name: Token, value: $file}]}}
templates: {webhook.w: {webhook: {w: {method: PUT, body: '{"name": "custom", "id": {{ toJson .id }}}'}}}}`), filepath.Dir(secret))
	check(t, err)
	check(t, c.send("w", map[string]any{"id": "1"}))
	check(t, os.WriteFile(secret, []byte("new"), 0o600))
	check(t, c.send("w", map[string]any{"id": "2"}))
	webhook.require(t, "custom/1", "custom/2")
	tokens.require(t, "old", "new")
}

func TestBadConfigurationNamesTheField(t *testing.T) {
	for text, want := range map[string]string{
		"services: {slak: {}}":                   "notifier.services.slak: service type 'slak' is not supported",
		"services: {slack: {token: $token}}":     "notifier.services.slack: add the key token",
		"services: {teams: {recipientUrls: {}}}": "notifier.services.teams: set url",
		"services: {email: {html: true}}":        "notifier.services.email: the default template is plain text",
		"services: {email.a: {}, slack.a: {}}":   "also named a",
		"services: {newrelic: {}}": "notifier.services.newrelic: " +
			"this type counts a refused notification as sent",
		"subscriptions: [{selector: 'team in'}]":                       "notifier.subscriptions[0].selector",
		"templates: {slack: {}}":                                       "notifier.templates.slack",
		"{services: {slack: {}}, templates: {slack: {message: '{{'}}}": "notifier.services.slack: template",
		"subscriptions: [{recipients: ['slack:a']}]":                   `notifier.subscriptions[0].recipients: no service is named "slack"`,
		"{namespaces: [a], subscriptions: [{namespaces: [b]}]}":        "notifier.subscriptions[0].namespaces: b isn't watched",
	} {
		if _, err := readConfig(writeFile(t, text), t.TempDir()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got the error %v, want %q", text, err, want)
		}
	}
}
