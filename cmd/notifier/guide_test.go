// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestGuidePostsTheReportToAChannel(t *testing.T) {
	t.Parallel()
	blocks := harness.ReadGuide(t, harness.ChannelGuide)
	if len(blocks) != 4 {
		t.Fatalf("the guide has %d blocks; want the Secret, the values, the run and the post", len(blocks))
	}
	secret := blocks[0]
	values := blocks[1]
	trial := blocks[2]
	post := blocks[3]

	var slack inbox
	serveSlack := func(w http.ResponseWriter, r *http.Request) {
		if got := r.FormValue("token"); got != "xoxb" {
			t.Errorf("Slack got the token %q, want xoxb", got)
		}
		if got := r.FormValue("channel"); got != "reports" {
			t.Errorf("Slack got the channel %q, want reports", got)
		}

		texts := gjson.GetMany(r.FormValue("blocks"), "0.text.text", "1.text.text")
		slack.add(strings.TrimPrefix(texts[0].Str, "*") + "\n" + texts[1].Str)
		_, _ = io.WriteString(w, `{"ok": true}`)
	}
	env := startInternet(t, map[string]http.HandlerFunc{"slack.com": serveSlack})

	s := cluster.Space(t)
	term := s.OpenTerminal(harness.OperatorNamespace, s.Namespace, "$SLACK_TOKEN", "xoxb")
	s.StartManager("--namespaces", term.Namespace)
	term.PrepareGuide()
	term.Follow(harness.ReadGuide(t, "Run a job every night")[:2]...) // creates the schedule

	term.Run(secret)
	install(t, s, term.Localize(values.Code), "--set=namespaces={"+term.Namespace+"}")
	startNotifier(t, s, env...)
	term.Run(trial)

	term.RequireLines(slack.at(t, 0), post.Code)
}
