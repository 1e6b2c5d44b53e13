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
	secret, values, trial, post := blocks[0], blocks[1], blocks[2], blocks[3]
	var slack inbox
	env := startInternet(t, func(w http.ResponseWriter, r *http.Request) {
		if token, channel := r.FormValue("token"), r.FormValue("channel"); token != "xoxb" || channel != "reports" {
			t.Errorf("Slack got the token %q and the channel %q", token, channel)
		}
		texts := gjson.GetMany(r.FormValue("blocks"), "0.text.text", "1.text.text")
		slack.add(strings.TrimPrefix(texts[0].Str, "*") + "\n" + texts[1].Str)
		_, _ = io.WriteString(w, `{"ok": true}`)
	}, "slack.com")

	s := cluster.Space(t)
	term := s.OpenTerminal(harness.OperatorNamespace, s.Namespace, "$SLACK_TOKEN", "xoxb")
	s.StartManager("--namespaces", term.Namespace)
	term.PrepareGuide()
	term.Follow(harness.ReadGuide(t, "Run a job every night")[:2]...) // creates the schedule
	term.Run(secret)
	install(t, s, term.Localize(values.Code), "--set=namespaces={"+term.Namespace+"}")
	startNotifier(t, s, env...)
	term.Run(trial)
	term.RequireLines(slack.await(t, 1)[0], post.Code)
}
