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
	name := object("name", "reconcile-2026-09")

	checkManifests(t, []row{
		{name: "continues", manifest: spec("continues", question("a"))},
		{name: "empty author", manifest: spec("author", ""), invalid: "spec.author"},
		{name: "continues without a name", manifest: spec("continues", object("digest", harness.AnyDigest)), invalid: "spec.continues.name"},
		{name: "continues an empty name", manifest: spec("continues", question("")), invalid: "spec.continues.name"},
		{name: "refines", manifest: spec("refines", []any{name})},
		{name: "empty refines", manifest: spec("refines", []any{}), invalid: "spec.refines"},
		{name: "17 refines", manifest: spec("refines", references(17)), invalid: "spec.refines"},
		{name: "16 refines", manifest: spec("refines", references(16))},
		{name: "duplicate refines", manifest: spec("refines", []any{name, name}), invalid: "spec.refines"},
		{
			name:     "refines itself",
			manifest: delegation(set([]any{object("name", "me")}, "spec", "refines"), named("me")),
			invalid:  "spec.refines",
		},
		{name: "continues itself", manifest: delegation(set(question("me"), "spec", "continues"), named("me")), invalid: "spec.continues"},
		{name: "continues with an invalid name", manifest: spec("continues", question("Not_A_Name")), invalid: "spec.continues.name"},
		{
			name:     "agentRef with an invalid name",
			manifest: delegation(set("Not_A_Name", "spec", "agentRef", "name")),
			invalid:  "spec.agentRef.name",
		},
		{name: "huge activeDeadlineSeconds", manifest: spec("activeDeadlineSeconds", int64(9999999999)), invalid: "spec.activeDeadlineSeconds"},
		{name: "refines an empty name", manifest: spec("refines", []any{object("name", "")}), invalid: "spec.refines[0].name"},
		{
			name:     "continues and refines",
			manifest: delegation(set(question("a"), "spec", "continues"), set([]any{name}, "spec", "refines")),
			invalid:  "spec",
		},
		{name: "attempted with a messageId", manifest: delegation(set(true, "spec", "attempted"), set("m-71", "spec", "messageId"))},
		{name: "attempted false without a messageId", manifest: spec("attempted", false)},
		{
			name:     "ttlSecondsAfterFinished above 32 bits",
			manifest: spec("ttlSecondsAfterFinished", int64(3_000_000_000)),
			invalid:  "spec.ttlSecondsAfterFinished",
		},
		{name: "output in the status", manifest: spec("output", object("store", "Status")), invalid: "spec.output.store"},
		{name: "suspend", manifest: spec("suspend", true)},
		{name: "suspend as a string", manifest: spec("suspend", "yes"), invalid: "spec.suspend"},
		{name: "cancel", manifest: spec("cancel", true)},
		{name: "activeDeadlineSeconds", manifest: spec("activeDeadlineSeconds", int64(1))},
		{name: "activeDeadlineSeconds 0", manifest: spec("activeDeadlineSeconds", int64(0)), invalid: "spec.activeDeadlineSeconds"},
		{name: "ttlSecondsAfterFinished", manifest: spec("ttlSecondsAfterFinished", int64(0))},
		{
			name:     "negative ttlSecondsAfterFinished",
			manifest: spec("ttlSecondsAfterFinished", int64(-1)),
			invalid:  "spec.ttlSecondsAfterFinished",
		},
		{name: "inputTimeout", manifest: spec("inputTimeout", "1s")},
		{name: "inputTimeout too short", manifest: spec("inputTimeout", "0s"), invalid: "spec.inputTimeout"},
		{name: "deliveryDeadline", manifest: spec("deliveryDeadline", "1s")},
		{name: "deliveryDeadline too short", manifest: spec("deliveryDeadline", "999ms"), invalid: "spec.deliveryDeadline"},
		{name: "malformed deliveryDeadline", manifest: spec("deliveryDeadline", "three days"), invalid: "spec.deliveryDeadline"},
		{name: "notAfter", manifest: spec("notAfter", "2026-10-01T00:00:00Z")},
		{name: "malformed notAfter", manifest: spec("notAfter", "tomorrow"), invalid: "spec.notAfter"},
		{name: "deletionPolicy", manifest: spec("deletionPolicy", "Orphan")},
		{name: "unknown deletionPolicy", manifest: spec("deletionPolicy", "Delete"), invalid: "spec.deletionPolicy"},
		{name: "onUnknown", manifest: spec("onUnknown", "Resend")},
		{name: "unknown onUnknown", manifest: spec("onUnknown", "Retry"), invalid: "spec.onUnknown"},
		{name: "output", manifest: spec("output", object("store", "None"))},
		{name: "unknown output", manifest: spec("output", object("store", "Disk")), invalid: "spec.output.store"},
	})
}

// A copy of a sent Delegation without its messageId would be a new message that can never be sent.
func TestAttemptedWithoutMessageIDIsRefusedWithTheRemedy(t *testing.T) {
	s := cluster.Space(t)

	err := tryCreate(t, s, delegation(set(true, "spec", "attempted")))

	checkContains(t, "the refusal", requireRefused(t, err, "spec.attempted").Message, "remove attempted")
}

func TestReplyWithoutAValidDigestIsRefusedWithTheRemedy(t *testing.T) {
	s := cluster.Space(t)
	digest := func(value string) change { return set(value, "spec", "continues", "digest") }

	for name, given := range map[string]change{
		"a missing digest":       unset("spec", "continues", "digest"),
		"an empty digest":        digest(""),
		"a short digest":         digest(harness.AnyDigest[1:]),
		"a long digest":          digest(harness.AnyDigest + "0"),
		"a digest in upper case": digest(strings.ToUpper(harness.AnyDigest)),
		"a placeholder":          digest("DIGEST"),
	} {
		t.Run("refuses "+name, func(t *testing.T) {
			err := tryCreate(t, s, delegation(set(question("job"), "spec", "continues"), given))

			if !apierrors.IsInvalid(err) {
				t.Fatalf("got %v; want Invalid", err)
			}
			checkContains(t, "the refusal", err.Error(), "digest", "status.questions", "kubectl delegation reply")
		})
	}
}

func TestDelegationRetrySchema(t *testing.T) {
	policy := func(pairs ...any) change { return set(object(pairs...), "spec", "retry") }
	request := func(field string, value any) change {
		return all(set(retryRequest(1), "spec", "retryRequest"), set(value, "spec", "retryRequest", field))
	}
	reply := set(question("job"), "spec", "continues")

	checkManifests(t, []row{
		{name: "retry with a limit and a backoff", manifest: delegation(policy("limit", int64(100), "backoff", "1m"))},
		{name: "retry without a limit", manifest: delegation(policy()), invalid: "spec.retry.limit"},
		{name: "retry with a limit of 101", manifest: delegation(policy("limit", int64(101))), invalid: "spec.retry.limit"},
		{name: "retry on a reply", manifest: delegation(reply, policy("limit", int64(1))), invalid: "spec.retry"},
		{name: "retryRequest with force", manifest: delegation(request("force", true))},
		{
			name:     "retryRequest for the longest id of a retry",
			manifest: delegation(request("messageId", strings.Repeat("m", 200)+"-retry-1000000")),
		},
		{name: "retryRequest with number 0", manifest: delegation(request("number", int64(0))), invalid: "spec.retryRequest.number"},
		{name: "retryRequest with an empty author", manifest: delegation(request("author", "")), invalid: "spec.retryRequest.author"},
		{
			name:     "retryRequest without a messageId",
			manifest: delegation(set(object("number", int64(1)), "spec", "retryRequest")),
			invalid:  "spec.retryRequest.messageId",
		},
		{name: "retryRequest on a reply", manifest: delegation(reply, request("number", int64(1))), invalid: "spec.retryRequest"},
	})
}

func TestRemoteAgentContract(t *testing.T) {
	endpoint := func(members ...any) *unstructured.Unstructured {
		return remoteAgent(set([]any{object(append([]any{"url", "https://a.example.com"}, members...)...)}, "spec", "interfaces"))
	}
	binding := func(name string) *unstructured.Unstructured { return endpoint("protocolBinding", name) }
	contract := func(field, value string) *unstructured.Unstructured {
		return remoteAgent(set(value, "spec", "contract", field))
	}

	checkManifests(t, []row{
		{name: "JSON-RPC", manifest: binding("JSONRPC")},
		{name: "HTTP+JSON", manifest: binding("HTTP+JSON")},
		{name: "gRPC", manifest: binding("GRPC")},
		{name: "contextId", manifest: contract("contextId", "Server")},
		{name: "a URL without a host", manifest: remoteAgent(set("https://", "spec", "cardURL")), invalid: "spec.cardURL"},
		{
			name:     "a URL with credentials",
			manifest: remoteAgent(set("https://user:pw@a.example.com", "spec", "cardURL")),
			invalid:  "spec.cardURL",
		},
		{name: "version 0.2", manifest: endpoint("protocolVersion", "0.2"), invalid: "spec.interfaces[0].protocolVersion"},
		{name: "version 0.30", manifest: endpoint("protocolVersion", "0.30"), invalid: "spec.interfaces[0].protocolVersion"},
		{name: "0.3", manifest: endpoint("protocolVersion", "0.3")},
		{name: "0.3.0 over JSON-RPC", manifest: endpoint("protocolVersion", "0.3.0", "protocolBinding", "JSONRPC", "tenant", "")},
		{name: "0.3 over gRPC", manifest: endpoint("protocolVersion", "0.3", "protocolBinding", "GRPC"), invalid: "spec.interfaces[0]"},
		{name: "0.3 with a tenant", manifest: endpoint("protocolVersion", "0.3", "tenant", "acme"), invalid: "spec.interfaces[0]"},
		{name: "1.0 with a tenant", manifest: endpoint("protocolVersion", "1.0", "protocolBinding", "GRPC", "tenant", "acme")},
		{name: "unknown contextId", manifest: contract("contextId", "Other"), invalid: "spec.contract.contextId"},
	})
}

func TestResolutionSchema(t *testing.T) {
	resolution := func(action string, pairs ...any) *unstructured.Unstructured {
		return delegation(set(object(pairs...), "spec", "resolution"), set(action, "spec", "resolution", "action"))
	}
	const first = int64(1)

	checkManifests(t, []row{
		{name: "Adopt", manifest: resolution("Adopt", "attempt", first, "taskId", "t-5a")},
		{
			name:     "Adopt of the longest id that the operator keeps",
			manifest: resolution("Adopt", "attempt", first, "taskId", strings.Repeat("t", 1024)),
		},
		{name: "Adopt without a task", manifest: resolution("Adopt", "attempt", first), invalid: "spec.resolution.taskId"},
		{name: "Adopt without an attempt", manifest: resolution("Adopt", "taskId", "t-5a"), invalid: "spec.resolution.attempt"},
		{name: "Resend", manifest: resolution("Resend", "attempt", first)},
		{name: "Resend with a task", manifest: resolution("Resend", "attempt", first, "taskId", "t-5a"), invalid: "spec.resolution.taskId"},
		{name: "Resend without an attempt", manifest: resolution("Resend"), invalid: "spec.resolution.attempt"},
		{name: "Done with a task and a note", manifest: resolution("Done", "attempt", first, "taskId", "t-5a", "note", "the bank shows it")},
		{name: "Done with a task that was found without an attempt", manifest: resolution("Done", "taskId", "t-5a")},
		{
			name:     "Done with a note that is too long",
			manifest: resolution("Done", "attempt", first, "note", strings.Repeat("n", 1025)),
			invalid:  "spec.resolution.note",
		},
		{name: "Abandon", manifest: resolution("Abandon", "attempt", first)},
		{name: "Abandon without an attempt or a task", manifest: resolution("Abandon"), invalid: "spec.resolution.attempt"},
		{name: "no action", manifest: delegation(set(object("attempt", first), "spec", "resolution")), invalid: "spec.resolution.action"},
		{name: "unknown action", manifest: resolution("Ignore", "attempt", first), invalid: "spec.resolution.action"},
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
	err := s.Client.Update(t.Context(), d)

	if err != nil {
		t.Errorf("got %v; want the new resolution to be accepted", err)
	}
}

// question builds a valid spec.continues.
func question(job string) map[string]any { return object("name", job, "digest", harness.AnyDigest) }

func retryRequest(number int64) map[string]any { return object("number", number, "messageId", "m-71") }

func references(n int) []any {
	var out []any
	for i := range n {
		out = append(out, object("name", fmt.Sprintf("d-%d", i)))
	}
	return out
}
