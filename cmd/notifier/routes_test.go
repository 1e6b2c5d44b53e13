// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestNewRecipientGetsWhatWaitsButNoHistory(t *testing.T) {
	t.Parallel()
	const day = 24 * time.Hour
	s := cluster.Space(t)
	first := startWebhook(t, nil)
	second := startWebhook(t, nil)
	setStatus(t, s, "asks", askingSince(time.Now().Add(-30*day), "closed", "open"))
	setStatus(t, s, "history", backdated(failed(), 30*day))

	t.Log("The first recipient gets only the open question")
	subscribe(t, s, first)
	process := startNotifier(t, s)
	first.require(t, "asks/question-2")

	t.Log("A job fails while the notifier is down for a week")
	process.Stop()
	backdateSubscriptions(t, s, 7*day)
	setStatus(t, s, "missed", backdated(failed(), 6*day))

	t.Log("The first recipient gets that failure, but a new one doesn't")
	subscribe(t, s, first, second)
	startNotifier(t, s)
	setStatus(t, s, "last", failed())
	first.require(t, "asks/question-2", "missed/failure", "last/failure")
	second.require(t, "asks/question-2", "last/failure")
}

func TestSelectorNarrowsASubscriptionWithinItsNamespaces(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	other := cluster.Space(t)
	selecting := startWebhook(t, nil)
	all := startWebhook(t, nil)
	install(t, s, fmt.Sprintf(`namespaces: [%[1]s, %[2]s]
notifier:
  enabled: true
  services: {webhook.selecting: {url: '%[3]s'}, webhook.all: {url: '%[4]s'}}
  subscriptions:
  - {recipients: [selecting], namespaces: [%[1]s], selector: 'team in (audit, tax)'}
  - {recipients: [selecting], namespaces: [%[1]s], selector: 'team=tax'}
  - {recipients: [selecting], namespaces: [%[2]s], selector: 'team=sales'}
  - {recipients: [all]}`, s.Namespace, other.Namespace, selecting.url, all.url))
	startNotifier(t, s)

	completeWithLabels(t, other, "foreign-tax", map[string]string{"team": "tax"})
	completeWithLabels(t, other, "foreign-last", map[string]string{"team": "sales"})
	completeWithLabels(t, s, "unlabeled", nil)
	completeWithLabels(t, s, "sales", map[string]string{"team": "sales"})
	completeWithLabels(t, s, "tax", map[string]string{"team": "tax"})
	completeWithLabels(t, s, "last", map[string]string{"team": "audit"})

	all.await(t, 6)
	awaitRecord(other, "foreign-last", "completed", 2)
	awaitRecord(s, "last", "completed", 2)
	selecting.require(t, "foreign-last/completed", "tax/completed", "last/completed")
}

// backdateSubscriptions edits the notifier's state as if each subscription had begun some time ago.
func backdateSubscriptions(t *testing.T, s *harness.Space, age time.Duration) {
	t.Helper()
	var configMap corev1.ConfigMap
	must(t, s.Client.Get(t.Context(), client.ObjectKey{Namespace: s.Namespace, Name: s.Namespace + "-notifier-state"}, &configMap))

	for key := range configMap.Data {
		configMap.Data[key] = time.Now().Add(-age).Format(time.RFC3339)
	}
	must(t, s.Client.Update(t.Context(), &configMap))
}

func completeWithLabels(t *testing.T, s *harness.Space, name string, labels map[string]string) {
	t.Helper()
	d := s.Delegation(name).Build()
	d.Labels = labels
	s.Create(d)

	setStatus(t, s, name, completed("result"))
}
