// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

const jsonType, yamlType = "application/json", "application/apply-patch+yaml"

// manifest is a Delegation with these parts, in JSON; every JSON is YAML too.
func manifest(name, parts string) string {
	return fmt.Sprintf(`{"apiVersion":"a2a.delegation.dev/v1alpha1","kind":"Delegation","metadata":{"name":%q},`+
		`"spec":{"agentRef":{"name":"finance"},"message":{"parts":[%s]}}}`, name, parts)
}

// bomb is a Delegation in YAML whose parts are aliases of aliases: 10^9 parts in 1 KiB.
func bomb(name string) string {
	var out strings.Builder
	out.WriteString("apiVersion: a2a.delegation.dev/v1alpha1\nkind: Delegation\nmetadata: {name: " + name + "}\n")
	out.WriteString("a0: &a0 {text: a}\n")
	for i := 1; i <= 9; i++ {
		alias := fmt.Sprintf("*a%d", i-1)
		fmt.Fprintf(&out, "a%d: &a%d [%s]\n", i, i, strings.Join(strings.Split(strings.Repeat(alias+" ", 10)[:len(alias)*10+9], " "), ", "))
	}
	out.WriteString("spec: {agentRef: {name: finance}, message: {parts: *a9}}\n")
	return out.String()
}

// The API server refuses huge or deeply nested manifests with a short response, so they never reach the manager.
func TestHugeManifests(t *testing.T) {
	s := cluster.Space(t)
	httpClient, err := rest.HTTPClientFor(admin)
	if err != nil {
		t.Fatal(err)
	}
	url := strings.TrimSuffix(admin.Host, "/") + "/apis/a2a.delegation.dev/v1alpha1/namespaces/" + s.Namespace + "/delegations"
	million := strings.TrimSuffix(strings.Repeat(`{"text":"a"},`, 1_000_000), ",")
	nested := strings.Repeat(`{"a":`, 100_000) + "1" + strings.Repeat("}", 100_000)
	for _, c := range []struct {
		name, method, path, mediaType, body string
		status                              int
	}{
		{"a million parts", http.MethodPost, "", jsonType, manifest("million", million), 413},
		{"a million parts, applied", http.MethodPatch, "/million?fieldManager=test", yamlType, manifest("million", million), 413},
		{"10,000 parts", http.MethodPost, "", jsonType, manifest("many", million[:10_000*len(`{"text":"a"},`)-1]), 422},
		{"one part too many", http.MethodPost, "", jsonType, manifest("one", million[:65*len(`{"text":"a"},`)-1]), 422},
		{"data that is very deep", http.MethodPost, "", jsonType, manifest("deep", `{"data":`+nested+`}`), 400},
		{"aliases of aliases", http.MethodPatch, "/bomb?fieldManager=test", yamlType, bomb("bomb"), 400},
	} {
		t.Run(c.name, func(t *testing.T) {
			req, err := http.NewRequestWithContext(t.Context(), c.method, url+c.path, strings.NewReader(c.body))
			if err != nil {
				t.Fatal(err)
			}
			req.Header.Set("Content-Type", c.mediaType)
			httpClient.Timeout = harness.Patience
			resp, err := httpClient.Do(req)
			if err != nil {
				t.Fatal(err)
			}
			defer func() { _ = resp.Body.Close() }()
			text, err := io.ReadAll(resp.Body)
			if err != nil {
				t.Fatal(err)
			}
			if resp.StatusCode != c.status || len(text) > 1<<20 {
				t.Errorf("status %d with %d bytes: %.300s", resp.StatusCode, len(text), text)
			}
		})
	}
}

// An older schema has accepted values that Go can't decode. The first manager receives them in a watch, the second one
// in a list.
func TestUndecodableObjectsStopNothingElse(t *testing.T) {
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	manager := s.StartManager()
	values := map[string]struct{ field, value string }{
		"time":     {"notAfter", `"2130-01-01t00:00:00z"`},
		"large":    {"ttlSecondsAfterFinished", "3000000000"},
		"fraction": {"activeDeadlineSeconds", "100.00000001"},
	}
	s.Create(s.RemoteAgent(agent.URL).Build(), s.RemoteAgent(agent.URL).Named("broken").Build(),
		s.Schedule("@yearly", s.Reconciliation("broken").Build()), s.Reconciliation("done").Build(),
		s.RemoteAgent(harness.StartAgent(t, "--delay=10m").URL).Named("slow").Build(), s.Reconciliation("running").Agent("slow").Build())
	s.Create(s.Reconciliation("unwanted").Agent("slow").Build())
	for name := range values {
		s.Create(s.Reconciliation(name).MessageID(name).Suspended().Build())
	}
	s.AwaitPhase("done", v1alpha1.PhaseCompleted)
	s.AwaitReason("running", v1alpha1.ReasonWorking, "hasn't begun")
	s.AwaitReason("unwanted", v1alpha1.ReasonWorking, "hasn't begun")
	patch := func(object, spec string) { s.Kubectl("patch", object, "--type=merge", "-p", `{"spec":{`+spec+`}}`) }
	s.WithLooseSchemas(func() {
		for name, v := range values {
			patch("delegation/"+name, fmt.Sprintf(`"suspend":false,%q:%s`, v.field, v.value))
		}
		patch("delegation/done", `"ttlSecondsAfterFinished":3000000000`)
		patch("delegation/running", `"ttlSecondsAfterFinished":3000000000`)
		patch("delegation/unwanted", `"ttlSecondsAfterFinished":3000000000`)
		patch("remoteagent/broken", `"delivery":{"attemptTimeout":"3d"}`)
		patch("delegationschedule/broken", `"template":{"spec":{"ttlSecondsAfterFinished":3000000000}}`)
		s.AwaitReason("running", v1alpha1.ReasonInvalidSpec)
		s.AwaitAgentReason("broken", v1alpha1.ConditionStalled, v1alpha1.ReasonInvalidSpec, "spec.delivery.attemptTimeout")
		for name, v := range values {
			s.AwaitReason(name, v1alpha1.ReasonInvalidSpec, "spec."+v.field, v.value)
		}
		s.AwaitSchedule("broken", "to name its field", func(schedule *v1alpha1.DelegationSchedule) bool {
			stalled := meta.FindStatusCondition(schedule.Status.Conditions, v1alpha1.ConditionStalled)
			return stalled != nil && strings.Contains(stalled.Message, "spec.template.spec.ttlSecondsAfterFinished")
		})
		manager.Stop()
		patch("delegation/large", `"ttlSecondsAfterFinished":4000000000`)
	})

	s.StartManager()
	s.Create(s.Reconciliation("other").Build())
	s.AwaitPhase("other", v1alpha1.PhaseCompleted)
	s.AwaitReason("large", v1alpha1.ReasonInvalidSpec, "4000000000")
	if ran := s.Plugin("", "get"); ran.Code != 0 || !strings.Contains(ran.Stdout, "fraction") {
		t.Errorf("the plugin doesn't list the Delegations: %s", ran.Output)
	}
	if ran := s.Plugin("", "create", "copy", "--from=time"); ran.Code == 0 || !strings.Contains(ran.Output, "spec.notAfter") {
		t.Errorf("the plugin copies a Delegation without its field: %s", ran.Output)
	}
	if d := s.Get("done"); !harness.HasReason(d, v1alpha1.ReasonCompleted) {
		t.Errorf("a finished Delegation has lost its outcome: %s", harness.Describe(d))
	}
	for name := range values {
		agent.Require(name, 0, 0)
		if s.Get(name).DecodeError == "" {
			t.Errorf("a write has erased the field of %s", name)
		}
	}

	for name, v := range values {
		patch("delegation/"+name, fmt.Sprintf(`%q:null`, v.field))
		s.AwaitPhase(name, v1alpha1.PhaseCompleted)
	}
	patch("delegationschedule/broken", `"template":{"spec":{"ttlSecondsAfterFinished":null}}`)
	s.AwaitSchedule("broken", "to continue", func(schedule *v1alpha1.DelegationSchedule) bool {
		return v1alpha1.ReadyReason(schedule.Status.Conditions) == v1alpha1.ReasonScheduled
	})
	patch("delegation/running", `"ttlSecondsAfterFinished":null`)
	s.AwaitReason("running", v1alpha1.ReasonWorking, "hasn't begun")
	s.Kubectl("delete", "delegation/done", "delegation/unwanted", "remoteagent/broken")
}
