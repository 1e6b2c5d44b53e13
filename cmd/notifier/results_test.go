// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const confidentialWord = "Nightingale"

func TestCompletedJobIsSentOnceWithItsResultAndALink(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	setStatus(t, s, "history", backdated(completed("from before the subscription"), time.Minute))
	webhook := subscribeToBodies(t, s, "on-completed")
	process := startNotifier(t, s)
	s.StartManager()
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.Create(s.RemoteAgent(agent.URL).Build())
	conversations := "https://ui.example.com/conversation/" + s.Namespace

	t.Log("A job is sent with its result, and its reply isn't sent")
	s.Create(s.Script("asks", "ask=Sure?").MessageID("a").Build())
	s.Create(s.Reply("reply", "asks", "yes").Build())
	checkJSON(t, webhook.at(t, 0), map[string]string{
		"title": s.Namespace + "/asks: the work for agent finance has completed",
		"link":  conversations + "/asks",
		"text":  "result of a",
	})
	s.AwaitPhase("reply", v1alpha1.PhaseCompleted)
	awaitRecord(s, "asks", "completed", 1)

	t.Log("A job that completes while the notifier is down is sent later, with the beginning of its long result")
	process.Stop()
	s.Create(s.Script("long", "now size=2000").MessageID("b").Build())
	s.AwaitPhase("long", v1alpha1.PhaseCompleted)
	startNotifier(t, s)
	checkJSON(t, webhook.at(t, 1), map[string]string{
		"title": s.Namespace + "/long: the work for agent finance has completed",
		"link":  conversations + "/long",
		"text":  "The result has 2011 bytes. Its beginning:\nresult of b" + strings.Repeat("x", 1010) + "…",
	})
}

func TestMissingResultIsReportedAsAFailure(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	webhook := subscribeToBodies(t, s, "on-failure")
	startNotifier(t, s)
	s.StartManager()

	s.Create(s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build(), s.Script("huge", "now size=5000000").Build())

	checkJSON(t, webhook.at(t, 0), map[string]string{
		"title": s.Namespace + "/huge: the work for agent finance is done, but its result is missing (ResultMissing)",
		"link":  "https://ui.example.com/conversation/" + s.Namespace + "/huge",
		"text":  s.AwaitReason("huge", v1alpha1.ReasonResultMissing).Status.Message(),
	})
}

func TestCompletionWithoutAPreviewSaysWhy(t *testing.T) {
	tests := map[string]struct {
		status v1alpha1.DelegationStatus
		want   string
	}{
		"says if there is no main result": {
			want: "The job has no main result.",
		},
		"gives the reason for an omitted result": {
			status: v1alpha1.DelegationStatus{
				Results: v1alpha1.Results{OmittedArtifacts: &v1alpha1.OmittedArtifacts{Message: "too large"}},
			},
			want: "The main result is missing: too large",
		},
		"gives the name and size of an empty result": {
			status: completed(""),
			want:   "The result report.txt has 0 bytes and no preview.",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			if got := describeResult(&tc.status); got != tc.want {
				t.Errorf("describeResult() = %q, want %q", got, tc.want)
			}
		})
	}
}

func TestNotificationNamesTheResultsThatItLeavesOut(t *testing.T) {
	d := &v1alpha1.Delegation{Status: completed("The review is attached.")}
	for _, name := range []string{"review.csv", "thought.txt", "tool-call-2.json", "chart.png"} {
		d.Status.Artifacts = append(d.Status.Artifacts, v1alpha1.ArtifactStatus{Name: name, ArtifactID: "a", Size: 1})
	}

	got := completionEvents(d)[0].text

	if want := "Not shown here: review.csv, chart.png.\nThe review is attached."; got != want {
		t.Errorf("the text is %q, want %q", got, want)
	}
}

func TestRunThatHasStoppedItsScheduleIsReportedAsAStall(t *testing.T) {
	d := &v1alpha1.Delegation{}
	d.Labels = map[string]string{v1alpha1.ScheduleLabel: "nightly"}
	d.Annotations = map[string]string{v1alpha1.StoppedScheduleAnnotation: "2026-09-14T02:20:00Z"}

	events := allEvents(d)

	const title = "schedule nightly has stopped (FailureLimitReached)"
	if len(events) != 1 || events[0].trigger != onStalled || events[0].title != title {
		t.Errorf("the events are %+v, want one stall with the title %q", events, title)
	}
}

func TestRestoredResultIsNotSentAgain(t *testing.T) {
	d := &v1alpha1.Delegation{Status: backdated(completed("result"), time.Hour)}
	d.CreationTimestamp = metav1.Now()

	if got := allEvents(d); len(got) > 0 {
		t.Errorf("a job that completed before it was created has the events %v, want none", got)
	}
}

func TestNoNotificationHasAWordOfAConfidentialResult(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	webhook := subscribeToBodies(t, s, "")
	process := startNotifier(t, s)

	storeNothing := func(spec *v1alpha1.DelegationSpec) { spec.Output.Store = v1alpha1.OutputNone }
	for name, status := range leakyStatuses() {
		s.Create(s.Delegation(name).With(storeNothing).Build())
		setStatus(t, s, name, status)
	}

	// A reply has the default store, and its failure quotes the question of its job.
	refused := leakyStatuses()["failed"]
	refused.Phase = v1alpha1.PhaseRejected
	refused.Delivery.Internal.RepliesTo = v1alpha1.QuestionPosition{Number: 2, TaskID: "t-1"}
	for name, job := range map[string]string{"refused": "asks", "orphan": "gone"} {
		s.Create(s.ReplyTo(name, job, harness.AnyDigest, "yes").Build())
		setStatus(t, s, name, refused)
	}
	setStatus(t, s, "last", completed("public"))

	const wantNotifications = 11
	bodies := webhook.await(t, wantNotifications)
	if got := gjson.Get(bodies[wantNotifications-1], "text").Str; got != "public" {
		t.Errorf("the last notification has the text %q, want %q", got, "public")
	}

	all := strings.Join(bodies, "\n")
	if strings.Contains(all, confidentialWord) {
		t.Errorf("a notification has the word %q:\n%s", confidentialWord, all)
	}
	if strings.Contains(process.Output(), confidentialWord) {
		t.Errorf("the log has the word %q", confidentialWord)
	}
	for _, want := range append(allTriggers, "Only the agent has the results") {
		if !strings.Contains(all, string(want)) {
			t.Errorf("no notification has %q:\n%s", want, all)
		}
	}
}

func TestNotificationsOfAJobWithABucketPointToIt(t *testing.T) {
	findNothing := func(string) *v1alpha1.Delegation { return nil }
	for name, status := range leakyStatuses() {
		t.Run(name, func(t *testing.T) {
			d := &v1alpha1.Delegation{Status: status}
			d.Spec.Output.Store = v1alpha1.OutputBucket

			var got string
			for _, e := range allEvents(d) {
				got += fmt.Sprintln(e.variables(&summary{}, "", findNothing))
			}

			if strings.Contains(got, confidentialWord) {
				t.Errorf("a notification has the word %q:\n%s", confidentialWord, got)
			}
			if want := "results are in the bucket"; !strings.Contains(got, want) {
				t.Errorf("no notification has %q:\n%s", want, got)
			}
		})
	}
}

// leakyStatuses have the confidential word wherever an agent's text can be.
func leakyStatuses() map[string]v1alpha1.DelegationStatus {
	asks := asking(confidentialWord, confidentialWord)
	asks.Questions[0].Reply = &v1alpha1.Reply{Name: "deleted", UID: "deleted", Time: new(metav1.Now())}
	asks.Questions[1].Digest = harness.AnyDigest

	statuses := map[string]v1alpha1.DelegationStatus{
		"completed": completed(confidentialWord),
		"failed":    failed(),
		"stalled":   reporting(v1alpha1.PhasePending, v1alpha1.ReasonAuthenticationFailed),
		"asks":      asks,
	}
	for _, status := range statuses {
		for i := range status.Conditions {
			status.Conditions[i].Message = confidentialWord
		}
	}
	return statuses
}

// subscribeToBodies installs a notifier, and returns an inbox that keeps the whole request body of each notification.
func subscribeToBodies(t *testing.T, s *harness.Space, triggers string) *inbox {
	t.Helper()
	webhook := &inbox{}
	webhook.url = serve(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // an incomplete body shows as a wrong message
		webhook.add(string(body))
	})

	install(t, s, fmt.Sprintf(`namespaces: [%s]
ui: {url: 'https://ui.example.com'}
notifier:
  enabled: true
  services: {webhook.w: {url: '%s'}}
  subscriptions: [{recipients: [w], triggers: [%s]}]`, s.Namespace, webhook.url, triggers))
	return webhook
}

func TestNotificationMasksTheCredentialsInAQuestion(t *testing.T) {
	question := event{text: `Approve migrate {"password":"hunter2","database":"shop"}?`}

	got := question.variables(&summary{}, "", nil)["text"]

	if want := `Approve migrate {"password":***,"database":"shop"}?`; got != want {
		t.Errorf("the text is %q, want %q", got, want)
	}
}
