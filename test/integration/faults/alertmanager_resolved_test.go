// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestAlertmanagerExampleCancelsTheJobOfAResolvedAlert(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{Script: "now ask=Restart?"})
	example := applyAlertExample(t, s, agent.URL)
	s.StartManager()
	example.startReceiver()
	alertmanager := example.startAlertmanager()

	t.Log("Two alerts of one group fire, and their jobs ask for an approval")
	startsAt := time.Now().Add(-time.Minute)
	recovering := alert{node: "a", startsAt: startsAt}
	lasting := alert{node: "b", startsAt: startsAt}
	postAlerts(t, alertmanager, recovering, lasting)
	staleJob := awaitAlertQuestion(t, s, recovering)
	neededJob := awaitAlertQuestion(t, s, lasting)
	lateApproval := s.Reply("late", staleJob, "yes").Agent("investigator").Build()

	t.Log("One of them is resolved")
	recovering.endsAt = startsAt.Add(time.Second)
	postAlerts(t, alertmanager, recovering)
	repeatNotifications(t, []string{alertmanager})
	canceled := s.AwaitPhase(staleJob, v1alpha1.PhaseCanceled)

	t.Log("Only the approval for the other one reaches the agent")
	s.Create(lateApproval, s.Reply("timely", neededJob, "yes").Agent("investigator").Build())
	s.AwaitPhase("late", v1alpha1.PhaseRejected)
	s.AwaitPhase(neededJob, v1alpha1.PhaseCompleted)
	agent.RequireReplies("Restart? yes")

	isCanceled := func(task harness.StartedTask) bool {
		return task.ID == canceled.Status.TaskID && task.State == a2a.TaskStateCanceled
	}
	if tasks := agent.Ledger().Tasks; !slices.ContainsFunc(tasks, isCanceled) {
		t.Errorf("the agent has the tasks %+v; want %s to be canceled", tasks, canceled.Status.TaskID)
	}
}

// These tests post the notifications themselves, to control their order.
func TestAlertReceiver(t *testing.T) {
	t.Parallel()
	startsAt := time.Now().Add(-time.Minute)
	firing := alert{node: "a", startsAt: startsAt}
	resolved := alert{node: "a", startsAt: startsAt, endsAt: startsAt.Add(time.Second)}
	firingAgain := alert{node: "a", startsAt: startsAt.Add(2 * time.Second)}
	resolvedAgain := alert{node: "a", startsAt: firingAgain.startsAt, endsAt: startsAt.Add(3 * time.Second)}

	tests := map[string]struct {
		notifications []alert
		// wantCanceled has spec.cancel for the job of each alert.
		wantCanceled map[alert]bool
	}{
		"accepts a resolved alert that has no job": {
			notifications: []alert{resolved},
		},
		"doesn't revive a job if notifications are repeated": {
			notifications: []alert{firing, resolved, firing, resolved},
			wantCanceled:  map[alert]bool{firing: true},
		},
		"spares a new job if an earlier notification is repeated": {
			notifications: []alert{firing, resolved, firingAgain, resolved, firing, firingAgain},
			wantCanceled:  map[alert]bool{firing: true, firingAgain: false},
		},
		"cancels the earlier job if an alert fires again without being reported as resolved": {
			notifications: []alert{firing, firingAgain},
			wantCanceled:  map[alert]bool{firing: true, firingAgain: false},
		},
		"cancels a job if only a later firing is reported as resolved": {
			notifications: []alert{firing, resolvedAgain},
			wantCanceled:  map[alert]bool{firing: true},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			s := cluster.Space(t)
			s.EnforceApproverPolicy()
			example := applyAlertExample(t, s, "http://127.0.0.1:1") // without a manager, nothing is sent
			example.startReceiver()

			for _, a := range tc.notifications {
				example.notify(a)
			}

			if n := len(s.Delegations()); n != len(tc.wantCanceled) {
				t.Errorf("%d jobs; want %d", n, len(tc.wantCanceled))
			}
			for a, want := range tc.wantCanceled {
				if got := awaitAlertJob(t, s, a).Spec.Cancel; got != want {
					t.Errorf("the job of the alert from %s has cancel: %t; want %t", a.startsAt, got, want)
				}
			}
		})
	}
}

func TestAlertmanagerExampleEndsAJobWhoseQuestionHasNoReply(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{Script: "now ask=Restart?"})
	example := applyAlertExample(t, s, agent.URL)
	s.StartManager()
	example.startReceiver("INPUT_TIMEOUT=1s")
	a := alert{node: "a", startsAt: time.Now().Add(-time.Minute)}

	example.notify(a)

	job := awaitAlertJob(t, s, a).Name
	s.AwaitPhase(job, v1alpha1.PhaseFailed)

	t.Log("Resolving the alert leaves the finished job alone")
	a.endsAt = time.Now()
	example.notify(a)
	if s.Get(job).Spec.Cancel {
		t.Error("the finished job has spec.cancel; want it unchanged")
	}
}

// alert is firing unless it has an endsAt.
type alert struct {
	node     string
	startsAt time.Time
	endsAt   time.Time
}

// fields returns what Prometheus sends to Alertmanager.
func (a alert) fields() map[string]any {
	return map[string]any{
		"labels":   map[string]string{"alertname": "Down", "node": a.node, "delegate": "true", "path": hostileLabel},
		"startsAt": a.startsAt,
		"endsAt":   a.endsAt,
	}
}

func postAlerts(t *testing.T, alertmanager string, alerts ...alert) {
	t.Helper()
	var body []map[string]any
	for _, a := range alerts {
		body = append(body, a.fields())
	}

	code := postJSON(t, alertmanager+"/api/v2/alerts", "", body)
	if code != http.StatusOK {
		t.Fatalf("Alertmanager responded with HTTP %d; want 200", code)
	}
}

// notify sends the receiver a notification for one alert, as Alertmanager does.
func (e *alertExample) notify(a alert) {
	e.t.Helper()
	fields := a.fields()
	fields["fingerprint"] = fmt.Sprintf("%016x", a.node)
	fields["status"] = "firing"
	if !a.endsAt.IsZero() {
		fields["status"] = "resolved"
	}

	code := postJSON(e.t, e.address+"/hooks/alerts", "Bearer "+receiverToken, map[string]any{"alerts": []any{fields}})
	if code != http.StatusOK {
		e.t.Fatalf("the receiver responded with HTTP %d; want 200", code)
	}
}

func awaitAlertJob(t *testing.T, s *harness.Space, a alert) (job v1alpha1.Delegation) {
	t.Helper()
	harness.Eventually(t, harness.Patience, "the job for node "+a.node, func(context.Context) (bool, string) {
		for _, job = range s.Delegations() {
			isSameFiring := job.Labels["startsAt"] == fmt.Sprint(a.startsAt.UnixMilli())
			if isSameFiring && gjson.Get(*job.Spec.Message.Parts[1].Text, "labels.node").Str == a.node {
				return true, ""
			}
		}
		return false, "other jobs"
	})
	return job
}

// awaitAlertQuestion waits until an alert's job asks its question, and returns the job's name.
func awaitAlertQuestion(t *testing.T, s *harness.Space, a alert) string {
	t.Helper()
	name := awaitAlertJob(t, s, a).Name
	s.AwaitQuestion(name, 1)
	return name
}
