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
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestIDsCanBeSetOnce(t *testing.T) {
	s := cluster.Space(t)

	checkUpdates(t, s, []updateCase{
		{
			name:   "accepts setting messageId",
			update: set("m-71", "spec", "messageId"),
		},
		{
			name:   "accepts setting contextId",
			update: set("c-09", "spec", "contextId"),
		},
		{
			name:    "refuses changing messageId",
			given:   withOptionalFields(),
			update:  set("m-72", "spec", "messageId"),
			invalid: "spec.messageId",
		},
		{
			name:    "refuses removing messageId",
			given:   withOptionalFields(),
			update:  unset("spec", "messageId"),
			invalid: "spec.messageId",
		},
		{
			name:    "refuses changing contextId",
			given:   withOptionalFields(),
			update:  set("c-10", "spec", "contextId"),
			invalid: "spec.contextId",
		},
		{
			name:    "refuses removing contextId",
			given:   withOptionalFields(),
			update:  unset("spec", "contextId"),
			invalid: "spec.contextId",
		},
	})
}

func TestAgentRefIsImmutable(t *testing.T) {
	s := cluster.Space(t)

	checkUpdates(t, s, []updateCase{
		{
			name:    "refuses another agent",
			update:  set("other", "spec", "agentRef", "name"),
			invalid: "spec.agentRef",
		},
		{
			name:    "refuses another agent after an attempt, and warns of repeated work",
			given:   afterAnAttempt(),
			update:  set("other", "spec", "agentRef", "name"),
			invalid: "spec.agentRef",
			advice:  adviceAfterAnAttempt,
		},
	})
}

func TestMessageIsImmutable(t *testing.T) {
	s := cluster.Space(t)

	checkUpdates(t, s, []updateCase{
		{
			name:    "refuses another text",
			update:  parts(object("text", "b")),
			invalid: "spec.message",
		},
		{
			name:    "refuses another text after an attempt, and warns of repeated work",
			given:   afterAnAttempt(),
			update:  parts(object("text", "b")),
			invalid: "spec.message",
			advice:  adviceAfterAnAttempt,
		},
		{
			name:    "refuses adding a part",
			update:  parts(object("text", "Reconcile September 2026"), object("text", "b")),
			invalid: "spec.message",
		},
		{
			name:    "refuses naming a part",
			update:  parts(object("text", "Reconcile September 2026", "filename", "a")),
			invalid: "spec.message",
		},
		{
			name:    "refuses changing data",
			given:   withOptionalFields(),
			update:  parts(object("text", "a"), object("data", object("period", "2026-10"))),
			invalid: "spec.message",
		},
		{
			name:    "refuses adding a member to data",
			given:   withOptionalFields(),
			update:  parts(object("text", "a"), object("data", object("period", "2026-09", "final", true))),
			invalid: "spec.message",
		},
		{
			name:    "refuses changing the metadata",
			given:   withOptionalFields(),
			update:  set(object("priority", "low"), "spec", "message", "metadata"),
			invalid: "spec.message",
		},
		{
			name:    "refuses removing the metadata",
			given:   withOptionalFields(),
			update:  unset("spec", "message", "metadata"),
			invalid: "spec.message",
		},
	})
}

func TestRequestOptionsAreImmutable(t *testing.T) {
	s := cluster.Space(t)

	checkUpdates(t, s, []updateCase{
		{
			name:   "accepts an update that keeps requestMetadata",
			given:  withRequestMetadata(),
			update: set(true, "spec", "suspend"),
		},
		{
			name:    "refuses setting requestMetadata",
			update:  withRequestMetadata(),
			invalid: "spec.requestMetadata",
		},
		{
			name:    "refuses changing requestMetadata",
			given:   withRequestMetadata(),
			update:  set("free", "spec", "requestMetadata", "tier"),
			invalid: "spec.requestMetadata",
		},
		{
			name:    "refuses removing requestMetadata",
			given:   withRequestMetadata(),
			update:  unset("spec", "requestMetadata"),
			invalid: "spec.requestMetadata",
		},
		{
			name:    "refuses setting the output modes",
			update:  set([]any{"text/plain"}, "spec", "acceptedOutputModes"),
			invalid: "spec.acceptedOutputModes",
		},
		{
			name:    "refuses changing the output modes",
			given:   withOptionalFields(),
			update:  set([]any{"text/csv"}, "spec", "acceptedOutputModes"),
			invalid: "spec.acceptedOutputModes",
		},
		{
			name:    "refuses removing the output modes",
			given:   withOptionalFields(),
			update:  unset("spec", "acceptedOutputModes"),
			invalid: "spec.acceptedOutputModes",
		},
	})
}

func TestReferencesToOtherDelegationsAreImmutable(t *testing.T) {
	s := cluster.Space(t)

	checkUpdates(t, s, []updateCase{
		{
			name:    "refuses setting continues",
			update:  asReply(),
			invalid: "spec.continues",
		},
		{
			name:    "refuses changing continues",
			given:   asReply(),
			update:  set(question("b"), "spec", "continues"),
			invalid: "spec.continues",
		},
		{
			name:    "refuses removing continues",
			given:   asReply(),
			update:  unset("spec", "continues"),
			invalid: "spec.continues",
		},
		{
			name:    "refuses changing the digest",
			given:   asReply(),
			update:  set(strings.Repeat("b", 16), "spec", "continues", "digest"),
			invalid: "spec.continues",
		},
		{
			name:    "refuses setting refines",
			update:  set([]any{object("name", "a")}, "spec", "refines"),
			invalid: "spec.refines",
		},
		{
			name:    "refuses extending refines",
			given:   set([]any{object("name", "a")}, "spec", "refines"),
			update:  set([]any{object("name", "a"), object("name", "b")}, "spec", "refines"),
			invalid: "spec.refines",
		},
		{
			name:    "refuses removing refines",
			given:   set([]any{object("name", "a")}, "spec", "refines"),
			update:  unset("spec", "refines"),
			invalid: "spec.refines",
		},
	})
}

func TestAuthorIsImmutable(t *testing.T) {
	s := cluster.Space(t)

	checkUpdates(t, s, []updateCase{
		{
			name:   "accepts an update that keeps the author",
			given:  authoredByCurrentUser(s),
			update: set(true, "spec", "cancel"),
		},
		{
			name:    "refuses adding an author",
			update:  authoredByCurrentUser(s),
			invalid: "spec.author",
		},
		{
			name:    "refuses changing the author",
			given:   authoredByCurrentUser(s),
			update:  set("ben", "spec", "author"),
			invalid: "spec.author",
		},
		{
			name:    "refuses removing the author",
			given:   authoredByCurrentUser(s),
			update:  unset("spec", "author"),
			invalid: "spec.author",
		},
	})
}

func TestMutableFields(t *testing.T) {
	s := cluster.Space(t)

	checkUpdates(t, s, []updateCase{
		{
			name:   "accepts a new label",
			given:  withOptionalFields(),
			update: set("b", "metadata", "labels", "a"),
		},
		{
			name:   "accepts a retry request",
			update: set(retryRequest(1), "spec", "retryRequest"),
		},
		{
			name:   "accepts a second retry request",
			given:  set(retryRequest(1), "spec", "retryRequest"),
			update: set(retryRequest(2), "spec", "retryRequest"),
		},
		{
			name:   "accepts suspending",
			update: set(true, "spec", "suspend"),
		},
		{
			name:   "accepts resuming",
			given:  set(true, "spec", "suspend"),
			update: set(false, "spec", "suspend"),
		},
		{
			name:  "accepts changing deadlines and policies",
			given: withOptionalFields(),
			update: all(
				set("1h", "spec", "deliveryDeadline"),
				set(int64(60), "spec", "activeDeadlineSeconds"),
				set("Orphan", "spec", "deletionPolicy"),
				set(true, "spec", "safeToRepeat"),
			),
		},
	})
}

func TestIrreversibleFields(t *testing.T) {
	s := cluster.Space(t)

	checkUpdates(t, s, []updateCase{
		{
			name:   "accepts setting cancel",
			update: set(true, "spec", "cancel"),
		},
		{
			name:    "refuses resetting cancel",
			given:   set(true, "spec", "cancel"),
			update:  set(false, "spec", "cancel"),
			invalid: "spec.cancel",
		},
		{
			name:    "refuses removing cancel",
			given:   set(true, "spec", "cancel"),
			update:  unset("spec", "cancel"),
			invalid: "spec.cancel",
		},
		{
			name:   "accepts setting attempted with the messageId",
			update: afterAnAttempt(),
		},
		{
			name:    "refuses resetting attempted",
			given:   afterAnAttempt(),
			update:  set(false, "spec", "attempted"),
			invalid: "spec.attempted",
		},
		{
			name:    "refuses removing attempted, as kubectl replace does",
			given:   afterAnAttempt(),
			update:  unset("spec", "attempted"),
			invalid: "spec.attempted",
		},
		{
			name:   "accepts changing the store to Bucket",
			update: storedInBucket(),
		},
		{
			name:   "accepts an update that keeps the store Bucket",
			given:  storedInBucket(),
			update: set(int64(60), "spec", "output", "ttlSecondsAfterFinished"),
		},
		{
			name:    "refuses changing the store from Bucket",
			given:   storedInBucket(),
			update:  set("ConfigMap", "spec", "output", "store"),
			invalid: "spec.output.store",
		},
		{
			name:    "refuses removing an output with the store Bucket",
			given:   storedInBucket(),
			update:  unset("spec", "output"),
			invalid: "spec.output.store",
		},
	})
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
			assert.Contains(t, "the refusal", err.Error(), "unknown field")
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
		assert.Contains(t, "the error", fmt.Sprint(err), "phase: Unsupported value")
	})
}

const (
	adviceBeforeAnAttempt = "nothing was sent yet, so delete this Delegation and apply it again"
	adviceAfterAnAttempt  = "a new Delegation may repeat the work"
)

// updateCase is an update of a Delegation and its invalid field. Without a field the update is valid.
type updateCase struct {
	name string
	// given changes the default Delegation before it is created. It is optional.
	given   change
	update  change
	invalid string
	// advice is a part of the refusal, if it isn't the usual one for the field.
	advice string
}

// checkUpdates creates and updates a Delegation for each case. A refusal must name the remedy.
func checkUpdates(t *testing.T, s *harness.Space, cases []updateCase) {
	t.Helper()
	usualAdvice := map[string]string{"spec.message": adviceBeforeAnAttempt, "spec.agentRef": adviceBeforeAnAttempt}

	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			d := delegation()
			if tc.given != nil {
				tc.given(d)
			}

			err := createAndUpdate(t, s, d, tc.update)

			requireVerdict(t, err, tc.invalid)
			if tc.invalid != "" {
				wantAdvice := cmp.Or(tc.advice, usualAdvice[tc.invalid], "create a new Delegation")
				assert.Contains(t, "the refusal", requireRefused(t, err, tc.invalid).Message, wantAdvice)
			}
		})
	}
}

func withOptionalFields() change {
	return all(
		set("m-71", "spec", "messageId"),
		set("c-09", "spec", "contextId"),
		set([]any{"text/plain"}, "spec", "acceptedOutputModes"),
		parts(object("text", "a"), object("data", object("period", "2026-09"))),
		set(object("priority", "high"), "spec", "message", "metadata"),
	)
}

func asReply() change { return set(question("a"), "spec", "continues") }

func afterAnAttempt() change {
	return all(set("m-71", "spec", "messageId"), set(true, "spec", "attempted"))
}

func withRequestMetadata() change { return set(object("tier", "gold"), "spec", "requestMetadata") }

func storedInBucket() change { return set("Bucket", "spec", "output", "store") }

func authoredByCurrentUser(s *harness.Space) change {
	user := s.Kubectl("auth", "whoami", "-o", "jsonpath={.status.userInfo.username}")
	return set(user, "spec", "author")
}
