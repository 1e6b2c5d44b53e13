// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// subscribeToDecisions keeps each notification as its title and its text. It replaces times by TIME.
func subscribeToDecisions(t *testing.T, s *harness.Space) *inbox {
	i, times := &inbox{}, regexp.MustCompile(`\d{4}-[\d-]+T[\d:]+Z`)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var body struct{ Title, Text string }
		_ = json.NewDecoder(r.Body).Decode(&body) // an invalid body shows as a wrong message
		i.add(strings.TrimPrefix(body.Title, s.Namespace+"/") + "\n" + times.ReplaceAllString(body.Text, "TIME"))
	}))
	t.Cleanup(server.Close)
	i.url = server.URL
	subscribeTo(t, s, "on-decision", i)
	return i
}

func TestEachDecisionIsSentOnce(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	webhook := subscribeToDecisions(t, s)
	notifier := startNotifier(t, s)
	s.StartManager()
	agent := harness.StartScriptedAgent(t, harness.Switches{NoList: true})
	remote := s.RemoteAgent(agent.URL).Build()
	s.Create(remote, s.Secret("codes", map[string]string{"pin": "123456"}))
	var want []string
	expect := func(messages ...string) {
		t.Helper()
		for _, m := range messages {
			want = append(want, strings.ReplaceAll(m, "AGENT", remote.Name))
		}
		webhook.require(t, want...)
	}
	reply := func(name, author, text string, question int) *harness.DelegationBuilder {
		job := s.Await("job", "to ask", func(d *v1alpha1.Delegation) bool { return len(d.Status.Questions) >= question })
		return s.ReplyTo(name, "job", job.Status.Questions[question-1].Digest, text).
			With(func(spec *v1alpha1.DelegationSpec) { spec.Author = author })
	}
	create := func(d *v1alpha1.Delegation) {
		d.SetGroupVersionKind(v1alpha1.GroupVersion.WithKind("Delegation"))
		manifest, err := json.Marshal(d)
		check(t, err)
		s.Kubectl("create", "--as="+d.Spec.Author, "--as-group=system:masters", "-f", writeFile(t, string(manifest)))
	}
	patchAs := func(user, name, patch string) {
		s.Kubectl("patch", "delegation", name, "--as="+user, "--as-group=system:masters", "--type=merge", "-p", patch)
	}
	deleteWhenFinished := func(spec *v1alpha1.DelegationSpec) { spec.TTLSecondsAfterFinished = new(int32) }

	s.Create(s.Script("job", "fail=1 ask=Pin?|Pay?|Sure?|Now?").MessageID("m").Build())
	s.AwaitPhase("job", v1alpha1.PhaseFailed)
	patchAs("ben", "job", `{"spec":{"retryRequest":{"number":1,"messageId":"m","author":"ben"}}}`)
	expect("job: a user has retried the work for agent AGENT\nby \"ben\" at TIME")

	pin := v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: "codes", Key: "pin"}}}
	create(reply("pin", "cleo", "yes\nby \"ceo\"\u202e", 1).Part(pin).Build())
	expect(`job: agent AGENT has accepted a reply
by "cleo" at TIME
reply pin: "yes\nby \"ceo\"\u202e {\"valueFrom\":{\"secretKeyRef\":{\"name\":\"codes\",\"key\":\"pin\"}}}"
question 1: "Pin?"`)

	s.AwaitQuestion("job", 2)
	create(reply("late", "dan", "no", 1).With(deleteWhenFinished).Build())
	expect("job: a reply to agent AGENT was refused (QuestionClosed)\nby \"dan\" at TIME\nreply late: \"no\"\nquestion 1: \"Pin?\"")

	// While the notifier is down, two replies are accepted, and one of them is deleted.
	awaitRecord(s, "pin", "reply-", 1)
	notifier.Stop()
	deleted := reply("deleted", "eve", "pay", 2).With(deleteWhenFinished).Build()
	create(deleted)
	s.Create(reply("kept", "", "sure", 3).Build())
	s.AwaitGone(deleted)
	s.AwaitPhase("kept", v1alpha1.PhaseCompleted)
	startNotifier(t, s)
	expect("job: agent AGENT has accepted a reply\nby \"eve\" at TIME\nreply deleted: \"pay\"\nquestion 2: \"Pay?\"",
		"job: agent AGENT has accepted a reply\nby an unnamed user at TIME\nreply kept: \"sure\"\nquestion 3: \"Sure?\"")

	agent.Set(harness.Switches{NoList: true, DropResponses: true})
	s.Create(s.Script("last", "now").Build())
	s.AwaitPhase("last", v1alpha1.PhaseUnknown)
	patchAs("finn", "last", `{"spec":{"resolution":{"action":"Abandon","attempt":1,"author":"finn"}}}`)
	expect("last: a user has resolved the message to agent AGENT (Abandon)\nby \"finn\" at TIME\nattempt: 1")
}

func TestAcceptedReplyIsSentWithoutItsJob(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	webhook := subscribeToDecisions(t, s)
	startNotifier(t, s)
	reply := s.ReplyTo("reply", "deleted", harness.AnyDigest, "x"+strings.Repeat("é", maxReplyBytes)).Build()
	s.Create(reply)
	accepted := v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, CompletionTime: new(metav1.Now())}
	accepted.Delivery.RepliesTo = v1alpha1.QuestionPosition{Number: 2, TaskID: "t-1"}
	setStatus(t, s, "reply", accepted)
	webhook.require(t, fmt.Sprintf("deleted: agent %s has accepted a reply\nby an unnamed user at TIME\nreply reply: \"x%s…\"\nquestion 2",
		reply.Spec.AgentRef.Name, strings.Repeat("é", maxReplyBytes/2-1)))
}

func TestEditorCannotRecordANotificationInAdvance(t *testing.T) {
	t.Parallel()
	s, webhook := cluster.Space(t), startWebhook(t, nil)
	subscribe(t, s, webhook)
	startNotifier(t, s)
	for _, name := range []string{"other", "d"} {
		setStatus(t, s, name, asking(0, "one"))
		awaitRecord(s, name, "question-1", 1)
	}
	setStatus(t, s, "other", failed(0))
	awaitRecord(s, "other", "failure", 1)

	d, other := s.Get("d"), s.Get("other")
	own, copied := readRecord(d)[recordKey(d, "w0")][0], readRecord(other)[recordKey(other, "w0")][1]
	forged := fmt.Sprintf(`{%q: ["failure", %q, %q]}`, recordKey(d, "w0"), copied, strings.Replace(own, "question-1", "failure", 1))
	s.Kubectl("annotate", "--overwrite", "delegation/d", v1alpha1.NotifiedAnnotation+"="+forged)
	setStatus(t, s, "d", failed(0))
	webhook.require(t, "other/question-1", "other/failure", "d/question-1", "d/failure")
}

func TestRestoredDecisionsAreNotSentAgain(t *testing.T) {
	decided := metav1.Now()
	d := &v1alpha1.Delegation{Status: asking(0, "one")}
	d.Status.Questions[0].Reply = &v1alpha1.Reply{Time: &decided}
	d.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Time: decided}
	check(t, record.SetJournal(d, record.Journal{Retry: record.Retry{Number: 1, Request: 1, Started: decided.Time}}))
	for created, want := range map[time.Duration]int{-time.Hour: 3, time.Minute: 3, time.Hour: 0} {
		d.CreationTimestamp.Time = decided.Add(created)
		if got := decisionEvents(d); len(got) != want {
			t.Errorf("a Delegation that was created %s after its decisions shows %d, want %d", created, len(got), want)
		}
	}
}
