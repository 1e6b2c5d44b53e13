// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"bytes"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	"github.com/fluxcd/cli-utils/pkg/kstatus/status"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const (
	healthy     = "Healthy"
	progressing = "Progressing"
	suspended   = "Suspended"
	degraded    = "Degraded"

	// shortAttempt and shortConsistencyDelay bring an unknown outcome about soon. An attempt has to outlast a stall.
	shortAttempt          = 6 * time.Second
	shortConsistencyDelay = time.Millisecond
)

// state is one that a Delegation can be seen in, and what Argo CD and kstatus make of it.
type state struct {
	name string
	// agent starts the agent and returns its base URL; nil is an address where nothing listens.
	agent func(t *testing.T) string
	// spec changes the Delegation.
	spec func(*v1alpha1.DelegationSpec)
	// then is what a user does once the agent has the task.
	then func(s *harness.Space)
	// reason is that of Ready; phase, where it does not follow from it.
	phase   v1alpha1.Phase
	reason  string
	argo    string
	kstatus status.Status
	// actions that Argo CD offers.
	actions string
}

func finance(flags ...string) func(*testing.T) string {
	return func(t *testing.T) string { return harness.StartAgent(t, flags...).URL }
}

// ends starts an agent whose tasks are in a state from the beginning.
func ends(in a2a.TaskState) func(*testing.T) string {
	return func(t *testing.T) string {
		return harness.StartInstantAgent(t, func(call *a2asrv.ExecutorContext) a2a.Event {
			task := a2a.NewSubmittedTask(call, call.Message)
			task.Status.State = in
			return task
		})
	}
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

var past = metav1.NewTime(time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC))

var states = []state{
	{name: "no-agent", reason: "WaitingForObjects", spec: func(d *v1alpha1.DelegationSpec) { d.AgentRef.Name = "missing" },
		phase: v1alpha1.PhasePending, argo: progressing, kstatus: status.InProgressStatus, actions: "cancel"},
	{name: "agent-unreachable", reason: "AgentUnreachable",
		phase: v1alpha1.PhasePending, argo: progressing, kstatus: status.InProgressStatus, actions: "cancel"},
	{name: "suspended", agent: ends(a2a.TaskStateWorking), reason: "Suspended", spec: func(d *v1alpha1.DelegationSpec) { d.Suspend = true },
		phase: v1alpha1.PhasePending, argo: suspended, kstatus: status.InProgressStatus, actions: "cancel resume"},
	{name: "reply-without-job", agent: ends(a2a.TaskStateWorking), reason: "WaitingForObjects",
		spec: func(d *v1alpha1.DelegationSpec) {
			d.Continues = &v1alpha1.QuestionReference{Name: "other", Digest: harness.AnyDigest}
		},
		phase: v1alpha1.PhasePending, argo: progressing, kstatus: status.InProgressStatus, actions: "cancel"},
	{name: "sending", agent: finance("--reject-first-with=503:1000"), reason: "Recovering",
		phase: v1alpha1.PhaseSending, argo: progressing, kstatus: status.InProgressStatus, actions: "cancel"},
	{name: "suspended-while-working", agent: ends(a2a.TaskStateWorking), then: patchSpec(`{"suspend":true}`), reason: "Working",
		phase: v1alpha1.PhaseWorking, argo: progressing, kstatus: status.InProgressStatus, actions: "cancel resume"},
	{name: "submitted", agent: finance("--delay=10m"), reason: "Working",
		phase: v1alpha1.PhaseSubmitted, argo: progressing, kstatus: status.InProgressStatus, actions: "cancel"},
	{name: "working", agent: ends(a2a.TaskStateWorking), reason: "Working",
		phase: v1alpha1.PhaseWorking, argo: progressing, kstatus: status.InProgressStatus, actions: "cancel"},
	{name: "input-required", agent: ends(a2a.TaskStateInputRequired), reason: "InputRequired",
		phase: v1alpha1.PhaseInputRequired, argo: suspended, kstatus: status.InProgressStatus, actions: "cancel"},
	{name: "auth-required", agent: ends(a2a.TaskStateAuthRequired), reason: "InputRequired",
		phase: v1alpha1.PhaseAuthRequired, argo: suspended, kstatus: status.InProgressStatus, actions: "cancel"},
	{name: "completed", agent: ends(a2a.TaskStateCompleted), reason: "Completed",
		phase: v1alpha1.PhaseCompleted, argo: healthy, kstatus: status.CurrentStatus},
	{
		name:    "direct-response",
		agent:   func(t *testing.T) string { return harness.StartInstantAgent(t, harness.AnswerMessage) },
		reason:  "Completed",
		phase:   v1alpha1.PhaseCompleted,
		argo:    healthy,
		kstatus: status.CurrentStatus,
	},
	{name: "canceled-as-asked", agent: finance("--delay=10m"), then: patchSpec(`{"cancel":true}`), reason: "Canceled",
		phase: v1alpha1.PhaseCanceled, argo: healthy, kstatus: status.CurrentStatus},
	{name: "called-off", reason: "Canceled", spec: func(d *v1alpha1.DelegationSpec) { d.Cancel = true },
		phase: v1alpha1.PhaseCanceled, argo: healthy, kstatus: status.CurrentStatus},
	{name: "canceled-by-the-agent", agent: ends(a2a.TaskStateCanceled), reason: "CanceledByAgent",
		phase: v1alpha1.PhaseCanceled, argo: degraded, kstatus: status.FailedStatus},
	{name: "failed", agent: ends(a2a.TaskStateFailed), reason: "Failed",
		phase: v1alpha1.PhaseFailed, argo: degraded, kstatus: status.FailedStatus},
	{name: "rejected-by-the-agent", agent: ends(a2a.TaskStateRejected), reason: "Rejected",
		phase: v1alpha1.PhaseRejected, argo: degraded, kstatus: status.FailedStatus},
	{name: "refused", agent: finance("--reject-first-with=400:1"), reason: "Rejected",
		phase: v1alpha1.PhaseRejected, argo: degraded, kstatus: status.FailedStatus},
	{name: "expired", reason: "EarlierDeliveryUnknown", spec: func(d *v1alpha1.DelegationSpec) { d.NotAfter = &past },
		agent: finance(), phase: v1alpha1.PhaseUndelivered, argo: degraded, kstatus: status.FailedStatus},
	{name: "unknown", agent: finance("--dedup=false", "--history=false", "--lose-responses=1"), reason: "OutcomeUnknown",
		spec:  inChosenContext,
		phase: v1alpha1.PhaseUnknown, argo: degraded, kstatus: status.FailedStatus, actions: "abandon done resend"},
	{name: "abandoned", agent: finance("--dedup=false", "--history=false", "--lose-responses=1"), reason: "Abandoned",
		spec:  inChosenContext,
		then:  patchSpec(`{"resolution":{"action":"Abandon","attempt":1}}`),
		phase: v1alpha1.PhaseFailed, argo: degraded, kstatus: status.FailedStatus},
	{name: "cancel-refused", agent: refusesToCancel, then: patchSpec(`{"cancel":true}`), reason: "CancelRefused",
		phase: v1alpha1.PhaseWorking, argo: progressing, kstatus: status.InProgressStatus, actions: "abandon done"},
}

// inChosenContext keeps the operator from taking the only task in the job's context for the job's own.
func inChosenContext(spec *v1alpha1.DelegationSpec) {
	spec.ContextID = "september"
}

// Argo CD and kstatus, which Flux uses, report the expected health for a real object in every phase.
func TestGitOpsHealthOfEachPhase(t *testing.T) {
	t.Parallel()
	for _, c := range states {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			_, d := reach(t, c)
			requireHealth(t, "Delegation", d, c.argo, c.kstatus)
			requireActions(t, d, c.actions)
		})
	}
	t.Run("not seen yet", func(t *testing.T) {
		t.Parallel()
		s := cluster.Space(t)
		s.Create(s.Delegation("d").Build())
		requireHealth(t, "Delegation", s.Get("d"), progressing, status.InProgressStatus)
	})
}

func TestHealthMessageHasTheOpenQuestion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	s.Create(s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build(), s.Script("d", "ask=Sure?").Build())
	got := argoHealth(t, "Delegation", s.AwaitPhase("d", v1alpha1.PhaseInputRequired))
	if got.Status != suspended || strings.Count(got.Message, "Sure?") != 1 {
		t.Errorf("Argo CD reads %+v; want Suspended, with the question once", got)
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
	if since := meta.FindStatusCondition(stalled.Status.Conditions, v1alpha1.ConditionStalled).LastTransitionTime; since.Time.Before(end) {
		t.Errorf("Stalled since %s; want Progressing until %s", since, end)
	}
	requireKstatus(t, s.AwaitAgentReason(harness.AgentName, v1alpha1.ConditionReady, v1alpha1.ReasonObjectNotFound), status.FailedStatus)

	s.Create(s.Secret("credentials", map[string]string{"token": "right"}))
	awaitHealth(t, s, v1alpha1.ReasonCompleted, healthy, status.CurrentStatus)
	agent.Require("m-1", 1, 1)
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
		return d.Status.Reason() == reason && d.Status.ObservedGeneration == d.Generation
	})
	requireHealth(t, "Delegation", d, argo, kstatus)
	return d
}

// A job fails twice and then completes. Each version of the object is in progress, and only the last one is healthy.
func TestRetriedJobIsProgressingUntilItCompletes(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.StartManager()
	readVersions := s.WatchVersions("d")
	s.Create(s.RemoteAgent(agent.URL).Poll(100*time.Millisecond, time.Second).Build(),
		s.Script("d", "fail=2").MessageID("m-1").With(func(spec *v1alpha1.DelegationSpec) {
			spec.Retry = &v1alpha1.RetryPolicy{Limit: 2, Backoff: metav1.Duration{Duration: time.Second}}
		}).Build())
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

// reach brings a Delegation into a state.
func reach(t *testing.T, c state) (*harness.Space, *v1alpha1.Delegation) {
	t.Helper()
	s := cluster.Space(t)
	s.StartManager()
	url := "http://" + harness.FreeAddress(t)
	if c.agent != nil {
		url = c.agent(t)
	}
	d := s.Reconciliation("d").MessageID("m-1")
	if c.spec != nil {
		d.With(c.spec)
	}
	s.Create(s.RemoteAgent(url).AttemptTimeout(shortAttempt).Lookup(v1alpha1.LookupBestEffort, shortConsistencyDelay).Build(), d.Build())
	if c.then != nil {
		s.Await("d", "to be with the agent", func(d *v1alpha1.Delegation) bool {
			return d.Status.TaskID != "" || d.Status.Phase == v1alpha1.PhaseUnknown
		})
		c.then(s)
	}
	return s, s.Await("d", "to be "+c.name, func(d *v1alpha1.Delegation) bool {
		return d.Status.Phase == c.phase && harness.Ready(d).Reason == c.reason && d.Status.ObservedGeneration == d.Generation
	})
}

func requireHealth(t *testing.T, kind string, o client.Object, argo string, kstatus status.Status) {
	t.Helper()
	if got := argoHealth(t, kind, o); got.Status != argo || got.Message == "" {
		t.Errorf("Argo CD reads %+v; want %s", got, argo)
	}
	requireKstatus(t, o, kstatus)
}

func requireKstatus(t *testing.T, o client.Object, kstatus status.Status) {
	t.Helper()
	content, err := runtime.DefaultUnstructuredConverter.ToUnstructured(o)
	if err != nil {
		t.Fatal(err)
	}
	got, err := status.Compute(&unstructured.Unstructured{Object: content})
	if err != nil {
		t.Fatal(err)
	}
	if got.Status != kstatus {
		t.Errorf("kstatus reads %s (%s); want %s", got.Status, got.Message, kstatus)
	}
}

func requireActions(t *testing.T, d *v1alpha1.Delegation, want string) {
	t.Helper()
	var enabled []string
	for row := range strings.Lines(evaluateScript(t, "list-actions", "Delegation", d)) {
		if name, isDisabled, _ := strings.Cut(row, " "); strings.TrimSpace(isDisabled) == "false" {
			enabled = append(enabled, name)
		}
	}
	if slices.Sort(enabled); strings.Join(enabled, " ") != want {
		t.Errorf("Argo CD offers the actions %q; want %q", enabled, want)
	}
}

// health is what Argo CD's health script returns.
type health struct{ Status, Message string }

func argoHealth(t *testing.T, kind string, o client.Object) health {
	t.Helper()
	state, message, _ := strings.Cut(evaluateScript(t, "health", kind, o), "\nMESSAGE:")
	return health{Status: strings.TrimPrefix(state, "STATUS: "), Message: strings.TrimSpace(message)}
}

// evaluateScript runs a script of examples/gitops for an object with Argo CD's CLI, and returns the output.
func evaluateScript(t *testing.T, command, kind string, o client.Object) string {
	t.Helper()
	typed := o.DeepCopyObject()
	typed.GetObjectKind().SetGroupVersionKind(v1alpha1.GroupVersion.WithKind(kind))
	text, err := yaml.Marshal(typed)
	must(t, err)
	cmd := exec.CommandContext(t.Context(), findTool(t, "argocd"), "admin", "settings", "resource-overrides", command, "/dev/stdin",
		"--argocd-cm-path", filepath.Join(harness.Root(t), argoSettings))
	cmd.Stdin, cmd.Stderr = bytes.NewReader(text), t.Output()
	out, err := cmd.Output()
	must(t, err)
	return string(out)
}
