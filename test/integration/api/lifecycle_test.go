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
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestDelegationLifecycleSchema(t *testing.T) {
	spec := func(field string, value any) *unstructured.Unstructured { return delegation(set(value, "spec", field)) }
	name := object("name", "reconcile-2026-09")

	checkManifests(t, []row{
		{name: "accepts a reply to a question", manifest: spec("continues", question("a"))},
		{
			name:     "refuses activeDeadlineSeconds on a reply",
			manifest: delegation(asReply(), set(int64(60), "spec", "activeDeadlineSeconds")),
			invalid:  "spec.activeDeadlineSeconds",
		},
		{
			name:     "refuses inputTimeout on a reply",
			manifest: delegation(asReply(), set("1h", "spec", "inputTimeout")),
			invalid:  "spec.inputTimeout",
		},
		{
			name:     "refuses safeToRepeat on a reply",
			manifest: delegation(asReply(), set(true, "spec", "safeToRepeat")),
			invalid:  "spec.safeToRepeat",
		},
		{name: "refuses an empty author", manifest: spec("author", ""), invalid: "spec.author"},
		{
			name:     "refuses continues without a name",
			manifest: spec("continues", object("digest", harness.AnyDigest)),
			invalid:  "spec.continues.name",
		},
		{name: "refuses an empty name in continues", manifest: spec("continues", question("")), invalid: "spec.continues.name"},
		{name: "accepts a reference in refines", manifest: spec("refines", []any{name})},
		{name: "refuses an empty list in refines", manifest: spec("refines", []any{}), invalid: "spec.refines"},
		{name: "refuses 17 references in refines", manifest: spec("refines", references(17)), invalid: "spec.refines"},
		{name: "accepts 16 references in refines", manifest: spec("refines", references(16))},
		{name: "refuses a duplicate in refines", manifest: spec("refines", []any{name, name}), invalid: "spec.refines"},
		{
			name:     "refuses a Delegation that refines itself",
			manifest: delegation(set([]any{object("name", "me")}, "spec", "refines"), named("me")),
			invalid:  "spec.refines",
		},
		{
			name:     "refuses a Delegation that continues itself",
			manifest: delegation(set(question("me"), "spec", "continues"), named("me")),
			invalid:  "spec.continues",
		},
		{
			name:     "refuses continues with an invalid name",
			manifest: spec("continues", question("Not_A_Name")),
			invalid:  "spec.continues.name",
		},
		{
			name:     "refuses an agentRef with an invalid name",
			manifest: delegation(set("Not_A_Name", "spec", "agentRef", "name")),
			invalid:  "spec.agentRef.name",
		},
		{
			name:     "refuses a huge activeDeadlineSeconds",
			manifest: spec("activeDeadlineSeconds", int64(9999999999)),
			invalid:  "spec.activeDeadlineSeconds",
		},
		{name: "refuses an empty name in refines", manifest: spec("refines", []any{object("name", "")}), invalid: "spec.refines[0].name"},
		{
			name:     "refuses continues together with refines",
			manifest: delegation(set(question("a"), "spec", "continues"), set([]any{name}, "spec", "refines")),
			invalid:  "spec",
		},
		{
			name:     "accepts attempted with a messageId",
			manifest: delegation(set(true, "spec", "attempted"), set("m-71", "spec", "messageId")),
		},
		{name: "accepts attempted false without a messageId", manifest: spec("attempted", false)},
		{
			name:     "refuses ttlSecondsAfterFinished above 32 bits",
			manifest: spec("ttlSecondsAfterFinished", int64(3_000_000_000)),
			invalid:  "spec.ttlSecondsAfterFinished",
		},
		{name: "refuses output in the status", manifest: spec("output", object("store", "Status")), invalid: "spec.output.store"},
		{name: "accepts suspend set to true", manifest: spec("suspend", true)},
		{name: "refuses suspend as a string", manifest: spec("suspend", "yes"), invalid: "spec.suspend"},
		{name: "accepts cancel set to true", manifest: spec("cancel", true)},
		{name: "accepts an activeDeadlineSeconds of 1", manifest: spec("activeDeadlineSeconds", int64(1))},
		{
			name:     "refuses an activeDeadlineSeconds of 0",
			manifest: spec("activeDeadlineSeconds", int64(0)),
			invalid:  "spec.activeDeadlineSeconds",
		},
		{name: "accepts a ttlSecondsAfterFinished of 0", manifest: spec("ttlSecondsAfterFinished", int64(0))},
		{
			name:     "refuses a negative ttlSecondsAfterFinished",
			manifest: spec("ttlSecondsAfterFinished", int64(-1)),
			invalid:  "spec.ttlSecondsAfterFinished",
		},
		{name: "accepts an inputTimeout of 1s", manifest: spec("inputTimeout", "1s")},
		{name: "refuses an inputTimeout that is too short", manifest: spec("inputTimeout", "0s"), invalid: "spec.inputTimeout"},
		{name: "accepts a deliveryDeadline of 1s", manifest: spec("deliveryDeadline", "1s")},
		{
			name:     "refuses a deliveryDeadline that is too short",
			manifest: spec("deliveryDeadline", "999ms"),
			invalid:  "spec.deliveryDeadline",
		},
		{name: "refuses a malformed deliveryDeadline", manifest: spec("deliveryDeadline", "three days"), invalid: "spec.deliveryDeadline"},
		{name: "accepts a timestamp in notAfter", manifest: spec("notAfter", "2026-10-01T00:00:00Z")},
		{name: "refuses a malformed notAfter", manifest: spec("notAfter", "tomorrow"), invalid: "spec.notAfter"},
		{name: "accepts the deletionPolicy Orphan", manifest: spec("deletionPolicy", "Orphan")},
		{name: "refuses an unknown deletionPolicy", manifest: spec("deletionPolicy", "Delete"), invalid: "spec.deletionPolicy"},
		{name: "accepts safeToRepeat", manifest: spec("safeToRepeat", true)},
		{name: "accepts the output store None", manifest: spec("output", object("store", "None"))},
		{name: "refuses an unknown output store", manifest: spec("output", object("store", "Disk")), invalid: "spec.output.store"},
	})
}

// A copy of a sent Delegation without its messageId would be a new message that can never be sent.
func TestAttemptedWithoutMessageIDIsRefusedWithTheRemedy(t *testing.T) {
	s := cluster.Space(t)

	err := tryCreate(t, s, delegation(set(true, "spec", "attempted")))

	assert.Contains(t, "the refusal", requireRefused(t, err, "spec.attempted").Message, "remove attempted")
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
			assert.Contains(t, "the refusal", err.Error(), "digest", "status.questions", "kubectl delegation reply")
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
		{name: "accepts retry with a limit and a backoff", manifest: delegation(policy("limit", int64(100), "backoff", "1m"))},
		{name: "refuses retry without a limit", manifest: delegation(policy()), invalid: "spec.retry.limit"},
		{name: "refuses retry with a limit of 101", manifest: delegation(policy("limit", int64(101))), invalid: "spec.retry.limit"},
		{name: "refuses retry on a reply", manifest: delegation(reply, policy("limit", int64(1))), invalid: "spec.retry"},
		{name: "accepts a retryRequest with force", manifest: delegation(request("force", true))},
		{
			name:     "accepts a retryRequest for the longest id of a retry",
			manifest: delegation(request("messageId", strings.Repeat("m", 200)+"-retry-1000000")),
		},
		{
			name:     "refuses a retryRequest with number 0",
			manifest: delegation(request("number", int64(0))),
			invalid:  "spec.retryRequest.number",
		},
		{
			name:     "refuses a retryRequest with an empty author",
			manifest: delegation(request("author", "")),
			invalid:  "spec.retryRequest.author",
		},
		{
			name:     "refuses a retryRequest without a messageId",
			manifest: delegation(set(object("number", int64(1)), "spec", "retryRequest")),
			invalid:  "spec.retryRequest.messageId",
		},
		{name: "refuses a retryRequest on a reply", manifest: delegation(reply, request("number", int64(1))), invalid: "spec.retryRequest"},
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
		{name: "accepts JSON-RPC", manifest: binding("JSONRPC")},
		{name: "accepts HTTP+JSON", manifest: binding("HTTP+JSON")},
		{name: "accepts gRPC", manifest: binding("GRPC")},
		{name: "accepts a valid contextId", manifest: contract("contextId", "Server")},
		{name: "refuses a URL without a host", manifest: remoteAgent(set("https://", "spec", "cardURL")), invalid: "spec.cardURL"},
		{
			name:     "refuses a URL with credentials",
			manifest: remoteAgent(set("https://user:pw@a.example.com", "spec", "cardURL")),
			invalid:  "spec.cardURL",
		},
		{name: "refuses version 0.2", manifest: endpoint("protocolVersion", "0.2"), invalid: "spec.interfaces[0].protocolVersion"},
		{name: "refuses version 0.30", manifest: endpoint("protocolVersion", "0.30"), invalid: "spec.interfaces[0].protocolVersion"},
		{name: "accepts version 0.3", manifest: endpoint("protocolVersion", "0.3")},
		{name: "accepts 0.3.0 over JSON-RPC", manifest: endpoint("protocolVersion", "0.3.0", "protocolBinding", "JSONRPC", "tenant", "")},
		{
			name:     "refuses 0.3 over gRPC",
			manifest: endpoint("protocolVersion", "0.3", "protocolBinding", "GRPC"),
			invalid:  "spec.interfaces[0]",
		},
		{name: "refuses 0.3 with a tenant", manifest: endpoint("protocolVersion", "0.3", "tenant", "acme"), invalid: "spec.interfaces[0]"},
		{name: "accepts 1.0 with a tenant", manifest: endpoint("protocolVersion", "1.0", "protocolBinding", "GRPC", "tenant", "acme")},
		{name: "refuses an unknown contextId", manifest: contract("contextId", "Other"), invalid: "spec.contract.contextId"},
	})
}

func TestResolutionSchema(t *testing.T) {
	resolution := func(action string, pairs ...any) *unstructured.Unstructured {
		return delegation(set(object(pairs...), "spec", "resolution"), set(action, "spec", "resolution", "action"))
	}
	const first = int64(1)

	checkManifests(t, []row{
		{name: "accepts Adopt", manifest: resolution("Adopt", "attempt", first, "taskId", "t-5a")},
		{
			name:     "accepts Adopt of the longest id that the operator keeps",
			manifest: resolution("Adopt", "attempt", first, "taskId", strings.Repeat("t", 1024)),
		},
		{name: "refuses Adopt without a task", manifest: resolution("Adopt", "attempt", first), invalid: "spec.resolution.taskId"},
		{name: "refuses Adopt without an attempt", manifest: resolution("Adopt", "taskId", "t-5a"), invalid: "spec.resolution.attempt"},
		{name: "accepts Resend", manifest: resolution("Resend", "attempt", first)},
		{
			name:     "refuses Resend with a task",
			manifest: resolution("Resend", "attempt", first, "taskId", "t-5a"),
			invalid:  "spec.resolution.taskId",
		},
		{name: "refuses Resend without an attempt", manifest: resolution("Resend"), invalid: "spec.resolution.attempt"},
		{
			name:     "accepts Done with a task and a note",
			manifest: resolution("Done", "attempt", first, "taskId", "t-5a", "note", "the bank shows it"),
		},
		{name: "accepts Done for a job that has sent nothing", manifest: resolution("Done")},
		{name: "accepts Done with a task that was found without an attempt", manifest: resolution("Done", "taskId", "t-5a")},
		{
			name:     "refuses Done with a note that is too long",
			manifest: resolution("Done", "attempt", first, "note", strings.Repeat("n", 1025)),
			invalid:  "spec.resolution.note",
		},
		{name: "accepts Abandon", manifest: resolution("Abandon", "attempt", first)},
		{name: "refuses Abandon without an attempt or a task", manifest: resolution("Abandon"), invalid: "spec.resolution.attempt"},
		{
			name:     "refuses no action",
			manifest: delegation(set(object("attempt", first), "spec", "resolution")),
			invalid:  "spec.resolution.action",
		},
		{name: "refuses an unknown action", manifest: resolution("Ignore", "attempt", first), invalid: "spec.resolution.action"},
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
