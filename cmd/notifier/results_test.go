// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func completed(age time.Duration, result string) v1alpha1.DelegationStatus {
	s := reporting(v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted)
	s.CompletionTime = new(metav1.NewTime(time.Now().Add(-age)))
	s.Result = v1alpha1.Result{Artifact: "report.txt", Preview: result}
	s.Artifacts = []v1alpha1.ArtifactStatus{{Name: "report.txt", Size: int64(len(result)), Text: result}}
	return s
}

// subscribeToBodies keeps the whole request of each notification.
func subscribeToBodies(t *testing.T, s *harness.Space, triggers string) *inbox {
	i := &inbox{}
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // an incomplete body shows as a wrong message
		i.add(string(body))
	}))
	t.Cleanup(server.Close)
	install(t, s,
		fmt.Sprintf("namespaces: [%s]\nui: {url: 'https://ui.example.com'}\n"+
			"notifier: {enabled: true, services: {webhook.w: {url: '%s'}}, subscriptions: [{recipients: [w], triggers: [%s]}]}",
			s.Namespace, server.URL, triggers))
	return i
}

func TestCompletedJobIsSentOnceWithItsResultAndALink(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	setStatus(t, s, "history", completed(time.Minute, "from before the subscription"))
	webhook := subscribeToBodies(t, s, "on-completed")
	notifier := startNotifier(t, s)
	s.StartManager()
	remote := s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build()
	s.Create(remote)
	count := 0
	expect := func(name, remark, text string) {
		t.Helper()
		count++
		got := gjson.GetMany(webhook.await(t, count)[count-1], "title", "link", "text")
		title := fmt.Sprintf("%s/%s: the work for agent %s has completed%s", s.Namespace, name, remote.Name, remark)
		if got[0].Str != title || got[1].Str != "https://ui.example.com/conversation/"+s.Namespace+"/"+name || got[2].Str != text {
			t.Fatalf("got %q, want the title %q and the text %q", got, title, text)
		}
	}

	s.Create(s.Script("asks", "ask=Sure?").MessageID("a").Build())
	s.Create(s.Reply("reply", "asks", "yes").Build())
	expect("asks", "", "result of a")
	s.AwaitPhase("reply", v1alpha1.PhaseCompleted)
	awaitRecord(s, "asks", "completed", 1)
	notifier.Stop()

	s.Create(s.Script("long", "now size=2000").MessageID("b").Build())
	s.AwaitPhase("long", v1alpha1.PhaseCompleted)
	startNotifier(t, s)
	expect("long", "", "The result has 2011 bytes. Its beginning:\nresult of b"+strings.Repeat("x", 1013))

	s.Create(s.Script("huge", "now size=5000000").MessageID("c").Build())
	expect("huge", ", but results are missing",
		"The result has 5000011 bytes and wasn't stored completely. Its beginning:\nresult of c"+strings.Repeat("x", 1013))
}

func TestCompletionWithoutAPreviewSaysWhy(t *testing.T) {
	for want, status := range map[string]v1alpha1.DelegationStatus{
		"The job has no main result. Other results: 0.": {},
		"The main result is missing: too large": {Results: v1alpha1.Results{
			OmittedArtifacts: &v1alpha1.OmittedArtifacts{Message: "too large"},
		}},
		"The result report.txt has 0 bytes and no preview.": completed(0, ""),
	} {
		if got := describeResult(&status); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestRestoredResultIsNotSentAgain(t *testing.T) {
	d := &v1alpha1.Delegation{Status: completed(time.Hour, "result")}
	d.CreationTimestamp = metav1.Now()
	if got := allEvents(d); len(got) > 0 {
		t.Errorf("a job that completed before it was created shows %v", got)
	}
}

const confidentialWord = "Nightingale"

// leakyStatuses have the confidential word wherever an agent's text can be.
func leakyStatuses() map[string]v1alpha1.DelegationStatus {
	statuses := map[string]v1alpha1.DelegationStatus{
		"completed": completed(0, confidentialWord),
		"failed":    failed(0),
		"stalled":   reporting(v1alpha1.PhasePending, v1alpha1.ReasonAuthenticationFailed),
		"asks":      asking(0, confidentialWord, confidentialWord),
	}
	statuses["asks"].Questions[0].Reply = &v1alpha1.Reply{Name: "deleted", UID: "deleted", Time: new(metav1.Now())}
	statuses["asks"].Questions[1].Digest = harness.AnyDigest
	for _, status := range statuses {
		for i := range status.Conditions {
			status.Conditions[i].Message = confidentialWord
		}
	}
	return statuses
}

func TestNoNotificationHasAWordOfAConfidentialResult(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	webhook := subscribeToBodies(t, s, "")
	notifier := startNotifier(t, s)
	statuses := leakyStatuses()
	for name, status := range statuses {
		s.Create(s.Delegation(name).With(func(spec *v1alpha1.DelegationSpec) { spec.Output.Store = v1alpha1.OutputNone }).Build())
		setStatus(t, s, name, status)
	}
	// A reply has the default store, and its failure quotes the question of its job.
	refused := statuses["failed"]
	refused.Phase, refused.Delivery.RepliesTo = v1alpha1.PhaseRejected, v1alpha1.QuestionPosition{Number: 2, TaskID: "t-1"}
	for name, job := range map[string]string{"refused": "asks", "orphan": "gone"} {
		s.Create(s.ReplyTo(name, job, harness.AnyDigest, "yes").Build())
		setStatus(t, s, name, refused)
	}
	setStatus(t, s, "last", completed(0, "public"))

	bodies := webhook.await(t, 11)
	all := strings.Join(bodies, "\n")
	if strings.Contains(all+notifier.Output(), confidentialWord) || gjson.Get(bodies[10], "text").Str != "public" {
		t.Errorf("want only the last result in the notifications and the log:\n%s", all)
	}
	for _, want := range append(allTriggers, "Only the agent has the results") {
		if !strings.Contains(all, string(want)) {
			t.Errorf("no notification has %q:\n%s", want, all)
		}
	}
}

func TestNotificationsOfAJobWithABucketPointToIt(t *testing.T) {
	for name, status := range leakyStatuses() {
		d := &v1alpha1.Delegation{Status: status}
		d.Spec.Output.Store = v1alpha1.OutputBucket
		var all string
		for _, e := range allEvents(d) {
			all += fmt.Sprintln(e.variables(&summary{}, "", func(string) *v1alpha1.Delegation { return nil }))
		}
		if strings.Contains(all, confidentialWord) || !strings.Contains(all, "results are in the bucket") {
			t.Errorf("%s: %s", name, all)
		}
	}
}

func TestSelectorNarrowsASubscriptionWithinItsNamespaces(t *testing.T) {
	t.Parallel()
	s, other := cluster.Space(t), cluster.Space(t)
	selecting, all := startWebhook(t, nil), startWebhook(t, nil)
	install(t, s, fmt.Sprintf(`namespaces: [%[1]s, %[2]s]
notifier:
  enabled: true
  services: {webhook.selecting: {url: '%[3]s'}, webhook.all: {url: '%[4]s'}}
  subscriptions:
  - {recipients: [selecting], namespaces: [%[1]s], selector: 'team in (audit, tax)'}
  - {recipients: [selecting], namespaces: [%[1]s], selector: 'team=tax'}
  - {recipients: [selecting], namespaces: [%[2]s], selector: 'team=sales'}
  - {recipients: [all]}`, s.Namespace, other.Namespace, selecting.url, all.url))
	startNotifier(t, s)
	complete := func(s *harness.Space, name, team string) {
		d := s.Delegation(name).Build()
		d.Labels = map[string]string{"team": team}
		s.Create(d)
		setStatus(t, s, name, completed(0, "result"))
	}
	complete(other, "foreign-tax", "tax")
	complete(other, "foreign-last", "sales")
	setStatus(t, s, "unlabeled", completed(0, "result"))
	complete(s, "sales", "sales")
	complete(s, "tax", "tax")
	complete(s, "last", "audit")
	all.await(t, 6)
	awaitRecord(other, "foreign-last", "completed", 2)
	awaitRecord(s, "last", "completed", 2)
	selecting.require(t, "foreign-last/completed", "tax/completed", "last/completed")
}
