// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package faults

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/schedule"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The snapshot is a copy of etcd's data directory. It brings back every object with its UID and its old status.
func TestRestoredEtcdSnapshotRepeatsNoWork(t *testing.T) {
	t.Parallel()
	p := startPlane(t)
	w := startWorkload(t, harness.NewCluster(p.admin).Space(t))

	data := filepath.Join(p.options.StateDir, "etcd")
	snapshot := filepath.Join(t.TempDir(), "snapshot")
	harness.PausePID(t, p.pid(t, "etcd"))
	err := os.CopyFS(snapshot, os.DirFS(data))
	signal(t, p.pid(t, "etcd"), syscall.SIGCONT)
	requireNoError(t, err)
	w.continueAfterBackup()

	w.manager.Stop()
	requireNoError(t, p.options.Stop(t.Context(), "kube-controller-manager", "kube-apiserver", "etcd"))
	requireNoError(t, os.RemoveAll(data))
	requireNoError(t, os.Rename(snapshot, data))
	p.start(t)
	if d := w.Get("working"); d.Status.Phase != v1alpha1.PhaseWorking {
		t.Fatalf("the snapshot wasn't restored: %s", harness.Describe(d))
	}
	w.StartManager()

	w.resume("unsent", "unsent-without-id", "chained")
	w.requireRecovery()
}

// Velero creates each object again, with a new UID and without its status and its owners. A manager runs meanwhile.
func TestRestoreWithVelerosDefaultsRepeatsNoWork(t *testing.T) {
	t.Parallel()
	w := startWorkload(t, cluster.Space(t))

	// The kinds are in the order in which Velero restores them.
	kinds := []schema.GroupVersionKind{corev1.SchemeGroupVersion.WithKind("ConfigMap")}
	for _, kind := range []string{"Delegation", "DelegationSchedule", "RemoteAgent"} {
		kinds = append(kinds, v1alpha1.GroupVersion.WithKind(kind))
	}

	var backup []unstructured.Unstructured
	for _, kind := range kinds {
		list := &unstructured.UnstructuredList{}
		list.SetGroupVersionKind(kind)
		requireNoError(t, w.Client.List(t.Context(), list, client.InNamespace(w.Namespace)))
		if len(list.Items) == 0 {
			t.Fatalf("the backup has no %s", kind.Kind)
		}
		backup = append(backup, list.Items...)
	}
	w.continueAfterBackup()

	w.manager.Stop()
	w.Wipe()
	w.Kubectl("delete", "delegationschedules,remoteagents", "--all", "--wait=false")
	for _, name := range []string{harness.AgentName, busyAgentName} {
		// The RemoteAgent is gone already unless it has a finalizer.
		_, _ = w.TryKubectl("patch", "remoteagent", name, "--type=merge", "-p", `{"metadata":{"finalizers":null}}`)
	}

	w.StartManager()
	for _, o := range backup {
		delete(o.Object, "status")
		for _, field := range []string{"uid", "resourceVersion", "generation", "creationTimestamp", "ownerReferences"} {
			unstructured.RemoveNestedField(o.Object, "metadata", field)
		}
		o.SetLabels(labels.Merge(o.GetLabels(), labels.Set{"velero.io/restore-name": "restore-1"}))
		w.Create(&o)
	}

	// The messageIds of two jobs derive from their old UIDs, so no lookup can tell whether they were sent.
	w.resume("unsent", "unsent-without-id", "chained")
	w.awaitPhase(v1alpha1.PhaseUnknown, "unsent-without-id", "chained")
	w.runPlugin("resolve", "unsent-without-id", "--done")
	w.runPlugin("resolve", "chained", "--resend")

	w.requireRecovery()
}

const (
	busyAgentName = "busy"
	// resultSize is too large for the status, so the result goes into a ConfigMap.
	resultSize = 20_000
)

// workload has a Delegation in each state that a backup can capture. Each job is named after that state. The agents
// list their tasks and don't deduplicate, so their ledgers show each message that is sent twice.
type workload struct {
	*harness.Space
	t       *testing.T
	manager *harness.Process
	agent   *harness.ScriptedAgent
	// busy refuses all messages until the backup is made.
	busy *harness.ScriptedAgent
	// ids has the UID that each Delegation had before the restore. It is the default messageId.
	ids map[string]string
	// run is the name of the schedule's unfinished run.
	run string
	// lateReply is created after the backup, and again after the restore.
	lateReply *harness.DelegationBuilder
}

// startWorkload returns when each Delegation is in its state.
func startWorkload(t *testing.T, s *harness.Space) *workload {
	t.Helper()
	w := &workload{
		Space: s,
		t:     t,
		ids:   map[string]string{},
		agent: harness.StartScriptedAgent(t, harness.Switches{}),
		busy:  harness.StartScriptedAgent(t, harness.Switches{SendStatus: http.StatusTooManyRequests}),
	}

	// Only the status records that an attempt was refused. Without it, a refused message is sent only if a lookup proves
	// that it hasn't arrived.
	s.Create(s.RemoteAgent(w.agent.URL).Build(),
		s.RemoteAgent(w.busy.URL).Named(busyAgentName).Lookup(v1alpha1.LookupAuthoritative, time.Second).Build())
	w.createScheduleWithRun()
	w.manager = s.StartManager()
	s.AwaitAgentReady(busyAgentName)

	w.createJobs()
	w.advanceJobs()
	w.lateReply = s.Reply("reply-2", "asking", "Yes to 2").MessageID("reply-2")

	return w
}

func (w *workload) createJobs() {
	s := w.Space
	for _, b := range []*harness.DelegationBuilder{
		s.Script("finished", fmt.Sprint("now size=", resultSize)),
		s.Script("failed", "fail=9").Retry(1, time.Second),
		s.Script("retried", "fail=1").Retry(1, time.Second),
		s.Script("retried-later", "fail=1"),
		s.Script("working", "hold"),
		s.Script("canceled", "hold"),
		s.Script("asking", "ask=Read?|Pay-10?|Pay-90000?").MessageID("asking"),
		s.Script("unsent", "").MessageID("unsent").Suspended(),
		s.Script("unsent-without-id", "").Suspended(),
		s.Script("chained", "").ResultOf("finished").Suspended(),
		s.Script("undelivered", "").Agent(busyAgentName).DeliveryDeadline(5 * time.Second),
		s.Script("refused", "").Agent(busyAgentName),
		s.Script("canceled-unsent", "").Agent(busyAgentName),
		s.Script("canceled-later", "").Agent(busyAgentName),
	} {
		d := b.Build()
		s.Create(d)
		w.ids[d.Name] = string(d.UID)
	}
}

// advanceJobs brings each job into the state that it is named after.
func (w *workload) advanceJobs() {
	w.Create(w.Reply("reply-1", "asking", "Yes to 1").MessageID("reply-1").Build())
	w.awaitPhase(v1alpha1.PhaseWorking, "working", "canceled", w.run)
	for _, name := range []string{"refused", "canceled-unsent", "canceled-later"} {
		w.AwaitAttempt(name)
	}

	w.cancel("canceled", "canceled-unsent")

	w.awaitPhase(v1alpha1.PhaseCompleted, "finished", "retried", "reply-1")
	w.awaitPhase(v1alpha1.PhaseFailed, "failed", "retried-later")
	w.awaitPhase(v1alpha1.PhaseUndelivered, "undelivered")
	w.AwaitQuestion("asking", 2)
}

// createScheduleWithRun creates a Forbid schedule that is due each minute, and a run of it that began an hour ago.
func (w *workload) createScheduleWithRun() {
	o := w.Schedule("* * * * *", w.Script("nightly", "hold").Build())
	o.Spec.ConcurrencyPolicy = v1alpha1.ConcurrencyForbid
	w.Create(o)

	at := time.Now().Add(-time.Hour)
	run, err := schedule.NewManualRun(o, "manual", "nightly", at)
	requireNoError(w.t, err)
	run.Name = schedule.RunName(o, at)
	w.Create(run)
	w.run = run.Name
}

// continueAfterBackup does the work that the backup doesn't show.
func (w *workload) continueAfterBackup() {
	w.cancel("canceled-later")
	w.busy.Set(harness.Switches{})
	w.agent.Release("working")
	w.resume("unsent", "unsent-without-id")
	w.Create(w.lateReply.Build())
	w.runPlugin("retry", "retried-later")

	w.AwaitReason("retried-later", v1alpha1.ReasonCompleted)
	w.awaitPhase(v1alpha1.PhaseCompleted, "working", "unsent", "unsent-without-id", "refused", "reply-2")
	w.AwaitQuestion("asking", 3)
}

// requireRecovery repeats what users did after the backup, and checks the phases and the agents' ledgers.
func (w *workload) requireRecovery() {
	w.Create(w.lateReply.Build())
	later := w.Await("retried-later", "to finish", func(d *v1alpha1.Delegation) bool { return d.Status.Phase.Finished() })
	if later.Status.Phase == v1alpha1.PhaseFailed { // the old status was restored
		w.runPlugin("retry", "retried-later")
	}

	w.AwaitReason("retried-later", v1alpha1.ReasonCompleted)
	w.awaitPhase(v1alpha1.PhaseCompleted,
		"finished", "retried", "working", "unsent", "unsent-without-id", "chained", "refused", "reply-1", "reply-2")
	w.awaitPhase(v1alpha1.PhaseFailed, "failed")
	w.awaitPhase(v1alpha1.PhaseCanceled, "canceled", "canceled-unsent")
	w.awaitPhase(v1alpha1.PhaseUndelivered, "undelivered")
	// Guarantees lists this exception: a cancel that came after the backup is lost.
	w.awaitPhase(v1alpha1.PhaseCompleted, "canceled-later")

	w.AwaitQuestion("asking", 3)
	w.runPlugin("reply", "asking", "No")
	w.awaitPhase(v1alpha1.PhaseCompleted, "asking")
	w.requireRunBlocksSchedule()
	w.requireLedgers()
}

func (w *workload) requireRunBlocksSchedule() {
	o := w.AwaitSchedule("nightly", "to hold the next run back", func(o *v1alpha1.DelegationSchedule) bool {
		return strings.Contains(fmt.Sprint(o.Status.Conditions), "is waiting for "+w.run)
	})
	if runs := w.Runs()["nightly"]; len(runs) != 1 || !metav1.IsControlledBy(&runs[0], o) {
		w.t.Errorf("the schedule has the runs %+v; want it to own only the restored run", runs)
	}
}

func (w *workload) requireLedgers() {
	for _, job := range []string{"finished", "working", "canceled", "unsent-without-id"} {
		w.agent.RequireTasks(job, w.ids[job])
	}
	for _, job := range []string{"failed", "retried", "retried-later"} {
		w.agent.RequireTasks(job, w.ids[job], w.ids[job]+"-retry-1")
	}
	for _, job := range []string{"asking", "unsent", "nightly"} {
		w.agent.RequireTasks(job, job)
	}
	for _, job := range []string{"refused", "canceled-later"} {
		w.busy.RequireTasks(job, w.ids[job])
	}
	w.busy.RequireTasks("undelivered")
	w.busy.RequireTasks("canceled-unsent")
	w.agent.RequireReplies("Read? Yes to 1", "Pay-10? Yes to 2", "Pay-90000? No")

	result := "result of " + w.ids["finished"] + strings.Repeat("x", resultSize)
	if tasks := w.agent.Tasks("chained"); len(tasks) != 1 || tasks[0].Parts[1] != result {
		w.t.Errorf("the chained job has the tasks %.200v; want one, with the complete result of the finished job", tasks)
	}
}

func (w *workload) awaitPhase(phase v1alpha1.Phase, names ...string) {
	w.t.Helper()
	for _, name := range names {
		w.AwaitPhase(name, phase)
	}
}

func (w *workload) cancel(names ...string) {
	w.t.Helper()
	for _, name := range names {
		w.Patch(name, `{"spec":{"cancel":true}}`)
	}
	w.awaitPhase(v1alpha1.PhaseCanceled, names...)
}

func (w *workload) resume(names ...string) {
	for _, name := range names {
		w.Patch(name, `{"spec":{"suspend":false}}`)
	}
}

func (w *workload) runPlugin(args ...string) {
	w.t.Helper()
	ran := w.Plugin("", args...)
	if ran.Code != 0 {
		w.t.Fatalf("kubectl delegation %q: %s", args, ran.Output)
	}
}
