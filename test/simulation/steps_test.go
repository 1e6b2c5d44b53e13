// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// stall is a way in which the job platform/pay comes to need a user, and what the user then does.
type stall struct {
	agent traits
	given func(*agent)
	// wantCommand is part of the command that describe suggests.
	wantCommand string
	// fix is what the user does after a command that only shows the cause. It may be nil.
	fix func(*agent)
	// want is the job's reason afterwards.
	want v1alpha1.Reason
}

var stalls = map[v1alpha1.Reason]stall{
	v1alpha1.ReasonInputRequired: {
		given:       func(a *agent) { a.submit(platform, script{Name: "pay", Questions: 1}) },
		wantCommand: "reply",
		want:        v1alpha1.ReasonCompleted,
	},
	v1alpha1.ReasonSuspended: {
		given:       func(a *agent) { a.submit(platform, script{Name: "pay"}, suspended) },
		wantCommand: "patch",
		want:        v1alpha1.ReasonCompleted,
	},
	v1alpha1.ReasonObjectNotFound: {
		given:       func(a *agent) { a.submit(platform, script{Name: "pay"}, withLedger) },
		wantCommand: "watch",
		fix:         func(a *agent) { a.w.writeLedger(http.MethodPost, "first") },
		want:        v1alpha1.ReasonCompleted,
	},
	v1alpha1.ReasonAuthenticationFailed: {
		given: func(a *agent) {
			a.refuseMessages(http.StatusUnauthorized, 10*time.Minute)
			a.submit(platform, script{Name: "pay"})
		},
		wantCommand: "agent describe",
		fix:         func(a *agent) { a.changeGateway(func(g *gateway) { g.downUntil = time.Now() }) },
		want:        v1alpha1.ReasonCompleted,
	},
	v1alpha1.ReasonWrongEndpoint: {
		given: func(a *agent) {
			a.refuseMessages(http.StatusPermanentRedirect, 10*time.Second)
			a.submit(platform, script{Name: "pay"})
			time.Sleep(time.Minute)
		},
		wantCommand: "--resend",
		want:        v1alpha1.ReasonCompleted,
	},
	v1alpha1.ReasonInvalidSpec: {
		given: func(a *agent) {
			a.submit(platform, script{Name: "pay"}, func(s *v1alpha1.DelegationSpec) {
				s.Message.Metadata = &apiextensionsv1.JSON{Raw: []byte(`{"imprecise":12345678901234567890}`)}
			})
		},
		wantCommand: "cancel",
		want:        v1alpha1.ReasonCanceled,
	},
	v1alpha1.ReasonInputChanged: {
		agent: traits{deduplicates: true},
		given: func(a *agent) {
			a.w.writeLedger(http.MethodPost, "first")
			a.failCalls(call.isMessage)
			a.submit(platform, script{Name: "pay"}, withLedger)
			a.w.mustAwait(platform, "pay", v1alpha1.ReasonRecovering)

			a.w.writeLedger(http.MethodPatch, "second")
			a.w.restartManager()
		},
		wantCommand: "--abandon",
		want:        v1alpha1.ReasonAbandoned,
	},
	v1alpha1.ReasonJournalInvalid: {
		agent: traits{holdsResponse: true, storesLate: true},
		given: func(a *agent) {
			a.loseNextResponse()
			a.submit(platform, script{Name: "pay", Work: 10 * time.Second})
			a.w.mustAwait(platform, "pay", v1alpha1.ReasonRecovering)
			a.w.run(`kubectl patch delegation -n platform pay -p '{"metadata":{"annotations":{%q:"{"}}}'`, v1alpha1.JournalAnnotation)
		},
		wantCommand: "annotate",
		want:        v1alpha1.ReasonCompleted,
	},
	v1alpha1.ReasonDependencyFailed: {
		given: func(a *agent) {
			a.submit(platform, script{Name: "books", Failures: 1})
			a.submit(platform, script{Name: "pay"}, withResultOf("books"))
		},
		wantCommand: "retry -n platform books",
		want:        v1alpha1.ReasonCompleted,
	},
	v1alpha1.ReasonOutcomeUnknown: {
		agent: traits{lookup: v1alpha1.LookupNone},
		given: func(a *agent) {
			a.loseNextResponse()
			a.submit(platform, script{Name: "pay", Work: 15 * time.Minute})
		},
		wantCommand: "--adopt",
		want:        v1alpha1.ReasonWorking,
	},
	v1alpha1.ReasonOverdue: {
		given: func(a *agent) {
			a.startPayment(withActiveDeadline(60))
			a.stopGateway(http.StatusServiceUnavailable, 15*time.Minute)
		},
		wantCommand: "--abandon",
		want:        v1alpha1.ReasonAbandoned,
	},
	v1alpha1.ReasonCancelBlocked: {
		agent: onlyResponds,
		given: func(a *agent) {
			a.submit(platform, script{Name: "pay", Work: 15 * time.Minute}, withActiveDeadline(60))
		},
		wantCommand: "--abandon",
		want:        v1alpha1.ReasonAbandoned,
	},
	v1alpha1.ReasonAgentError: {
		agent:       traits{failsPolls: true},
		given:       func(a *agent) { a.submit(platform, script{Name: "pay", Work: time.Hour}) },
		wantCommand: "--abandon",
		want:        v1alpha1.ReasonAbandoned,
	},
	v1alpha1.ReasonQueueBlocked: {
		agent: traits{limits: limitTo(1)},
		given: func(a *agent) {
			a.startPayment()
			a.submit(platform, script{Name: "report"}, withDeliveryDeadline(2*time.Hour))
			time.Sleep(time.Hour)
		},
		wantCommand: "cancel",
		want:        v1alpha1.ReasonCanceled,
	},
}

// unsimulated lists the reasons that need a user and have no stall, with what covers them instead.
var unsimulated = map[v1alpha1.Reason]string{
	v1alpha1.ReasonAccessDenied:        "the simulated API server has no RBAC; see TestSecretsAreGranted",
	v1alpha1.ReasonEgressDenied:        "the simulation replaces the network; see TestEgressDenied",
	v1alpha1.ReasonCardUntrusted:       "the simulated agents have no card; see TestSwappedCard",
	v1alpha1.ReasonWaitingForStart:     "it ends by itself; see windowScenarios",
	v1alpha1.ReasonClockSkew:           "only a schedule has it",
	v1alpha1.ReasonRunBlocked:          "only a schedule has it",
	v1alpha1.ReasonRunReplaced:         "only a schedule has it",
	v1alpha1.ReasonFailureLimitReached: "only a schedule has it",
	v1alpha1.ReasonDuplicateTasks:      "only a RemoteAgent has it",
}

func TestSuggestedStepMovesTheJob(t *testing.T) {
	if testing.Short() {
		t.Skip("simulates each kind of stall")
	}

	for reason, test := range stalls {
		t.Run(string(reason), func(t *testing.T) {
			play(t, *seedFlag, func(w *world) {
				a := w.setUp(test.agent)
				test.given(a)
				w.mustAwait(platform, "pay", reason)

				w.runSuggestedStep(w.get(platform, "pay"), test.wantCommand)
				if test.fix != nil {
					test.fix(a)
				}

				w.mustAwait(platform, "pay", test.want)
			}).failIfBroken(t, *seedFlag)
		})
	}
}

func TestEveryReasonThatNeedsAUserHasAStall(t *testing.T) {
	table, err := os.ReadFile("../../api/v1alpha1/reasons.go")
	if err != nil {
		t.Fatal(err)
	}

	needsUser := regexp.MustCompile(`Reason(\w+): +Class(NeedsAttention|Paused)`)
	matches := needsUser.FindAllStringSubmatch(string(table), -1)
	if len(matches) == 0 {
		t.Fatalf("nothing in reasons.go matches %s", needsUser)
	}

	for _, match := range matches {
		reason := v1alpha1.Reason(match[1])
		if _, ok := stalls[reason]; !ok && unsimulated[reason] == "" {
			t.Errorf("%s needs a user, and stalls has no row for it", reason)
		}
	}
}

// runSuggestedStep runs the command that describe suggests, with the choices and the text that it leaves to the user.
func (w *world) runSuggestedStep(d *v1alpha1.Delegation, want string) {
	command := w.suggestedStep(d).Command
	w.expect(strings.Contains(command, want), "describe suggests %q; want %q in it", command, want)

	if action.MatchString(command) {
		command = w.chooseCommand(d, false)
	}
	w.run("%s", command)
}

// startPayment submits a job that works for two hours, and waits for its task.
func (a *agent) startPayment(options ...option) {
	a.submit(platform, script{Name: "pay", Work: 2 * time.Hour}, options...)
	a.w.mustAwait(platform, "pay", v1alpha1.ReasonWorking)
}

func withLedger(s *v1alpha1.DelegationSpec) {
	from := &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{Name: "ledger", Key: "ledger.csv"}}
	s.Message.Parts = append(s.Message.Parts, v1alpha1.Part{ValueFrom: from})
}

// writeLedger creates or patches the ConfigMap that withLedger references.
func (w *world) writeLedger(method, content string) {
	manifest := `{"metadata":{"name":"ledger"},"data":{"ledger.csv":"` + content + `"}}`
	t := w.newTerminal("kubectl apply ledger " + content)
	must(t.write(method, objectKey{configMaps, platform, "ledger"}, []byte(manifest)))
}
