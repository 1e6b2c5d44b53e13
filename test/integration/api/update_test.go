// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Immutable fields can't change even before the message is sent. The refusal names the remedy.
func TestDelegationUpdates(t *testing.T) {
	allFields := []change{
		set("m-71", "spec", "messageId"),
		set("c-09", "spec", "contextId"),
		set([]any{"text/plain"}, "spec", "acceptedOutputModes"),
		parts(object("text", "a"), object("data", object("period", "2026-09"))),
		set(object("priority", "high"), "spec", "message", "metadata"),
	}
	const (
		message   = "spec.message"
		reapply   = "nothing was sent yet, so delete this Delegation and apply it again"
		mayRepeat = "a new Delegation may repeat the work"
	)
	usualAdvice := map[string]string{message: reapply, "spec.agentRef": reapply}

	s := cluster.Space(t)
	reply := []change{set(question("a"), "spec", "continues")}
	attempted := []change{set("m-71", "spec", "messageId"), set(true, "spec", "attempted")}
	tagged := []change{set(object("tier", "gold"), "spec", "requestMetadata")}
	confidential := []change{set("Bucket", "spec", "output", "store")}
	signed := []change{set(s.Kubectl("auth", "whoami", "-o", "jsonpath={.status.userInfo.username}"), "spec", "author")}

	tests := []struct {
		name    string
		given   []change
		update  change
		invalid string
		// advice is a part of the refusal, if it isn't the usual one for the field.
		advice string
	}{
		{name: "labels", given: allFields, update: set("b", "metadata", "labels", "a")},
		{name: "messageId set", update: set("m-71", "spec", "messageId")},
		{name: "contextId set", update: set("c-09", "spec", "contextId")},
		{name: "messageId changed", given: allFields, update: set("m-72", "spec", "messageId"), invalid: "spec.messageId"},
		{name: "messageId removed", given: allFields, update: unset("spec", "messageId"), invalid: "spec.messageId"},
		{name: "contextId changed", given: allFields, update: set("c-10", "spec", "contextId"), invalid: "spec.contextId"},
		{name: "contextId removed", given: allFields, update: unset("spec", "contextId"), invalid: "spec.contextId"},
		{name: "agentRef changed", update: set("other", "spec", "agentRef", "name"), invalid: "spec.agentRef"},
		{name: "text changed", update: parts(object("text", "b")), invalid: message},
		{name: "text changed after an attempt", given: attempted, update: parts(object("text", "b")), invalid: message, advice: mayRepeat},
		{
			name:    "agentRef changed after an attempt",
			given:   attempted,
			update:  set("other", "spec", "agentRef", "name"),
			invalid: "spec.agentRef",
			advice:  mayRepeat,
		},
		{name: "part added", update: parts(object("text", "Reconcile September 2026"), object("text", "b")), invalid: message},
		{name: "part gets a name", update: parts(object("text", "Reconcile September 2026", "filename", "a")), invalid: message},
		{
			name:    "data changed",
			given:   allFields,
			update:  parts(object("text", "a"), object("data", object("period", "2026-10"))),
			invalid: message,
		},
		{
			name:    "data gets a member",
			given:   allFields,
			update:  parts(object("text", "a"), object("data", object("period", "2026-09", "final", true))),
			invalid: message,
		},
		{name: "metadata changed", given: allFields, update: set(object("priority", "low"), "spec", "message", "metadata"), invalid: message},
		{name: "metadata removed", given: allFields, update: unset("spec", "message", "metadata"), invalid: message},
		{name: "requestMetadata kept", given: tagged, update: set(true, "spec", "suspend")},
		{name: "requestMetadata set", update: all(tagged...), invalid: "spec.requestMetadata"},
		{
			name:    "requestMetadata changed",
			given:   tagged,
			update:  set("free", "spec", "requestMetadata", "tier"),
			invalid: "spec.requestMetadata",
		},
		{name: "requestMetadata removed", given: tagged, update: unset("spec", "requestMetadata"), invalid: "spec.requestMetadata"},
		{name: "output modes set", update: set([]any{"text/plain"}, "spec", "acceptedOutputModes"), invalid: "spec.acceptedOutputModes"},
		{
			name:    "output modes changed",
			given:   allFields,
			update:  set([]any{"text/csv"}, "spec", "acceptedOutputModes"),
			invalid: "spec.acceptedOutputModes",
		},
		{name: "continues set", update: all(reply...), invalid: "spec.continues"},
		{name: "continues changed", given: reply, update: set(question("b"), "spec", "continues"), invalid: "spec.continues"},
		{name: "continues removed", given: reply, update: unset("spec", "continues"), invalid: "spec.continues"},
		{name: "digest changed", given: reply, update: set(strings.Repeat("b", 16), "spec", "continues", "digest"), invalid: "spec.continues"},
		{name: "author kept", given: signed, update: set(true, "spec", "cancel")},
		{name: "author added", update: all(signed...), invalid: "spec.author"},
		{name: "author changed", given: signed, update: set("ben", "spec", "author"), invalid: "spec.author"},
		{name: "author removed", given: signed, update: unset("spec", "author"), invalid: "spec.author"},
		{name: "refines set", update: set([]any{object("name", "a")}, "spec", "refines"), invalid: "spec.refines"},
		{
			name:    "refines extended",
			given:   []change{set([]any{object("name", "a")}, "spec", "refines")},
			update:  set([]any{object("name", "a"), object("name", "b")}, "spec", "refines"),
			invalid: "spec.refines",
		},
		{
			name:    "refines removed",
			given:   []change{set([]any{object("name", "a")}, "spec", "refines")},
			update:  unset("spec", "refines"),
			invalid: "spec.refines",
		},
		{name: "retry requested", update: set(retryRequest(1), "spec", "retryRequest")},
		{
			name:   "retry requested again",
			given:  []change{set(retryRequest(1), "spec", "retryRequest")},
			update: set(retryRequest(2), "spec", "retryRequest"),
		},
		{name: "suspend set", update: set(true, "spec", "suspend")},
		{name: "suspend taken back", given: []change{set(true, "spec", "suspend")}, update: set(false, "spec", "suspend")},
		{name: "cancel set", update: set(true, "spec", "cancel")},
		{name: "cancel taken back", given: []change{set(true, "spec", "cancel")}, update: set(false, "spec", "cancel"), invalid: "spec.cancel"},
		{name: "cancel removed", given: []change{set(true, "spec", "cancel")}, update: unset("spec", "cancel"), invalid: "spec.cancel"},
		{name: "attempted set with the messageId", update: all(attempted...)},
		{name: "attempted taken back", given: attempted, update: set(false, "spec", "attempted"), invalid: "spec.attempted"},
		{name: "attempted removed, as by kubectl replace", given: attempted, update: unset("spec", "attempted"), invalid: "spec.attempted"},
		{
			name:  "deadlines and policies changed",
			given: allFields,
			update: all(
				set("1h", "spec", "deliveryDeadline"),
				set(int64(60), "spec", "activeDeadlineSeconds"),
				set("Orphan", "spec", "deletionPolicy"),
				set("Resend", "spec", "onUnknown"),
			),
		},
		{name: "store changed to Bucket", update: all(confidential...)},
		{name: "store stays Bucket", given: confidential, update: set(int64(60), "spec", "output", "ttlSecondsAfterFinished")},
		{
			name:    "store changed from Bucket",
			given:   confidential,
			update:  set("ConfigMap", "spec", "output", "store"),
			invalid: "spec.output.store",
		},
		{name: "store Bucket removed with its output", given: confidential, update: unset("spec", "output"), invalid: "spec.output.store"},
		{name: "output modes removed", given: allFields, update: unset("spec", "acceptedOutputModes"), invalid: "spec.acceptedOutputModes"},
	}
	for _, tt := range tests {
		t.Run(caseName(tt.name, tt.invalid), func(t *testing.T) {
			err := createAndUpdate(t, s, delegation(tt.given...), tt.update)

			requireVerdict(t, err, tt.invalid)
			if tt.invalid != "" {
				wantAdvice := cmp.Or(tt.advice, usualAdvice[tt.invalid], "create a new Delegation")
				checkContains(t, "the refusal", requireRefused(t, err, tt.invalid).Message, wantAdvice)
			}
		})
	}
}

// In a rebuilt cluster, the operator finds a job's task without making an attempt.
func TestEditOfAJobWithAFoundTaskWarnsOfRepeatedWork(t *testing.T) {
	s := cluster.Space(t)
	s.Create(s.Reconciliation("found").Build())
	s.Kubectl("patch", "delegation/found", "--subresource=status", "--type=merge", `--patch={"status":{"taskId":"t-1"}}`)

	out, err := s.TryKubectl("patch", "delegation/found", "--type=merge", `--patch={"spec":{"message":{"parts":[{"text":"b"}]}}}`)

	if err == nil || !strings.Contains(out, "may repeat the work") {
		t.Errorf("the edit ended with %v: %s; want a refusal that warns of repeated work", err, out)
	}
}

// With strict validation, as in kubectl, the API server names an unknown field.
func TestUnknownFieldsAreNamed(t *testing.T) {
	s := cluster.Space(t)
	for field, u := range map[string]*unstructured.Unstructured{
		"mesageId":              delegation(set("m-71", "spec", "mesageId")),
		"retry.when":            delegation(set(object("limit", int64(1), "when", []any{"Undelivered"}), "spec", "retry")),
		"cardUrl":               remoteAgent(set("https://a.example.com", "spec", "cardUrl")),
		"contract.whileWorking": remoteAgent(set("Send", "spec", "contract", "whileWorking")),
	} {
		t.Run("refuses "+field, func(t *testing.T) {
			err := tryCreate(t, s, u)

			if !apierrors.IsBadRequest(err) {
				t.Fatalf("got %v; want BadRequest", err)
			}
			checkContains(t, "the refusal", err.Error(), "unknown field")
		})
	}
}

// The status is written apart from the spec: a manifest's status is dropped, and a status update changes no spec.
func TestStatusSubresource(t *testing.T) {
	s := cluster.Space(t)

	t.Run("a manifest's status is dropped", func(t *testing.T) {
		s := s.In(t)
		d := s.Delegation("with-status").Build()
		d.Status.Phase = v1alpha1.PhaseCompleted

		s.Create(d)

		if got := s.Get(d.Name).Status.Phase; got != "" {
			t.Errorf("the phase is %q; want none", got)
		}
	})

	t.Run("a status update changes no spec", func(t *testing.T) {
		s := s.In(t)
		d := s.Delegation("updated").MessageID("m-71").Build()
		s.Create(d)

		d.Spec.MessageID = "m-72"
		d.Status.Phase = v1alpha1.PhaseWorking
		d.Status.Conditions = notReady("Working")
		if err := s.Client.Status().Update(t.Context(), d); err != nil {
			t.Fatal(err)
		}

		got := s.Get(d.Name)
		if got.Status.Phase != v1alpha1.PhaseWorking || got.Spec.MessageID != "m-71" {
			t.Errorf("got phase %q and messageId %q; want Working and m-71", got.Status.Phase, got.Spec.MessageID)
		}
	})

	t.Run("an unknown phase is refused", func(t *testing.T) {
		d := s.Delegation("sleeping").Build()
		s.In(t).Create(d)

		d.Status.Phase = "Sleeping"
		err := s.Client.Status().Update(t.Context(), d, client.DryRunAll)

		// Kubernetes 1.30 calls the field phase, newer versions status.phase.
		checkContains(t, "the error", fmt.Sprint(err), "phase: Unsupported value")
	})
}
