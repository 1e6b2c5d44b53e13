// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"time"

	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/agentpool"
	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
	"github.com/delegation-dev/delegation-operator/internal/outbox"
	"github.com/delegation-dev/delegation-operator/internal/outbox/caller"
)

// call makes a call within a reconcile, if the agent has a slot. Otherwise the reconcile ends, and the next one decides again.
func (r *fakeReplica) call(scope *reconcileScope, call outbox.Call, steps int) {
	s := r.sim
	if s.faulty(s.plan.noSlotPercent) {
		slotIsFree := s.now().Add(s.between(10*time.Millisecond, 5*time.Minute))
		r.endReconcile(scope.id, outbox.Wait{Until: earliest(call.Until, slotIsFree)})
		return
	}

	if caller.HasExpired(call, s.now()) {
		r.takeStep(scope, steps+1)
		return
	}

	started := s.now()
	done := func(result *outbox.CallResult) {
		if result == nil { // nothing was journaled: another process wrote the object
			r.endReconcile(scope.id, outbox.Wait{Until: s.now().Add(backoff.AfterConflict)})
			return
		}

		result.Started = started
		r.noteResult(scope, call, result)
		r.continueAfterCall(scope, steps+1)
	}

	if call.Operation == wire.SendMessage {
		r.sendIfCurrent(scope, call, steps, done)
		return
	}
	r.query(scope, call, done)
}

func (r *fakeReplica) noteResult(scope *reconcileScope, call outbox.Call, result *outbox.CallResult) {
	s := r.sim
	result.Endpoint = scope.agent.Endpoint
	result.Credentials = scope.agent.Credentials

	r.memory(scope.id).AddResult(call, result, s.now())
	if s.tracing {
		s.trace(r.name, scope.delegation.Name, "learns %s", formatResult(result))
	}

	if call.Operation == wire.GetTask {
		r.planPoll(scope, result)
	}
}

func (r *fakeReplica) continueAfterCall(scope *reconcileScope, steps int) {
	if scope.related.claimingReply == nil || isReply(scope.delegation) {
		r.takeStep(scope, steps)
		return
	}

	// The job's call may have seen the effect of a reply's attempt that the cache doesn't show yet.
	r.after(r.sim.apiLatency(), func() {
		scope.related.claimingReply = r.claimingReply(scope.delegation, r.sim.server.byName)
		r.takeStep(scope, steps)
	})
}

// query makes any call other than SendMessage.
func (r *fakeReplica) query(scope *reconcileScope, call outbox.Call, done func(*outbox.CallResult)) {
	s := r.sim
	s.checkCall(r, scope.id, scope.delegation, call.Operation)
	s.checkCaller(scope.delegation, call)

	facts := s.facts[scope.id]
	agent := s.agents[scope.endpoint]
	serve := func() wire.Result {
		agent.calls[call.Operation]++
		if call.Operation == wire.CancelTask {
			facts.canceledTasks = append(facts.canceledTasks, call.TaskID)
			if result, skip := caller.SkipCancel(agent.getTask(call.TaskID)); skip {
				return result
			}
			return agent.handle(call)
		}
		return agent.confirm(call.Operation, agent.mislead(agent.handle(call)))
	}

	r.roundTrip(serve, func(result wire.Result) { done(&outbox.CallResult{Result: result}) })
}

// roundTrip carries a call to the agent and its response back. Either may get lost.
func (r *fakeReplica) roundTrip(serve func() wire.Result, done func(wire.Result)) {
	s := r.sim
	requestDelay := s.wireDelay()
	responseDelay := s.wireDelay()

	requestFails := s.faulty(s.plan.callErrorPercent)
	if requestFails {
		failure := s.drawCallFailure()
		r.after(requestDelay, func() { done(failure) })
		return
	}

	responseIsLost := s.faulty(s.plan.callErrorPercent)
	if responseIsLost {
		s.after(requestDelay, func() { serve() })
		r.after(agentpool.TaskCallTimeout, func() { done(wire.Result{Outcome: wire.Ambiguous, Code: "Timeout"}) })
		return
	}

	var response wire.Result
	receive := r.guard(func() {
		r.mayCrash()
		if r.up {
			done(response)
		}
	})
	s.after(requestDelay, func() {
		response = serve()
		s.after(responseDelay, receive)
	})
}

func (s *sim) drawCallFailure() wire.Result {
	return pick(s,
		wire.Result{Outcome: wire.NotSent, Code: "ConnectionRefused"},
		wire.Result{Outcome: wire.NotSent, Code: "TooManyRequests", RetryAfter: s.between(time.Second, time.Minute)},
		wire.Result{Outcome: wire.Ambiguous, Code: "BadGateway"},
		wire.Result{Outcome: wire.Unauthorized, Code: "Unauthorized"},
	)
}
