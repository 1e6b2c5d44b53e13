// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestKillBetweenTwoNotificationsLosesNone(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	var requests atomic.Int32
	held := make(chan struct{})
	webhook := startWebhook(t, func(r *http.Request, _ string) int {
		isSecond := requests.Add(1) == 2
		if !isSecond {
			return http.StatusOK
		}

		close(held)
		<-r.Context().Done()
		return http.StatusBadGateway
	})
	subscribe(t, s, webhook)
	process := startNotifier(t, s)

	t.Log("The notifier is killed during the second notification")
	setStatus(t, s, "d", asking("one", "two"))
	harness.AwaitClosed(t, held, "the second notification")
	process.Kill()
	webhook.require(t, "d/question-1")

	t.Log("Its successor sends the rest")
	setStatus(t, s, "d", asking("one", "two", "three"))
	startNotifier(t, s)
	webhook.require(t, "d/question-1", "d/question-2", "d/question-3")
}

func TestFailingRecipientNeitherBlocksNorRepeatsOthers(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	var isRepaired atomic.Bool
	healthy := startWebhook(t, nil)
	failing := startWebhook(t, func(_ *http.Request, message string) int {
		switch {
		case isRepaired.Load():
			return http.StatusOK
		case message == "d/question-1":
			return http.StatusForbidden
		default:
			return http.StatusServiceUnavailable
		}
	})
	hanging := startWebhook(t, func(r *http.Request, _ string) int {
		<-r.Context().Done()
		return http.StatusBadGateway
	})
	subscribe(t, s, hanging, failing, healthy)
	process := startNotifier(t, s)

	t.Log("The healthy recipient is notified while the others fail")
	setStatus(t, s, "d", asking("confidential"))
	setStatus(t, s, "deleted", failed())
	s.Delete(s.Get("deleted"))
	healthy.require(t, "d/question-1", "deleted/failure")
	awaitLog(t, process, "HTTP 403")
	awaitLog(t, process, `"event":"failure","to":"w1","error"`)

	t.Log("The repaired recipient catches up")
	isRepaired.Store(true)
	failing.require(t, "d/question-1", "deleted/failure")
	awaitRecord(s, "d", "question-1", 2)

	t.Log("Neither gets a notification twice")
	setStatus(t, s, "last", failed())
	healthy.require(t, "d/question-1", "deleted/failure", "last/failure")
	failing.require(t, "d/question-1", "deleted/failure", "last/failure")

	log := process.Output()
	if strings.Contains(log, "password") {
		t.Error("the log has a webhook's URL")
	}
	if strings.Contains(log, "confidential") {
		t.Error("the log has an agent's text")
	}
}

func TestBacklogAndHangingWriteOfOneNamespaceDelayNoOther(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	other := cluster.Space(t)
	webhook := startWebhook(t, nil)
	subscribeToBoth(t, s, other, webhook)

	t.Log("One namespace has a backlog, and the write of its first record hangs")
	afterSubscription := time.Now().Add(time.Hour)
	setStatus(t, s, "flooding", askingSince(afterSubscription, "1", "2", "3", "4", "5"))
	holdUpWrites(t, s, "flooding")
	startNotifier(t, s)
	webhook.await(t, 1)

	t.Log("A question in the other namespace overtakes the backlog")
	setStatus(t, other, "d", asking("1"))
	awaitRecord(other, "d", "question-1", 1)
	if got := webhook.await(t, 2); slices.Contains(got, "flooding/question-5") {
		t.Errorf("the other namespace waited for the backlog: %v", got)
	}
}

// This test isn't parallel, because it loosens the schemas of the whole cluster.
func TestUndecodableDelegationAndLostNamespaceStopNoNotification(t *testing.T) {
	s := cluster.Space(t)
	lost := cluster.Space(t)
	webhook := startWebhook(t, nil)
	subscribeToBoth(t, s, lost, webhook)
	lost.Kubectl("delete", "rolebindings", "--all")
	setStatus(t, s, "undecodable", asking("Approve?"))
	s.WithLooseSchemas(func() {
		s.Kubectl("patch", "delegation/undecodable", "--type=merge", "-p", `{"spec":{"notAfter":"2130-01-01t00:00:00z"}}`)
	})

	process := startNotifier(t, s)
	awaitLog(t, process, "A namespace can't be listed")
	awaitRecord(s, "undecodable", "question-1", 1) // this write is also an event of the watch
	setStatus(t, s, "last", failed())

	webhook.require(t, "undecodable/question-1", "last/failure")
}

// subscribeToBoth installs a notifier in s that sends the events of both namespaces to the webhook.
func subscribeToBoth(t *testing.T, s, other *harness.Space, webhook *inbox) {
	t.Helper()
	install(t, s, fmt.Sprintf(`namespaces: [%s, %s]
notifier:
  enabled: true
  services: {webhook.w: {url: '%s'}}
  subscriptions: [{recipients: [w]}]`, s.Namespace, other.Namespace, webhook.url))
}

// holdUpWrites makes each update of a namespace's Delegations hang for 30 seconds and then fail. It probes with the
// Delegation of that name.
func holdUpWrites(t *testing.T, s *harness.Space, name string) {
	t.Helper()
	silent, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	t.Cleanup(func() { _ = silent.Close() })

	manifest := fmt.Sprintf(`apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {name: %[1]s}
webhooks:
- name: silent.example.com
  admissionReviewVersions: [v1]
  sideEffects: None
  timeoutSeconds: 30
  clientConfig: {url: "https://%[2]s"}
  namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}}
  rules: [{apiGroups: [a2a.delegation.dev], apiVersions: ["*"], operations: [UPDATE], resources: [delegations]}]
`, s.Namespace, silent.Addr())
	s.Kubectl("create", "-f", writeFile(t, manifest))

	harness.Eventually(t, harness.Patience, "the webhook to hold up writes", func(ctx context.Context) (bool, string) {
		d := s.Get(name)
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = s.Client.Update(ctx, d, client.DryRunAll) // a busy API server times out too, so only its call is proof

		must(t, silent.(*net.TCPListener).SetDeadline(time.Now().Add(10*time.Millisecond)))
		call, err := silent.Accept()
		return err == nil && call.Close() == nil, "no call of the webhook"
	})
}
