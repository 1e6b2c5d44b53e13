// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/api/validation"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The command that describe suggests for a stalled Delegation works. Unknown and Suspended have own tests.
func TestRemedies(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name   string
		reason v1alpha1.Reason
		// text is in the message.
		text  string
		flags []string
		// change edits the spec so that the Delegation stalls.
		change func(*v1alpha1.DelegationSpec)
		// spoil stalls the Delegation after its first attempt.
		spoil func(s *harness.Space)
	}{
		{name: "refused", reason: v1alpha1.ReasonRejected, text: "the agent refused", flags: []string{"--reject-first-with=400:1"}},
		{
			name:   "expired",
			reason: v1alpha1.ReasonUndelivered,
			text:   "spec.notAfter",
			change: func(d *v1alpha1.DelegationSpec) { d.NotAfter = &metav1.Time{Time: time.Unix(0, 0)} },
		},
		{
			name:   "deadline",
			reason: v1alpha1.ReasonUndelivered,
			text:   "within 1s",
			flags:  []string{"--reject-first-with=429:1:20"}, // the retry has to wait out this pause
			spoil: func(s *harness.Space) {
				s.AwaitReason("d", v1alpha1.ReasonAgentBusy)
				s.Patch("d", `{"spec":{"deliveryDeadline":"1s"}}`)
				s.AwaitPhase("d", v1alpha1.PhaseUndelivered)
				s.Patch("d", `{"spec":{"deliveryDeadline":"1h"}}`) // it limits the retry too
			},
		},
		{
			name:   "input changed",
			reason: v1alpha1.ReasonInputChanged,
			flags:  []string{"--reject-first-with=503:1:20"},
			spoil: func(s *harness.Space) {
				s.AwaitReason("d", v1alpha1.ReasonRecovering)
				s.Kubectl("patch", "configmap", "ledger", "--type=merge", "--patch", `{"data":{"ledger.csv":"changed"}}`)
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			agent := harness.StartAgent(t, c.flags...)
			s.StartManager()
			d := s.Delegation("d").FileFrom("ledger", "ledger.csv").File("bank.csv", harness.BankTable)
			if c.change != nil {
				d.With(c.change)
			}
			s.Create(s.ConfigMap("ledger", map[string]string{"ledger.csv": harness.LedgerTable}),
				s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupBestEffort, shortConsistencyDelay).Build())
			s.AwaitAgentReady(harness.AgentName)
			s.Create(d.Build())
			if c.spoil != nil {
				c.spoil(s)
			}
			stopped := s.AwaitReason("d", c.reason, c.text)
			if harness.Condition(stopped, v1alpha1.ConditionStalled).Status != metav1.ConditionTrue {
				t.Errorf("unexpected status: %s", harness.Describe(stopped))
			}
			if !stopped.Status.Phase.Finished() {
				s.RunCommand("d", "Abandon")
				s.AwaitReason("d", v1alpha1.ReasonAbandoned)
				return
			}
			s.RunRemedy("d")
			s.AwaitReason("d", v1alpha1.ReasonCompleted)
			if r := agent.Record(s.Get("d").Spec.MessageID); r.Accepted != 1 {
				t.Errorf("%s; want one task under the first messageId", r)
			}
		})
	}
}

// An unreadable journal stalls the Delegation. After the remedy removes it, the operator looks the message up.
func TestRemedyForAnUnreadableJournal(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--dedup=false", "--status-for=ListTasks:500:-1")
	manager := s.StartManager()
	relay := harness.StartRelay(t, agent.URL, nil)
	relay.LoseAnswers(1)
	s.Create(s.RemoteAgent(relay.URL).Build())
	s.AwaitManagerStart()
	s.Create(s.Reconciliation("d").Build())
	s.AwaitReason("d", v1alpha1.ReasonAgentFailing)
	manager.Kill()
	s.Kubectl("annotate", "--overwrite", "delegation", "d", v1alpha1.JournalAnnotation+"={")
	s.StartManager()
	s.AwaitReason("d", v1alpha1.ReasonJournalInvalid)
	s.RunRemedy("d")
	d := s.Await("d", "to be looked up", func(d *v1alpha1.Delegation) bool { return d.Status.Reason() != v1alpha1.ReasonJournalInvalid })
	agent.Require(d.Spec.MessageID, 1, 1)
}

// unknown creates an Unknown Delegation: the agent has the message, and the operator can't find out.
func unknown(t *testing.T, s *harness.Space, flags ...string) *harness.Agent {
	t.Helper()
	agent := harness.StartAgent(t, append([]string{"--lose-responses=1", "--dedup=false", "--history=false"}, flags...)...)
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupBestEffort, shortConsistencyDelay).Build(),
		s.Reconciliation("d").MessageID("m-1").ContextID("september").Build())
	s.AwaitPhase("d", v1alpha1.PhaseUnknown)
	return agent
}

// A user resolves Unknown by naming the task.
func TestAdopt(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := unknown(t, s)
	task := agent.Record("m-1").TaskIDs[0]
	s.RunCommand("d", "Adopt", "TASK", "no-such-task --wait=false")
	s.AwaitReason("d", v1alpha1.ReasonOutcomeUnknown, "Decide again")
	s.RunCommand("d", "Adopt", "TASK", task)
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	res := d.Status.Delivery.Resolution
	if d.Status.TaskID != task || d.Status.RecoveredBy != v1alpha1.RecoveredByResolution ||
		res == nil || res.Author == "" || res.Time.IsZero() {
		t.Errorf("unexpected status: %s", harness.Describe(d))
	}
	agent.Require("m-1", 1, 1)
}

// A user resolves Unknown by risking a second task.
func TestResend(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := unknown(t, s)
	s.RunCommand("d", "Resend")
	if d := s.AwaitPhase("d", v1alpha1.PhaseCompleted); d.Status.RecoveredBy != v1alpha1.RecoveredByResolution {
		t.Errorf("unexpected status: %s", harness.Describe(d))
	}
	agent.Require("m-1", 2, 2)
}

// If the resend ends Unknown too, a user can decide again. The command names the attempt.
func TestResendTwice(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := unknown(t, s, "--lose-responses=2")
	s.RunCommand("d", "Resend")
	s.Await("d", "to be Unknown again", func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == v1alpha1.PhaseUnknown && d.Status.Attempts == 2
	})
	s.RunCommand("d", "Resend")
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 3, 3)
}

// The Secret is missing, then lacks the key, then is correct. Both objects name each problem, and the message waits.
func TestMissingSecret(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right")
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build(), s.Reconciliation("d").MessageID("m-1").Build())
	requirePending(t, s, "d", v1alpha1.ReasonWaitingForObjects, `"credentials"`, `"token"`, s.Namespace)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, v1alpha1.ReasonWaitingForObjects, `"credentials"`)

	s.Create(s.Secret("credentials", map[string]string{"tocken": "right"}))
	requirePending(t, s, "d", v1alpha1.ReasonWaitingForObjects, `"credentials"`, `"token"`, "name one of the keys")
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady,
		v1alpha1.ReasonWaitingForObjects, `"credentials"`, `"token"`, "name one of the keys")
	agent.Require("m-1", 0, 0)

	s.Kubectl("patch", "secret", "credentials", "--patch", `{"stringData":{"token":"right"}}`)
	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	if d.Status.Attempts != 1 {
		t.Errorf("%s; want one attempt", harness.Describe(d))
	}
	agent.Require("m-1", 1, 1)
}

// A GitOps tool fails its sync if it sees Stalled even once. Each object is created only after the operator has
// reported that it is missing.
func TestObjectsThatAreAppliedInTheWrongOrderAreNeverStalled(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right")
	s.StartManager()
	readJob, readRefinement := s.WatchVersions("job"), s.WatchVersions("refinement")
	readAgent := s.WatchAgentVersions(harness.AgentName)

	s.Create(s.Refinement("refinement", "job", "leave out bank fees").Build())
	s.AwaitReason("refinement", v1alpha1.ReasonWaitingForObjects)
	s.Create(s.Delegation("job").FileFrom("september", "ledger.csv").File("bank.csv", harness.BankTable).Build())
	s.AwaitReason("job", v1alpha1.ReasonWaitingForObjects, `"`+harness.AgentName+`"`)
	s.Create(s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build())
	s.AwaitReason("job", v1alpha1.ReasonWaitingForObjects, `"credentials"`)
	s.Create(s.Secret("credentials", map[string]string{"token": "right"}))
	s.AwaitReason("job", v1alpha1.ReasonWaitingForObjects, `"september"`)
	s.Create(s.ConfigMap("september", map[string]string{"ledger.csv": harness.LedgerTable}))

	isCompleted := func(d *v1alpha1.Delegation) bool { return d.Status.Phase == v1alpha1.PhaseCompleted }
	for _, d := range slices.Concat(readJob(isCompleted), readRefinement(isCompleted)) {
		if meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionStalled) {
			t.Errorf("%s was Stalled: %s", d.Name, harness.Describe(d))
		}
	}
	for _, ra := range readAgent(func(ra *v1alpha1.RemoteAgent) bool { return !ra.Status.LastContactTime.IsZero() }) {
		if meta.IsStatusConditionTrue(ra.Status.Conditions, v1alpha1.ConditionStalled) {
			t.Errorf("the RemoteAgent was Stalled: %+v", ra.Status.Conditions)
		}
	}
}

func TestRefusalOfTheGeneratedContextNamesTheRemedy(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	url := startRPCAgent(t, "0.3", func(_ string, params gjson.Result) string {
		if params.Get("message.contextId").Exists() {
			return `"error":{"code":-32602,"message":"no such session"}`
		}
		return completedTask()
	})
	ra := s.RemoteAgent(url).Build()
	s.Create(ra, s.Delegation("d").Build())
	s.AwaitReason("d", v1alpha1.ReasonRejected, "no such session", "contract.contextId: Server")
	s.Kubectl("patch", "remoteagent", ra.Name, "--type=merge", "-p", `{"spec":{"contract":{"contextId":"Server"}}}`)
	s.AwaitAgentReady(ra.Name)
	s.RunRemedy("d")
	s.Await("d", "to be retried", func(d *v1alpha1.Delegation) bool { return d.Status.Delivery.Retry == 1 })
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
}

// Without --server-side, kubectl apply keeps a copy of the manifest in an annotation.
func TestManifestThatFillsTheAnnotationsGetsTheRemedy(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	d := s.Script("d", "now").Build()
	d.Annotations = map[string]string{corev1.LastAppliedConfigAnnotation: strings.Repeat("x", validation.TotalAnnotationSizeLimitB-200)}
	s.Create(s.RemoteAgent(agent.URL).Build(), d)
	s.AwaitReason("d", v1alpha1.ReasonInvalidSpec, corev1.LastAppliedConfigAnnotation, "ConfigMap")
	agent.RequireTasks("d")
	s.Kubectl("annotate", "delegation", "d", corev1.LastAppliedConfigAnnotation+"-")
	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
}

// A message to a wrong URL, or in a version that the agent doesn't speak, waits until that is corrected. Then it is sent.
func TestWrongEndpoint(t *testing.T) {
	t.Parallel()
	done := map[string]any{"id": "t-1", "contextId": "c-1", "status": map[string]any{"state": "TASK_STATE_COMPLETED"}}
	legacyDone := map[string]any{"kind": "task", "id": "t-1", "contextId": "c-1", "status": map[string]any{"state": "completed"}}
	noMethod := map[string]any{"code": -32601, "message": "no such method"}
	for _, c := range []struct {
		name string
		// respond handles the n-th message.
		respond func(call harness.RPCCall, n int32) harness.RPCResponse
		path    string
		named   string
		// correct fixes the RemoteAgent's interface. If nil, a user requests a resend instead.
		correct func(*v1alpha1.AgentInterface)
	}{
		{
			name: "permanent redirect, URL corrected", path: "/agent", named: "/agents/finance",
			respond: func(call harness.RPCCall, _ int32) harness.RPCResponse {
				if call.Path == "/agent" {
					return harness.RPCResponse{Status: http.StatusPermanentRedirect, Header: http.Header{"Location": {"/agents/finance"}}}
				}
				return harness.RPCResponse{Result: map[string]any{"task": done}}
			},
			correct: func(i *v1alpha1.AgentInterface) { i.URL = strings.Replace(i.URL, "/agent", "/agents/finance", 1) },
		},
		{
			name: "method not found, version corrected", path: "/a2a", named: "protocolVersion",
			respond: func(call harness.RPCCall, _ int32) harness.RPCResponse {
				if call.Method != "message/send" {
					return harness.RPCResponse{Error: noMethod}
				}
				return harness.RPCResponse{Result: legacyDone}
			},
			correct: func(i *v1alpha1.AgentInterface) { i.ProtocolVersion = "0.3" },
		},
		{
			name: "method not found until the agent was updated, sent again by a user", path: "/a2a", named: "spec.interfaces",
			respond: func(_ harness.RPCCall, n int32) harness.RPCResponse {
				if n == 1 {
					return harness.RPCResponse{Error: noMethod}
				}
				return harness.RPCResponse{Result: map[string]any{"task": done}}
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			var messages atomic.Int32
			url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
				if call.Method != harness.SendMessage && call.Method != "message/send" {
					return harness.RPCResponse{Error: noMethod}
				}
				return c.respond(call, messages.Add(1))
			})
			s.StartManager()
			ra := s.RemoteAgent(url).Endpoint(url + c.path).Build()
			s.Create(ra, s.Delegation("d").Build())
			requirePending(t, s, "d", v1alpha1.ReasonWrongEndpoint, c.named)
			s.Remains("d", 5*time.Second, "to wait for the correction", func(d *v1alpha1.Delegation) bool {
				return d.Status.Reason() == v1alpha1.ReasonWrongEndpoint
			})
			if n := messages.Load(); n != 1 {
				t.Errorf("sent %d times before the correction; want once", n)
			}
			if c.correct == nil {
				s.RunCommand("d", "Resend")
			} else {
				read := client.MergeFrom(ra.DeepCopy())
				c.correct(&ra.Spec.Interfaces[0])
				if err := s.Client.Patch(t.Context(), ra, read); err != nil {
					t.Fatal(err)
				}
			}
			s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			if n := messages.Load(); n != 2 {
				t.Errorf("sent %d times; want twice", n)
			}
		})
	}
}
