// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"syscall"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

const (
	// connectionRefused is the status of an outage in which nothing listens at the agent's address.
	connectionRefused = 0
	// nameNotResolved is the status of an outage in which DNS doesn't know the agent's host name.
	nameNotResolved = -1
	// longestDrain is the --drain-tasks of the sample sidecar.
	longestDrain = 4 * time.Minute
	// resumesWithin is how soon a new agent gets the jobs that have waited for it.
	resumesWithin = 30 * time.Second

	agentRestarting = `"error":{"code":-32000,"message":"the agent is about to restart","data":[` +
		`{"@type":"type.googleapis.com/google.rpc.ErrorInfo","reason":"MESSAGE_AGENT_RESTARTING","domain":"a2a.delegation.dev"}]}`
)

// deployScenarios restart an agent. Behind a draining proxy, it keeps its tasks.
var deployScenarios = map[string]func(*world){
	"sending resumes after a drain and refused connections": resumesAfterDeploy(connectionRefused),
	"sending resumes after a drain and a gateway's 503":     resumesAfterDeploy(http.StatusServiceUnavailable),
	"jobs that a draining proxy holds back say that the agent is restarting": func(w *world) {
		a := w.setUp(traits{deduplicates: true})
		time.Sleep(5 * time.Second) // the manager reconciles the RemoteAgent
		a.drain(150 * time.Second)

		const jobs = 2 * deduplicatingMaxInFlight
		a.submitBatch(books, jobs, script{Name: "pay"})

		for range 6 {
			time.Sleep(20 * time.Second)
			w.expectReason("pay-00", v1alpha1.ReasonAgentBusy)
			a.expectCondition(v1alpha1.ConditionReady)

			for i := range jobs {
				name := fmt.Sprintf("pay-%02d", i)
				if w.get(books, name).Status.Phase != noPhase { // a short wait costs no write
					w.expectMessage(books, name, "agent restarting")
				}
			}
		}
	},
	"refusal of a draining proxy pauses the queue": func(w *world) {
		a := w.setUp(traits{deduplicates: true})
		a.drain(time.Minute)
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonAgentBusy)

		a.submitBatch(books, 3, script{Name: "report"})
		time.Sleep(5 * time.Second) // half of the pause

		a.expectArrivals(1)
	},
	"draining proxy holds up no reply, poll or cancellation": func(w *world) {
		a := w.setUp(traits{deduplicates: true})
		a.submit(books, script{Name: "ask", Work: time.Second, Questions: 1})
		a.submit(books, script{Name: "audit", Work: time.Hour})
		w.mustAwait(books, "ask", v1alpha1.ReasonInputRequired)
		w.mustAwait(books, "audit", v1alpha1.ReasonWorking)
		a.drain(longestDrain)
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonAgentBusy)

		question := w.get(books, "ask").Status.OpenQuestion()
		w.run("kubectl delegation reply -n books ask '%s' --digest %s", replyTo(question.Preview), question.Digest)
		w.run("kubectl delegation cancel -n books audit")
		time.Sleep(5 * time.Second) // half of the pause

		w.expectPhase("ask", v1alpha1.PhaseCompleted)
		w.expectPhase("audit", v1alpha1.PhaseCanceled)
	},
	"task that ADK has lost ends its job and frees the queue": func(w *world) {
		a := w.setUp(traits{lookup: v1alpha1.LookupNone, namesLostTask: true, limits: limitTo(1)})
		a.submitPayment()
		w.mustAwait(books, "pay", v1alpha1.ReasonWorking)
		a.submit(books, script{Name: "report"})

		a.forgetTasks()

		w.expectPhaseAfter(50*time.Second, "pay", v1alpha1.PhaseWorking)
		w.mustAwait(books, "pay", v1alpha1.ReasonTaskNotFound)
		w.expectWithinSeconds("report", v1alpha1.ReasonCompleted)
	},
}

// resumesAfterDeploy lets a batch wait through the longest drain, and then through an outage with an HTTP status.
func resumesAfterDeploy(status int) func(*world) {
	return func(w *world) {
		a := w.setUp(traits{deduplicates: true, lookup: v1alpha1.LookupNone})
		a.drain(longestDrain)
		a.submitBatch(books, 20, script{Name: "pay"})
		time.Sleep(longestDrain)

		downtime := w.newDice("downtime").between(5*time.Second, 3*time.Minute)
		a.stopGateway(status, downtime)
		time.Sleep(time.Second) // a message may follow a ping that has just passed
		refused := len(a.listArrivals())
		inDoubt := a.countHarmed()
		time.Sleep(downtime - time.Second)
		if inDoubt == 0 { // only a replay needs no ping
			a.expectArrivals(refused)
		}

		time.Sleep(resumesWithin)
		if status == http.StatusServiceUnavailable {
			time.Sleep(time.Minute) // it may have been a rate limit, so the requests are spaced out
		}
		a.expectStartedTasks(20)
	}
}

// drain makes the gateway refuse new jobs for a duration.
func (a *agent) drain(duration time.Duration) {
	a.w.log(a.key.name, "drains for %s", duration.Round(time.Second))
	a.w.disturbFor(duration)
	a.changeGateway(func(g *gateway) { g.drainsUntil = time.Now().Add(duration) })
}

// isRefusedByDrain is false for a copy of an accepted message. The caller holds the mutex.
func (a *agent) isRefusedByDrain(c call) bool {
	return time.Now().Before(a.gateway.drainsUntil) && c.isJob() && a.findOriginal(c) == nil
}

func (a *agent) countHarmed() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	return len(a.harmed)
}

func (g *gateway) refusesConnections() bool {
	if time.Now().Before(g.restartsUntil) {
		return true
	}

	isUnreachable := g.status == connectionRefused || g.status == nameNotResolved
	return isUnreachable && time.Now().Before(g.downUntil)
}

// dialGateway connects to the agent, unless nothing listens at its address or its name can't be resolved.
func (a *agent) dialGateway(ctx context.Context, network, address string) (net.Conn, error) {
	a.mu.Lock()
	refused := a.gateway.refusesConnections()
	status := a.gateway.status
	a.mu.Unlock()

	if !refused {
		return a.dial(ctx, network, address)
	}

	a.recordContact(call{}, gatewayResponse{status: connectionRefused})
	if status == nameNotResolved {
		return nil, &net.DNSError{Err: "no such host", Name: a.key.name, IsNotFound: true}
	}
	return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
}
