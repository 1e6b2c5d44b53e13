// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"encoding/json"
	"net/http"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// readyFollowsWithin is how long Ready may lag behind the calls: the longest backoff of the pings, and a status update.
const readyFollowsWithin = 45 * time.Second

// readinessScenarios check what Ready on a RemoteAgent says.
//
// Time is virtual. The manager pings an agent that fails, so Ready follows a recovery within readyFollowsWithin.
var readinessScenarios = map[string]func(*world){
	"agent is Reconciling during an outage, and Ready again without any job":      failsAfterFirstPing(http.StatusServiceUnavailable),
	"agent whose pings start to get HTTP 500 is Reconciling until they succeed":   failsAfterFirstPing(http.StatusInternalServerError),
	"agent that refuses the credentials is Stalled, and Ready when it takes them": failsAfterFirstPing(http.StatusUnauthorized),
	"agent that forbids even pings is Stalled":                                    failsAfterFirstPing(http.StatusForbidden),
	"agent that is down from the start is never Ready before it responds": func(w *world) {
		w.startManager()
		a := w.startAgent(platform, "shared", traits{})
		a.stopGateway(http.StatusServiceUnavailable, time.Minute)

		a.register()
		time.Sleep(time.Second)
		a.expectCondition(v1alpha1.ConditionReconciling)

		time.Sleep(time.Minute + readyFollowsWithin) // the outage ends
		a.expectCondition(v1alpha1.ConditionReady)
	},
	"job waits out a DNS outage that fails its lookup":                 waitsOutDNSOutage(traits{}),
	"job waits out a DNS outage that fails its ping":                   waitsOutDNSOutage(onlyResponds),
	"job waits out a maintenance page":                                 waitsOutPage(http.StatusOK),
	"job waits out a login redirect":                                   waitsOutPage(http.StatusFound),
	"job reaches a healthy agent whose pings get a page with HTTP 404": passesDespitePingPage(http.StatusNotFound),
	"job reaches a healthy agent whose pings get a page with HTTP 500": passesDespitePingPage(http.StatusInternalServerError),
	"agent that is never pinged starts as Ready": func(w *world) {
		a := w.setUp(traits{hasSessions: true})

		time.Sleep(10 * time.Second) // the manager reconciles the RemoteAgent

		a.expectCondition(v1alpha1.ConditionReady)
	},
	"agent stays Ready while it forbids a message": func(w *world) {
		a := w.setUp(traits{})
		a.refuseMessages(http.StatusForbidden, time.Minute)

		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonAuthenticationFailed)

		for range 10 {
			time.Sleep(time.Second)
			a.expectCondition(v1alpha1.ConditionReady)
		}
	},
}

// failsAfterFirstPing lets one job meet an HTTP status, and cancels the job. Only pings can then show the recovery.
func failsAfterFirstPing(status int) func(*world) {
	want := v1alpha1.ConditionStalled
	if status >= http.StatusInternalServerError {
		want = v1alpha1.ConditionReconciling
	}

	return func(w *world) {
		a := w.setUp(traits{})
		time.Sleep(time.Minute) // the first ping succeeds
		a.expectCondition(v1alpha1.ConditionReady)

		a.stopGateway(status, 3*time.Minute)
		a.submitPayment()
		time.Sleep(time.Minute) // the job's calls fail
		a.expectCondition(want)

		w.run(`kubectl patch delegation pay -n books --type=merge -p '{"spec":{"cancel":true}}'`)
		time.Sleep(2*time.Minute + readyFollowsWithin) // the remaining two minutes of the outage pass
		a.expectCondition(v1alpha1.ConditionReady)
	}
}

// waitsOutDNSOutage expects a job to name DNS as the cause of its wait, and to complete without a user afterwards.
func waitsOutDNSOutage(kind traits) func(*world) {
	return func(w *world) {
		const outage, work = 3 * time.Minute, 4 * time.Minute
		w.startManager()
		a := w.startAgent(platform, "shared", kind)
		a.stopGateway(nameNotResolved, outage)
		a.register()

		a.submit(books, script{Name: "pay", Work: work})

		w.mustAwait(books, "pay", v1alpha1.ReasonAgentUnreachable)
		w.expectMessage(books, "pay", "DNS lookup failed")
		w.expectEnd(books, "pay", outage+readyFollowsWithin+work, v1alpha1.PhaseCompleted)
	}
}

// waitsOutPage puts a page before the agent for five minutes, during which the manager is rolled out.
func waitsOutPage(status int) func(*world) {
	return func(w *world) {
		a := w.setUp(traits{})
		time.Sleep(time.Minute) // the first ping succeeds

		a.setPage(status, anyCall)
		a.submit(books, script{Name: "pay", Work: time.Second})
		time.Sleep(time.Minute)
		a.expectCondition(v1alpha1.ConditionReconciling)

		w.restartManager()
		time.Sleep(4 * time.Minute) // the new manager gives up on its lookups
		w.expect(!w.get(books, "pay").Spec.Attempted, "the message was sent to the page")

		a.setPage(0, anyCall)
		w.expectEnd(books, "pay", 2*time.Minute, v1alpha1.PhaseCompleted)
	}
}

func passesDespitePingPage(status int) func(*world) {
	return func(w *world) {
		a := w.setUp(traits{})
		time.Sleep(time.Minute) // the first ping succeeds

		a.setPage(status, call.isPing)
		a.submit(books, script{Name: "pay", Work: time.Second})

		w.expectEnd(books, "pay", 5*time.Minute, v1alpha1.PhaseCompleted)
		a.setPage(0, anyCall)
	}
}

// expectCondition expects a condition of the agent's RemoteAgent to be True.
func (a *agent) expectCondition(conditionType string) {
	conditions := agentStatus(a.w.readHistory().findVersion(a.key, time.Now())).Conditions
	a.w.expect(meta.IsStatusConditionTrue(conditions, conditionType), "%s has %+v; want %s", a.key, conditions, conditionType)
}

// agentStatus returns the status in a version of a RemoteAgent.
func agentStatus(v *version) v1alpha1.RemoteAgentStatus {
	var remoteAgent v1alpha1.RemoteAgent
	must(json.Unmarshal(v.text, &remoteAgent))
	return remoteAgent.Status
}

func isAgentReady(v *version) bool {
	return v != nil && meta.IsStatusConditionTrue(agentStatus(v).Conditions, v1alpha1.ConditionReady)
}

// contact is how a call to an agent has ended. The status is zero if the caller got no response.
type contact struct {
	gatewayResponse
	at   time.Time
	call call
}

func (a *agent) recordContact(c call, response gatewayResponse) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.contacts = append(a.contacts, contact{gatewayResponse: response, at: time.Now(), call: c})
}

func (c contact) hasFailed() bool {
	return (c.status != http.StatusOK || c.isPage) && c.status != http.StatusTooManyRequests
}

func (c contact) refusesCredentials() bool {
	forbidsPing := c.status == http.StatusForbidden && c.call.isPing()
	return c.status == http.StatusUnauthorized || forbidsPing
}

// showsProblem is false for HTTP 500, which some healthy agents return. Only a ping shows that a page is an outage.
func (c contact) showsProblem() bool {
	if c.isLoginPage() {
		return c.call.isPing()
	}
	return c.refusesCredentials() || c.status == 0 || c.status > http.StatusNotImplemented
}

func (a *agent) contactsDuring(from, to time.Time) []contact {
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(a.contacts), func(c contact) bool { return c.at.Before(from) || c.at.After(to) })
}

// checkReadiness compares the Ready condition of a RemoteAgent with the calls that its agent got.
func (h *history) checkReadiness(a *agent) {
	var previous *version
	for _, v := range h.versions {
		if v.key == a.key {
			h.checkReadyHasEvidence(a, previous, v)
			previous = v
		}
	}
}

// checkReadyHasEvidence checks that Ready needs a response, that a single failure doesn't end it, and that only refused
// credentials make an agent Stalled.
func (h *history) checkReadyHasEvidence(a *agent, previous, v *version) {
	status := agentStatus(v)
	if !meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionConfigured) {
		return
	}

	contacts := a.contactsDuring(h.start, v.at)
	refused := slices.ContainsFunc(contacts, contact.refusesCredentials)
	responded := slices.ContainsFunc(contacts, func(c contact) bool { return !c.showsProblem() })
	failures := slices.DeleteFunc(contacts, func(c contact) bool { return !c.hasFailed() })
	hasSameSpec := previous != nil && agentStatus(previous).ObservedGeneration == status.ObservedGeneration
	endsReady := isAgentReady(previous) && !isAgentReady(v) && hasSameSpec

	switch {
	case isAgentReady(v) && !responded && !a.hasSessions:
		h.violate(promiseReady, "%s is Ready at %s, before any response", a.key, h.when(v.at))
	case meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionStalled) && !refused:
		h.violate(promiseReady, "%s is Stalled at %s, although it has refused no credentials", a.key, h.when(v.at))
	case endsReady && !refused && len(failures) < 2:
		h.violate(promiseReady, "%s stops being Ready at %s, after %d failures", a.key, h.when(v.at), len(failures))
	}
}
