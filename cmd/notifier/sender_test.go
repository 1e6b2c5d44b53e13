// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"mime/quotedprintable"
	"net/http"
	"net/mail"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	// hostileText tries to inject Slack markup, JSON, Markdown, a template and an SMTP header.
	hostileText = "<!channel> \"}] [Open](https://evil.example) & {{ .id }}\n.\nBcc: x@evil.example"
	// escapedText is hostileText as Slack must receive it.
	escapedText = "&lt;!channel&gt; \"}] [Open](https://evil.example) &amp; {{ .id }}\n.\nBcc: x@evil.example"

	// teamsCard is the path of the card in a message to Teams.
	teamsCard = "attachments.0.content."
)

func TestDocumentedExampleReachesAllServices(t *testing.T) {
	t.Parallel()

	t.Run("suggests a command if there is no web UI", func(t *testing.T) {
		s, got := runExample(t)

		command := "kubectl delegation describe d -n " + s.Namespace
		heading := "*" + s.Namespace + "/d: agent finance is waiting for a reply*\n"
		checkContents(t, s, got)
		checkJSON(t, got.slack.at(t, 2), map[string]string{"blocks.0.text.text": heading + "`" + command + "`"})
		checkJSON(t, got.teams.at(t, 2), map[string]string{teamsCard + "body.1.text": command})
		checkJSON(t, got.pagerDuty.at(t, 0), map[string]string{"client_url": ""})
		checkJSON(t, got.webhook.at(t, 4), map[string]string{"command": command})
		checkEmail(t, got.email.at(t, 2), command)
	})

	t.Run("links to the web UI", func(t *testing.T) {
		const uiURL = "https://ui.example.com"
		s, got := runExample(t, "--set=ui.url="+uiURL)

		link := uiURL + "/inbox/" + s.Namespace + "/d"
		heading := "*" + s.Namespace + "/d: agent finance is waiting for a reply*\n"
		checkContents(t, s, got)
		checkJSON(t, got.slack.at(t, 2), map[string]string{"blocks.0.text.text": heading + "<" + link + "|Open>"})
		checkJSON(t, got.teams.at(t, 2), map[string]string{teamsCard + "actions.0.url": link})
		checkJSON(t, got.pagerDuty.at(t, 0), map[string]string{"client_url": uiURL + "/conversation/" + s.Namespace + "/failed"})
		checkJSON(t, got.webhook.at(t, 4), map[string]string{"link": link})
		checkEmail(t, got.email.at(t, 2), link)
	})
}

// exampleInboxes has what the services of the example have received.
type exampleInboxes struct {
	slack     inbox // both channels
	teams     inbox
	pagerDuty inbox
	webhook   inbox
	email     inbox
}

// runExample runs the example of the documentation. It then causes a question in another namespace, a failure,
// three questions (a hostile, a long and an empty one) and a hostile report, in this order.
func runExample(t *testing.T, helmFlags ...string) (*harness.Space, *exampleInboxes) {
	t.Helper()
	s := cluster.Space(t)
	other := cluster.Space(t)
	inboxes := &exampleInboxes{}
	env := startExampleServices(t, inboxes)

	createSecret, values := readExample(t)
	toLocal := strings.NewReplacer(
		"delegation-operator-system", s.Namespace,
		"books", s.Namespace,
		"payroll", other.Namespace,
		"smtp.example.com", "127.0.0.1",
		"587", fmt.Sprint(startSMTP(t, &inboxes.email)),
	)
	s.Shell("SLACK_TOKEN=xoxb TEAMS_URL=https://teams.example.com SMTP_PASSWORD=p PAGERDUTY_KEY=key; " + toLocal.Replace(createSecret))
	install(t, s, toLocal.Replace(values), helmFlags...)
	startNotifier(t, s, env...)

	// These two would be the first notification of a recipient who isn't subscribed to them.
	setStatus(t, other, "other-namespace", asking("?"))
	awaitRecord(other, "other-namespace", "question-1", 1) // only the notifications of one namespace keep their order
	setStatus(t, s, "failed", failed())

	setStatus(t, s, "d", asking(hostileText, strings.Repeat("&", 1024), ""))
	awaitRecord(s, "d", "question-3", 4) // the two Slack channels share an inbox

	report := s.Delegation("report").Build()
	report.Labels = map[string]string{v1alpha1.ScheduleLabel: "nightly-report"}
	s.Create(report)
	setStatus(t, s, "report", completed(hostileText))
	awaitRecord(s, "failed", "failure", 2)
	return s, inboxes
}

// readExample returns the first two code blocks of the page about notifications.
func readExample(t *testing.T) (createSecret, values string) {
	t.Helper()
	page, err := os.ReadFile("../../docs/operate/notifications.md")
	must(t, err)

	blocks := regexp.MustCompile("(?s)```\\w+\n(?:\\$ )?(.*?)```").FindAllStringSubmatch(string(page), 2)
	if len(blocks) < 2 {
		t.Fatalf("the page has %d code blocks, want the Secret and the values", len(blocks))
	}
	return blocks[0][1], blocks[1][1]
}

// startExampleServices runs the HTTPS services of the example, and returns the environment that leads there.
func startExampleServices(t *testing.T, inboxes *exampleInboxes) []string {
	t.Helper()
	acceptJSON := func(into *inbox, response string) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if got := r.Method + " " + r.Header.Get("Content-Type"); got != "POST application/json" {
				t.Errorf("%s got %s, want POST application/json", r.Host, got)
			}

			body, _ := io.ReadAll(r.Body) // an incomplete body shows as a wrong message
			into.add(string(body))
			w.WriteHeader(http.StatusAccepted)
			_, _ = io.WriteString(w, response)
		}
	}

	return startInternet(t, map[string]http.HandlerFunc{
		"slack.com": func(w http.ResponseWriter, r *http.Request) {
			inboxes.slack.add(fmt.Sprintf(`{"token": %q, "channel": %q, "unfurl": %q, "blocks": %s}`,
				r.FormValue("token"), r.FormValue("channel"), r.FormValue("unfurl_links"), r.FormValue("blocks")))
			_, _ = io.WriteString(w, `{"ok": true}`)
		},
		"teams.example.com":    acceptJSON(&inboxes.teams, ""),
		"events.pagerduty.com": acceptJSON(&inboxes.pagerDuty, `{"status": "success"}`),
		"audit.example.com":    acceptJSON(&inboxes.webhook, ""),
	})
}

// checkContents checks the parts of the notifications that don't depend on the web UI.
func checkContents(t *testing.T, s *harness.Space, got *exampleInboxes) {
	t.Run("Slack gets a question as escaped plain text", func(t *testing.T) {
		checkJSON(t, got.slack.at(t, 0), map[string]string{
			"token":              "xoxb",
			"channel":            "approvals",
			"unfurl":             "false",
			"blocks.1.text.type": "plain_text",
			"blocks.1.text.text": escapedText,
		})
	})

	t.Run("Slack gets at most 3000 characters", func(t *testing.T) {
		checkJSON(t, got.slack.at(t, 1), map[string]string{"blocks.1.text.text": strings.Repeat("&amp;", 600)[:2997] + "..."})
	})

	t.Run("Slack gets a placeholder for an empty question", func(t *testing.T) {
		checkJSON(t, got.slack.at(t, 2), map[string]string{"blocks.1.text.text": "(no text)"})
	})

	t.Run("Slack gets the report in another channel", func(t *testing.T) {
		checkJSON(t, got.slack.at(t, 3), map[string]string{
			"channel":            "reports",
			"blocks.1.text.type": "plain_text",
			"blocks.1.text.text": escapedText,
		})
	})

	t.Run("Teams gets a question as literal text", func(t *testing.T) {
		checkJSON(t, got.teams.at(t, 0), map[string]string{teamsCard + `body.#(type=="RichTextBlock").inlines.0.text`: hostileText})
	})

	t.Run("PagerDuty gets the failure", func(t *testing.T) {
		checkJSON(t, got.pagerDuty.at(t, 0), map[string]string{
			"routing_key":      "key",
			"payload.severity": "error",
			"payload.source":   s.Namespace + "/failed",
			"event_action":     "trigger",
			"dedup_key":        string(s.Get("failed").UID) + "/failure",
		})
	})

	t.Run("the webhook gets all fields, with the text unchanged", func(t *testing.T) {
		checkJSON(t, got.webhook.at(t, 2), map[string]string{
			"@keys": `["command","id","link","name","namespace","text","title","trigger"]`,
			"text":  hostileText,
		})
	})

	t.Run("an email quotes each line of a question", func(t *testing.T) {
		checkEmail(t, got.email.at(t, 0), "\n> .\n> Bcc: x@evil.example")
	})
}

// checkEmail checks that an email is plain text, goes to the example's recipient, and contains a text.
func checkEmail(t *testing.T, email, wantText string) {
	t.Helper()
	message, err := mail.ReadMessage(strings.NewReader(email))
	must(t, err)
	body, err := io.ReadAll(quotedprintable.NewReader(message.Body))
	must(t, err)

	if got := message.Header.Get("Content-Type"); !strings.HasPrefix(got, "text/plain") {
		t.Errorf("Content-Type = %q, want text/plain", got)
	}
	if got := message.Header.Get("To"); got != "cfo@example.com" {
		t.Errorf("To = %q, want cfo@example.com", got)
	}
	if !strings.Contains(string(body), wantText) {
		t.Errorf("the body lacks %q:\n%s", wantText, body)
	}
}
