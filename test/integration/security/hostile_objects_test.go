// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package security

import (
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/client-go/rest"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// The API server refuses huge or deeply nested manifests with a short response, so they never reach the manager.
func TestHugeManifests(t *testing.T) {
	const maxResponseBytes = 1 << 20

	s := cluster.Space(t)
	tests := map[string]struct {
		body string
		// applyAs is the name for a server-side apply. Without it, the manifest is posted.
		applyAs    string
		wantStatus int
	}{
		"a million parts are too large": {
			body:       manifest("million", textParts(1_000_000)),
			wantStatus: http.StatusRequestEntityTooLarge,
		},
		"a million parts are too large to apply": {
			body:       manifest("million", textParts(1_000_000)),
			applyAs:    "million",
			wantStatus: http.StatusRequestEntityTooLarge,
		},
		"10,000 parts are invalid": {
			body:       manifest("many", textParts(10_000)),
			wantStatus: http.StatusUnprocessableEntity,
		},
		"one part too many is invalid": {
			body:       manifest("one", textParts(65)),
			wantStatus: http.StatusUnprocessableEntity,
		},
		"very deep data is malformed": {
			body:       manifest("deep", `{"data":`+nest("a", 100_000, "1")+`}`),
			wantStatus: http.StatusBadRequest,
		},
		"aliases of aliases are malformed": {
			body:       bomb("bomb"),
			applyAs:    "bomb",
			wantStatus: http.StatusBadRequest,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			status, text := sendManifest(t, s, tt.body, tt.applyAs)

			if status != tt.wantStatus {
				t.Errorf("got status %d; want %d: %.300s", status, tt.wantStatus, text)
			}
			if len(text) > maxResponseBytes {
				t.Errorf("the response has %d bytes; want at most %d", len(text), maxResponseBytes)
			}
		})
	}
}

// An older schema has accepted values that Go can't decode. The first manager receives them in a watch, the second one
// in a list.
func TestUndecodableObjectsStopNothingElse(t *testing.T) {
	s := cluster.Space(t)
	agent := harness.StartAgent(t)
	slowAgent := harness.StartAgent(t, "--delay=10m")
	manager := s.StartManager()
	createObjectsToDamage(s, agent, slowAgent)

	t.Log("The running manager names each field that it can't decode")
	s.WithLooseSchemas(func() {
		makeObjectsUndecodable(s)
		awaitReportsOfUndecodableFields(s)

		manager.Stop()
		patchSpec(s, "delegation/large", `"ttlSecondsAfterFinished":4000000000`)
	})

	t.Log("A new manager starts, and does other work")
	s.StartManager()
	s.Create(s.Reconciliation("other").Build())
	s.AwaitPhase("other", v1alpha1.PhaseCompleted)
	s.AwaitReason("large", v1alpha1.ReasonInvalidSpec, "4000000000")
	checkPluginHandlesUndecodable(t, s)

	t.Log("Nothing was sent or lost")
	checkNothingWasSentOrLost(t, s, agent)

	t.Log("Corrected objects continue, and the others can be deleted")
	correctObjectsAndAwaitProgress(s)
	s.Kubectl("delete", "delegation/done", "delegation/unwanted", "remoteagent/broken")
}

// undecodableFields has, by the name of a Delegation, a spec field and a value for it that Go can't decode.
var undecodableFields = map[string]struct {
	field string
	value string
}{
	"time":     {field: "notAfter", value: `"2130-01-01t00:00:00z"`},
	"large":    {field: "ttlSecondsAfterFinished", value: "3000000000"},
	"fraction": {field: "activeDeadlineSeconds", value: "100.00000001"},
}

// createObjectsToDamage creates valid objects of each kind, and Delegations that are finished, running and suspended.
func createObjectsToDamage(s *harness.Space, agent, slowAgent *harness.Agent) {
	s.Create(
		s.RemoteAgent(agent.URL).Build(),
		s.RemoteAgent(agent.URL).Named("broken").Build(),
		s.RemoteAgent(slowAgent.URL).Named("slow").Build(),
		s.Schedule("@yearly", s.Reconciliation("broken").Build()),
		s.Reconciliation("done").Build(),
		s.Reconciliation("running").Agent("slow").Build(),
		s.Reconciliation("unwanted").Agent("slow").Build(),
	)
	for name := range undecodableFields {
		s.Create(s.Reconciliation(name).MessageID(name).Suspended().Build())
	}

	s.AwaitPhase("done", v1alpha1.PhaseCompleted)
	s.AwaitReason("running", v1alpha1.ReasonWorking, "hasn't begun")
	s.AwaitReason("unwanted", v1alpha1.ReasonWorking, "hasn't begun")
}

func makeObjectsUndecodable(s *harness.Space) {
	for name, u := range undecodableFields {
		patchSpec(s, "delegation/"+name, fmt.Sprintf(`"suspend":false,%q:%s`, u.field, u.value))
	}
	patchSpec(s, "delegation/done", `"ttlSecondsAfterFinished":3000000000`)
	patchSpec(s, "delegation/running", `"ttlSecondsAfterFinished":3000000000`)
	patchSpec(s, "delegation/unwanted", `"ttlSecondsAfterFinished":3000000000`)
	patchSpec(s, "remoteagent/broken", `"delivery":{"attemptTimeout":"3d"}`)
	patchSpec(s, "delegationschedule/broken", `"template":{"spec":{"ttlSecondsAfterFinished":3000000000}}`)
}

func awaitReportsOfUndecodableFields(s *harness.Space) {
	s.AwaitReason("running", v1alpha1.ReasonInvalidSpec)
	s.AwaitAgentReason("broken", v1alpha1.ConditionStalled, v1alpha1.ReasonInvalidSpec, "spec.delivery.attemptTimeout")
	for name, u := range undecodableFields {
		s.AwaitReason(name, v1alpha1.ReasonInvalidSpec, "spec."+u.field, u.value)
	}
	s.AwaitSchedule("broken", "to name its field", func(schedule *v1alpha1.DelegationSchedule) bool {
		stalled := meta.FindStatusCondition(schedule.Status.Conditions, v1alpha1.ConditionStalled)
		return stalled != nil && strings.Contains(stalled.Message, "spec.template.spec.ttlSecondsAfterFinished")
	})
}

func checkNothingWasSentOrLost(t *testing.T, s *harness.Space, agent *harness.Agent) {
	t.Helper()

	if d := s.Get("done"); !harness.HasReason(d, v1alpha1.ReasonCompleted) {
		t.Errorf("a finished Delegation has lost its outcome: %s", harness.Describe(d))
	}
	for name := range undecodableFields {
		agent.Require(name, 0, 0)
		if s.Get(name).DecodeError == "" {
			t.Errorf("a write has erased the field of %s", name)
		}
	}
}

func correctObjectsAndAwaitProgress(s *harness.Space) {
	for name, u := range undecodableFields {
		patchSpec(s, "delegation/"+name, fmt.Sprintf(`%q:null`, u.field))
		s.AwaitPhase(name, v1alpha1.PhaseCompleted)
	}

	patchSpec(s, "delegationschedule/broken", `"template":{"spec":{"ttlSecondsAfterFinished":null}}`)
	s.AwaitSchedule("broken", "to continue", func(schedule *v1alpha1.DelegationSchedule) bool {
		return v1alpha1.ReadyReason(schedule.Status.Conditions) == v1alpha1.ReasonScheduled
	})

	patchSpec(s, "delegation/running", `"ttlSecondsAfterFinished":null`)
	s.AwaitReason("running", v1alpha1.ReasonWorking, "hasn't begun")
}

// patchSpec merges JSON members into the spec of an object.
func patchSpec(s *harness.Space, object, members string) {
	s.Kubectl("patch", object, "--type=merge", "-p", `{"spec":{`+members+`}}`)
}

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
		aliases := slices.Repeat([]string{fmt.Sprintf("*a%d", i-1)}, 10)
		fmt.Fprintf(&out, "a%d: &a%d [%s]\n", i, i, strings.Join(aliases, ", "))
	}

	out.WriteString("spec: {agentRef: {name: finance}, message: {parts: *a9}}\n")
	return out.String()
}

func textParts(count int) string {
	return strings.TrimSuffix(strings.Repeat(`{"text":"a"},`, count), ",")
}

// sendManifest sends a Delegation without decoding it, and returns the status and the body of the response.
func sendManifest(t *testing.T, s *harness.Space, body, applyAs string) (int, []byte) {
	t.Helper()

	method := http.MethodPost
	mediaType := "application/json"
	url := strings.TrimSuffix(admin.Host, "/") + "/apis/a2a.delegation.dev/v1alpha1/namespaces/" + s.Namespace + "/delegations"
	if applyAs != "" {
		method = http.MethodPatch
		mediaType = "application/apply-patch+yaml"
		url += "/" + applyAs + "?fieldManager=test"
	}

	req, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", mediaType)

	httpClient, err := rest.HTTPClientFor(admin)
	if err != nil {
		t.Fatal(err)
	}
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
	return resp.StatusCode, text
}

// checkPluginHandlesUndecodable checks that the plugin lists undecodable Delegations, and refuses to copy one.
func checkPluginHandlesUndecodable(t *testing.T, s *harness.Space) {
	t.Helper()

	listed := s.Plugin("", "get")
	if listed.Code != 0 || !strings.Contains(listed.Stdout, "fraction") {
		t.Errorf("the plugin doesn't list the Delegations: %s", listed.Output)
	}

	copied := s.Plugin("", "create", "copy", "--from=time")
	if copied.Code == 0 || !strings.Contains(copied.Output, "spec.notAfter") {
		t.Errorf("the plugin copies a Delegation without its field: %s", copied.Output)
	}
}
