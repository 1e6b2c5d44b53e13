// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package manager

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	admissionv1 "k8s.io/api/admissionregistration/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// This file has an agent that returns any result, and the ways in which a cluster can refuse to store it.

// resultAgent works on one task until finish is called.
type resultAgent struct {
	url string
	// result returns the JSON members of the finished task.
	result   func() string
	finished atomic.Bool
}

func startResultAgent(t *testing.T, result func() string) *resultAgent {
	t.Helper()
	agent := &resultAgent{result: result}

	server := httptest.NewServer(agent)
	t.Cleanup(server.Close)
	agent.url = server.URL
	return agent
}

func (a *resultAgent) finish() { a.finished.Store(true) }

// ServeHTTP implements http.Handler.
func (a *resultAgent) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	call := readCall(r)

	var result string
	switch call.Get("method").Str {
	case "":
		w.WriteHeader(http.StatusBadRequest)
		return
	case "ListTasks":
		result = `{"tasks":[]}`
	case harness.SendMessage:
		result = `{"task":` + a.task() + `}`
	default:
		result = a.task()
	}

	w.Header().Set("Content-Type", "application/json")
	_, _ = fmt.Fprintf(w, `{"jsonrpc":"2.0","id":%q,"result":%s}`, call.Get("id").Str, result)
}

func (a *resultAgent) task() string {
	members := `"status":{"state":"TASK_STATE_WORKING"}`
	if a.finished.Load() {
		members = a.result()
	}
	return `{"id":"t-1","contextId":"c-1",` + members + `}`
}

// completedWith returns the members of a completed task with one artifact per part, which is named like its file.
func completedWith(parts ...string) func() string {
	return func() string {
		var artifacts []string
		for i, part := range parts {
			artifacts = append(artifacts, fmt.Sprintf(`{"artifactId":"a-%d","name":"part-%d","parts":[%s]}`, i, i, part))
		}
		return `"status":{"state":"TASK_STATE_COMPLETED"},"artifacts":[` + strings.Join(artifacts, ",") + `]`
	}
}

// completedWithMessage returns the members of a completed task that has a final message and no artifacts.
func completedWithMessage(part string) func() string {
	return func() string {
		return `"status":{"state":"TASK_STATE_COMPLETED","message":{"messageId":"m","role":"ROLE_AGENT","parts":[` + part + `]}}`
	}
}

// completedWithTinyFiles returns the members of a completed task with one artifact of different, numbered files.
func completedWithTinyFiles(count int) func() string {
	return func() string {
		var parts []string
		for i := range count {
			parts = append(parts, fmt.Sprintf(`{"raw":%q,"filename":"%d"}`, base64.StdEncoding.EncodeToString(tinyContent(i)), i))
		}
		return `"status":{"state":"TASK_STATE_COMPLETED"},"artifacts":[{"artifactId":"scans","parts":[` + strings.Join(parts, ",") + `]}]`
	}
}

// completedWithChangingFiles returns the members of a completed task with three results, which differ on each call.
func completedWithChangingFiles() func() string {
	var calls atomic.Int32
	return func() string {
		letter := string('a' + calls.Add(1)%26)
		return completedWith(filePart(700<<10, letter), filePart(600<<10, letter+letter), textPart(10))()
	}
}

func resultText(size int) string {
	const words = "all paid "
	return strings.Repeat(words, size/len(words)+1)[:size]
}

func textPart(size int) string {
	return fmt.Sprintf(`{"text":%q}`, resultText(size))
}

func filePart(size int, letter string) string {
	content := base64.StdEncoding.EncodeToString([]byte(strings.Repeat(letter+"\x00", size/2)))
	return fmt.Sprintf(`{"raw":%q,"mediaType":"application/zip"}`, content)
}

func tinyContent(number int) []byte { return []byte{0, byte(number >> 8), byte(number)} }

// limitConfigMaps sets a quota of ConfigMaps.
func limitConfigMaps(limit int64) func(*testing.T, *harness.Space) {
	return func(_ *testing.T, s *harness.Space) { s.SetQuota("configmaps", limit, s.ConfigMap("probe", nil)) }
}

// forbidConfigMaps has a policy refuse ConfigMaps in a namespace, with the status that policies use by default: Invalid.
func forbidConfigMaps(t *testing.T, s *harness.Space) {
	t.Helper()
	enforcePolicy(t, s, "false", "configmaps")
}

// enforcePolicy has a policy check new objects in a namespace. The expression has to refuse an empty ConfigMap.
func enforcePolicy(t *testing.T, s *harness.Space, expression string, resources ...string) {
	t.Helper()
	name := "company-rule." + s.Namespace
	creations := admissionv1.RuleWithOperations{
		Operations: []admissionv1.OperationType{admissionv1.Create},
		Rule:       admissionv1.Rule{APIGroups: []string{"*"}, APIVersions: []string{"*"}, Resources: resources},
	}
	policy := &admissionv1.ValidatingAdmissionPolicy{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: admissionv1.ValidatingAdmissionPolicySpec{
			MatchConstraints: &admissionv1.MatchResources{ResourceRules: []admissionv1.NamedRuleWithOperations{{RuleWithOperations: creations}}},
			Validations:      []admissionv1.Validation{{Expression: expression, Message: "no ConfigMaps without an owner's label"}},
		},
	}
	binding := &admissionv1.ValidatingAdmissionPolicyBinding{
		ObjectMeta: metav1.ObjectMeta{Name: name},
		Spec: admissionv1.ValidatingAdmissionPolicyBindingSpec{
			PolicyName:        name,
			ValidationActions: []admissionv1.ValidationAction{admissionv1.Deny},
			MatchResources:    &admissionv1.MatchResources{NamespaceSelector: selectNamespaceOf(s)},
		},
	}

	s.Create(policy, binding)
	t.Cleanup(func() {
		for _, object := range []client.Object{binding, policy} {
			if err := s.Client.Delete(context.Background(), object); err != nil {
				t.Error(err)
			}
		}
	})

	awaitConfigMapRefusal(t, s, "the policy to be in force", apierrors.IsInvalid)
}

// deleteNamespace leaves the namespace Terminating: no namespace controller runs.
func deleteNamespace(t *testing.T, s *harness.Space) {
	t.Helper()
	s.Delete(&corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: s.Namespace}})
	awaitConfigMapRefusal(t, s, "the namespace to take nothing new", apierrors.IsForbidden)
}

// awaitConfigMapRefusal creates empty ConfigMaps until the API server refuses one with the expected error.
func awaitConfigMapRefusal(t *testing.T, s *harness.Space, what string, isExpected func(error) bool) {
	t.Helper()
	harness.Eventually(t, harness.Patience, what, func(ctx context.Context) (bool, string) {
		probe := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: s.Namespace, GenerateName: "probe-"}}
		err := s.Client.Create(ctx, probe)
		return isExpected(err), fmt.Sprint(err)
	})
}

// breakConfigMaps has the API server call a webhook that is down for each new ConfigMap of a namespace.
func breakConfigMaps(t *testing.T, s *harness.Space) (repair func()) {
	t.Helper()
	configuration := &admissionv1.ValidatingWebhookConfiguration{
		ObjectMeta: metav1.ObjectMeta{Name: s.Namespace},
		Webhooks: []admissionv1.ValidatingWebhook{{
			Name:                    "down.example.com",
			SideEffects:             new(admissionv1.SideEffectClassNone),
			AdmissionReviewVersions: []string{"v1"},
			ClientConfig:            admissionv1.WebhookClientConfig{URL: new("https://127.0.0.1:1/")},
			NamespaceSelector:       selectNamespaceOf(s),
			Rules: []admissionv1.RuleWithOperations{{
				Operations: []admissionv1.OperationType{admissionv1.Create},
				Rule:       admissionv1.Rule{APIGroups: []string{""}, APIVersions: []string{"v1"}, Resources: []string{"configmaps"}},
			}},
		}},
	}

	s.Create(configuration)
	harness.Eventually(t, harness.Patience, "the webhook to be called", func(context.Context) (bool, string) {
		output, err := s.TryKubectl("create", "configmap", "probe", "--dry-run=server")
		return err != nil, output
	})

	return func() { s.Delete(configuration) }
}

func selectNamespaceOf(s *harness.Space) *metav1.LabelSelector {
	return &metav1.LabelSelector{MatchLabels: map[string]string{corev1.LabelMetadataName: s.Namespace}}
}
