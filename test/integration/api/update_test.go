// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package api

import (
	"cmp"
	"strings"
	"testing"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// Immutable fields can't change even before the message is sent. The refusal names the remedy.
func TestDelegationUpdates(t *testing.T) {
	allFields := []change{
		set("m-71", "spec", "messageId"), set("c-09", "spec", "contextId"), set([]any{"text/plain"}, "spec", "acceptedOutputModes"),
		parts(part("text", "a"), part("data", part("period", "2026-09"))), set(part("priority", "high"), "spec", "message", "metadata"),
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
	tagged := []change{set(part("tier", "gold"), "spec", "requestMetadata")}
	confidential := []change{set("Bucket", "spec", "output", "store")}
	signed := []change{set(s.Kubectl("auth", "whoami", "-o", "jsonpath={.status.userInfo.username}"), "spec", "author")}
	for _, c := range []struct {
		name   string
		from   []change
		update change
		field  string
		// advice is a part of the refusal, if it isn't the usual one for the field.
		advice string
	}{
		{name: "labels", from: allFields, update: set("b", "metadata", "labels", "a")},
		{name: "messageId set", update: set("m-71", "spec", "messageId")},
		{name: "contextId set", update: set("c-09", "spec", "contextId")},
		{name: "messageId changed", from: allFields, update: set("m-72", "spec", "messageId"), field: "spec.messageId"},
		{name: "messageId removed", from: allFields, update: unset("spec", "messageId"), field: "spec.messageId"},
		{name: "contextId changed", from: allFields, update: set("c-10", "spec", "contextId"), field: "spec.contextId"},
		{name: "contextId removed", from: allFields, update: unset("spec", "contextId"), field: "spec.contextId"},
		{name: "agentRef changed", update: set("other", "spec", "agentRef", "name"), field: "spec.agentRef"},
		{name: "text changed", update: parts(part("text", "b")), field: message},
		{name: "text changed after an attempt", from: attempted, update: parts(part("text", "b")), field: message, advice: mayRepeat},
		{
			name:   "agentRef changed after an attempt",
			from:   attempted,
			update: set("other", "spec", "agentRef", "name"),
			field:  "spec.agentRef",
			advice: mayRepeat,
		},
		{name: "part added", update: parts(part("text", "Reconcile September 2026"), part("text", "b")), field: message},
		{name: "part gets a name", update: parts(part("text", "Reconcile September 2026", "filename", "a")), field: message},
		{name: "data changed", from: allFields, update: parts(part("text", "a"), part("data", part("period", "2026-10"))), field: message},
		{
			name:   "data gets a member",
			from:   allFields,
			update: parts(part("text", "a"), part("data", part("period", "2026-09", "final", true))),
			field:  message,
		},
		{name: "metadata changed", from: allFields, update: set(part("priority", "low"), "spec", "message", "metadata"), field: message},
		{name: "metadata removed", from: allFields, update: unset("spec", "message", "metadata"), field: message},
		{name: "requestMetadata kept", from: tagged, update: set(true, "spec", "suspend")},
		{name: "requestMetadata set", update: tagged[0], field: "spec.requestMetadata"},
		{name: "requestMetadata changed", from: tagged, update: set("free", "spec", "requestMetadata", "tier"), field: "spec.requestMetadata"},
		{name: "requestMetadata removed", from: tagged, update: unset("spec", "requestMetadata"), field: "spec.requestMetadata"},
		{name: "output modes set", update: set([]any{"text/plain"}, "spec", "acceptedOutputModes"), field: "spec.acceptedOutputModes"},
		{
			name:   "output modes changed",
			from:   allFields,
			update: set([]any{"text/csv"}, "spec", "acceptedOutputModes"),
			field:  "spec.acceptedOutputModes",
		},
		{name: "continues set", update: reply[0], field: "spec.continues"},
		{name: "continues changed", from: reply, update: set(question("b"), "spec", "continues"), field: "spec.continues"},
		{name: "continues removed", from: reply, update: unset("spec", "continues"), field: "spec.continues"},
		{name: "digest changed", from: reply, update: set(strings.Repeat("b", 16), "spec", "continues", "digest"), field: "spec.continues"},
		{name: "author kept", from: signed, update: set(true, "spec", "cancel")},
		{name: "author added", update: signed[0], field: "spec.author"},
		{name: "author changed", from: signed, update: set("ben", "spec", "author"), field: "spec.author"},
		{name: "author removed", from: signed, update: unset("spec", "author"), field: "spec.author"},
		{name: "refines set", update: set([]any{part("name", "a")}, "spec", "refines"), field: "spec.refines"},
		{name: "refines extended", from: []change{set([]any{part("name", "a")}, "spec", "refines")},
			update: set([]any{part("name", "a"), part("name", "b")}, "spec", "refines"), field: "spec.refines"},
		{
			name:   "refines removed",
			from:   []change{set([]any{part("name", "a")}, "spec", "refines")},
			update: unset("spec", "refines"),
			field:  "spec.refines",
		},
		{name: "retry requested", update: set(retryRequest(1), "spec", "retryRequest")},
		{
			name:   "retry requested again",
			from:   []change{set(retryRequest(1), "spec", "retryRequest")},
			update: set(retryRequest(2), "spec", "retryRequest"),
		},
		{name: "suspend set", update: set(true, "spec", "suspend")},
		{name: "suspend taken back", from: []change{set(true, "spec", "suspend")}, update: set(false, "spec", "suspend")},
		{name: "cancel set", update: set(true, "spec", "cancel")},
		{name: "cancel taken back", from: []change{set(true, "spec", "cancel")}, update: set(false, "spec", "cancel"), field: "spec.cancel"},
		{name: "cancel removed", from: []change{set(true, "spec", "cancel")}, update: unset("spec", "cancel"), field: "spec.cancel"},
		{name: "attempted set with the messageId", update: both(attempted[0], attempted[1])},
		{name: "attempted taken back", from: attempted, update: set(false, "spec", "attempted"), field: "spec.attempted"},
		{name: "attempted removed, as by kubectl replace", from: attempted, update: unset("spec", "attempted"), field: "spec.attempted"},
		{name: "deadlines and policies changed", from: allFields, update: both(
			both(set("1h", "spec", "deliveryDeadline"), set(int64(60), "spec", "activeDeadlineSeconds")),
			both(set("Orphan", "spec", "deletionPolicy"), set("Resend", "spec", "onUnknown")))},
		{name: "store changed to Bucket", update: confidential[0]},
		{name: "store stays Bucket", from: confidential, update: set(int64(60), "spec", "output", "ttlSecondsAfterFinished")},
		{name: "store changed from Bucket", from: confidential, update: set("ConfigMap", "spec", "output", "store"), field: "spec.output.store"},
		{name: "store Bucket removed with its output", from: confidential, update: unset("spec", "output"), field: "spec.output.store"},
		{name: "output modes removed", from: allFields, update: unset("spec", "acceptedOutputModes"), field: "spec.acceptedOutputModes"},
	} {
		t.Run(caseName(c.name, c.field), func(t *testing.T) {
			d := delegation(c.from...)
			d.SetNamespace(s.Namespace)
			if err := s.Client.Create(t.Context(), d); err != nil {
				t.Fatal(err)
			}
			c.update(d)
			err := s.Client.Update(t.Context(), d)
			if c.field == "" {
				if err != nil {
					t.Errorf("refused: %v", err)
				}
				return
			}
			cause := requireRefused(t, err, c.field)
			remedy := cmp.Or(c.advice, usualAdvice[c.field], "create a new Delegation")
			if !strings.Contains(cause.Message, remedy) {
				t.Errorf("the refusal does not say what to do instead: %s", cause.Message)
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

func both(first, second change) change {
	return func(u *unstructured.Unstructured) { first(u); second(u) }
}

// With strict validation, as in kubectl, the API server names an unknown field.
func TestUnknownFieldsAreNamed(t *testing.T) {
	s := cluster.Space(t)
	for _, u := range []*unstructured.Unstructured{
		delegation(set("m-71", "spec", "mesageId")),
		delegation(set(part("limit", int64(1), "when", []any{"Undelivered"}), "spec", "retry")),
		remoteAgent(set("https://a.example.com", "spec", "cardUrl")),
		remoteAgent(set("Send", "spec", "contract", "whileWorking")),
	} {
		err := try(t, s, u)
		if !apierrors.IsBadRequest(err) || !strings.Contains(err.Error(), "unknown field") {
			t.Errorf("an unknown field in %s: %v", u.GetKind(), err)
		}
	}
}

// Defaults also apply if the manifest omits the enclosing object.
func TestRemoteAgentDefaults(t *testing.T) {
	s := cluster.Space(t)
	deduplicating := set(part("mode", "MessageID"), "spec", "contract", "deduplication")
	for _, c := range []struct {
		name    string
		changes []change
		want    any
		path    []string
	}{
		{name: "lookup", want: "BestEffort", path: []string{"contract", "taskLookup", "mode"}},
		{
			name:    "lookup with deduplication set",
			changes: []change{deduplicating},
			want:    "BestEffort",
			path:    []string{"contract", "taskLookup", "mode"},
		},
		{name: "consistencyDelay", want: "60s", path: []string{"contract", "taskLookup", "consistencyDelay"}},
		{name: "consistencyDelay with mode set", changes: []change{set("Authoritative", "spec", "contract", "taskLookup", "mode")}, want: "60s",
			path: []string{"contract", "taskLookup", "consistencyDelay"}},
		{name: "retention", changes: []change{deduplicating}, want: "72h", path: []string{"contract", "deduplication", "retention"}},
		{name: "deduplication stays unset", want: nil, path: []string{"contract", "deduplication"}},
		{name: "delivery stays unset", want: nil, path: []string{"delivery"}},
		{name: "attemptTimeout stays unset", changes: []change{set(int64(3), "spec", "delivery", "maxInFlight")}, want: nil,
			path: []string{"delivery", "attemptTimeout"}},
		{name: "updates stays unset", want: nil, path: []string{"updates"}},
		{name: "pollInterval stays unset", changes: []change{set("Poll", "spec", "updates", "mode")}, want: nil,
			path: []string{"updates", "pollInterval"}},
		{name: "allowedNamespaces", want: "Same", path: []string{"allowedNamespaces", "from"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			u := remoteAgent(c.changes...)
			if err := try(t, s, u); err != nil {
				t.Fatal(err)
			}
			if got, _, err := unstructured.NestedFieldNoCopy(u.Object, append([]string{"spec"}, c.path...)...); err != nil || got != c.want {
				t.Errorf("%v = %v, %v; want %v", c.path, got, err, c.want)
			}
		})
	}
}

func TestInterfaceDefaults(t *testing.T) {
	s := cluster.Space(t)
	u := remoteAgent(set([]any{part("url", "https://finance.example.com/a2a")}, "spec", "interfaces"))
	if err := try(t, s, u); err != nil {
		t.Fatal(err)
	}
	list, _, err := unstructured.NestedSlice(u.Object, "spec", "interfaces")
	if err != nil {
		t.Fatal(err)
	}
	if got := list[0].(map[string]any); got["protocolBinding"] != "JSONRPC" || got["protocolVersion"] != "1.0" {
		t.Errorf("defaults of an interface: %v", got)
	}
}

// The status is written apart from the spec: a manifest's status is dropped, and a status update changes no spec.
func TestStatusSubresource(t *testing.T) {
	s := cluster.Space(t)
	d := s.Delegation("d").MessageID("m-71").Build()
	d.Status.Phase = v1alpha1.PhaseCompleted
	s.Create(d)
	if d = s.Get("d"); d.Status.Phase != "" {
		t.Errorf("the manifest's status was taken: %q", d.Status.Phase)
	}
	d.Status.Phase, d.Spec.MessageID = v1alpha1.PhaseWorking, "m-72"
	d.Status.Conditions = []metav1.Condition{{
		Type: v1alpha1.ConditionReady, Status: metav1.ConditionFalse, Reason: "Working", LastTransitionTime: metav1.Now(),
	}}
	if err := s.Client.Status().Update(t.Context(), d); err != nil {
		t.Fatal(err)
	}
	if d = s.Get("d"); d.Status.Phase != v1alpha1.PhaseWorking || d.Spec.MessageID != "m-71" {
		t.Errorf("after a status update: phase %q, messageId %q", d.Status.Phase, d.Spec.MessageID)
	}
	d.Status.Phase = "Sleeping"
	// Kubernetes 1.30 calls the field phase, newer versions status.phase.
	err := s.Client.Status().Update(t.Context(), d, client.DryRunAll)
	if err == nil || !strings.Contains(err.Error(), "phase: Unsupported value") {
		t.Errorf("got %v; want the phase to be refused", err)
	}
}
