// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// team is a namespace whose RemoteAgent and jobs are in Git, and which a tool syncs with examples/gitops.
type team struct {
	*harness.Space
	t     *testing.T
	agent *harness.ScriptedAgent
	// root is the repository. agents and jobs are directories in it.
	root   string
	agents *repository
	jobs   *repository
	// sync has the tool apply the repository, and returns the tool's error.
	sync func() error
}

// newTeam starts a manager and an agent, and commits the RemoteAgent into a directory of a new repository.
func newTeam(t *testing.T, s *harness.Space, agentsDirectory string) *team {
	t.Helper()
	root := t.TempDir()
	tm := &team{
		Space:  s,
		t:      t,
		agent:  harness.StartScriptedAgent(t, harness.Switches{}),
		root:   root,
		agents: &repository{t: t, dir: filepath.Join(root, agentsDirectory)},
		jobs:   &repository{t: t, dir: filepath.Join(root, "delegations")},
	}
	must(t, os.MkdirAll(tm.agents.dir, 0o700))
	must(t, os.MkdirAll(tm.jobs.dir, 0o700))

	tm.agents.commit(s.RemoteAgent(tm.agent.URL).Build())
	s.StartManager()

	return tm
}

// newJob returns a job for the scripted agent. Its messageId is its name with the prefix m-.
func (tm *team) newJob(name, script string) *v1alpha1.Delegation {
	return tm.Script(name, script).MessageID("m-" + name).With(dated).Build()
}

// dated sets the notAfter that a job in Git needs. It doesn't pass during a test.
func dated(spec *v1alpha1.DelegationSpec) {
	spec.NotAfter = new(metav1.Date(2099, 1, 1, 0, 0, 0, 0, time.UTC))
}

// merge commits jobs, and requires the tool to apply the repository.
func (tm *team) merge(jobs ...*v1alpha1.Delegation) {
	tm.t.Helper()
	for _, d := range jobs {
		tm.jobs.commit(d)
	}
	must(tm.t, tm.sync())
}

// mergeReply waits for the question of a job, and merges the manifest that the plugin prints.
func (tm *team) mergeReply(job string, flags ...string) {
	tm.t.Helper()
	tm.AwaitPhase(job, v1alpha1.PhaseInputRequired)
	ran := tm.Plugin("", append([]string{"reply", job, "yes", "--message-id=m-reply", "--dry-run=client", "-o=yaml"}, flags...)...)
	if ran.Code != 0 {
		tm.t.Fatal(ran.Output)
	}

	must(tm.t, os.WriteFile(filepath.Join(tm.jobs.dir, "reply.yaml"), []byte(ran.Stdout), 0o600))
	tm.merge()
	tm.AwaitPhase(job, v1alpha1.PhaseCompleted)
}

// requireOneTask requires the agent to have exactly one task of a job, in the given state.
func (tm *team) requireOneTask(job string, state a2a.TaskState) {
	tm.t.Helper()
	if tasks := tm.agent.Tasks(job); len(tasks) != 1 || tasks[0].State != state {
		tm.t.Errorf("the agent has the tasks %+v of %s; want one in state %s", tasks, job, state)
	}
}

// applyExample applies a file of examples/gitops. replace has pairs of an old and a new name or URL.
func applyExample(t *testing.T, s *harness.Space, file string, replace ...string) {
	t.Helper()
	cmd := s.Command("bash", "-c", "kubectl apply -f -")
	cmd.Stdin = strings.NewReader(strings.NewReplacer(replace...).Replace(readFile(t, "examples/gitops/"+file)))

	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", file, err, out)
	}
}

// defineKinds creates a namespace for a tool, and CRDs without a schema for its kinds. Each is GROUP/VERSION/KIND/PLURAL.
func defineKinds(s *harness.Space, namespace string, kinds ...string) {
	s.Kubectl("create", "namespace", namespace)
	for _, kind := range kinds {
		s.Shell(`IFS=/ read group version kind plural <<<` + kind + `
kubectl apply -f - <<END && kubectl wait --for=condition=Established crd/$plural.$group
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: $plural.$group}
spec:
  group: $group
  scope: Namespaced
  names: {kind: $kind, plural: $plural}
  versions:
  - {name: $version, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}
END`)
	}
}

// renameManifests renames a running and a finished job in one commit, and returns the renamed jobs.
func (tm *team) renameManifests(policy v1alpha1.DeletionPolicy) []*v1alpha1.Delegation {
	jobs := []*v1alpha1.Delegation{tm.newJob("running", "hold"), tm.newJob("finished", "")}
	tm.merge(jobs...)
	tm.AwaitPhase("running", v1alpha1.PhaseWorking)
	tm.AwaitPhase("finished", v1alpha1.PhaseCompleted)

	for _, d := range jobs {
		d.Spec.DeletionPolicy = policy
	}
	tm.merge(jobs...)

	for _, d := range jobs {
		tm.jobs.remove(d)
		d.Name += "-2026"
	}
	tm.merge(jobs...)
	tm.Kubectl("wait", "--for=delete", "delegation/running", "delegation/finished")
	return jobs
}

// renameWithOrphanFirst follows the steps of docs/gitops.md.
func renameWithOrphanFirst(tm *team) {
	tm.renameManifests(v1alpha1.DeletionOrphan)
	tm.AwaitPhase("finished-2026", v1alpha1.PhaseCompleted)
	tm.AwaitPhase("running-2026", v1alpha1.PhaseWorking)

	tm.agent.Release("running")
	tm.AwaitPhase("running-2026", v1alpha1.PhaseCompleted)
	tm.requireOneTask("running", a2a.TaskStateCompleted)
	tm.requireOneTask("finished", a2a.TaskStateCompleted)
}

// renameAndFollowAdvice renames without precautions, and then does what the conditions say.
func renameAndFollowAdvice(tm *team) {
	isDecided := func(d *v1alpha1.Delegation) bool { return hasTask(d) || d.Status.Phase.Finished() }

	for _, job := range tm.renameManifests(v1alpha1.DeletionCancel) {
		d := tm.Await(job.Name, "to be decided", isDecided)
		if harness.HasReason(d, v1alpha1.ReasonMessageIDInUse, "with the same messageId") {
			tm.Kubectl("delete", "delegation", job.Name)
			tm.merge()
		}
		tm.Await(job.Name, "to find its task", hasTask)
	}

	tm.agent.RequireTasks("running", "m-running")
	tm.requireOneTask("finished", a2a.TaskStateCompleted)
}

// refuseTimeToLive tries a TTL for the job, which the tool would undo, and then one for its results.
func refuseTimeToLive(tm *team) {
	d := tm.newJob("pay", "")
	d.Spec.TTLSecondsAfterFinished = new(int32(1))
	tm.jobs.commit(d)
	tm.requireSyncError("spec.output.ttlSecondsAfterFinished")

	d.Spec.TTLSecondsAfterFinished = nil
	d.Spec.Output.TTLSecondsAfterFinished = new(int32(1))
	tm.merge(d)
	tm.Await("pay", "to lose its results", func(d *v1alpha1.Delegation) bool {
		return len(d.Status.Artifacts) > 0 && d.Status.Artifacts[0].Expired
	})

	tm.merge()
	tm.requireOneTask("pay", a2a.TaskStateCompleted)
}

// refuseJobWithoutNotAfter merges a job that a rebuild would repeat, and then corrects it.
func refuseJobWithoutNotAfter(tm *team) {
	tm.jobs.commit(tm.Script("pay", "").MessageID("m-pay").Build())
	tm.requireSyncError("set spec.notAfter")

	tm.merge(tm.newJob("pay", ""))
	tm.AwaitPhase("pay", v1alpha1.PhaseCompleted)
}

// requireSyncError requires the tool to fail to apply the repository.
func (tm *team) requireSyncError(want string) {
	tm.t.Helper()
	err := tm.sync()
	if err == nil || !strings.Contains(err.Error(), want) {
		tm.t.Errorf("the sync ended with %v; want an error with %q", err, want)
	}
}

// requireJobsOutlive removes the operator, and requires the CRDs and a running job to stay.
func (tm *team) requireJobsOutlive(removeOperator func()) {
	tm.merge(tm.newJob("long", "hold"))
	tm.AwaitPhase("long", v1alpha1.PhaseWorking)

	removeOperator()
	tm.Kubectl("wait", "--for=delete", "--namespace="+harness.OperatorNamespace, "deployment/delegation-operator-controller-manager")

	for _, object := range []string{
		"crd/delegations.a2a.delegation.dev",
		"crd/remoteagents.a2a.delegation.dev",
		"crd/delegationschedules.a2a.delegation.dev",
		"crd/delegationreceipts.a2a.delegation.dev",
		"delegation/long",
	} {
		if deleted := tm.Kubectl("get", object, "-o=jsonpath={.metadata.deletionTimestamp}"); deleted != "" {
			tm.t.Errorf("%s was deleted at %s", object, deleted)
		}
	}
	tm.requireOneTask("long", a2a.TaskStateWorking)
}
