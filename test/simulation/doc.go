// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package simulation runs the real manager and the real plugin in virtual time, against an API server and agents in
// memory. It finds the faults that lie between the parts: lost wake-ups, unfair queues, and jobs that never end. The
// one in internal/outbox/simulation is much faster, and searches only the decision. The identifiers books, travel and
// platform, which the scenarios use, are Kubernetes namespaces.
//
// A schedule is one run in a bubble of testing/synctest. Its seed decides the delays and faults of the world, and the
// manager's random numbers, but not the order of its goroutines. So a seed usually repeats a failure, perhaps with
// another trace.
//
//	world_test.go         the bubble, the dice and the trace; start here
//	apiserver_test.go     objects and their history; apiserver_http_test.go has requests and watches
//	agent_test.go         an A2A agent
//	task_test.go          the tasks in its ledger
//	gateway_test.go       the gateway in front of it, and its faults
//	throttle_test.go      the rate limit of that gateway
//	process_test.go       a manager's process: its connections, their faults, its restart and its crash
//	log_test.go           its log
//	user_test.go          what users do
//	oncall_test.go        the on-call user, who follows the advice of conditions
//	history_test.go       what the oracle sees: the API server's history and the agents' ledgers
//	safety_test.go        the oracle for what must never happen
//	liveness_test.go      the oracle for what must happen in time
//	done_test.go          the oracle for work that was done, and must not look undone
//	evidence_test.go      the evidence of a task's work, and the oracle for spec.expect
//	progress_test.go      the oracle for messages and cancellations that starve
//	scenarios_test.go     the test of short schedules that are written by hand
//	expectations_test.go  the checks that these scenarios share
//	defaults_test.go      the durations of the product that these scenarios depend on
//	lifecycle_test.go     scenarios that follow jobs from their creation to their deletion
//	ending_test.go        scenarios in which a job could get stuck
//	fairness_test.go      scenarios in which jobs compete for the limits of an agent
//	queue_test.go         scenarios in which a batch waits in the queue of an ordinary agent
//	sends_test.go         scenarios in which a send blocks for minutes
//	drain_test.go         scenarios in which a manager stops or loses its Lease during such sends
//	deploy_test.go        scenarios in which an agent restarts, usually behind a draining proxy
//	crash_test.go         scenarios in which an agent forgets the task of a job that may run twice
//	card_test.go          scenarios in which a replay depends on the agent's card
//	ratelimit_test.go     scenarios in which a gateway limits the requests
//	breaker_test.go       scenarios in which an agent or a job keeps failing
//	errors_test.go        scenarios in which a message gets an error response
//	rename_test.go        scenarios in which a GitOps tool renames a job or its RemoteAgent
//	receipts_test.go      scenarios in which a deleted job is applied again
//	siblings_test.go      scenarios and habits in which two agents share their tasks, and their oracle
//	author_test.go        scenarios in which nobody could answer a job
//	recovery_test.go      scenarios in which little shows what became of a message
//	forms_test.go         scenarios in which a manifest answers a form in words, and their oracle
//	verdicts_test.go      scenarios in which a job expects evidence, or its results are confidential
//	tools_test.go         scenarios in which a task fails after its work, or a reply rejects its tool
//	restore_test.go       the restores and the rebuild of those scenarios
//	random_test.go        schedules that the seed invents
//	habits_test.go        what the teams do in those schedules
//	defects_test.go       defects that the simulation has to find
//
// The world has no push notifications or streams, and the limits of a RemoteAgent never change. Random schedules have
// no restores or direct messages.
//
// # Rules of the bubble
//
// Virtual time advances only while every goroutine of the bubble waits for a channel or a timer. So hold no mutex
// during a sleep or a request. If a test hangs, look in its dump for a goroutine of the bubble that isn't marked as
// durable.
//
// The libraries of a manager have global state, so a process plays one schedule at a time, on one core.
package simulation
