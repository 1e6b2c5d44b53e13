// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package gitops

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"sigs.k8s.io/yaml"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// This file applies the manifests of docs/gitops.md with the tools that they are for.

func TestDocumentedJobIsAcceptedFromGit(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Named("finance").Build())
	git := newRepository(t)

	s.Shell("cd " + git.dir + "\n" + blocks(readFile(t, "docs/gitops.md"), "sh")[0])
	s.Kubectl("apply", "--server-side", "--field-manager=kustomize-controller", "-f", git.dir)

	s.AwaitPhase("pay-invoice-1043", v1alpha1.PhaseCompleted)
}

func TestHelmRunsTheDocumentedHookOnceForEachVersion(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	manager := s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Named("writer").Build())
	release := newHelmRelease(t, s, documentedHook(t, "helm.sh/hook"))

	for _, version := range []string{"1", "2"} {
		must(t, release.upgradeTo(version))
		s.AwaitPhase("release-notes-"+version, v1alpha1.PhaseCompleted)
	}

	// Without a manager, the finalizer keeps the hook's previous run.
	manager.Stop()
	if err := release.upgradeTo("2"); err == nil || !strings.Contains(err.Error(), "still being deleted") {
		t.Errorf("an upgrade onto a hook that is being deleted ended with %v; want it refused", err)
	}

	s.StartManager()
	s.Kubectl("wait", "--for=delete", "delegation/release-notes-2")
	must(t, release.upgradeTo("2"))
	s.AwaitPhase("release-notes-2", v1alpha1.PhaseCompleted)

	first := s.Get("release-notes-1")
	must(t, release.replaceHook(first.Name, "rollback", "shop", "1", "--wait"))
	s.Await(first.Name, "to complete anew", func(d *v1alpha1.Delegation) bool {
		return d.UID != first.UID && d.Status.Phase == v1alpha1.PhaseCompleted
	})

	must(t, release.run("uninstall", "shop"))
	agent.RequireTasks("Write", "release-notes-1", "release-notes-2")
}

func TestUpgradeOfTheSameVersionKeepsTheTaskOfItsHelmHook(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	s.StartManager()
	s.Create(s.RemoteAgent(agent.URL).Named("writer").Build())
	release := newHelmRelease(t, s, strings.Replace(documentedHook(t, "helm.sh/hook"), "Write the", "Write hold the", 1))
	must(t, release.upgradeTo("1"))
	first := s.AwaitPhase("release-notes-1", v1alpha1.PhaseWorking)

	must(t, release.replaceHook("release-notes-1", "upgrade", "shop", release.chart, "--wait"))
	agent.Release("Write")

	s.Await(first.Name, "to complete anew", func(d *v1alpha1.Delegation) bool {
		return d.UID != first.UID && d.Status.Phase == v1alpha1.PhaseCompleted
	})
	agent.RequireTasks("Write", "release-notes-1")
}

func TestReleaseWithAHookWithoutAnIDRollsBackAndUninstallsOnlyWithoutHooks(t *testing.T) {
	t.Parallel()
	withoutID := strings.NewReplacer("messageId:", "# messageId:", "post-rollback", "pre-rollback,pre-delete")
	release := newHelmRelease(t, cluster.Space(t), withoutID.Replace(documentedHook(t, "helm.sh/hook")))
	must(t, release.upgradeTo("1", "--no-hooks"))
	must(t, release.upgradeTo("2", "--no-hooks"))

	for _, command := range [][]string{{"rollback", "shop", "1"}, {"uninstall", "shop"}} {
		if err := release.run(command...); err == nil || !strings.Contains(err.Error(), "spec.messageId") {
			t.Errorf("helm %s ended with %v; want the hook refused", command[0], err)
		}
		must(t, release.run(append(command, "--no-hooks")...))
	}
}

// retrySyncWithHook merges a hook whose job fails, so that Argo CD retries the sync and creates the hook again.
func retrySyncWithHook(tm *team) {
	hook := &v1alpha1.Delegation{}
	must(tm.t, yaml.UnmarshalStrict([]byte(documentedHook(tm.t, "argocd.argoproj.io/hook")), hook))
	hook.Spec.Expect = tm.Delegation("").ExpectText("published").Build().Spec.Expect
	tm.agents.commit(tm.RemoteAgent(tm.agent.URL).Named("writer").Build())
	tm.jobs.commit(hook)

	_ = tm.sync() // it fails, unless it returns before the hook has run

	first := tm.AwaitReason(hook.Name, v1alpha1.ReasonExpectationNotMet)
	tm.AwaitWithin(2*time.Minute, hook.Name, "to fail anew", func(d *v1alpha1.Delegation) bool {
		return d.UID != first.UID && d.Status.Reason() == v1alpha1.ReasonExpectationNotMet
	})
	tm.requireOneTask("Write", a2a.TaskStateCompleted)
}

// documentedHook returns the manifest with the given annotation.
func documentedHook(t *testing.T, annotation string) string {
	t.Helper()
	manifests := blocks(readFile(t, "docs/gitops.md"), "yaml")

	at := slices.IndexFunc(manifests, func(manifest string) bool { return strings.Contains(manifest, annotation) })
	if at < 0 {
		t.Fatalf("docs/gitops.md has no manifest with %s", annotation)
	}
	return manifests[at]
}

// helmRelease is the release "shop" of a chart with one template.
type helmRelease struct {
	t     *testing.T
	space *harness.Space
	chart string
}

func newHelmRelease(t *testing.T, s *harness.Space, template string) *helmRelease {
	t.Helper()
	chart := t.TempDir()
	must(t, os.Mkdir(filepath.Join(chart, "templates"), 0o700))
	must(t, os.WriteFile(filepath.Join(chart, "templates", "hook.yaml"), []byte(template), 0o600))

	return &helmRelease{t: t, space: s, chart: chart}
}

func (r *helmRelease) upgradeTo(version string, flags ...string) error {
	metadata := fmt.Appendf(nil, "{apiVersion: v2, name: shop, version: 0.1.0, appVersion: %q}", version)
	must(r.t, os.WriteFile(filepath.Join(r.chart, "Chart.yaml"), metadata, 0o600))

	return r.run(append([]string{"upgrade", "--install", "shop", r.chart}, flags...)...)
}

// replaceHook runs a command that deletes a hook and creates it again. Helm 4 takes an object that its watch hasn't seen
// yet for a deleted one, so on a busy machine it can stop waiting too early, and has to run again.
func (r *helmRelease) replaceHook(name string, args ...string) error {
	err := r.run(args...)
	if err == nil || !strings.Contains(err.Error(), "still exists. status: Terminating") {
		return err
	}

	r.space.Kubectl("wait", "--for=delete", "delegation/"+name)
	return r.run(args...)
}

func (r *helmRelease) run(args ...string) error {
	out, err := r.space.Command(findTool(r.t, "helm"), args...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("helm %s: %w: %s", args[0], err, out)
	}
	return nil
}
