// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"fmt"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestDelegationLifecycleSchema(t *testing.T) {
	spec := func(field string, value any) *unstructured.Unstructured { return delegation(set(value, "spec", field)) }
	name := part("name", "reconcile-2026-09")
	run(t, []row{
		{name: "continues", manifest: spec("continues", question("a"))},
		{name: "empty author", manifest: spec("author", ""), field: "spec.author"},
		{name: "continues without a name", manifest: spec("continues", part("digest", harness.AnyDigest)), field: "spec.continues.name"},
		{name: "continues an empty name", manifest: spec("continues", question("")), field: "spec.continues.name"},
		{name: "refines", manifest: spec("refines", []any{name})},
		{name: "empty refines", manifest: spec("refines", []any{}), field: "spec.refines"},
		{name: "17 refines", manifest: spec("refines", references(17)), field: "spec.refines"},
		{name: "16 refines", manifest: spec("refines", references(16))},
		{name: "duplicate refines", manifest: spec("refines", []any{name, name}), field: "spec.refines"},
		{name: "refines itself", manifest: delegation(set([]any{part("name", "me")}, "spec", "refines"), named("me")), field: "spec.refines"},
		{name: "continues itself", manifest: delegation(set(question("me"), "spec", "continues"), named("me")), field: "spec.continues"},
		{name: "continues with an invalid name", manifest: spec("continues", question("Not_A_Name")), field: "spec.continues.name"},
		{name: "agentRef with an invalid name", manifest: delegation(set("Not_A_Name", "spec", "agentRef", "name")), field: "spec.agentRef.name"},
		{name: "huge activeDeadlineSeconds", manifest: spec("activeDeadlineSeconds", int64(9999999999)), field: "spec.activeDeadlineSeconds"},
		{name: "refines an empty name", manifest: spec("refines", []any{part("name", "")}), field: "spec.refines[0].name"},
		{
			name:     "continues and refines",
			manifest: delegation(set(question("a"), "spec", "continues"), set([]any{name}, "spec", "refines")),
			field:    "spec",
		},
		{name: "attempted with a messageId", manifest: delegation(set(true, "spec", "attempted"), set("m-71", "spec", "messageId"))},
		{name: "attempted false without a messageId", manifest: spec("attempted", false)},
		{
			name:     "ttlSecondsAfterFinished above 32 bits",
			manifest: spec("ttlSecondsAfterFinished", int64(3_000_000_000)),
			field:    "spec.ttlSecondsAfterFinished",
		},
		{name: "output in the status", manifest: spec("output", part("store", "Status")), field: "spec.output.store"},
		{name: "suspend", manifest: spec("suspend", true)},
		{name: "suspend as a string", manifest: spec("suspend", "yes"), field: "spec.suspend"},
		{name: "cancel", manifest: spec("cancel", true)},
		{name: "activeDeadlineSeconds", manifest: spec("activeDeadlineSeconds", int64(1))},
		{name: "activeDeadlineSeconds 0", manifest: spec("activeDeadlineSeconds", int64(0)), field: "spec.activeDeadlineSeconds"},
		{name: "ttlSecondsAfterFinished", manifest: spec("ttlSecondsAfterFinished", int64(0))},
		{name: "negative ttlSecondsAfterFinished", manifest: spec("ttlSecondsAfterFinished", int64(-1)), field: "spec.ttlSecondsAfterFinished"},
		{name: "inputTimeout", manifest: spec("inputTimeout", "1s")},
		{name: "inputTimeout too short", manifest: spec("inputTimeout", "0s"), field: "spec.inputTimeout"},
		{name: "deliveryDeadline", manifest: spec("deliveryDeadline", "1s")},
		{name: "deliveryDeadline too short", manifest: spec("deliveryDeadline", "999ms"), field: "spec.deliveryDeadline"},
		{name: "malformed deliveryDeadline", manifest: spec("deliveryDeadline", "three days"), field: "spec.deliveryDeadline"},
		{name: "notAfter", manifest: spec("notAfter", "2026-10-01T00:00:00Z")},
		{name: "malformed notAfter", manifest: spec("notAfter", "tomorrow"), field: "spec.notAfter"},
		{name: "deletionPolicy", manifest: spec("deletionPolicy", "Orphan")},
		{name: "unknown deletionPolicy", manifest: spec("deletionPolicy", "Delete"), field: "spec.deletionPolicy"},
		{name: "onUnknown", manifest: spec("onUnknown", "Resend")},
		{name: "unknown onUnknown", manifest: spec("onUnknown", "Retry"), field: "spec.onUnknown"},
		{name: "output", manifest: spec("output", part("store", "None"))},
		{name: "unknown output", manifest: spec("output", part("store", "Disk")), field: "spec.output.store"},
	})
}

// A copy of a sent Delegation without its messageId would be a new message that can never be sent.
func TestAttemptedWithoutMessageIDIsRefusedWithTheRemedy(t *testing.T) {
	err := try(t, cluster.Space(t), delegation(set(true, "spec", "attempted")))
	if cause := requireRefused(t, err, "spec.attempted"); !strings.Contains(cause.Message, "remove attempted") {
		t.Errorf("the refusal does not say what to do instead: %s", cause.Message)
	}
}

func TestReplyWithoutAValidDigestIsRefusedWithTheRemedy(t *testing.T) {
	s := cluster.Space(t)
	digest := func(value string) change { return set(value, "spec", "continues", "digest") }
	for name, spoil := range map[string]change{
		"missing":     unset("spec", "continues", "digest"),
		"empty":       digest(""),
		"too short":   digest(harness.AnyDigest[1:]),
		"too long":    digest(harness.AnyDigest + "0"),
		"upper case":  digest(strings.ToUpper(harness.AnyDigest)),
		"placeholder": digest("DIGEST"),
	} {
		t.Run(name, func(t *testing.T) {
			err := try(t, s, delegation(set(question("job"), "spec", "continues"), spoil))
			for _, want := range []string{"digest", "status.questions", "kubectl delegation reply"} {
				if !apierrors.IsInvalid(err) || !strings.Contains(err.Error(), want) {
					t.Errorf("got %v; want a refusal that names %q", err, want)
				}
			}
		})
	}
}

// question builds a valid spec.continues.
func question(job string) map[string]any { return part("name", job, "digest", harness.AnyDigest) }

func retryRequest(number int64) map[string]any { return part("number", number, "messageId", "m-71") }

func TestDelegationRetrySchema(t *testing.T) {
	policy := func(pairs ...any) change { return set(part(pairs...), "spec", "retry") }
	request := func(field string, value any) change {
		return both(set(retryRequest(1), "spec", "retryRequest"), set(value, "spec", "retryRequest", field))
	}
	reply := set(question("job"), "spec", "continues")
	run(t, []row{
		{name: "retry with a limit and a backoff", manifest: delegation(policy("limit", int64(100), "backoff", "1m"))},
		{name: "retry without a limit", manifest: delegation(policy()), field: "spec.retry.limit"},
		{name: "retry with a limit of 101", manifest: delegation(policy("limit", int64(101))), field: "spec.retry.limit"},
		{name: "retry on a reply", manifest: delegation(reply, policy("limit", int64(1))), field: "spec.retry"},
		{name: "retryRequest with force", manifest: delegation(request("force", true))},
		{
			name:     "retryRequest for the longest id of a retry",
			manifest: delegation(request("messageId", strings.Repeat("m", 200)+"-retry-1000000")),
		},
		{name: "retryRequest with number 0", manifest: delegation(request("number", int64(0))), field: "spec.retryRequest.number"},
		{name: "retryRequest with an empty author", manifest: delegation(request("author", "")), field: "spec.retryRequest.author"},
		{
			name:     "retryRequest without a messageId",
			manifest: delegation(set(part("number", int64(1)), "spec", "retryRequest")),
			field:    "spec.retryRequest.messageId",
		},
		{name: "retryRequest on a reply", manifest: delegation(reply, request("number", int64(1))), field: "spec.retryRequest"},
	})
}

// named gives a manifest a name of its own.
func named(name string) change {
	return func(u *unstructured.Unstructured) { u.SetGenerateName(""); u.SetName(name) }
}

func references(n int) []any {
	var out []any
	for i := range n {
		out = append(out, part("name", fmt.Sprintf("d-%d", i)))
	}
	return out
}

func TestRemoteAgentContract(t *testing.T) {
	endpoint := func(members ...any) *unstructured.Unstructured {
		return remoteAgent(set([]any{part(append([]any{"url", "https://a.example.com"}, members...)...)}, "spec", "interfaces"))
	}
	binding := func(name string) *unstructured.Unstructured { return endpoint("protocolBinding", name) }
	contract := func(field, value string) *unstructured.Unstructured {
		return remoteAgent(set(value, "spec", "contract", field))
	}
	run(t, []row{
		{name: "JSON-RPC", manifest: binding("JSONRPC")},
		{name: "HTTP+JSON", manifest: binding("HTTP+JSON")},
		{name: "gRPC", manifest: binding("GRPC")},
		{name: "contextId", manifest: contract("contextId", "Server")},
		{name: "a URL without a host", manifest: remoteAgent(set("https://", "spec", "cardURL")), field: "spec.cardURL"},
		{name: "a URL with credentials", manifest: remoteAgent(set("https://user:pw@a.example.com", "spec", "cardURL")), field: "spec.cardURL"},
		{name: "version 0.2", manifest: endpoint("protocolVersion", "0.2"), field: "spec.interfaces[0].protocolVersion"},
		{name: "version 0.30", manifest: endpoint("protocolVersion", "0.30"), field: "spec.interfaces[0].protocolVersion"},
		{name: "0.3", manifest: endpoint("protocolVersion", "0.3")},
		{name: "0.3.0 over JSON-RPC", manifest: endpoint("protocolVersion", "0.3.0", "protocolBinding", "JSONRPC", "tenant", "")},
		{name: "0.3 over gRPC", manifest: endpoint("protocolVersion", "0.3", "protocolBinding", "GRPC"), field: "spec.interfaces[0]"},
		{name: "0.3 with a tenant", manifest: endpoint("protocolVersion", "0.3", "tenant", "acme"), field: "spec.interfaces[0]"},
		{name: "1.0 with a tenant", manifest: endpoint("protocolVersion", "1.0", "protocolBinding", "GRPC", "tenant", "acme")},
		{name: "unknown contextId", manifest: contract("contextId", "Other"), field: "spec.contract.contextId"},
	})
}

func TestResolutionSchema(t *testing.T) {
	resolution := func(action string, pairs ...any) *unstructured.Unstructured {
		return delegation(set(part(pairs...), "spec", "resolution"), set(action, "spec", "resolution", "action"))
	}
	const first = int64(1)
	run(t, []row{
		{name: "Adopt", manifest: resolution("Adopt", "attempt", first, "taskId", "t-5a")},
		{
			name:     "Adopt of the longest id that the operator keeps",
			manifest: resolution("Adopt", "attempt", first, "taskId", strings.Repeat("t", 1024)),
		},
		{name: "Adopt without a task", manifest: resolution("Adopt", "attempt", first), field: "spec.resolution.taskId"},
		{name: "Adopt without an attempt", manifest: resolution("Adopt", "taskId", "t-5a"), field: "spec.resolution.attempt"},
		{name: "Resend", manifest: resolution("Resend", "attempt", first)},
		{name: "Resend with a task", manifest: resolution("Resend", "attempt", first, "taskId", "t-5a"), field: "spec.resolution.taskId"},
		{name: "Resend without an attempt", manifest: resolution("Resend"), field: "spec.resolution.attempt"},
		{name: "Done with a task and a note", manifest: resolution("Done", "attempt", first, "taskId", "t-5a", "note", "the bank shows it")},
		{name: "Done with a task that was found without an attempt", manifest: resolution("Done", "taskId", "t-5a")},
		{
			name:     "Done with a note that is too long",
			manifest: resolution("Done", "attempt", first, "note", strings.Repeat("n", 1025)),
			field:    "spec.resolution.note",
		},
		{name: "Abandon", manifest: resolution("Abandon", "attempt", first)},
		{name: "Abandon without an attempt or a task", manifest: resolution("Abandon"), field: "spec.resolution.attempt"},
		{name: "no action", manifest: delegation(set(part("attempt", first), "spec", "resolution")), field: "spec.resolution.action"},
		{name: "unknown action", manifest: resolution("Ignore", "attempt", first), field: "spec.resolution.action"},
	})
}

// A user who has adopted a task can still end the Delegation.
func TestResolutionCanChangeAfterItWasCarriedOut(t *testing.T) {
	s := cluster.Space(t)
	d := s.Delegation("d").Build()
	d.Spec.Resolution = &v1alpha1.Resolution{Action: v1alpha1.ResolutionAdopt, Attempt: 1, TaskID: "t-5a"}
	s.Create(d)
	d.Status.Phase = v1alpha1.PhaseWorking
	d.Status.Delivery.Resolution = &v1alpha1.ResolutionStatus{Action: v1alpha1.ResolutionAdopt, Attempt: 1, TaskID: "t-5a", Time: metav1.Now()}
	if err := s.Client.Status().Update(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	d.Spec.Resolution.Action = v1alpha1.ResolutionDone
	if err := s.Client.Update(t.Context(), d); err != nil {
		t.Errorf("refused: %v", err)
	}
}
