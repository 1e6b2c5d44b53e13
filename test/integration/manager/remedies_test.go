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

	t.Run("a job that the agent has refused is retried", func(t *testing.T) {
		t.Parallel()
		agent := harness.StartAgent(t, "--reject-first-with=400:1")
		s, _ := startWithLedger(t, agent, harness.Patience)

		s.Create(jobWithLedger(s).Build())

		awaitStalledFor(t, s, v1alpha1.ReasonRejected, "the agent refused")
		requireRemedyCompletesJob(t, s, agent)
	})

	t.Run("a job that has expired is retried", func(t *testing.T) {
		t.Parallel()
		agent := harness.StartAgent(t)
		s, _ := startWithLedger(t, agent, harness.Patience)
		job := jobWithLedger(s).Build()
		job.Spec.NotAfter = &metav1.Time{Time: time.Unix(0, 0)}

		s.Create(job)

		awaitStalledFor(t, s, v1alpha1.ReasonUndelivered, "spec.notAfter")
		requireRemedyCompletesJob(t, s, agent)
	})

	t.Run("a job that has missed its delivery deadline is retried", func(t *testing.T) {
		t.Parallel()
		agent := harness.StartAgent(t, "--reject-first-with=429:1:20") // the retry has to wait out this pause
		s, _ := startWithLedger(t, agent, harness.Patience)
		s.Create(jobWithLedger(s).Build())
		s.AwaitReason("d", v1alpha1.ReasonAgentBusy)

		s.Patch("d", `{"spec":{"deliveryDeadline":"1s"}}`)
		s.AwaitPhase("d", v1alpha1.PhaseUndelivered)
		s.Patch("d", `{"spec":{"deliveryDeadline":"1h"}}`) // it limits the retry too

		awaitStalledFor(t, s, v1alpha1.ReasonUndelivered, "within 1s")
		requireRemedyCompletesJob(t, s, agent)
	})

	t.Run("a job in doubt whose input has changed is abandoned", func(t *testing.T) {
		t.Parallel()
		repeatUntilAttemptFits(t, func(attemptTimeout time.Duration) bool {
			s, manager := startWithLedger(t, harness.StartAgent(t, "--reject-first-with=503:1:20"), attemptTimeout)
			if !createAndFailInTime(s, jobWithLedger(s).Build(), attemptTimeout) {
				manager.Kill()
				return false
			}
			s.AwaitReason("d", v1alpha1.ReasonRecovering)

			s.Kubectl("patch", "configmap", "ledger", "--type=merge", "--patch", `{"data":{"ledger.csv":"changed"}}`)
			awaitStalledFor(t, s, v1alpha1.ReasonInputChanged)

			s.RunCommand("d", "Abandon")
			s.AwaitReason("d", v1alpha1.ReasonAbandoned)
			return true
		})
	})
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

// A user resolves Unknown by naming the task.
func TestAdopt(t *testing.T) {
	t.Parallel()
	s, agent := startUnknownJob(t)
	changeAttemptTimeout(t, s, harness.AgentName, harness.Patience)
	taskID := agent.Record("m-1").TaskIDs[0]

	s.RunCommand("d", "Adopt", "TASK", "no-such-task --wait=false")

	s.AwaitReason("d", v1alpha1.ReasonOutcomeUnknown, "Decide again")

	s.RunCommand("d", "Adopt", "TASK", taskID)

	d := s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	requireBoundToTask(t, d, taskID)
	requireRecoveredBy(t, d, v1alpha1.RecoveredByResolution)
	agent.Require("m-1", 1, 1)

	resolution := d.Status.Delivery.Resolution
	if resolution == nil {
		t.Fatalf("%s; want a resolution", harness.Describe(d))
	}
	if resolution.Author == "" || resolution.Time.IsZero() {
		t.Errorf("the resolution is %+v; want an author and a time", resolution)
	}
}

// A user resolves Unknown by risking a second task.
func TestResend(t *testing.T) {
	t.Parallel()
	s, agent := startUnknownJob(t)
	changeAttemptTimeout(t, s, harness.AgentName, harness.Patience)

	s.RunCommand("d", "Resend")

	requireRecoveredBy(t, s.AwaitPhase("d", v1alpha1.PhaseCompleted), v1alpha1.RecoveredByResolution)
	agent.Require("m-1", 2, 2)
}

// The suggested command names the attempt, so it differs the second time.
func TestResendThatEndsUnknownCanBeResentAgain(t *testing.T) {
	t.Parallel()
	s, agent := startUnknownJob(t, "--lose-responses=2")
	s.RunCommand("d", "Resend")
	s.Await("d", "to be Unknown again", func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == v1alpha1.PhaseUnknown && d.Status.Attempts == 2
	})
	changeAttemptTimeout(t, s, harness.AgentName, harness.Patience)

	s.RunCommand("d", "Resend")

	s.AwaitPhase("d", v1alpha1.PhaseCompleted)
	agent.Require("m-1", 3, 3)
}

// The Secret is missing, then lacks the key, then is correct. Both objects name each problem, and the message waits.
func TestMissingSecret(t *testing.T) {
	t.Parallel()
	const waiting = v1alpha1.ReasonWaitingForObjects
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right")
	s.StartManager()

	s.Create(s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build(), s.Reconciliation("d").MessageID("m-1").Build())

	requirePending(t, s, "d", waiting, `"credentials"`, `"token"`, s.Namespace)
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, waiting, `"credentials"`)

	s.Create(s.Secret("credentials", map[string]string{"tocken": "right"}))

	requirePending(t, s, "d", waiting, `"credentials"`, `"token"`, "name one of the keys")
	s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, waiting, `"credentials"`, `"token"`, "name one of the keys")
	agent.Require("m-1", 0, 0)

	s.Kubectl("patch", "secret", "credentials", "--patch", `{"stringData":{"token":"right"}}`)

	requireAttemptCount(t, s.AwaitPhase("d", v1alpha1.PhaseCompleted), 1)
	agent.Require("m-1", 1, 1)
}

// A GitOps tool fails its sync if it sees Stalled even once. Each object is created only after the operator has
// reported that it is missing.
func TestObjectsThatAreAppliedInTheWrongOrderAreNeverStalled(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, "--bearer-token=right")
	s.StartManager()
	jobVersionsUntil := s.WatchVersions("job")
	refinementVersionsUntil := s.WatchVersions("refinement")
	agentVersionsUntil := s.WatchAgentVersions(harness.AgentName)

	s.Create(s.Refinement("refinement", "job", "leave out bank fees").Build())
	s.AwaitReason("refinement", v1alpha1.ReasonWaitingForObjects)
	s.Create(s.Delegation("job").FileFrom("september", "ledger.csv").File("bank.csv", harness.BankTable).Build())
	s.AwaitReason("job", v1alpha1.ReasonWaitingForObjects, `"`+harness.AgentName+`"`)
	s.Create(s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build())
	s.AwaitReason("job", v1alpha1.ReasonWaitingForObjects, `"credentials"`)
	s.Create(s.Secret("credentials", map[string]string{"token": "right"}))
	s.AwaitReason("job", v1alpha1.ReasonWaitingForObjects, `"september"`)
	s.Create(s.ConfigMap("september", map[string]string{"ledger.csv": harness.LedgerTable}))

	completed := func(d *v1alpha1.Delegation) bool { return d.Status.Phase == v1alpha1.PhaseCompleted }
	for _, d := range slices.Concat(jobVersionsUntil(completed), refinementVersionsUntil(completed)) {
		if meta.IsStatusConditionTrue(d.Status.Conditions, v1alpha1.ConditionStalled) {
			t.Errorf("%s had %s; want it never to be Stalled", d.Name, harness.Describe(d))
		}
	}

	contacted := func(remoteAgent *v1alpha1.RemoteAgent) bool { return !remoteAgent.Status.LastContactTime.IsZero() }
	for _, remoteAgent := range agentVersionsUntil(contacted) {
		if meta.IsStatusConditionTrue(remoteAgent.Status.Conditions, v1alpha1.ConditionStalled) {
			t.Errorf("the RemoteAgent had the conditions %+v; want it never to be Stalled", remoteAgent.Status.Conditions)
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
		return completedTask(`{"parts":[{"kind":"text","text":"Done."}]}`)
	})

	s.Create(s.RemoteAgent(url).Build(), s.Delegation("d").Build())

	s.AwaitReason("d", v1alpha1.ReasonRejected, "no such session", "contract.contextId: Server")

	s.Kubectl("patch", "remoteagent", harness.AgentName, "--type=merge", "-p", `{"spec":{"contract":{"contextId":"Server"}}}`)
	s.AwaitAgentReady(harness.AgentName)
	s.RunRemedy("d")

	awaitEndOfRetry(s, "d", 1, v1alpha1.PhaseCompleted)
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
	tests := map[string]struct {
		path string
		// respond handles a message. The first one has the number 1.
		respond   func(call harness.RPCCall, number int32) harness.RPCResponse
		wantNamed string
		// correct fixes the RemoteAgent's interface. If nil, a user requests a resend instead.
		correct func(*v1alpha1.AgentInterface)
	}{
		"a permanent redirect waits for the correct URL": {
			path: "/agent",
			respond: func(call harness.RPCCall, _ int32) harness.RPCResponse {
				if call.Path == "/agent" {
					return harness.RPCResponse{Status: http.StatusPermanentRedirect, Header: http.Header{"Location": {"/agents/finance"}}}
				}
				return respondWithTask(call, "t-1", v1alpha1.TaskStateCompleted)
			},
			wantNamed: "/agents/finance",
			correct:   func(i *v1alpha1.AgentInterface) { i.URL = strings.Replace(i.URL, "/agent", "/agents/finance", 1) },
		},
		"an unknown method waits for the correct version": {
			path: "/a2a",
			respond: func(call harness.RPCCall, _ int32) harness.RPCResponse {
				if call.Method != "message/send" {
					return noSuchMethodResponse
				}
				task := map[string]any{"kind": "task", "id": "t-1", "contextId": "c-1", "status": map[string]any{"state": "completed"}}
				task["artifacts"] = doneArtifacts
				return harness.RPCResponse{Result: task}
			},
			wantNamed: "protocolVersion",
			correct:   func(i *v1alpha1.AgentInterface) { i.ProtocolVersion = "0.3" },
		},
		"an unknown method waits for a resend after the agent's update": {
			path: "/a2a",
			respond: func(call harness.RPCCall, number int32) harness.RPCResponse {
				if number == 1 {
					return noSuchMethodResponse
				}
				return respondWithTask(call, "t-1", v1alpha1.TaskStateCompleted)
			},
			wantNamed: "spec.interfaces",
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := cluster.Space(t)
			var messages atomic.Int32
			url := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
				if call.Method != harness.SendMessage && call.Method != "message/send" {
					return noSuchMethodResponse
				}
				return tc.respond(call, messages.Add(1))
			})
			remoteAgent := s.RemoteAgent(url).Endpoint(url + tc.path).Build()
			s.StartManager()

			s.Create(remoteAgent, s.Delegation("d").Build())

			requirePending(t, s, "d", v1alpha1.ReasonWrongEndpoint, tc.wantNamed)
			s.Remains("d", 5*time.Second, "to wait for the correction", func(d *v1alpha1.Delegation) bool {
				return d.Status.Reason() == v1alpha1.ReasonWrongEndpoint
			})
			if n := messages.Load(); n != 1 {
				t.Errorf("sent %d times before the correction; want once", n)
			}

			if tc.correct == nil {
				s.RunCommand("d", "Resend")
			} else {
				patchAgentInterface(t, s, remoteAgent, tc.correct)
			}

			s.AwaitPhase("d", v1alpha1.PhaseCompleted)
			if n := messages.Load(); n != 2 {
				t.Errorf("sent %d times; want twice", n)
			}
		})
	}
}

// startWithLedger returns a namespace with a manager, a RemoteAgent that is Ready, and the input of jobWithLedger.
func startWithLedger(t *testing.T, agent *harness.Agent, attemptTimeout time.Duration) (*harness.Space, *harness.Process) {
	t.Helper()
	s := cluster.Space(t)
	manager := s.StartManager()

	s.Create(
		s.ConfigMap("ledger", map[string]string{"ledger.csv": harness.LedgerTable}),
		s.RemoteAgent(agent.URL).AttemptTimeout(attemptTimeout).Lookup(v1alpha1.LookupBestEffort, shortConsistencyDelay).Build(),
	)
	s.AwaitAgentReady(harness.AgentName)
	return s, manager
}

// jobWithLedger begins the job d, which reads the ConfigMap ledger.
func jobWithLedger(s *harness.Space) *harness.DelegationBuilder {
	return s.Delegation("d").FileFrom("ledger", "ledger.csv").File("bank.csv", harness.BankTable)
}

// awaitStalledFor waits until the job d has a reason and a message with the texts, and checks that it is Stalled.
func awaitStalledFor(t *testing.T, s *harness.Space, reason v1alpha1.Reason, texts ...string) {
	t.Helper()
	d := s.AwaitReason("d", reason, texts...)
	if harness.Condition(d, v1alpha1.ConditionStalled).Status != metav1.ConditionTrue {
		t.Errorf("%s; want it to be Stalled", harness.Describe(d))
	}
}

// requireRemedyCompletesJob runs the command that describe suggests for the job d.
func requireRemedyCompletesJob(t *testing.T, s *harness.Space, agent *harness.Agent) {
	t.Helper()
	s.RunRemedy("d")

	d := s.AwaitReason("d", v1alpha1.ReasonCompleted)
	if record := agent.Record(d.Spec.MessageID); record.Accepted != 1 {
		t.Errorf("%s; want one task under the first messageId", record)
	}
}

// startUnknownJob creates the Unknown job d: the agent has its message m-1, and the operator can't find out. Unknown
// follows the end of the attempt, so the RemoteAgent has a short attemptTimeout.
func startUnknownJob(t *testing.T, agentFlags ...string) (*harness.Space, *harness.Agent) {
	t.Helper()
	s := cluster.Space(t)
	agent := harness.StartAgent(t, append([]string{"--lose-responses=1", "--dedup=false", "--history=false"}, agentFlags...)...)
	s.StartManager()

	s.Create(
		s.RemoteAgent(agent.URL).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupBestEffort, shortConsistencyDelay).Build(),
		s.Reconciliation("d").MessageID("m-1").ContextID("september").Build(),
	)
	s.AwaitPhase("d", v1alpha1.PhaseUnknown)
	return s, agent
}

func patchAgentInterface(t *testing.T, s *harness.Space, remoteAgent *v1alpha1.RemoteAgent, change func(*v1alpha1.AgentInterface)) {
	t.Helper()
	patch := client.MergeFrom(remoteAgent.DeepCopy())
	change(&remoteAgent.Spec.Interfaces[0])

	if err := s.Client.Patch(t.Context(), remoteAgent, patch); err != nil {
		t.Fatal(err)
	}
}
