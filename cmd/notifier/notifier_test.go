// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/util/retry"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/kube/conditions"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

// A queue keeps the order of one namespace. So tests end with a failure named "last": a surplus notification precedes it.

// subscribe installs a notifier that sends the questions, stalls and failures of the test's namespace to the webhooks.
func subscribe(t *testing.T, s *harness.Space, webhooks ...*inbox) {
	t.Helper()
	subscribeTo(t, s, "on-question, on-stalled, on-failure", webhooks...)
}

func subscribeTo(t *testing.T, s *harness.Space, triggers string, webhooks ...*inbox) {
	t.Helper()
	var services, recipients string
	for i, webhook := range webhooks {
		services += fmt.Sprintf("webhook.w%d: {url: '%s/?sig=password'},", i, webhook.url)
		recipients += fmt.Sprintf("w%d,", i)
	}
	install(t, s,
		fmt.Sprintf("namespaces: [%s]\nnotifier: {enabled: true, services: {%s}, subscriptions: [{recipients: [%s], triggers: [%s]}]}",
			s.Namespace, services, recipients, triggers))
}

// setStatus writes a status in the manager's place. It creates the Delegation if necessary.
func setStatus(t *testing.T, s *harness.Space, name string, status v1alpha1.DelegationStatus) {
	t.Helper()
	check(t, client.IgnoreAlreadyExists(s.Client.Create(t.Context(), s.Delegation(name).Build())))
	check(t, retry.RetryOnConflict(retry.DefaultRetry, func() error {
		d := s.Get(name)
		d.Status = status
		return s.Client.Status().Update(t.Context(), d)
	}))
}

func asking(age time.Duration, questions ...string) v1alpha1.DelegationStatus {
	s := v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseInputRequired, State: v1alpha1.TaskStateInputRequired, TaskID: "t-1"}
	for i, text := range questions {
		s.Questions = append(s.Questions, v1alpha1.Question{Number: int32(i + 1), Time: metav1.NewTime(time.Now().Add(-age)), Preview: text})
	}
	return s
}

func reporting(phase v1alpha1.Phase, reason v1alpha1.Reason) v1alpha1.DelegationStatus {
	s := v1alpha1.DelegationStatus{Phase: phase}
	conditions.Writer{Conditions: &s.Conditions, Now: time.Now()}.Report(reason, "the details")
	return s
}

func failed(age time.Duration) v1alpha1.DelegationStatus {
	s := reporting(v1alpha1.PhaseFailed, v1alpha1.ReasonFailed)
	s.CompletionTime = new(metav1.NewTime(time.Now().Add(-age)))
	return s
}

func awaitRecord(s *harness.Space, name, key string, recipients int) {
	s.Await(name, "to record "+key, func(d *v1alpha1.Delegation) bool {
		return strings.Count(d.Annotations[v1alpha1.NotifiedAnnotation], key) == recipients
	})
}

// startWithOperator runs the notifier, the operator and a scripted agent.
func startWithOperator(t *testing.T) (*harness.Space, *inbox) {
	s, webhook := cluster.Space(t), startWebhook(t, nil)
	subscribe(t, s, webhook)
	startNotifier(t, s)
	s.StartManager()
	s.Create(s.RemoteAgent(harness.StartScriptedAgent(t, harness.Switches{}).URL).Build())
	return s, webhook
}

func TestJobThatFailsTwiceAndThenCompletesIsNoFailure(t *testing.T) {
	t.Parallel()
	s, webhook := startWithOperator(t)
	s.Create(s.Script("d", "fail=2").With(func(spec *v1alpha1.DelegationSpec) {
		spec.Retry = &v1alpha1.RetryPolicy{Limit: 2, Backoff: metav1.Duration{Duration: time.Second}}
	}).Build())
	if d := s.AwaitPhase("d", v1alpha1.PhaseCompleted); d.Status.Delivery.Retry != 2 {
		t.Error(harness.Describe(d))
	}
	s.Create(s.Script("last", "fail=1").Build())
	webhook.require(t, "last/failure")
}

func TestEachTaskHasItsQuestionAndFailureAndAcceptedRepliesHaveNone(t *testing.T) {
	t.Parallel()
	s, webhook := startWithOperator(t)
	s.Create(s.Script("d", "ask=Sure? failLate=2").MessageID("m").Build())
	webhook.require(t, "d/question-1")
	s.Create(s.Reply("first", "d", "yes").Build())
	webhook.require(t, "d/question-1", "d/failure")
	s.Patch("d", `{"spec":{"retryRequest":{"number":1,"messageId":"m"}}}`)
	webhook.require(t, "d/question-1", "d/failure", "d/retry-1-question-1")
	s.Create(s.Reply("second", "d", "yes").Build())
	s.AwaitPhase("d", v1alpha1.PhaseFailed)
	s.AwaitPhase("second", v1alpha1.PhaseCompleted)
	s.Create(s.ReplyTo("last", "second", harness.AnyDigest, "a reply can't name a reply").Build())
	webhook.require(t, "d/question-1", "d/failure", "d/retry-1-question-1", "d/retry-1-failure", "last/failure")
}

func TestQuestionThatReplacesARepeatedOneIsSent(t *testing.T) {
	t.Parallel()
	s, webhook := cluster.Space(t), startWebhook(t, nil)
	subscribe(t, s, webhook)
	startNotifier(t, s)
	repeated := asking(0, "one", "one")
	repeated.Questions[1].Repeated = true
	setStatus(t, s, "d", repeated)
	setStatus(t, s, "d", asking(0, "one", "two"))
	webhook.require(t, "d/question-1", "d/question-2-repeated", "d/question-2")
}

func TestQuestionWithAnUncertainNumberIsSentAfterARestore(t *testing.T) {
	before, after := &v1alpha1.Delegation{Status: asking(0, "one")}, &v1alpha1.Delegation{Status: asking(0, "two")}
	after.Status.Questions[0].NumberUncertain = true
	if key := allEvents(after)[0].key; key == allEvents(before)[0].key {
		t.Errorf("both questions have the key %s, so the second counts as sent", key)
	}
}

func TestKillBetweenTwoNotificationsLosesNone(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	var requests atomic.Int32
	held := make(chan struct{})
	webhook := startWebhook(t, func(r *http.Request, _ string) int {
		if requests.Add(1) != 2 {
			return http.StatusOK
		}
		close(held)
		<-r.Context().Done()
		return http.StatusBadGateway
	})
	subscribe(t, s, webhook)
	p := startNotifier(t, s)
	setStatus(t, s, "d", asking(0, "one", "two"))
	harness.AwaitClosed(t, held, "the second notification")
	p.Kill()
	webhook.require(t, "d/question-1")

	setStatus(t, s, "d", asking(0, "one", "two", "three"))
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
		}
		return http.StatusServiceUnavailable
	})
	hanging := startWebhook(t, func(r *http.Request, _ string) int { <-r.Context().Done(); return http.StatusBadGateway })
	subscribe(t, s, hanging, failing, healthy)
	p := startNotifier(t, s)
	setStatus(t, s, "d", asking(0, "confidential"))
	setStatus(t, s, "deleted", failed(0))
	s.Delete(s.Get("deleted"))
	healthy.require(t, "d/question-1", "deleted/failure")
	awaitLog(t, p, "HTTP 403")
	awaitLog(t, p, `"event":"failure","to":"w1","error"`)

	isRepaired.Store(true)
	failing.require(t, "d/question-1", "deleted/failure")
	awaitRecord(s, "d", "question-1", 2)
	setStatus(t, s, "last", failed(0))
	healthy.require(t, "d/question-1", "deleted/failure", "last/failure")
	failing.require(t, "d/question-1", "deleted/failure", "last/failure")
	if log := p.Output(); strings.Contains(log, "password") || strings.Contains(log, "confidential") {
		t.Error("the log has a webhook's URL or an agent's text")
	}
}

func TestRefusalThatLooksLikeASuccessIsRetried(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	refusals := map[string]http.HandlerFunc{ // by what the log says
		"redirects with HTTP 302": func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, "/login", http.StatusFound) },
		"redirects with HTTP 307": func(w http.ResponseWriter, r *http.Request) {
			http.Redirect(w, r, "/login", http.StatusTemporaryRedirect)
		},
		"not_in_channel": func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, `{"ok": false, "error": "not_in_channel"}`)
		},
		"HTTP error 429": func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, "Webhook message delivery failed with error: Microsoft Teams endpoint returned HTTP error 429")
		},
	}
	receivers := []*inbox{startWebhook(t, nil)}
	for _, refuse := range refusals {
		receiver := startWebhook(t, nil)
		accepting, err := url.Parse(receiver.url)
		check(t, err)
		var hasRefused atomic.Bool
		front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path == "/login":
				_, _ = io.WriteString(w, "<h1>Sign in</h1>")
			case hasRefused.Swap(true):
				httputil.NewSingleHostReverseProxy(accepting).ServeHTTP(w, r)
			default:
				refuse(w, r)
			}
		}))
		t.Cleanup(front.Close)
		receiver.url, receivers = front.URL, append(receivers, receiver)
	}
	subscribe(t, s, receivers...)
	p := startNotifier(t, s)
	setStatus(t, s, "d", asking(0, "?"))
	awaitRecord(s, "d", "question-1", len(receivers))
	for _, receiver := range receivers {
		receiver.require(t, "d/question-1")
	}
	for text := range refusals {
		awaitLog(t, p, text)
	}
}

// One namespace has a backlog, and a webhook that never responds holds up the write of its first record.
func TestBacklogAndHangingWriteOfOneNamespaceDelayNoOther(t *testing.T) {
	t.Parallel()
	s, other := cluster.Space(t), cluster.Space(t)
	webhook := startWebhook(t, nil)
	install(t, s,
		fmt.Sprintf("namespaces: [%s, %s]\nnotifier: {enabled: true, services: {webhook.w: {url: '%s'}}, subscriptions: [{recipients: [w]}]}",
			s.Namespace, other.Namespace, webhook.url))
	setStatus(t, s, "flooding", asking(-time.Hour, "1", "2", "3", "4", "5")) // later than the subscription
	holdUpWrites(t, s, "flooding")
	startNotifier(t, s)
	webhook.await(t, 1)

	setStatus(t, other, "d", asking(0, "1"))
	awaitRecord(other, "d", "question-1", 1)
	if got := webhook.await(t, 2); slices.Contains(got, "flooding/question-5") {
		t.Errorf("the other namespace waited for the backlog: %v", got)
	}
}

// holdUpWrites makes each update of a namespace's Delegations hang for 30 seconds and then fail.
func holdUpWrites(t *testing.T, s *harness.Space, name string) {
	t.Helper()
	silent, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	check(t, err)
	t.Cleanup(func() { _ = silent.Close() })
	file := writeFile(t, fmt.Sprintf(`---
{apiVersion: admissionregistration.k8s.io/v1, kind: ValidatingWebhookConfiguration, metadata: {name: %[1]s},
  webhooks: [{name: silent.example.com, admissionReviewVersions: [v1], sideEffects: None, timeoutSeconds: 30,
    clientConfig: {url: "https://%[2]s"},
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: %[1]s}},
    rules: [{apiGroups: [a2a.delegation.dev], apiVersions: ["*"], operations: [UPDATE], resources: [delegations]}]}]}`,
		s.Namespace, silent.Addr()))
	s.Kubectl("create", "-f", file)
	harness.Eventually(t, harness.Patience, "the webhook to hold up writes", func(ctx context.Context) (bool, string) {
		d := s.Get(name)
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		_ = s.Client.Update(ctx, d, client.DryRunAll) // a busy API server times out too, so only its call is proof
		check(t, silent.(*net.TCPListener).SetDeadline(time.Now().Add(10*time.Millisecond)))
		call, err := silent.Accept()
		return err == nil && call.Close() == nil, "no call of the webhook"
	})
}

func TestNewRecipientGetsWhatWaitsButNoHistory(t *testing.T) {
	t.Parallel()
	s, first, second := cluster.Space(t), startWebhook(t, nil), startWebhook(t, nil)
	const day = 24 * time.Hour
	setStatus(t, s, "asks", asking(30*day, "closed", "open"))
	setStatus(t, s, "history", failed(30*day))
	subscribe(t, s, first)
	p := startNotifier(t, s)
	first.require(t, "asks/question-2")
	p.Stop()

	// The notifier was down for a week.
	var state corev1.ConfigMap
	check(t, s.Client.Get(t.Context(), client.ObjectKey{Namespace: s.Namespace, Name: s.Namespace + "-notifier-state"}, &state))
	for key := range state.Data {
		state.Data[key] = time.Now().Add(-7 * day).Format(time.RFC3339)
	}
	check(t, s.Client.Update(t.Context(), &state))
	setStatus(t, s, "missed", failed(6*day))

	subscribe(t, s, first, second)
	startNotifier(t, s)
	setStatus(t, s, "last", failed(0))
	first.require(t, "asks/question-2", "missed/failure", "last/failure")
	second.require(t, "asks/question-2", "last/failure")
}

func TestEachStallAndFailureIsSentOnce(t *testing.T) {
	t.Parallel()
	s, webhook := cluster.Space(t), startWebhook(t, nil)
	subscribe(t, s, webhook)
	startNotifier(t, s)
	for i, attempts := range []int32{1, 1, 2} {
		for name, status := range map[string]v1alpha1.DelegationStatus{
			"resent":      reporting(v1alpha1.PhaseUnknown, v1alpha1.ReasonOutcomeUnknown),
			"wrong-token": reporting(v1alpha1.PhasePending, v1alpha1.ReasonAuthenticationFailed),
		} {
			status.Attempts, status.StateMessage = attempts, fmt.Sprint(i)
			setStatus(t, s, name, status)
		}
	}
	setStatus(t, s, "wrong-token", reporting(v1alpha1.PhasePending, v1alpha1.ReasonEgressDenied))
	setStatus(t, s, "unreachable", reporting(v1alpha1.PhasePending, v1alpha1.ReasonAgentUnreachable))
	setStatus(t, s, "suspended", reporting(v1alpha1.PhasePending, v1alpha1.ReasonSuspended))
	for name, status := range map[string]v1alpha1.DelegationStatus{
		"completed":   reporting(v1alpha1.PhaseCompleted, v1alpha1.ReasonCompleted),
		"abandoned":   reporting(v1alpha1.PhaseFailed, v1alpha1.ReasonAbandoned),
		"canceled":    reporting(v1alpha1.PhaseCanceled, v1alpha1.ReasonCanceled),
		"overdue":     reporting(v1alpha1.PhaseCanceled, v1alpha1.ReasonDeadlineExceeded),
		"rejected":    reporting(v1alpha1.PhaseRejected, v1alpha1.ReasonRejected),
		"undelivered": reporting(v1alpha1.PhaseUndelivered, v1alpha1.ReasonUndelivered),
	} {
		status.CompletionTime = new(metav1.Now())
		setStatus(t, s, name, status)
	}

	awaitRecord(s, "rejected", "failure", 1)
	for name, record := range map[string]string{"copy": s.Get("rejected").Annotations[v1alpha1.NotifiedAnnotation], "garbled": "null"} {
		d := s.Delegation(name).Build()
		d.Annotations = map[string]string{v1alpha1.NotifiedAnnotation: record}
		s.Create(d)
		setStatus(t, s, name, failed(0))
		awaitRecord(s, name, recordKey(d, "w0"), 1)
	}
	webhook.require(t, "resent/stalled-OutcomeUnknown-1", "resent/stalled-OutcomeUnknown-2",
		"wrong-token/stalled-AuthenticationFailed", "wrong-token/stalled-EgressDenied",
		"overdue/failure", "rejected/failure", "undelivered/failure", "copy/failure", "garbled/failure")
}

func TestUndecodableDelegationAndLostNamespaceStopNoNotification(t *testing.T) {
	s, webhook := cluster.Space(t), startWebhook(t, nil)
	lost := cluster.Space(t)
	install(t, s,
		fmt.Sprintf("namespaces: [%s, %s]\nnotifier: {enabled: true, services: {webhook.w: {url: '%s'}}, subscriptions: [{recipients: [w]}]}",
			s.Namespace, lost.Namespace, webhook.url))
	lost.Kubectl("delete", "rolebindings", "--all")
	setStatus(t, s, "undecodable", asking(0, "Approve?"))
	s.WithLooseSchemas(func() {
		s.Kubectl("patch", "delegation/undecodable", "--type=merge", "-p", `{"spec":{"notAfter":"2130-01-01t00:00:00z"}}`)
	})
	awaitLog(t, startNotifier(t, s), "A namespace can't be listed")
	awaitRecord(s, "undecodable", "question-1", 1) // this write is also an event of the watch
	setStatus(t, s, "last", failed(0))
	webhook.require(t, "undecodable/question-1", "last/failure")
}
