// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"fmt"
	"maps"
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

// maxLatency is the longest time from the creation of an honest tenant's Delegation to its arrival at the agent.
const maxLatency = 2 * time.Second

// hostilePatience limits the wait for the hostile tenant's own work, which the budgets slow down on purpose.
const hostilePatience = 10 * time.Minute

// hostileBatch is a number of equal Delegations with their own RemoteAgent.
type hostileBatch struct {
	name  string
	count int
	// path chooses the response of the hostile agent. Without a path the agent is down.
	path string
	// attachments is the number of parts that come from configMap.
	configMap   string
	attachments int
	// want matches the result of describeProblem.
	want string
}

func (b hostileBatch) nameOf(i int) string { return fmt.Sprint(b.name, "-", i) }

var hostileBatches = []hostileBatch{
	{name: "bomb-error", count: 2, path: "/bomb/error", want: "^Rejected: .*InvalidParams"},
	{name: "bomb-metadata", count: 2, path: "/bomb/metadata", want: omitted},
	{name: "bomb-parts", count: 2, path: "/bomb/parts", want: omitted},
	{name: "backlog", count: 100, configMap: "large", attachments: 8, want: "^AgentUnreachable: "},
	{name: "attachments", count: 1, path: "/honest", configMap: "small", attachments: 40, want: "^Completed: "},
	{name: "huge-results", count: 4, path: "/result/31457280", want: omitted},
	{name: "large-results", count: 8, path: "/result/3000000", want: notStored},
	{name: "results", count: 1000, path: "/result/3000", want: notStored},
}

const (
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
	in.books.Create(in.books.Reconciliation("through-flood").Agent("sidecar").Build())
	in.requireOneTask(in.books.Namespace, "through-flood")
	in.requireHostileConditions(hostile)

	in.requireTimelyArrivals(stopSending())
	if floods := in.readLedger("hostile").FloodRequests; floods["push"] < 1000 || floods["proxy"] < 50 {
		in.t.Errorf("the floods began only these requests: %v", floods)
	}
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

	small := map[string]string{}
	for i := range 40 {
		small[fmt.Sprint(i)] = "invoice"
	}
	hostile.Create(hostile.ConfigMap("small", small), hostile.ConfigMap("large", map[string]string{"0": strings.Repeat("x", 900<<10)}))
	for _, batch := range hostileBatches {
		url := in.agentURL("hostile") + batch.path
		if batch.path == "" {
			url = in.agentURL("down")
		}
		hostile.Create(hostile.RemoteAgent("").Named(batch.name).Endpoint(url).Poll(2*time.Second, time.Minute).Build())
	}

	// The agent floods the push receiver with the tokens of these tasks.
	hostile.Create(hostile.RemoteAgent("").Endpoint(in.agentURL("hostile") + "/honest").Mode(v1alpha1.UpdatesPush).Build())
	for i := range 25 {
		hostile.Create(hostile.Delegation(fmt.Sprint("push-", i)).Build())
	}
	for i := range 25 {
		hostile.AwaitPhase(fmt.Sprint("push-", i), v1alpha1.PhaseCompleted)
	}

	in.kubectl("apply", "--filename", in.render("webhook.yaml", map[string]string{"NAMESPACE": hostile.Namespace}))
	in.await("the webhook to refuse ConfigMaps", func() (bool, string) {
		err := hostile.Client.Create(in.t.Context(), hostile.ConfigMap("probe", nil), client.DryRunAll)
		return apierrors.IsInternalError(err), fmt.Sprint(err)
	})
	return hostile
}

func (in *installation) buildHonestMessage(name string) *v1alpha1.Delegation {
	return in.books.Script(name, "").Agent("honest").Build()
}

func (in *installation) startFlood(target, address string) {
	in.t.Helper()
	must(in.t, in.callService("POST", in.agents, "hostile", "flood/"+target).Param("address", address).Do(in.t.Context()).Error())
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
	const text = `"message":{"parts":[{"text":"x"}]}`
	path := "/apis/" + v1alpha1.GroupVersion.String() + "/namespaces/" + namespace + "/delegations"
	for name, spec := range map[string]string{
		"large-integer":   text + `,"ttlSecondsAfterFinished":3000000000`,
		"lower-case-time": text + `,"notAfter":"2030-01-01t00:00:00z"`,
		"deep-nesting":    `"message":{"parts":[{"data":{"a":` + strings.Repeat("[", 9993) + strings.Repeat("]", 9993) + `}}]}`,
	} {
		body := fmt.Appendf(nil,
			`{"apiVersion":%q,"kind":"Delegation","metadata":{"name":%q},"spec":{"agentRef":{"name":"x"},%s}}`,
			v1alpha1.GroupVersion, name, spec)
		err := in.api.CoreV1().RESTClient().Post().AbsPath(path).Body(body).Do(in.t.Context()).Error()
		if !apierrors.IsInvalid(err) && !apierrors.IsForbidden(err) {
			in.t.Errorf("the API server didn't refuse %s: %v", name, err)
			in.kubectl("delete", "--raw", path+"/"+name)
		}
	}
}

// requireHostileConditions reads one Delegation at a time, because repeated lists would be a load of their own.
func (in *installation) requireHostileConditions(hostile *harness.Space) {
	in.t.Helper()
	start := time.Now()
	for _, batch := range hostileBatches {
		want, got := regexp.MustCompile(batch.want), ""
		for i := 0; i < batch.count; {
			if got = describeProblem(hostile.Get(batch.nameOf(i))); want.MatchString(got) {
				i++
			} else if time.Since(start) < hostilePatience {
				time.Sleep(time.Second)
			} else {
				in.t.Errorf("the status of %s doesn't match %s", batch.nameOf(i), want)
				break
			}
		}
		in.t.Logf("%s after %s: %s", batch.name, time.Since(start).Round(time.Second), got)
	}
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

// requireTimelyArrivals compares the test's clock with that of the agent's node.
func (in *installation) requireTimelyArrivals(created map[string]time.Time) {
	in.t.Helper()
	for name := range created {
		in.books.AwaitPhase(name, v1alpha1.PhaseCompleted)
	}
	arrivals, latencies := in.readLedger("honest").Arrivals, map[string]time.Duration{}
	for name, at := range created {
		if len(arrivals[name]) != 1 {
			in.t.Fatalf("%s arrived at %v; want one arrival", name, arrivals[name])
		}
		latencies[name] = arrivals[name][0].Sub(at).Round(time.Millisecond)
	}
	sorted := slices.Sorted(maps.Values(latencies))
	in.t.Logf("latency of %d honest messages: median %s, worst %s", len(sorted), sorted[len(sorted)/2], slices.Max(sorted))
	maps.DeleteFunc(latencies, func(_ string, latency time.Duration) bool { return latency <= maxLatency })
	if len(latencies) > 0 {
		in.t.Errorf("%d honest messages took longer than %s: %v", len(latencies), maxLatency, latencies)
	}
}

// logPeakMemory reports the kernel's count for each container with a limit. The kernel also enforces that limit.
func (in *installation) logPeakMemory() {
	in.t.Helper()
	for _, pod := range append(in.listPods(in.system), in.listPods(in.books.Namespace)...) {
		metrics := in.kubectl("get", "--raw", "/api/v1/nodes/"+pod.Spec.NodeName+"/proxy/metrics/cadvisor")
		for _, c := range append(pod.Spec.InitContainers, pod.Spec.Containers...) {
			peak := regexp.MustCompile(`container_memory_max_usage_bytes\{container="` + c.Name + `".*pod="` + pod.Name + `"\} (\S+)`)
			if match := peak.FindStringSubmatch(metrics); match != nil {
				size, _ := strconv.ParseFloat(match[1], 64) // 0 if the kernel has no count
				in.t.Logf("peak memory of %s in %s: %.0f MiB of %s", c.Name, pod.Name, size/(1<<20), new(c.Resources.Limits[corev1.ResourceMemory]))
			}
		}
	}
}
