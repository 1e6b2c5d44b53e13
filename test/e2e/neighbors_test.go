// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package e2e

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2asrv"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/harness"
)

func TestCardsThatNeverArriveHoldUpNoOtherNamespace(t *testing.T) {
	t.Parallel()
	s, other := cluster.Space(t), cluster.Space(t)
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }))
	t.Cleanup(silent.Close)
	s.StartManager("--namespaces", s.Namespace+","+other.Namespace)
	url := harness.StartInstantAgent(t, harness.AnswerCompletedTask)
	s.Create(s.RemoteAgent(url).Build())
	s.AwaitAgentReady(harness.AgentName)
	for i := range 40 {
		s.Create(s.RemoteAgent(silent.URL).Named(fmt.Sprint("silent-", i)).Build())
	}
	other.Create(other.RemoteAgent(url).Build(), other.Delegation("d").Build())
	other.AwaitPhase("d", v1alpha1.PhaseCompleted)
}

// memoryLimit is the manager's limit in the chart.
const memoryLimit = 512 << 20

// startNeighbors starts one manager for a hostile and an honest namespace. requireUnharmed checks the honest one, and the memory.
func startNeighbors(t *testing.T) (hostile *harness.Space, start func(), requireUnharmed func()) {
	hostile, honest := cluster.Space(t), cluster.Space(t)
	honest.Create(honest.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build(), honest.ConfigMap("input", map[string]string{"file": "text"}))
	var manager *harness.Process
	start = func() { manager = hostile.StartManager("--namespaces", hostile.Namespace+","+honest.Namespace) }
	return hostile, start, func() {
		t.Helper()
		honest.Create(honest.Script("honest", "now size=300000").FileFrom("input", "file").Build())
		honest.AwaitPhase("honest", v1alpha1.PhaseCompleted)
		peak := manager.PeakMemory()
		if t.Logf("peak memory: %d MiB", peak>>20); peak > memoryLimit {
			t.Errorf("the manager took %d MiB", peak>>20)
		}
	}
}

func TestResponsesWithMillionsOfValuesStopNobody(t *testing.T) {
	t.Parallel()
	s, start, requireUnharmed := startNeighbors(t)
	const task = `"result":{"task":{"id":"t","status":{"state":"TASK_STATE_COMPLETED"`
	bombs := []struct {
		name, head, value, tail string
		reason                  v1alpha1.Reason
	}{
		{"error", `"error":{"code":-32602,"message":"no","data":[`, `0,`, `0]}`, v1alpha1.ReasonRejected},
		{"metadata", task + `},"metadata":{"a":[`, `{},`, `{}]}}}`, v1alpha1.ReasonCompleted},
		{"parts", task + `,"message":{"parts":[`, `"",`, `""]}}}}`, v1alpha1.ReasonCompleted},
	}
	for _, b := range bombs {
		var packed bytes.Buffer
		packer, _ := gzip.NewWriterLevel(&packed, gzip.BestSpeed)
		_, _ = io.WriteString(packer, `{"jsonrpc":"2.0",`+b.head+strings.Repeat(b.value, 30<<20/len(b.value))+b.tail+`}`)
		_ = packer.Close()
		agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Encoding", "gzip")
			_, _ = w.Write(packed.Bytes())
		}))
		t.Cleanup(agent.Close)
		s.Create(s.RemoteAgent(agent.URL).Named(b.name).Endpoint(agent.URL).Lookup(v1alpha1.LookupNone, shortSettle).AttemptTimeout(2*time.Minute).Build(),
			s.Delegation(b.name).Agent(b.name).Build())
	}
	start()
	for _, b := range bombs {
		if d := s.AwaitReason(b.name, b.reason); b.reason == v1alpha1.ReasonCompleted && d.Status.OmittedArtifacts == nil {
			t.Errorf("%s doesn't say that its results are missing", b.name)
		}
	}
	requireUnharmed()
}

func TestBacklogOfLargeMessagesStopsNobody(t *testing.T) {
	skipIfShort(t)
	t.Parallel()
	const count = 15
	s, start, requireUnharmed := startNeighbors(t)
	agent := harness.StartScriptedAgent(t, harness.Switches{})
	agent.Down()
	s.Create(s.RemoteAgent(agent.URL).Endpoint(agent.URL).Lookup(v1alpha1.LookupNone, shortSettle).Build(),
		s.ConfigMap("large", map[string]string{"file": strings.Repeat("2026-09-01,4711,12.50\n", 40_000)}))
	for n := range 2 * count {
		d := s.Script(fmt.Sprint("backlog-", n), "now")
		for range 8 {
			d.FileFrom("large", "file")
		}
		if n >= count {
			d.Suspended()
		}
		s.Create(d.Build())
	}
	start()
	for n := range count {
		s.AwaitReason(fmt.Sprint("backlog-", n), v1alpha1.ReasonAgentUnreachable)
		s.AwaitReason(fmt.Sprint("backlog-", count+n), v1alpha1.ReasonSuspended)
	}
	requireUnharmed()
}

func TestMessageWithManyAttachmentsIsSentThroughASlowAPIServer(t *testing.T) {
	t.Parallel()
	s, agent := cluster.Space(t), harness.StartScriptedAgent(t, harness.Switches{})
	var reads atomic.Int32
	s.StartManagerBehind(s.StartAPIProxy(func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.Contains(r.URL.Path, "/configmaps/invoices-") {
				reads.Add(1)
				time.Sleep(100 * time.Millisecond)
			}
			next.ServeHTTP(w, r)
		})
	}))
	const objects = 20
	d := s.Script("invoices", "now")
	for n := range objects {
		name := fmt.Sprint("invoices-", n)
		s.Create(s.ConfigMap(name, map[string]string{"front": "invoice", "back": "terms"}))
		d.FileFrom(name, "front").FileFrom(name, "back")
	}
	s.Create(s.RemoteAgent(agent.URL).Build())
	s.AwaitAgentReady(harness.AgentName)
	s.Create(d.Build())
	s.AwaitPhase("invoices", v1alpha1.PhaseCompleted)
	if parts := agent.Tasks("invoices")[0].Parts; len(parts) != 1+2*objects || reads.Load() != objects {
		t.Errorf("the agent got %d parts after %d reads of %d ConfigMaps", len(parts), reads.Load(), objects)
	}
}

// breakConfigMaps has the API server call a webhook that is down for each new ConfigMap of a namespace.
func breakConfigMaps(t *testing.T, s *harness.Space) (repair func()) {
	hook := &admissionv1.ValidatingWebhookConfiguration{ObjectMeta: metav1.ObjectMeta{Name: s.Namespace}, Webhooks: []admissionv1.ValidatingWebhook{{
		Name: "down.example.com", SideEffects: new(admissionv1.SideEffectClassNone), AdmissionReviewVersions: []string{"v1"},
		ClientConfig:      admissionv1.WebhookClientConfig{URL: new("https://127.0.0.1:1/")},
		NamespaceSelector: &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: s.Namespace}},
		Rules: []admissionv1.RuleWithOperations{{
			Operations: []admissionv1.OperationType{admissionv1.Create},
			Rule:       admissionv1.Rule{APIGroups: []string{""}, APIVersions: []string{"v1"}, Resources: []string{"configmaps"}},
		}},
	}}}
	s.Create(hook)
	harness.Eventually(t, harness.Patience, "the webhook to be called", func(context.Context) (bool, string) {
		output, err := s.TryKubectl("create", "configmap", "probe", "--dry-run=server")
		return err != nil, output
	})
	return func() { s.Delete(hook) }
}

func TestResultsWaitForAWebhookThatIsDown(t *testing.T) {
	t.Parallel()
	s, start, requireUnharmed := startNeighbors(t)
	long := strings.Repeat("x", 3000) // too long for the status
	agent, forgetful := harness.StartScriptedAgent(t, harness.Switches{}), harness.StartScriptedAgent(t, harness.Switches{})
	once := harness.StartScriptedAgent(t, harness.Switches{ResultOnlyInResponse: true})
	direct := harness.StartInstantAgent(t, func(*a2asrv.ExecutorContext) a2a.Event {
		return a2a.NewMessage(a2a.MessageRoleAgent, a2a.NewTextPart(long))
	})
	repair := breakConfigMaps(t, s)
	deleted := s.Delegation("deleted").Agent("direct").Build()
	s.Create(s.RemoteAgent(agent.URL).Build(), s.RemoteAgent(forgetful.URL).Named("forgetful").Build(),
		s.RemoteAgent(once.URL).Named("once").Build(), s.RemoteAgent(direct).Named("direct").Build(),
		s.Script("polled", "size=3000").Build(), s.Script("forgotten", "now size=3000").Agent("forgetful").Build(),
		s.Script("asks", "now ask=Pay? size=3000").Agent("once").Build(),
		s.Delegation("direct").Agent("direct").Build(), deleted)
	start()
	s.Create(s.Reply("reply", "asks", "Yes").Agent("once").Build())
	for name, hasTask := range map[string]bool{"polled": true, "forgotten": true, "reply": false, "direct": false, "deleted": false} {
		if d := s.AwaitReason(name, v1alpha1.ReasonResultsNotStored, "down.example.com"); (d.Status.TaskID != "") != hasTask {
			t.Errorf("%s has the task %q", name, d.Status.TaskID)
		}
	}
	requireUnharmed()
	s.Delete(deleted)
	s.AwaitGone(deleted)

	forgetful.Forget()
	s.Patch("forgotten", `{"spec":{"cancel":true}}`) // the task has ended, and the agent would only deny it
	s.Kubectl("patch", "remoteagent", "forgetful", "--type=merge", "-p", `{"spec":{"authentication":{"bearer":{"secretRef":{"name":"missing","key":"token"}}}}}`)
	s.AwaitReason("forgotten", v1alpha1.ReasonWaitingForObjects)
	repair()

	for _, name := range []string{"polled", "forgotten", "asks", "direct"} {
		d := s.AwaitPhase(name, v1alpha1.PhaseCompleted)
		if entries := d.Status.Artifacts; len(entries) == 0 || entries[0].Size < int64(len(long)) || d.Status.OmittedArtifacts != nil || d.Status.Attempts != 1 {
			t.Errorf("%s has the results %+v after %d attempts", name, d.Status.Results, d.Status.Attempts)
		}
	}
	s.AwaitPhase("reply", v1alpha1.PhaseCompleted)
	once.RequireReplies("Pay? Yes")
}

func TestResultThatARestartLosesIsMarkedAsMissing(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	agent := harness.StartRPCAgent(t, func(call harness.RPCCall) harness.RPCResponse {
		task := map[string]any{"id": "t-1", "status": map[string]any{"state": "TASK_STATE_COMPLETED"}}
		if call.Method != "SendMessage" {
			return harness.RPCResponse{Result: task}
		}
		task["artifacts"] = []any{map[string]any{"artifactId": "a", "parts": []any{map[string]any{"text": strings.Repeat("x", 3000)}}}}
		return harness.RPCResponse{Result: map[string]any{"task": task}}
	})
	breakConfigMaps(t, s)
	s.Create(s.RemoteAgent(agent).Endpoint(agent).Lookup(v1alpha1.LookupNone, shortSettle).Build(), s.Delegation("once").Build())
	manager := s.StartManager()
	s.AwaitReason("once", v1alpha1.ReasonResultsNotStored)
	manager.Kill()
	s.StartManager()
	if d := s.AwaitPhase("once", v1alpha1.PhaseCompleted); d.Status.OmittedArtifacts == nil {
		t.Errorf("the status doesn't say that the result is missing: %+v", d.Status)
	}
}
