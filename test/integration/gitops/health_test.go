// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// Argo CD and kstatus, which Flux uses, report the expected health for a real object in every phase.
func TestGitOpsHealthOfEachPhase(t *testing.T) {
	t.Parallel()
	for _, tc := range states {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			d := tc.reach(t)

			requireHealth(t, "Delegation", d, tc.wantArgo, tc.wantKstatus)
			requireActions(t, d, tc.wantActions)
		})
	}

	t.Run("a job that the operator hasn't seen is progressing", func(t *testing.T) {
		t.Parallel()
		s := cluster.Space(t)
		s.Create(s.Delegation("d").Build())

		requireHealth(t, "Delegation", s.Get("d"), progressing, status.InProgressStatus)
	})
}

func TestDoneIsOfferedAfterWorkButNotAfterARejection(t *testing.T) {
	t.Parallel()
	for reason, want := range map[v1alpha1.Reason]string{v1alpha1.ReasonFailedAfterWork: "done", v1alpha1.ReasonApprovalRejected: ""} {
		t.Run(string(reason), func(t *testing.T) {
			d := &v1alpha1.Delegation{}
			d.Status.Phase = v1alpha1.PhaseFailed
			d.Status.Delivery.State = v1alpha1.DeliveryAccepted
			d.Status.CompletionTime = new(metav1.Now())
			conditions.Writer{Conditions: &d.Status.Conditions, Now: time.Now()}.Report(reason, "the details")

			requireActions(t, d, want)
		})
	}
}

func TestHealthMessageHasTheOpenQuestion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.StartManager()

	s.Create(s.RemoteAgent(agent.URL).Build(), s.Script("d", "ask=Sure?").Build())
	got := argoHealth(t, "Delegation", s.AwaitPhase("d", v1alpha1.PhaseInputRequired))

	if got.Status != suspended {
		t.Errorf("Argo CD reads %s; want %s", got.Status, suspended)
	}
	if strings.Count(got.Message, "Sure?") != 1 {
		t.Errorf("Argo CD shows %q; want the question once", got.Message)
	}
}

func TestWrongTokenIsDegradedUntilItIsCorrected(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	s.Create(s.Secret("credentials", map[string]string{"token": "wrong"}))
	agent := delegateWithToken(t, s)
	awaitHealth(t, s, v1alpha1.ReasonAuthenticationFailed, degraded, status.FailedStatus)

	s.Kubectl("patch", "secret", "credentials", "-p", `{"stringData":{"token":"right"}}`)
	awaitHealth(t, s, v1alpha1.ReasonCompleted, healthy, status.CurrentStatus)
	agent.Require("m-1", 1, 1)
}

// The test waits for the real grace period, so it also shows that the operator wakes up at its end.
func TestMissingSecretIsProgressingForAMinuteAndThenDegraded(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	agent := delegateWithToken(t, s)
	waiting := awaitHealth(t, s, v1alpha1.ReasonWaitingForObjects, progressing, status.InProgressStatus)
	requireKstatus(t, s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, v1alpha1.ReasonWaitingForObjects),
		status.InProgressStatus)

	end := waiting.CreationTimestamp.Add(time.Minute)
	time.Sleep(time.Until(end))
	stalled := awaitHealth(t, s, v1alpha1.ReasonObjectNotFound, degraded, status.FailedStatus)
	since := meta.FindStatusCondition(stalled.Status.Conditions, v1alpha1.ConditionStalled).LastTransitionTime
	if since.Time.Before(end) {
		t.Errorf("Stalled since %s; want Progressing until %s", since, end)
	}
	requireKstatus(t, s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, v1alpha1.ReasonObjectNotFound), status.FailedStatus)

	s.Create(s.Secret("credentials", map[string]string{"token": "right"}))
	awaitHealth(t, s, v1alpha1.ReasonCompleted, healthy, status.CurrentStatus)
	agent.Require("m-1", 1, 1)
}

// A job fails twice and then completes. Each version of the object is in progress, and only the last one is healthy.
func TestRetriedJobIsProgressingUntilItCompletes(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.StartManager()
	readVersions := s.WatchVersions("d")

	s.Create(s.RemoteAgent(agent.URL).Poll(100*time.Millisecond, time.Second).Build(),
		s.Script("d", "fail=2").MessageID("m-1").Retry(2, time.Second).Build())

	waitedAfter := map[string]bool{}
	for _, d := range readVersions(func(d *v1alpha1.Delegation) bool { return d.Status.Phase == v1alpha1.PhaseCompleted }) {
		if d.Status.Phase == v1alpha1.PhaseCompleted {
			requireHealth(t, "Delegation", d, healthy, status.CurrentStatus)
			break
		}
		requireHealth(t, "Delegation", d, progressing, status.InProgressStatus)
		if d.Status.Reason() == v1alpha1.ReasonRetrying && d.Status.TaskID != "" {
			waitedAfter[d.Status.Delivery.MessageID] = true
			requireActions(t, d, "cancel")
		}
	}

	if !waitedAfter["m-1"] || !waitedAfter["m-1-retry-1"] {
		t.Errorf("the job waited for a retry after the messages %v; want m-1 and m-1-retry-1", waitedAfter)
	}
	agent.RequireTasks("d", "m-1", "m-1-retry-1", "m-1-retry-2")
}

// state is one that a Delegation can be seen in, and what Argo CD and kstatus make of it.
type state struct {
	name string
	// agent starts the agent and returns its base URL; nil is an address where nothing listens.
	agent func(t *testing.T) string
	// inDoubt is whether the state is reached through an attempt in doubt, which needs a short timeout.
	inDoubt bool
	// spec changes the Delegation.
	spec func(*v1alpha1.DelegationSpec)
	// then is what a user does once the agent has the task.
	then func(s *harness.Space)
	// phase and reason, which is that of the Ready condition, identify the state.
	phase  v1alpha1.Phase
	reason string

	wantArgo    string
	wantKstatus status.Status
	// wantActions are the actions that Argo CD offers, in alphabetical order.
	wantActions string
}

func financeAgent(flags ...string) func(*testing.T) string {
	return func(t *testing.T) string { return harness.StartAgent(t, flags...).URL }
}

// agentWithTasksIn starts an agent whose tasks are in a state from the beginning.
func agentWithTasksIn(in a2a.TaskState) func(*testing.T) string {
	return func(t *testing.T) string {
		return harness.StartInstantAgent(t, func(call *a2asrv.ExecutorContext) a2a.Event {
			task := a2a.NewSubmittedTask(call, call.Message)
			task.Status.State = in
			task.Artifacts = []*a2a.Artifact{{ID: "report", Parts: a2a.ContentParts{a2a.NewTextPart("Done.")}}}
			return task
		})
	}
}

func returnsTooMuch(t *testing.T) string {
	return harness.StartInstantAgent(t, func(call *a2asrv.ExecutorContext) a2a.Event {
		task := a2a.NewSubmittedTask(call, call.Message)
		task.Status.State = a2a.TaskStateCompleted
		task.Artifacts = []*a2a.Artifact{{ID: "report", Parts: a2a.ContentParts{a2a.NewTextPart(strings.Repeat("x", 5<<20))}}}
		return task
	})
}

// refusesToCancel starts an agent whose task never ends.
func refusesToCancel(t *testing.T) string {
	return harness.StartScriptedAgent(t, harness.Switches{Script: "hold", RefuseCancel: true, NoList: true}).URL
}

func patchSpec(patch string) func(*harness.Space) {
	return func(s *harness.Space) {
		s.Kubectl("patch", "delegation", "d", "--type=merge", "-p", `{"spec":`+patch+`}`)
	}
}

var states = []state{
	{
		name:        "a job without its RemoteAgent is progressing",
		spec:        func(d *v1alpha1.DelegationSpec) { d.AgentRef.Name = "missing" },
		phase:       v1alpha1.PhasePending,
		reason:      "WaitingForObjects",
		wantArgo:    progressing,
		wantKstatus: status.InProgressStatus,
		wantActions: "cancel",
	},
	{
		name:        "a job for an unreachable agent is progressing",
		phase:       v1alpha1.PhasePending,
		reason:      "AgentUnreachable",
		wantArgo:    progressing,
		wantKstatus: status.InProgressStatus,
		wantActions: "cancel",
	},
	{
		name:        "a job that is suspended before it is sent is suspended",
		agent:       agentWithTasksIn(a2a.TaskStateWorking),
		spec:        func(d *v1alpha1.DelegationSpec) { d.Suspend = true },
		phase:       v1alpha1.PhasePending,
		reason:      "Suspended",
		wantArgo:    suspended,
		wantKstatus: status.InProgressStatus,
		wantActions: "cancel resume",
	},
	{
		name:        "a job that waits for its start is suspended",
		agent:       agentWithTasksIn(a2a.TaskStateWorking),
		spec:        func(d *v1alpha1.DelegationSpec) { d.NotBefore = &metav1.Time{Time: time.Now().Add(time.Hour)} },
		phase:       v1alpha1.PhasePending,
		reason:      "WaitingForStart",
		wantArgo:    suspended,
		wantKstatus: status.InProgressStatus,
		wantActions: "cancel",
	},
	{
		name:  "a reply without its job is progressing",
		agent: agentWithTasksIn(a2a.TaskStateWorking),
		spec: func(d *v1alpha1.DelegationSpec) {
			d.Continues = &v1alpha1.QuestionReference{Name: "other", Digest: harness.AnyDigest}
		},
		phase:       v1alpha1.PhasePending,
		reason:      "WaitingForObjects",
		wantArgo:    progressing,
		wantKstatus: status.InProgressStatus,
		wantActions: "cancel",
	},
	{
		name:        "a job that recovers from a failed attempt is progressing",
		agent:       financeAgent("--reject-first-with=503:1000"),
		inDoubt:     true,
		phase:       v1alpha1.PhaseSending,
		reason:      "Recovering",
		wantArgo:    progressing,
		wantKstatus: status.InProgressStatus,
		wantActions: "cancel",
	},
	{
		name:        "a job that is suspended while the agent works is progressing",
		agent:       agentWithTasksIn(a2a.TaskStateWorking),
		then:        patchSpec(`{"suspend":true}`),
		phase:       v1alpha1.PhaseWorking,
		reason:      "Working",
		wantArgo:    progressing,
		wantKstatus: status.InProgressStatus,
		wantActions: "cancel resume",
	},
	{
		name:        "a submitted job is progressing",
		agent:       financeAgent("--delay=10m"),
		phase:       v1alpha1.PhaseSubmitted,
		reason:      "Working",
		wantArgo:    progressing,
		wantKstatus: status.InProgressStatus,
		wantActions: "cancel",
	},
	{
		name:        "a working job is progressing",
		agent:       agentWithTasksIn(a2a.TaskStateWorking),
		phase:       v1alpha1.PhaseWorking,
		reason:      "Working",
		wantArgo:    progressing,
		wantKstatus: status.InProgressStatus,
		wantActions: "cancel",
	},
	{
		name:        "a job that requires input is suspended",
		agent:       agentWithTasksIn(a2a.TaskStateInputRequired),
		phase:       v1alpha1.PhaseInputRequired,
		reason:      "InputRequired",
		wantArgo:    suspended,
		wantKstatus: status.InProgressStatus,
		wantActions: "cancel",
	},
	{
		name:        "a job that requires authorization is suspended",
		agent:       agentWithTasksIn(a2a.TaskStateAuthRequired),
		phase:       v1alpha1.PhaseAuthRequired,
		reason:      "InputRequired",
		wantArgo:    suspended,
		wantKstatus: status.InProgressStatus,
		wantActions: "cancel",
	},
	{
		name:        "a completed job is healthy",
		agent:       agentWithTasksIn(a2a.TaskStateCompleted),
		phase:       v1alpha1.PhaseCompleted,
		reason:      "Completed",
		wantArgo:    healthy,
		wantKstatus: status.CurrentStatus,
	},
	{
		name:        "a job with a direct response is healthy",
		agent:       func(t *testing.T) string { return harness.StartInstantAgent(t, harness.AnswerMessage) },
		phase:       v1alpha1.PhaseCompleted,
		reason:      "Completed",
		wantArgo:    healthy,
		wantKstatus: status.CurrentStatus,
	},
	{
		name:        "a job that the user cancels is healthy",
		agent:       financeAgent("--delay=10m"),
		then:        patchSpec(`{"cancel":true}`),
		phase:       v1alpha1.PhaseCanceled,
		reason:      "Canceled",
		wantArgo:    healthy,
		wantKstatus: status.CurrentStatus,
	},
	{
		name:        "a job that is canceled before it is sent is healthy",
		spec:        func(d *v1alpha1.DelegationSpec) { d.Cancel = true },
		phase:       v1alpha1.PhaseCanceled,
		reason:      "Canceled",
		wantArgo:    healthy,
		wantKstatus: status.CurrentStatus,
	},
	{
		name:        "a job that the agent cancels is degraded",
		agent:       agentWithTasksIn(a2a.TaskStateCanceled),
		phase:       v1alpha1.PhaseCanceled,
		reason:      "CanceledByAgent",
		wantArgo:    degraded,
		wantKstatus: status.FailedStatus,
	},
	{
		name:        "a failed job is degraded",
		agent:       agentWithTasksIn(a2a.TaskStateFailed),
		phase:       v1alpha1.PhaseFailed,
		reason:      "Failed",
		wantArgo:    degraded,
		wantKstatus: status.FailedStatus,
		wantActions: "done",
	},
	{
		name:        "a job whose result can't be stored is degraded",
		agent:       returnsTooMuch,
		phase:       v1alpha1.PhaseCompleted,
		reason:      "ResultMissing",
		wantArgo:    degraded,
		wantKstatus: status.FailedStatus,
		wantActions: "done",
	},
	{
		name:        "a job whose completed task lacks the expected evidence is degraded",
		agent:       agentWithTasksIn(a2a.TaskStateCompleted),
		spec:        func(d *v1alpha1.DelegationSpec) { d.Expect = &v1alpha1.Expectation{Text: "paid"} },
		phase:       v1alpha1.PhaseFailed,
		reason:      "ExpectationNotMet",
		wantArgo:    degraded,
		wantKstatus: status.FailedStatus,
		wantActions: "done",
	},
	{
		name:        "a job whose task is rejected is degraded",
		agent:       agentWithTasksIn(a2a.TaskStateRejected),
		phase:       v1alpha1.PhaseRejected,
		reason:      "Rejected",
		wantArgo:    degraded,
		wantKstatus: status.FailedStatus,
	},
	{
		name:        "a job whose message is refused is degraded",
		agent:       financeAgent("--reject-first-with=400:1"),
		phase:       v1alpha1.PhaseRejected,
		reason:      "Rejected",
		wantArgo:    degraded,
		wantKstatus: status.FailedStatus,
	},
	{
		name:        "an expired job is degraded",
		agent:       financeAgent(),
		spec:        expire,
		phase:       v1alpha1.PhaseUndelivered,
		reason:      "EarlierDeliveryUnknown",
		wantArgo:    degraded,
		wantKstatus: status.FailedStatus,
		wantActions: "done",
	},
	{
		name:        "a job with an unknown outcome is degraded",
		agent:       financeAgent("--dedup=false", "--history=false", "--lose-responses=1"),
		inDoubt:     true,
		spec:        inChosenContext,
		phase:       v1alpha1.PhaseUnknown,
		reason:      "OutcomeUnknown",
		wantArgo:    degraded,
		wantKstatus: status.FailedStatus,
		wantActions: "abandon done resend",
	},
	{
		name:        "an abandoned job is degraded",
		agent:       financeAgent("--dedup=false", "--history=false", "--lose-responses=1"),
		inDoubt:     true,
		spec:        inChosenContext,
		then:        patchSpec(`{"resolution":{"action":"Abandon","attempt":1}}`),
		phase:       v1alpha1.PhaseFailed,
		reason:      "Abandoned",
		wantArgo:    degraded,
		wantKstatus: status.FailedStatus,
		wantActions: "done",
	},
	{
		name:        "a job whose cancel is refused is progressing",
		agent:       refusesToCancel,
		then:        patchSpec(`{"cancel":true}`),
		phase:       v1alpha1.PhaseWorking,
		reason:      "CancelRefused",
		wantArgo:    progressing,
		wantKstatus: status.InProgressStatus,
		wantActions: "abandon done",
	},
}

// expire sets notAfter to a time in the past.
func expire(spec *v1alpha1.DelegationSpec) {
	spec.NotAfter = new(metav1.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))
}

// inChosenContext keeps the operator from taking the only task in the job's context for the job's own.
func inChosenContext(spec *v1alpha1.DelegationSpec) {
	spec.ContextID = "september"
}

// reach brings a new Delegation into the state.
func (st *state) reach(t *testing.T) *v1alpha1.Delegation {
	t.Helper()
	s := cluster.Space(t)
	s.StartManager()

	url := "http://" + harness.FreeAddress(t)
	if st.agent != nil {
		url = st.agent(t)
	}
	remoteAgent := s.RemoteAgent(url).AttemptTimeout(time.Minute).Lookup(v1alpha1.LookupBestEffort, shortConsistencyDelay)
	if st.inDoubt {
		remoteAgent.AttemptTimeout(shortAttempt)
	}

	job := s.Reconciliation("d").MessageID("m-1")
	if st.spec != nil {
		job.With(st.spec)
	}
	s.Create(remoteAgent.Build(), job.Build())

	if st.then != nil {
		s.Await("d", "to be with the agent", func(d *v1alpha1.Delegation) bool {
			return hasTask(d) || d.Status.Phase == v1alpha1.PhaseUnknown
		})
		st.then(s)
	}

	return s.Await("d", fmt.Sprintf("to be %s with the reason %s", st.phase, st.reason), func(d *v1alpha1.Delegation) bool {
		return isObserved(d) && d.Status.Phase == st.phase && harness.Ready(d).Reason == st.reason
	})
}

// delegateWithToken creates the Delegation d for an agent that expects the token "right" from the Secret credentials.
func delegateWithToken(t *testing.T, s *harness.Space) *harness.Agent {
	t.Helper()
	agent := harness.StartAgent(t, "--bearer-token=right")
	s.Create(s.RemoteAgent(agent.URL).Bearer("credentials", "token").Build(), s.Reconciliation("d").MessageID("m-1").Build())
	return agent
}

// awaitHealth waits until the Delegation d has a reason, and checks what Argo CD and kstatus read then.
func awaitHealth(t *testing.T, s *harness.Space, reason v1alpha1.Reason, argo string, kstatus status.Status) *v1alpha1.Delegation {
	t.Helper()
	d := s.Await("d", "to have the reason "+string(reason), func(d *v1alpha1.Delegation) bool {
		return d.Status.Reason() == reason && isObserved(d)
	})
	requireHealth(t, "Delegation", d, argo, kstatus)
	return d
}
