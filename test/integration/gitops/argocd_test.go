// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
	"github.com/delegation-dev/delegation-operator/test/util/need"
)

const argoSettings = "examples/gitops/argocd/argocd-cm.yaml"

var runsArgoCD = flag.Bool("argocd", false, "run Argo CD's servers, which need a network namespace of their own")

// TestArgoCD plays what teams do with examples/gitops/argocd.
func TestArgoCD(t *testing.T) {
	if !*runsArgoCD {
		t.Skip("make test-argocd runs this test")
	}
	c := newOwnedCluster(t)
	stop := startArgoCD(t, c.Space(t))

	t.Run("situations", func(t *testing.T) {
		for name, situation := range map[string]func(*team){
			"an agent that is down blocks no commit":            mergeWhileAnAgentIsDown,
			"a rename repeats no work":                          renameAndFollowAdvice,
			"a rename with Orphan first keeps the tasks":        renameWithOrphanFirst,
			"a TTL is refused for jobs and allowed for results": refuseTimeToLive,
			"a job without notAfter is refused":                 refuseJobWithoutNotAfter,
			"a sync that is retried runs its hook once":         retrySyncWithHook,
			"everyday changes repeat no work":                   workForADay,
			"an unmet expectation is degraded until overruled":  overruleAnExpectation,
			"each action takes effect":                          runActions,
		} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				situation(newArgoTeam(t, c.Space(t)))
			})
		}
	})

	parent := t
	t.Run("a rebuild sends no message again", func(t *testing.T) {
		rebuildFromGit(newArgoTeam(t, c.Space(t)), func() *harness.Space {
			stop()
			c.rebuild()
			startArgoCD(parent, c.Space(parent))
			return c.Space(t)
		})
	})

	t.Run("jobs outlive the operator", func(t *testing.T) {
		tm := newArgoTeam(t, c.Space(t))
		revision := regexp.MustCompile(`targetRevision: \S+`).FindString(readFile(t, "examples/gitops/argocd/operator.yaml"))
		applyExample(t, tm.Space, "argocd/operator.yaml",
			revision, "targetRevision: HEAD",
			"https://github.com/delegation-dev/delegation-operator", "file://"+harness.Root(t))
		must(t, awaitSync(t, tm.Space, "delegation-operator", harness.Root(t)))
		tm.requireJobsOutlive(func() { tm.Kubectl("delete", "application", "delegation-operator", "--namespace=argocd") })
	})
}

// mergeWhileAnAgentIsDown has the jobs in a later sync wave than the RemoteAgents, as many teams do.
func mergeWhileAnAgentIsDown(tm *team) {
	long := tm.newJob("long", "hold")
	next := tm.newJob("next", "")
	tm.merge(long)
	tm.AwaitPhase("long", v1alpha1.PhaseWorking)

	tm.agents.commit(tm.RemoteAgent("http://127.0.0.1:9").Named("down").Build())
	waiting := tm.Script("waiting", "").MessageID("m-waiting").With(dated).Agent("down").Build()
	for _, d := range []*v1alpha1.Delegation{long, next, waiting} {
		d.Annotations = map[string]string{"argocd.argoproj.io/sync-wave": "1"}
	}
	tm.merge(long, waiting)
	tm.AwaitReason("waiting", v1alpha1.ReasonAgentUnreachable)
	tm.AwaitAgentReason("down", v1alpha1.ConditionReady, v1alpha1.ReasonAgentUnreachable)

	long.Spec.Cancel = true
	tm.merge(long, next)

	tm.AwaitPhase("long", v1alpha1.PhaseCanceled)
	tm.AwaitPhase("next", v1alpha1.PhaseCompleted)
	tm.requireOneTask("long", a2a.TaskStateCanceled)
	tm.requireOneTask("next", a2a.TaskStateCompleted)
}

// workForADay replies by commit, decides with the plugin, prunes, reverts, and edits a message by mistake.
func workForADay(tm *team) {
	quick := tm.newJob("quick", "")
	long := tm.newJob("long", "hold")
	tm.merge(quick, long, tm.newJob("canceled", "hold"), tm.newJob("fails", "fail=1"), tm.newJob("asks", "ask=Pay?"))
	tm.cancelAndRetry("canceled", "fails")
	tm.mergeReply("asks")

	tm.AwaitPhase("quick", v1alpha1.PhaseCompleted)
	tm.AwaitPhase("long", v1alpha1.PhaseWorking)
	tm.jobs.remove(quick, long)
	tm.merge()
	tm.Kubectl("wait", "--for=delete", "delegation/quick", "delegation/long")

	tm.merge(quick, long)
	tm.AwaitPhase("quick", v1alpha1.PhaseCompleted)
	tm.AwaitReason("long", v1alpha1.ReasonCanceledByDeletion)
	tm.jobs.remove(long) // its work wasn't done, so it would keep the Application Degraded

	tm.jobs.commit(tm.newJob("quick", "changed"))
	tm.requireSyncError("message is immutable")

	tm.merge(quick, tm.newJob("next", ""))
	tm.AwaitPhase("next", v1alpha1.PhaseCompleted)
	tm.Kubectl("wait", "--for=jsonpath={.status.health.status}=Healthy", "--namespace=argocd", "application/"+tm.Namespace)

	tm.requireOneTask("quick", a2a.TaskStateCompleted)
	tm.requireOneTask("long", a2a.TaskStateCanceled)
	tm.requireOneTask("canceled", a2a.TaskStateCanceled)
	tm.requireOneTask("asks", a2a.TaskStateCompleted)
	tm.requireOneTask("next", a2a.TaskStateCompleted)
	tm.agent.RequireTasks("fails", "m-fails", "m-fails-retry-1")
	tm.agent.RequireReplies("Pay? yes")
}

// overruleAnExpectation decides with the plugin, which Git doesn't show.
func overruleAnExpectation(tm *team) {
	awaitApplication := func(health string) {
		tm.Kubectl("wait", "--for=jsonpath={.status.health.status}="+health, "--namespace=argocd", "application/"+tm.Namespace)
	}

	tm.merge(tm.Script("pay", "").MessageID("m-pay").With(dated).ExpectText("paid").Build())
	tm.AwaitReason("pay", v1alpha1.ReasonExpectationNotMet)
	awaitApplication(degraded)

	tm.Kubectl("delegation", "resolve", "pay", "--done")

	awaitApplication(healthy)
	tm.requireOneTask("pay", a2a.TaskStateCompleted)
}

// cancelAndRetry makes two decisions with the plugin, which Git doesn't show.
func (tm *team) cancelAndRetry(running, failing string) {
	tm.AwaitPhase(running, v1alpha1.PhaseWorking)
	tm.AwaitPhase(failing, v1alpha1.PhaseFailed)

	tm.Kubectl("delegation", "cancel", running)
	tm.Kubectl("delegation", "retry", failing)

	tm.AwaitPhase(running, v1alpha1.PhaseCanceled)
	tm.AwaitReason(failing, v1alpha1.ReasonCompleted)
}

// runActions runs each action on a job of the same name.
func runActions(tm *team) {
	lossy := harness.StartScriptedAgent(tm.t, harness.Switches{DropResponses: true})
	tm.agents.commit(tm.RemoteAgent(lossy.URL).Named("lossy").AttemptTimeout(shortAttempt).
		Lookup(v1alpha1.LookupNone, shortConsistencyDelay).Build())

	tm.agent.Down()
	for _, name := range []string{"resend", "done", "abandon"} {
		tm.jobs.commit(tm.Script(name, "").MessageID("m-" + name).With(dated).Agent("lossy").Build())
	}
	tm.merge(tm.newJob("cancel", "hold"), tm.newJob("resume", ""))
	tm.Patch("resume", `{"spec":{"suspend":true}}`) // not in Git, or self-healing would undo the action
	tm.agent.Up()

	actions := map[string]struct {
		before v1alpha1.Reason
		after  v1alpha1.Reason
	}{
		"cancel":  {before: v1alpha1.ReasonWorking, after: v1alpha1.ReasonCanceled},
		"resume":  {before: v1alpha1.ReasonSuspended, after: v1alpha1.ReasonCompleted},
		"resend":  {before: v1alpha1.ReasonOutcomeUnknown, after: v1alpha1.ReasonCompleted},
		"done":    {before: v1alpha1.ReasonOutcomeUnknown, after: v1alpha1.ReasonCompleted},
		"abandon": {before: v1alpha1.ReasonOutcomeUnknown, after: v1alpha1.ReasonAbandoned},
	}
	for name, reasons := range actions {
		tm.AwaitReason(name, reasons.before)
	}

	cli := "HOME=$PWD " + findTool(tm.t, "argocd") + " --server=127.0.0.1:8080 --plaintext"
	lossy.Set(harness.Switches{})
	for name, reasons := range actions {
		tm.Shell(fmt.Sprintf("%s app actions run %s %s --kind=Delegation --resource-name=%s", cli, tm.Namespace, name, name))
		tm.AwaitReason(name, reasons.after)
	}

	tm.merge()
	lossy.RequireTasks("done", tm.Get("done").Spec.MessageID)
}

// rebuildFromGit loses the cluster of a team. replaceCluster returns a space in an empty one.
func rebuildFromGit(tm *team, replaceCluster func() *harness.Space) {
	first := tm.newJob("first", "")
	second := tm.newJob("second", "")
	second.Spec.Refines = []v1alpha1.DelegationReference{{Name: "first"}}
	tm.merge(first, second, tm.newJob("done", ""), tm.newJob("long", "hold"), tm.newJob("asks", "ask=Pay?"), tm.newJob("open", "ask=Pay?"),
		tm.newJob("fails", "fail=1"), tm.newJob("canceled", "hold"))
	tm.cancelAndRetry("canceled", "fails")
	tm.AwaitPhase("second", v1alpha1.PhaseCompleted)
	tm.jobs.remove(first)
	tm.mergeReply("asks")

	want := map[string]v1alpha1.Reason{
		"done":         v1alpha1.ReasonCompleted,
		"long":         v1alpha1.ReasonWorking,
		"asks":         v1alpha1.ReasonCompleted,
		"asks-reply-1": v1alpha1.ReasonCompleted,
		"open":         v1alpha1.ReasonInputRequired,
		"fails":        v1alpha1.ReasonCompleted,
		"canceled":     v1alpha1.ReasonCanceled,
	}
	for name, reason := range want {
		tm.AwaitReason(name, reason)
	}
	sends := tm.agent.Ledger().Calls[harness.SendMessage]

	namespace := tm.Namespace
	tm.Space = replaceCluster()
	tm.Namespace = namespace
	tm.merge()
	tm.StartManager()

	for name, reason := range want {
		tm.AwaitReason(name, reason)
	}
	tm.AwaitReason("second", v1alpha1.ReasonWaitingForObjects, "the work may have been done")
	if now := tm.agent.Ledger().Calls[harness.SendMessage]; now != sends {
		tm.t.Errorf("the agent got %d messages from the new cluster; want none", now-sends)
	}
}

func newArgoTeam(t *testing.T, s *harness.Space) *team {
	t.Helper()
	tm := newTeam(t, s, "delegations")
	tm.Shell("git init --quiet --initial-branch=main " + tm.root)
	tm.sync = func() error {
		tm.Shell("cd " + tm.root + " && git add . && " +
			"git -c user.name=test -c user.email=test@example.com commit --allow-empty --message=change")
		applyExample(t, tm.Space, "argocd/application.yaml",
			"https://git.example.com/finance.git", "file://"+tm.root, "finance", tm.Namespace)
		return awaitSync(t, tm.Space, tm.Namespace, tm.root)
	}
	return tm
}

// awaitSync waits until an Application has applied the HEAD of its repository, and returns the error of a failed sync.
func awaitSync(t *testing.T, s *harness.Space, application, repository string) (failure error) {
	t.Helper()
	head := strings.TrimSpace(s.Shell("git -C " + repository + " rev-parse HEAD"))
	s.Kubectl("annotate", "--overwrite", "--namespace=argocd", "application/"+application, "argocd.argoproj.io/refresh=normal")

	harness.Eventually(t, 2*time.Minute, "Argo CD to apply "+head, func(context.Context) (bool, string) {
		var got applicationStatus
		text := s.Kubectl("get", "--namespace=argocd", "application/"+application, "-o=jsonpath={.status}")
		_ = json.Unmarshal([]byte(text), &got) // the status may be empty

		operation := got.OperationState
		if operation.SyncResult.Revision == head && strings.Contains(operation.Message, "Retrying") {
			failure = errors.New(operation.Message)
		}

		isSynced := got.Sync.Revision == head && got.Sync.Status == "Synced"
		return isSynced || failure != nil, fmt.Sprintf("%+v", got)
	})

	return failure
}

// applicationStatus is the part of an Application's status that decides or explains a sync.
type applicationStatus struct {
	Sync struct {
		Revision string
		Status   string
	}
	Conditions     []struct{ Message string }
	OperationState struct {
		Phase      string
		Message    string
		SyncResult struct{ Revision string }
	}
}

// startArgoCD runs the processes of Argo CD against a cluster, until the test ends or stop is called.
func startArgoCD(t *testing.T, s *harness.Space) (stop func()) {
	t.Helper()
	need.OnlyLoopback(t) // Argo CD opens ports on all addresses
	defineKinds(s, "argocd", "argoproj.io/v1alpha1/Application/applications", "argoproj.io/v1alpha1/AppProject/appprojects",
		"argoproj.io/v1alpha1/ApplicationSet/applicationsets")
	s.Namespace = "argocd"
	s.Kubectl("apply", "-f", "testdata/argocd.yaml")
	s.Kubectl("patch", "configmap", "argocd-cm", "--patch-file", filepath.Join(harness.Root(t), argoSettings))

	home := t.TempDir()
	env := []string{
		"KUBECONFIG=" + s.Kubeconfig(),
		"HOME=" + home,
		"TMPDIR=" + home,
		"PATH=" + filepath.Dir(findTool(t, "helm")) + ":" + os.Getenv("PATH"),
		"ARGOCD_FAKE_IN_CLUSTER=true",
		"ARGOCD_GPG_ENABLED=false",
		"ARGOCD_SSH_DATA_PATH=" + home,
		"ARGOCD_TLS_DATA_PATH=" + home,
		"ARGOCD_PLUGINSOCKFILEPATH=" + home,
		"ARGOCD_ASK_PASS_SOCK=" + filepath.Join(home, "ask.sock"),
	}

	processes := []*harness.Process{harness.StartProcess(t, findTool(t, "redis-server"), "--save", "")}
	const repoServer = " --repo-server=127.0.0.1:8081 --repo-server-plaintext"
	for name, flags := range map[string]string{
		"repo-server":            "--disable-tls",
		"application-controller": repoServer,
		"server":                 "--insecure --disable-auth" + repoServer,
	} {
		command := []string{"ARGOCD_BINARY_NAME=argocd-" + name, findTool(t, "argocd"), "--redis=127.0.0.1:6379", "--loglevel=warn"}
		processes = append(processes, harness.StartProcess(t, "env", slices.Concat(env, command, strings.Fields(flags))...))
	}

	harness.Eventually(t, harness.Patience, "the repository server", func(ctx context.Context) (bool, string) {
		connection, err := new(net.Dialer).DialContext(ctx, "tcp", "127.0.0.1:8081")
		return err == nil && connection.Close() == nil, fmt.Sprint(err)
	})
	return func() {
		for _, p := range processes {
			p.Kill()
		}
	}
}

// findTool returns the path of a program that make test-argocd installs.
func findTool(t *testing.T, name string) string {
	t.Helper()
	path := filepath.Join(harness.Root(t), "bin", "tools", name)
	_, err := os.Stat(path)
	need.Installed(t, err)
	return path
}
