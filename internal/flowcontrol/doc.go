// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package flowcontrol keeps the operator from overloading an agent, and one namespace or one agent from exhausting the
// manager. Every limited resource has a budget, of which each namespace gets only a share. docs/contributing/limits.md
// lists the numbers.
//
// This package has the budgets of Delegations. Its subpackages have the mechanisms:
//
//   - admission is the queue that decides which job starts next at an agent. breaker is its circuit breaker.
//   - fair shares the manager's own resources among namespaces.
//   - ratelimit enforces a RemoteAgent's requestsPerMinute.
//   - workers shares a controller's workers among namespaces.
//   - backoff computes retry delays.
//
// # Where a job can wait
//
// The table lists every wait, in the order in which a job reaches them. Only the admission queue determines the order
// of the jobs. At the other waits, namespaces are served round-robin, and urgent calls go first.
//
//	it waits for      because                                        it is woken by
//	a worker          its namespace uses its share of the workers    the end of a reconcile in that namespace
//	admission         the agent is at maxActiveTasks or maxInFlight  the end of a task or a send
//	                  the namespace's breaker is open                the end of its pause, or an accepted message
//	                  the namespace's last message got a 429         the end of that pause
//	a gate            of its spec, its inputs, its context, a stop   a change of what it waits for, or its own timer
//	                  or a backoff; see package outbox
//	a call slot       too many calls or bytes are in flight          the end of a call
//	the rate limit    requestsPerMinute is used up                   its token
//	                  a call other than a message got a 429          its own timer
//	                  eager polls have just met a 503                its own timer
//	a gap             its own reads have used up a rate limit        its own timer
//	a write permit    its namespace has too many writes in flight    the end of a write
//	response memory   other large responses are being read           the storing of such a response
//
// The last three waits block the reconcile, and so does the wait for a rate token once the reconcile has made a call.
// Every other wait ends the reconcile, which frees its worker.
// The status of a job that waits long for a send's admission, a call slot or the rate limit names a record.Limit.
//
// A gap is a pause between the requests of one job. If the job's own lookups have exhausted a rate limit that the
// RemoteAgent doesn't declare, the job pauses before it sends.
//
// A job that waits for a worker releases its call slot and its admission, so that other namespaces can use them. It
// keeps its admission if no other namespace can use the agent.
package flowcontrol
