// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// hostilePatience limits the wait for the hostile tenant's own work, which the budgets slow down on purpose.
const hostilePatience = 10 * time.Minute

// hostileBatch is a number of equal Delegations with their own RemoteAgent.
type hostileBatch struct {
	name  string
	count int
	// path chooses the response of the hostile agent. Without a path the agent is down.
	path string
	// attachments is the number of parts that come from configMap.
	attachments int
	configMap   string
	// want matches the result of describeProblem.
	want string
}

func (b hostileBatch) nameOf(i int) string { return fmt.Sprint(b.name, "-", i) }

var hostileBatches = []hostileBatch{
	{name: "bomb-error", count: 2, path: "/bomb/error", want: "^Rejected: .*InvalidParams"},
	{name: "bomb-metadata", count: 2, path: "/bomb/metadata", want: unchecked},
	{name: "bomb-parts", count: 2, path: "/bomb/parts", want: unchecked},
	{name: "backlog", count: 100, configMap: "large", attachments: 8, want: "^AgentUnreachable: "},
	{name: "attachments", count: 1, path: "/honest", configMap: "small", attachments: 40, want: "^Completed: "},
	{name: "huge-results", count: 4, path: "/result/31457280", want: omitted},
	{name: "large-results", count: 8, path: "/result/3000000", want: notStored},
	{name: "results", count: 1000, path: "/result/3000", want: notStored},
}

const (
	unchecked = "^ExpectationNotMet: .*too large for its calls to be checked"
	omitted   = "^ResultMissing: .*; omitted: .*too large"
	notStored = "^ResultsNotStored: .*down.example.com"
)

func testHostileInputs(in *installation) {
	hostile := in.prepareHostileTenant()
	leader := in.findLeader()
	stopSending := in.keepSending(500*time.Millisecond, func(i int) *v1alpha1.Delegation {
		return in.buildHonestMessage(fmt.Sprint("honest-", i))
	})

	in.startFlood("proxy", "finance."+in.books.Namespace+".svc:80")
	in.startFlood("push", net.JoinHostPort(leader.Status.PodIP, "8444"))
	in.createHostileBatches(hostile)
	in.requireUndecodableValuesRefused(hostile.Namespace)

	// This job is younger than all hostile ones, and passes through the flooded proxy.
	in.books.Create(in.books.Reconciliation("through-flood").Agent("sidecar").Build())
	in.requireOneTask(in.books.Namespace, "through-flood")
	in.requireUnfinishedWork(hostile)
	in.requireHostileConditions(hostile)

	in.requireCompletedOnce(stopSending())
	in.requireUnfinishedWork(hostile)
	in.requireFloods()
	in.logPeakMemory()
	in.requireNoRestarts()

	// The next leader finds all hostile Delegations at its start.
	in.kubectl("delete", "pod", leader.Name, "--namespace", in.system)
	in.books.Create(in.buildHonestMessage("next-leader"))
	in.books.AwaitPhase("next-leader", v1alpha1.PhaseCompleted)
	in.requireNotifiedQuestion("hostile-neighbor")
	in.logPeakMemory()
}

// prepareHostileTenant creates the tenant's inputs and RemoteAgents, gives the agent push tokens, and breaks the webhook.
func (in *installation) prepareHostileTenant() *harness.Space {
	// Cleanups run in reverse order. So the agent and the webhook outlive the Delegations.
	var hostile *harness.Space
	in.t.Cleanup(func() {
		in.cleanUp("kubectl", "delete", "deployment,service", "hostile", "--namespace", in.agents, "--ignore-not-found")
		in.cleanUp("kubectl", "delete", "validatingwebhookconfiguration", hostile.Namespace, "--ignore-not-found")
	})
	hostile = in.createNamespace()

	in.deployAgent("hostile", "test-agent", "/test-agent", "")
	in.awaitRollouts(in.agents)

	createHostileInputs(hostile)
	in.createHostileAgents(hostile)
	in.leakPushTokens(hostile)
	in.breakConfigMapWebhook(hostile)
	return hostile
}

func createHostileInputs(hostile *harness.Space) {
	small := map[string]string{}
	for i := range 40 {
		small[fmt.Sprint(i)] = "invoice"
	}
	large := map[string]string{"0": strings.Repeat("x", 900<<10)}

	hostile.Create(hostile.ConfigMap("small", small), hostile.ConfigMap("large", large))
}

func (in *installation) createHostileAgents(hostile *harness.Space) {
	for _, batch := range hostileBatches {
		url := in.agentURL("hostile") + batch.path
		if batch.path == "" {
			url = in.agentURL("down")
		}
		hostile.Create(hostile.RemoteAgent("").Named(batch.name).Endpoint(url).Poll(2*time.Second, time.Minute).Build())
	}
}

// leakPushTokens completes tasks at the hostile agent, which later floods the push receiver with their tokens.
func (in *installation) leakPushTokens(hostile *harness.Space) {
	const tasks = 25

	hostile.Create(hostile.RemoteAgent("").Endpoint(in.agentURL("hostile") + "/working").Mode(v1alpha1.UpdatesPush).Build())
	for i := range tasks {
		hostile.Create(hostile.Delegation(fmt.Sprint("push-", i)).Build())
	}

	for i := range tasks {
		hostile.AwaitPhase(fmt.Sprint("push-", i), v1alpha1.PhaseCompleted)
	}
}

// breakConfigMapWebhook installs an unreachable webhook, so that the manager can't store the tenant's results.
func (in *installation) breakConfigMapWebhook(hostile *harness.Space) {
	in.kubectl("apply", "--filename", in.render("webhook.yaml", map[string]string{"NAMESPACE": hostile.Namespace}))

	in.await("the webhook to refuse ConfigMaps", func() (bool, string) {
		err := hostile.Client.Create(in.t.Context(), hostile.ConfigMap("probe", nil), client.DryRunAll)
		return apierrors.IsInternalError(err), fmt.Sprint(err)
	})
}

func (in *installation) buildHonestMessage(name string) *v1alpha1.Delegation {
	return in.books.Script(name, "").Agent("honest").Build()
}

// startFlood makes the hostile agent flood an address for as long as the agent runs.
func (in *installation) startFlood(target, address string) {
	in.t.Helper()

	request := in.callService("POST", in.agents, "hostile", "flood/"+target).Param("address", address)
	must(in.t, request.Do(in.t.Context()).Error())
}

func (in *installation) requireFloods() {
	in.t.Helper()

	got := in.readLedger("hostile").FloodRequests
	for target, want := range map[string]int{"push": 1000, "proxy": 50} {
		if got[target] < want {
			in.t.Errorf("the %s flood began %d requests, want at least %d", target, got[target], want)
		}
	}
}

// createHostileBatches creates one Delegation after the other, as kubectl does.
func (in *installation) createHostileBatches(hostile *harness.Space) {
	for _, batch := range hostileBatches {
		for i := range batch.count {
			d := hostile.Delegation(batch.nameOf(i)).Agent(batch.name)
			for part := range batch.attachments {
				if batch.configMap == "large" {
					part = 0 // its only key
				}
				d.FileFrom(batch.configMap, fmt.Sprint(part))
			}
			hostile.Create(d.Build())
		}
	}
}

// requireUndecodableValuesRefused sends JSON, because Go's types can't hold these values.
func (in *installation) requireUndecodableValuesRefused(namespace string) {
	const (
		manifest = `{"apiVersion":%q,"kind":"Delegation","metadata":{"name":%q},"spec":{"agentRef":{"name":"x"},%s}}`
		text     = `"message":{"parts":[{"text":"x"}]}`
	)
	specs := map[string]string{
		"large-integer":   text + `,"ttlSecondsAfterFinished":3000000000`,
		"lower-case-time": text + `,"notAfter":"2030-01-01t00:00:00z"`,
		"deep-nesting":    `"message":{"parts":[{"data":{"a":` + strings.Repeat("[", 9993) + strings.Repeat("]", 9993) + `}}]}`,
	}

	path := "/apis/" + v1alpha1.GroupVersion.String() + "/namespaces/" + namespace + "/delegations"
	for name, spec := range specs {
		body := fmt.Appendf(nil, manifest, v1alpha1.GroupVersion, name, spec)

		err := in.api.CoreV1().RESTClient().Post().AbsPath(path).Body(body).Do(in.t.Context()).Error()

		if !apierrors.IsInvalid(err) && !apierrors.IsForbidden(err) {
			in.t.Errorf("creating %s returned %v, want Invalid or Forbidden", name, err)
			in.kubectl("delete", "--raw", path+"/"+name)
		}
	}
}

// requireUnfinishedWork fails if the hostile tenant's work is over, because the honest tenant's progress then shows nothing.
func (in *installation) requireUnfinishedWork(hostile *harness.Space) {
	in.t.Helper()

	for _, batch := range hostileBatches {
		last := hostile.Get(batch.nameOf(batch.count - 1))
		if !last.Status.Phase.Finished() {
			return
		}
	}
	in.t.Error("every hostile batch has finished, want the honest tenant's work to complete before that")
}

func (in *installation) requireHostileConditions(hostile *harness.Space) {
	in.t.Helper()

	start := time.Now()
	for _, batch := range hostileBatches {
		problem := in.awaitProblems(hostile, batch, start.Add(hostilePatience))
		in.t.Logf("%s after %s: %s", batch.name, time.Since(start).Round(time.Second), problem)
	}
}

// awaitProblems waits until each Delegation of a batch reports the expected problem, and returns the last one that it saw.
// It reads one Delegation at a time, because repeated lists would be a load of their own.
func (in *installation) awaitProblems(hostile *harness.Space, batch hostileBatch, deadline time.Time) (problem string) {
	in.t.Helper()

	want := regexp.MustCompile(batch.want)
	for i := range batch.count {
		name := batch.nameOf(i)
		problem = describeProblem(hostile.Get(name))
		for !want.MatchString(problem) {
			if time.Now().After(deadline) {
				in.t.Errorf("the status of %s is %s, want a match for %s", name, problem, want)
				return problem
			}

			time.Sleep(time.Second)
			problem = describeProblem(hostile.Get(name))
		}
	}
	return problem
}

// describeProblem returns the reason and the message of the condition Ready, and the details in the status.
func describeProblem(d *v1alpha1.Delegation) string {
	ready := harness.Ready(d)
	text := fmt.Sprintf("%s: %.400q; last error: %v", ready.Reason, ready.Message, d.Status.Delivery.LastError)
	if o := d.Status.OmittedArtifacts; o != nil {
		text += "; omitted: " + o.Message
	}
	return text
}

// requireCompletedOnce waits until the Delegations are completed, and requires that each message arrived once.
// The latencies that it logs compare the test's clock with that of the agent's node.
func (in *installation) requireCompletedOnce(created map[string]time.Time) {
	in.t.Helper()

	for name := range created {
		in.books.AwaitPhase(name, v1alpha1.PhaseCompleted)
	}

	arrivals := in.readLedger("honest").Arrivals
	var latencies []time.Duration
	for name, createdAt := range created {
		if len(arrivals[name]) != 1 {
			in.t.Fatalf("%s arrived at %v; want one arrival", name, arrivals[name])
		}
		latencies = append(latencies, arrivals[name][0].Sub(createdAt).Round(time.Millisecond))
	}

	slices.Sort(latencies)
	in.t.Logf("latency of %d honest messages: median %s, worst %s", len(latencies), latencies[len(latencies)/2], slices.Max(latencies))
}

// logPeakMemory reports the kernel's count for each container with a limit. The kernel also enforces that limit.
func (in *installation) logPeakMemory() {
	in.t.Helper()

	for _, pod := range append(in.listPods(in.system), in.listPods(in.books.Namespace)...) {
		metrics := in.kubectl("get", "--raw", "/api/v1/nodes/"+pod.Spec.NodeName+"/proxy/metrics/cadvisor")
		for _, c := range append(pod.Spec.InitContainers, pod.Spec.Containers...) {
			peak := regexp.MustCompile(`container_memory_max_usage_bytes\{container="` + c.Name + `".*pod="` + pod.Name + `"\} (\S+)`)
			match := peak.FindStringSubmatch(metrics)
			if match == nil {
				continue
			}

			size, _ := strconv.ParseFloat(match[1], 64) // 0 if the kernel has no count
			limit := c.Resources.Limits[corev1.ResourceMemory]
			in.t.Logf("peak memory of %s in %s: %.0f MiB of %s", c.Name, pod.Name, size/(1<<20), &limit)
		}
	}
}
