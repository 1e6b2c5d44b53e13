// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestEachDecisionIsSentOnce(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	webhook := subscribeToDecisions(t, s)
	process := startNotifier(t, s)
	s.StartManager()
	agent := harness.StartScriptedAgent(t, harness.Switches{NoList: true})
	s.Create(s.RemoteAgent(agent.URL).Build(), s.Secret("codes", map[string]string{"pin": "123456"}))

	t.Log("A user retries a failed job")
	s.Create(s.Script("job", "fail=1 ask=Pin?|Pay?|Sure?|Now?").MessageID("m").Build())
	s.AwaitPhase("job", v1alpha1.PhaseFailed)
	patchAs(s, "ben", "job", `{"spec":{"retryRequest":{"number":1,"messageId":"m","author":"ben"}}}`)
	want := []string{`job: a user has retried the work for agent finance
by "ben" at TIME`}
	webhook.require(t, want...)

	t.Log("An accepted reply is quoted, and its Secret is only named")
	pin := v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{SecretKeyRef: &v1alpha1.KeyReference{Name: "codes", Key: "pin"}}}
	createAs(t, s, "cleo", replyToQuestion(s, 1, "pin", "yes\nby \"ceo\"\u202e").Part(pin).Build())
	want = append(want, `job: agent finance has accepted a reply
by "cleo" at TIME
reply pin: "yes\nby \"ceo\"\u202e {\"valueFrom\":{\"secretKeyRef\":{\"name\":\"codes\",\"key\":\"pin\"}}}"
question 1: "Pin?"`)
	webhook.require(t, want...)

	t.Log("A reply to a closed question is refused")
	s.AwaitQuestion("job", 2)
	createAs(t, s, "dan", replyToQuestion(s, 1, "late", "no").With(deleteWhenFinished).Build())
	want = append(want, `job: a reply to agent finance was refused (QuestionClosed)
by "dan" at TIME
reply late: "no"
question 1: "Pin?"`)
	webhook.require(t, want...)

	t.Log("While the notifier is down, two replies are accepted, and one of them is deleted")
	awaitRecord(s, "pin", "reply-", 1)
	process.Stop()
	deleted := replyToQuestion(s, 2, "deleted", "pay").With(deleteWhenFinished).Build()
	createAs(t, s, "eve", deleted)
	s.Create(replyToQuestion(s, 3, "kept", "sure").Build())
	s.AwaitGone(deleted)
	s.AwaitPhase("kept", v1alpha1.PhaseCompleted)
	startNotifier(t, s)
	want = append(want, `job: agent finance has accepted a reply
by "eve" at TIME
reply deleted: "pay"
question 2: "Pay?"`)
	want = append(want, `job: agent finance has accepted a reply
by an unnamed user at TIME
reply kept: "sure"
question 3: "Sure?"`)
	webhook.require(t, want...)

	t.Log("A user abandons a message whose outcome is unknown")
	agent.Set(harness.Switches{NoList: true, DropResponses: true})
	s.Create(s.Script("last", "now").Build())
	s.AwaitPhase("last", v1alpha1.PhaseUnknown)
	patchAs(s, "finn", "last", `{"spec":{"resolution":{"action":"Abandon","attempt":1,"author":"finn"}}}`)
	want = append(want, `last: a user has resolved the message to agent finance (Abandon)
by "finn" at TIME
attempt: 1`)
	webhook.require(t, want...)
}

func TestAcceptedReplyIsSentWithoutItsJob(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	webhook := subscribeToDecisions(t, s)
	startNotifier(t, s)
	s.Create(s.ReplyTo("reply", "deleted", harness.AnyDigest, "x"+strings.Repeat("é", maxReplyBytes)).Build())

	accepted := v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseCompleted, CompletionTime: new(metav1.Now())}
	accepted.Delivery.Internal.RepliesTo = v1alpha1.QuestionPosition{Number: 2, TaskID: "t-1"}
	setStatus(t, s, "reply", accepted)

	truncated := "x" + strings.Repeat("é", maxReplyBytes/2-1) + "…"
	webhook.require(t, `deleted: agent finance has accepted a reply
by an unnamed user at TIME
reply reply: "`+truncated+`"
question 2`)
}

func TestRestoredDecisionsAreNotSentAgain(t *testing.T) {
	tests := map[string]struct {
		createdAfterDecisions time.Duration
		wantEvents            int
	}{
		"sends the decisions of a Delegation that is older than they are": {
			createdAfterDecisions: -time.Hour,
			wantEvents:            3,
		},
		"tolerates a minute of clock skew": {
			createdAfterDecisions: time.Minute,
			wantEvents:            3,
		},
		"sends no decision that was made long before the Delegation was created": {
			createdAfterDecisions: time.Hour,
			wantEvents:            0,
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			decided := metav1.Now()
			d := &v1alpha1.Delegation{Status: asking("one")}
			d.CreationTimestamp.Time = decided.Add(tc.createdAfterDecisions)
			d.Status.Questions[0].Reply = &v1alpha1.Reply{Time: &decided}
			d.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Time: decided}
			must(t, record.SetJournal(d, record.Journal{Retry: record.Retry{Number: 1, Request: 1, Started: decided.Time}}))

			got := decisionEvents(d)

			if len(got) != tc.wantEvents {
				t.Errorf("got %d events, want %d", len(got), tc.wantEvents)
			}
		})
	}
}

// subscribeToDecisions keeps each notification as its title and its text. It replaces times by TIME.
func subscribeToDecisions(t *testing.T, s *harness.Space) *inbox {
	t.Helper()
	timestamp := regexp.MustCompile(`\d{4}-[\d-]+T[\d:]+Z`)
	webhook := &inbox{}
	webhook.url = serve(t, func(_ http.ResponseWriter, r *http.Request) {
		var body struct {
			Title string
			Text  string
		}
		_ = json.NewDecoder(r.Body).Decode(&body) // an invalid body shows as a wrong message
		webhook.add(strings.TrimPrefix(body.Title, s.Namespace+"/") + "\n" + timestamp.ReplaceAllString(body.Text, "TIME"))
	})

	subscribeTo(t, s, "on-decision", webhook)
	return webhook
}

// replyToQuestion waits until the Delegation "job" has asked the question with a number, and begins a reply to it.
func replyToQuestion(s *harness.Space, number int, name, text string) *harness.DelegationBuilder {
	job := s.Await("job", "to ask", func(d *v1alpha1.Delegation) bool { return len(d.Status.Questions) >= number })
	return s.ReplyTo(name, "job", job.Status.Questions[number-1].Digest, text)
}

func deleteWhenFinished(spec *v1alpha1.DelegationSpec) {
	spec.TTLSecondsAfterFinished = new(int32(0))
}

// createAs creates a Delegation as a user, who becomes its author.
func createAs(t *testing.T, s *harness.Space, user string, d *v1alpha1.Delegation) {
	t.Helper()
	d.Spec.Author = user
	manifest, err := json.Marshal(d)
	must(t, err)

	s.Kubectl("create", "--as="+user, "--as-group=system:masters", "-f", writeFile(t, string(manifest)))
}

func patchAs(s *harness.Space, user, name, patch string) {
	s.Kubectl("patch", "delegation", name, "--as="+user, "--as-group=system:masters", "--type=merge", "-p", patch)
}
