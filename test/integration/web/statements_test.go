// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package web

import (
	"context"
	"fmt"
	"html"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/screen"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// delivery is a job with an agent of its own. Both have the same name.
type delivery struct {
	scene
	name   string
	agent  *harness.ScriptedAgent
	remote *harness.RemoteAgentBuilder
	job    *harness.DelegationBuilder
}

// newDelivery returns a job for an agent that neither deduplicates nor lists its tasks. Nothing is created yet.
func (s scene) newDelivery(name, script string) *delivery {
	agent := harness.StartScriptedAgent(s.t, harness.Switches{})
	return &delivery{
		scene:  s,
		name:   name,
		agent:  agent,
		remote: s.RemoteAgent(agent.URL).Named(name).AttemptTimeout(3*time.Second).Lookup(v1alpha1.LookupNone, time.Second),
		job:    s.Script(name, script).Agent(name),
	}
}

func (d *delivery) start() { d.Create(d.remote.Build(), d.job.Build()) }

// loseResponse lets the agent start a task, and respond only to later messages.
func (d *delivery) loseResponse(switches harness.Switches) {
	dropping := switches
	dropping.DropResponses = true
	d.agent.Set(dropping)
	d.start()

	harness.Eventually(d.t, harness.Patience, "a task", func(context.Context) (bool, string) {
		return len(d.agent.Tasks(d.name)) > 0, "there is none"
	})
	d.agent.Set(switches)
}

func (d *delivery) becomeUnknownWithTask() {
	d.loseResponse(harness.Switches{})
	d.AwaitPhase(d.name, v1alpha1.PhaseUnknown)
}

func (d *delivery) becomeUnknownWithoutTask() {
	d.agent.Set(harness.Switches{SendStatus: http.StatusInternalServerError})
	d.start()
	d.AwaitPhase(d.name, v1alpha1.PhaseUnknown)
	d.agent.Set(harness.Switches{})
}

func (d *delivery) run(verb string, flags ...string) {
	d.Shell(fmt.Sprintf("kubectl delegation %s %s %s", verb, d.name, strings.Join(flags, " ")))
}

func (d *delivery) retry() {
	before := d.Get(d.name).Status.Delivery.Retry
	d.run("retry", "--force")
	d.Await(d.name, "to be retried", func(job *v1alpha1.Delegation) bool { return job.Status.Delivery.Retry > before })
}

func (d *delivery) complete() { d.AwaitPhase(d.name, v1alpha1.PhaseCompleted) }

var deliveryCases = map[string]struct {
	given     func(d *delivery)
	wantTasks int
	// wantRetries counts the tasks that a retry has replaced.
	wantRetries int
	// want has texts that the plugin and the web UI both show, in this order.
	want []string
}{
	"an accepted message needs no explanation": {
		given: func(d *delivery) {
			d.start()
			d.complete()
		},
		wantTasks: 1,
	},
	"a refused message isn't called sent": {
		given: func(d *delivery) {
			d.agent.Set(harness.Switches{NoSend: true})
			d.start()
			d.AwaitReason(d.name, v1alpha1.ReasonWrongEndpoint)
		},
		want: []string{"the agent hasn't accepted it"},
	},
	"a replay is deduplicated": {
		given: func(d *delivery) {
			d.remote.Deduplicates()
			d.loseResponse(harness.Switches{Deduplicate: true})
			d.complete()
		},
		wantTasks: 1,
		want:      []string{"sent again under the same messageId"},
	},
	"a lookup finds the task": {
		given: func(d *delivery) {
			d.remote.Lookup(v1alpha1.LookupBestEffort, time.Second)
			d.loseResponse(harness.Switches{})
			d.complete()
		},
		wantTasks: 1,
		want:      []string{"found among the agent's tasks"},
	},
	"safeToRepeat repeats the work": {
		given: func(d *delivery) {
			d.job.With(func(spec *v1alpha1.DelegationSpec) { spec.SafeToRepeat = true })
			d.loseResponse(harness.Switches{})
			d.complete()
		},
		wantTasks: 2,
		want:      []string{"sent again as safeToRepeat allows"},
	},
	"a receipt shows the task of a deleted job": {
		given: func(d *delivery) {
			d.job.MessageID(d.name)
			d.start()
			d.complete()
			d.Kubectl("delete", "delegation", d.name)
			d.Create(d.job.Build())
			d.complete()
		},
		wantTasks: 1,
		want:      []string{"already sent by a deleted job", "use a new messageId"},
	},
	"an unknown message may have arrived": {
		given:     (*delivery).becomeUnknownWithTask,
		wantTasks: 1,
		want:      []string{"the agent may have it"},
	},
	"an unknown message may not have arrived": {
		given: (*delivery).becomeUnknownWithoutTask,
		want:  []string{"the agent may have it"},
	},
	"Adopt credits the user with the task": {
		given: func(d *delivery) {
			d.becomeUnknownWithTask()
			d.run("resolve", "--adopt", d.agent.Tasks(d.name)[0].ID)
			d.complete()
		},
		wantTasks: 1,
		want:      []string{"a user identified its task", "admin chose Adopt"},
	},
	"Resend repeats the work of a message that had arrived": {
		given: func(d *delivery) {
			d.becomeUnknownWithTask()
			d.run("resolve", "--resend")
			d.complete()
		},
		wantTasks: 2,
		want:      []string{"sent again at a user's request", "admin chose Resend"},
	},
	"Resend delivers a message that hadn't arrived": {
		given: func(d *delivery) {
			d.becomeUnknownWithoutTask()
			d.run("resolve", "--resend")
			d.complete()
		},
		wantTasks: 1,
		want:      []string{"sent again at a user's request"},
	},
	"a later decision doesn't hide a resend": {
		given: func(d *delivery) {
			d.agent.Set(harness.Switches{DropResponses: true})
			d.start()
			d.AwaitPhase(d.name, v1alpha1.PhaseUnknown)
			d.run("resolve", "--resend")
			d.Await(d.name, "to be Unknown again", func(job *v1alpha1.Delegation) bool {
				return job.Status.Attempts == 2 && job.Status.Reason() == v1alpha1.ReasonOutcomeUnknown
			})
			d.run("resolve", "--adopt", d.agent.Tasks(d.name)[1].ID)
			d.complete()
		},
		wantTasks: 2,
		want:      []string{"sent again at a user's request", "admin chose Resend", "admin chose Adopt"},
	},
	"Done doesn't prove that the message has arrived": {
		given: func(d *delivery) {
			d.becomeUnknownWithoutTask()
			d.run("resolve", "--done", "--note=paid")
		},
		want: []string{"the agent may have it", "admin chose Done: paid"},
	},
	"Abandon doesn't prove that the message hasn't arrived": {
		given: func(d *delivery) {
			d.becomeUnknownWithTask()
			d.run("resolve", "--abandon")
		},
		wantTasks: 1,
		want:      []string{"the agent may have it", "admin chose Abandon"},
	},
	"a doubt and its resolution stay in the timeline after a retry": {
		given: func(d *delivery) {
			d.becomeUnknownWithoutTask()
			d.run("resolve", "--abandon")
			d.retry()
			d.complete()
		},
		wantTasks: 1,
		want:      []string{"the agent may have it", "admin chose Abandon", "admin requested a retry", "after Abandoned"},
	},
	"resolutions before and after a retry stay in order": {
		given: func(d *delivery) {
			d.becomeUnknownWithoutTask()
			d.run("resolve", "--abandon")
			d.agent.Set(harness.Switches{DropResponses: true})
			d.retry()
			d.AwaitPhase(d.name, v1alpha1.PhaseUnknown)
			d.run("resolve", "--done")
		},
		wantTasks: 1,
		want:      []string{"admin chose Abandon", "admin requested a retry", "admin chose Done"},
	},
	"each retry keeps its message and its user": {
		given: func(d *delivery) {
			d.job = d.Script(d.name, "now fail=2").Agent(d.name)
			d.start()
			for range 2 {
				d.AwaitPhase(d.name, v1alpha1.PhaseFailed)
				d.retry()
			}
			d.complete()
		},
		wantTasks:   3,
		wantRetries: 2,
		want:        []string{"admin requested a retry", "after Failed", "admin requested a retry", "after Failed"},
	},
	"a cancellation doesn't take an unknown message back": {
		given: func(d *delivery) {
			d.becomeUnknownWithTask()
			d.run("cancel")
		},
		wantTasks: 1,
		want:      []string{"the agent may have it", "a cancellation was requested by admin with the plugin or the web UI"},
	},
}

// claims lists each statement about a delivery, with the numbers of tasks at the agent for which it is true.
var claims = map[string]func(tasks int) bool{
	"Sent to ":                      func(tasks int) bool { return tasks > 0 },
	"UTC sent ":                     func(tasks int) bool { return tasks > 0 },
	"the agent hasn't accepted it":  func(tasks int) bool { return tasks == 0 },
	"the agent deduplicates":        func(tasks int) bool { return tasks == 1 },
	"found among the agent's tasks": func(tasks int) bool { return tasks == 1 },
	"identified its task":           func(tasks int) bool { return tasks > 0 },
	"already sent by a deleted job": func(tasks int) bool { return tasks == 1 },
}

func TestEachStatementMatchesWhatTheAgentHasReceived(t *testing.T) {
	t.Parallel()
	shared := newScene(t)
	shared.StartManager()
	link := shared.linkOf("anna")

	count := 0
	for name, tc := range deliveryCases {
		count++
		job := fmt.Sprint("job-", count)

		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := scene{Space: shared.In(t), t: t}.newDelivery(job, "now")

			tc.given(d)

			assert.Equal(t, "tasks at the agent", len(d.agent.Tasks(job)), tc.wantTasks)
			for source, text := range map[string]string{
				"describe": oneLine(d.Shell("TZ=UTC kubectl delegation describe " + job)),
				"the page": visibleText(request(t, link("conversation/"+job), "")),
			} {
				expectInOrder(t, text, tc.want...)
				expectTrueClaims(t, source, text, tc.wantTasks-tc.wantRetries)
				if sends := strings.Count(text, "Sent to ") + strings.Count(text, "UTC sent "); tc.wantRetries > 0 && sends != tc.wantTasks {
					t.Errorf("%s shows %d sends, want %d", source, sends, tc.wantTasks)
				}
				expectEvents(t, source, text, d.Get(job))
			}
		})
	}
}

func expectTrueClaims(t *testing.T, source, text string, tasks int) {
	t.Helper()

	for claim, isTrue := range claims {
		if !isTrue(tasks) {
			assert.Omits(t, source, text, claim)
		}
	}
	if tasks > 1 {
		assert.Contains(t, source, text, "the work may have been done twice")
	}
}

// expectEvents checks that a text has the shared wording of each delivery and action.
func expectEvents(t *testing.T, source, text string, job *v1alpha1.Delegation) {
	t.Helper()

	for _, event := range screen.Timeline(job) {
		if event.Label != screen.EventCreated && event.Label != screen.EventEnded {
			assert.Contains(t, source, text, event.Text)
		}
	}
}

func TestRepliedQuestionOutlivesARetry(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.StartManager()
	d := s.newDelivery("pay", "ask=Pay-500? failLate=1")
	d.start()
	s.AwaitPhase("pay", v1alpha1.PhaseInputRequired)
	d.run("reply", "yes")
	s.AwaitPhase("pay", v1alpha1.PhaseFailed)

	d.retry()
	s.AwaitPhase("pay", v1alpha1.PhaseInputRequired)

	link := s.linkOf("anna")
	expectPageText(t, link("conversation/pay"), "Pay-500?", "admin replied", "yes", "admin requested a retry", "Retried", "Pay-500?")

	s.Kubectl("delete", "delegation", "pay-reply-1")
	expectInOrder(t, oneLine(s.Shell("kubectl delegation describe pay")), "asked Pay-500?", "by admin: “yes”", "retried", "asked Pay-500?")
}

func TestInboxExplainsALostResponse(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createWithStatus(s.Delegation("mine"), v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown,
		`"attempts":1,"delivery":{"state":"InDoubt","lastError":{"code":"ResponseLost","message":"EOF"}},`)

	expectPageText(t, s.linkOf("anna")("inbox/mine"), "Last error response lost (EOF)")
}

func visibleText(page response) string {
	return oneLine(html.UnescapeString(regexp.MustCompile(`<[^>]*>`).ReplaceAllString(page.body, " ")))
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

func TestJobThatIsMarkedAsDoneWithoutATaskOffersNoRevision(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.StartManager()
	d := s.newDelivery("pay", "now")
	d.becomeUnknownWithoutTask()
	d.run("resolve", "--done")

	page := visibleText(request(t, s.linkOf("anna")("conversation/pay"), ""))

	assert.Contains(t, "the page", page, "marked as done")
	assert.Omits(t, "the page", page, "Ask for a revision")
}

func TestFailedFilterPointsToFailuresThatWaitForADecision(t *testing.T) {
	t.Parallel()
	s := newScene(t)
	s.createJobInDoubt("pay")

	got := request(t, s.linkOf("anna")("work")+"?show=Failed", "")

	assert.Contains(t, "the page", visibleText(got), "may be done are under Waiting for you", "No jobs found that match the filter")
}
