// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package e2e runs the chart in the pods of the cluster that KUBECONFIG names. See docs/contributing/development.md#test-in-a-cluster.
package e2e

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/e2e/agent/ledger"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// TestChartInPods takes one release from its installation to its removal. Each step can also run alone.
func TestChartInPods(t *testing.T) {
	in := connect(t)
	in.install()

	steps := []struct {
		name string
		run  func(*installation)
	}{
		{"web UI and notifier show a question", testWebUIAndNotifier},
		{"rolling upgrade loses and repeats no work", testRollingUpgrade},
		{"rollout during blocking sends loses no response", testDrain},
		{"killed leader loses and repeats no work", testKilledLeader},
		{"sidecar recognizes the token of the next leader", testSidecarWithKilledLeader},
		{"rollout of an agent with its sidecar loses and repeats no work", testSidecarRollout},
		{"eviction of an agent with its sidecar loses and repeats no work", testSidecarEviction},
		{"idle agent with its sidecar stops promptly", testIdleSidecar},
		{"sidecar refuses a neighbor", testSidecarRefusesNeighbor},
		{"sidecar without its flag refuses a neighbor", testSidecarWithoutFlagRefusesNeighbor},
		{"guide deploys an agent with its sidecar", testSidecarGuide},
		{"guide deploys the Python agent", testPythonAgentGuide},
		{"hostile tenant and agent stop no other tenant", testHostileInputs},
		{"deleted namespace of the list stops no other", testDeletedNamespace},
		{"uninstall leaves nothing", testUninstall},
	}
	for _, step := range steps {
		t.Run(step.name, func(t *testing.T) {
			in := in.during(t)
			defer in.logPodsIfFailed(in.system, in.books.Namespace)

			step.run(in)

			in.requireNoRestarts()
		})
	}
}

func testWebUIAndNotifier(in *installation) {
	books := in.books.Namespace
	in.requireNotifiedQuestion("question")

	in.kubectl("create", "serviceaccount", "viewer", "--namespace", books)
	in.kubectl("create", "rolebinding", "viewer", "--namespace", books, "--clusterrole", release+"-view", "--serviceaccount", books+":viewer")
	in.await("the web UI to show the question", func() (bool, string) {
		page, err := in.readConversation("question", "viewer")
		return strings.Contains(page, "ADJ-1"), fmt.Sprint(err, page)
	})

	page, err := in.readConversation("question", "default")
	if err == nil || strings.Contains(page, "ADJ-1") {
		in.t.Errorf("a user without a role got the page, want a refusal: %s", page)
	}
}

// The finance agent doesn't deduplicate, so its ledger shows each repeated message as another task.
func testRollingUpgrade(in *installation) {
	oldLeader := in.findLeader()
	stopSending := in.keepSending(time.Second, func(i int) *v1alpha1.Delegation {
		return in.books.Reconciliation(fmt.Sprint("upgrade-", i)).Build()
	})

	in.helm("upgrade", release, chart, "--reuse-values", "--set-string", "podAnnotations.upgraded=true")
	in.awaitRollouts(in.system)

	if in.findLeader().UID == oldLeader.UID {
		in.t.Error("the upgrade didn't replace the leader")
	}
	for name := range stopSending() {
		in.requireOneTask(in.agents, name)
	}
}

func testKilledLeader(in *installation) {
	leader := in.findLeader()
	inFlight := []string{"killed-1", "killed-2", "killed-3", "killed-4"}
	for _, name := range inFlight {
		in.books.Create(in.books.Reconciliation(name).Build())
	}
	for _, name := range inFlight {
		in.awaitTask(in.agents, name)
	}

	in.killPod(leader)
	in.books.Create(in.books.Reconciliation("without-leader").Build())

	for _, name := range inFlight {
		in.requireRecovered(in.requireOneTask(in.agents, name))
	}
	in.requireOneTask(in.agents, "without-leader")
}

// Each manager requests its own token. A proxy that took a token for the sender would pass the message on twice.
func testSidecarWithKilledLeader(in *installation) {
	leader := in.findLeader()
	in.books.Create(in.books.Reconciliation("renewed-token").Agent("sidecar").Build())
	in.awaitTask(in.books.Namespace, "renewed-token")

	in.killPod(leader)

	in.requireRecovered(in.requireOneTask(in.books.Namespace, "renewed-token"))
}

func testDeletedNamespace(in *installation) {
	deleted := in.createNamespace().Namespace
	in.helm("upgrade", release, chart, "--reuse-values", "--set", fmt.Sprintf("namespaces={%s,%s}", in.books.Namespace, deleted))
	in.awaitRollouts(in.system)

	in.kubectl("delete", "namespace", deleted)
	in.kubectl("rollout", "restart", "deployment", "--namespace", in.system)
	in.awaitRollouts(in.system)

	in.requireNotifiedQuestion("after-deletion")
}

// testUninstall follows docs/install.md#uninstall.
func testUninstall(in *installation) {
	// kubectl would take minutes for the hundreds of messages of the other steps.
	must(in.t, in.books.Client.DeleteAllOf(in.t.Context(), &v1alpha1.Delegation{}, client.InNamespace(in.books.Namespace)))

	in.kubectl("delete", "delegations,remoteagents", "--all", "--all-namespaces", "--timeout="+patience.String())
	in.helm("uninstall", release)
	in.kubectl(append([]string{"delete", "crd"}, crds...)...)

	const kinds = "pods,deployments,services,serviceaccounts,configmaps,poddisruptionbudgets,roles,rolebindings,clusterroles," +
		"clusterrolebindings,validatingadmissionpolicies,validatingadmissionpolicybindings"
	in.await("the release's objects to be gone", func() (bool, string) {
		left := in.kubectl("get", "--all-namespaces", "--output=name", "--selector=app.kubernetes.io/instance="+release, kinds)
		return left == "", left
	})
}

// readConversation reads a Delegation's page in the web UI, as a ServiceAccount of the honest tenant.
func (in *installation) readConversation(name, account string) (string, error) {
	in.t.Helper()

	books := in.books.Namespace
	page, err := in.callService("GET", in.agents, "honest", "fetch").
		Param("url", fmt.Sprintf("http://%s-ui.%s.svc:8080/conversation/%s/%s", release, in.system, books, name)).
		Param("token", in.kubectl("create", "token", account, "--namespace", books)).
		DoRaw(in.t.Context())
	return string(page), err
}

// requireNotifiedQuestion creates a Delegation whose task asks a question, and waits for the notification.
func (in *installation) requireNotifiedQuestion(name string) {
	in.t.Helper()

	in.books.Create(in.books.Question(name).Build())
	in.books.AwaitQuestion(name, 1)

	in.await("the notification", func() (bool, string) {
		got := in.readLedger("honest").Notifications
		return slices.Contains(got, ledger.Notification{Trigger: "on-question", Name: name}), fmt.Sprint(got)
	})
}

// keepSending creates Delegations at an interval, until stop is called. stop returns the creation time of each.
func (in *installation) keepSending(interval time.Duration, build func(int) *v1alpha1.Delegation) (stop func() map[string]time.Time) {
	ctx, cancel := context.WithCancel(in.t.Context())
	created := map[string]time.Time{}
	done := make(chan struct{})

	go func() {
		defer close(done)
		for i := 0; ctx.Err() == nil; i++ {
			d := build(i)
			if err := in.books.Client.Create(context.WithoutCancel(ctx), d); err != nil {
				in.t.Errorf("creating %s: %v", d.Name, err)
				return
			}

			created[d.Name] = time.Now()
			time.Sleep(interval)
		}
	}()

	stop = func() map[string]time.Time {
		cancel()
		<-done
		return created
	}
	in.t.Cleanup(func() { stop() })
	return stop
}

// listTasks returns the tasks that the finance agent of a namespace has started for a Delegation.
func (in *installation) listTasks(namespace string, d *v1alpha1.Delegation) []string {
	in.t.Helper()

	var records []struct {
		MessageID string
		TaskIDs   []string
	}
	in.readJSON(in.callService("GET", namespace, "finance", "admin/ledger"), &records)

	for _, record := range records {
		if record.MessageID == string(d.UID) {
			return record.TaskIDs
		}
	}
	return nil
}

// awaitTask waits until the finance agent of a namespace has started a task for a Delegation, and returns its id.
func (in *installation) awaitTask(namespace, name string) string {
	in.t.Helper()
	var tasks []string
	in.await("a task for "+name, func() (bool, string) {
		d := in.books.Get(name)
		tasks = in.listTasks(namespace, d)
		return len(tasks) > 0, harness.Describe(d)
	})
	return tasks[0]
}

// requireOneTask waits until a Delegation is completed, and compares its task with the ledger of its finance agent.
func (in *installation) requireOneTask(namespace, name string) *v1alpha1.Delegation {
	in.t.Helper()
	d := in.books.AwaitPhase(name, v1alpha1.PhaseCompleted)
	if tasks := in.listTasks(namespace, d); !slices.Equal(tasks, []string{d.Status.TaskID}) {
		in.t.Errorf("%s has the task %s, and the agent started %q", name, d.Status.TaskID, tasks)
	}
	return d
}

// requireRecovered fails if the first response arrived, because the test then showed nothing.
func (in *installation) requireRecovered(d *v1alpha1.Delegation) {
	in.t.Helper()
	if d.Status.RecoveredBy == "" {
		in.t.Errorf("the leader was killed too late for %s: %s", d.Name, harness.Describe(d))
	}
}
