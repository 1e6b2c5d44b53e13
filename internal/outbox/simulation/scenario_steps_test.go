// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package simulation

import (
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/record"
)

// This file has the words that scenarios are written in. A step acts on the first Delegation, unless it names another one.

// These describe an agent.

func deduplicates(agent *agentPlan) {
	agent.promisesDeduplication = true
	agent.deduplicates = true
}

func listsSomeTasks(agent *agentPlan) {
	agent.lookup = v1alpha1.LookupBestEffort
}

func listsAllTasks(agent *agentPlan) {
	agent.lookup = v1alpha1.LookupAuthoritative
}

// These describe a job.

type jobOption func(*sim, *v1alpha1.DelegationSpec)

func safeToRepeat(_ *sim, spec *v1alpha1.DelegationSpec) {
	spec.SafeToRepeat = true
}

func withTwoRetries(_ *sim, spec *v1alpha1.DelegationSpec) {
	spec.Retry = &v1alpha1.RetryPolicy{Limit: 2, Backoff: metav1.Duration{Duration: 30 * time.Second}}
}

func withInput(_ *sim, spec *v1alpha1.DelegationSpec) {
	input := v1alpha1.Part{ValueFrom: &v1alpha1.ValueSource{ConfigMapKeyRef: &v1alpha1.KeyReference{}}}
	spec.Message.Parts = append(spec.Message.Parts, input)
}

func withoutMessageID(_ *sim, spec *v1alpha1.DelegationSpec) {
	spec.MessageID = ""
}

func withMessageIDOfA(_ *sim, spec *v1alpha1.DelegationSpec) {
	spec.MessageID = "m-a"
}

func inSharedContext(_ *sim, spec *v1alpha1.DelegationSpec) {
	spec.ContextID = "c-shared"
}

func orphansTask(_ *sim, spec *v1alpha1.DelegationSpec) {
	spec.DeletionPolicy = v1alpha1.DeletionOrphan
}

func expiresInAMinute(s *sim, spec *v1alpha1.DelegationSpec) {
	spec.NotAfter = &metav1.Time{Time: s.now().Add(time.Minute).Truncate(time.Second)}
}

// apply creates a Delegation with its name as the text, a messageId, and a deliveryDeadline of 30 minutes.
func (s *sim) apply(name string, options ...jobOption) int {
	spec := v1alpha1.DelegationSpec{MessageID: "m-" + name}
	spec.DeletionPolicy = v1alpha1.DeletionCancel
	spec.Message.Parts = []v1alpha1.Part{{Text: new(name)}}
	spec.DeliveryDeadline.Duration = 30 * time.Minute
	for _, option := range options {
		option(s, &spec)
	}

	facts := &groundTruth{manifest: spec, inputVersion: 1}
	if spec.Retry != nil {
		facts.highestRetryLimit = spec.Retry.Limit
	}
	s.facts = append(s.facts, facts)

	s.trace("user", name, "creates %s", formatSpec(&spec))
	return s.server.create(s.newObject(name, spec))
}

// start creates a job, and waits until its task works.
func (s *sim) start(name string, options ...jobOption) {
	s.apply(name, options...)
	s.runFor(5 * time.Minute)
}

// crashWhileSending creates a job, and stops the manager as soon as the agent has accepted its message.
func (s *sim) crashWhileSending(options ...jobOption) {
	s.apply("a", options...)
	for len(s.ledger()) == 0 && s.hasEventUntil(time.Hour) {
		s.runNextEvent()
	}

	s.stopManagers()
}

// restartAfter starts the stopped manager after an outage.
func (s *sim) restartAfter(outage time.Duration) {
	s.runFor(outage)

	s.managersStopped = false
	s.server.restoredRevision = s.server.revision
	s.bootReplicas()
}

// duringOutage stops the manager, changes the cluster, and starts the manager again.
func (s *sim) duringOutage(change func()) {
	s.stopManagers()
	s.runFor(minOutage)

	change()
	s.restartAfter(0)
}

func (s *sim) failSends(count int, fault sendFault) {
	s.agents[0].nextFaults = slices.Repeat([]sendFault{fault}, count)
}

// latestTask returns the latest task at the first endpoint, or nil if there is none.
func (s *sim) latestTask() *fakeTask {
	tasks := s.agents[0].tasks
	if len(tasks) == 0 {
		return nil
	}
	return tasks[len(tasks)-1]
}

// moveTask changes the state of the latest task, and gives the operator time to see that.
func (s *sim) moveTask(state v1alpha1.TaskState) {
	if task := s.latestTask(); task != nil {
		task.moveTo(state)
	}
	s.runFor(5 * time.Minute)
}

// moveAgent points the RemoteAgent at another endpoint, which doesn't know the tasks.
func (s *sim) moveAgent() {
	s.addAgent()
	s.editRemoteAgent(func(remote *remoteAgentSettings) { remote.endpoint = 1 })
}

func (s *sim) removeJournal() {
	s.server.edit(0, func(d *v1alpha1.Delegation) { delete(d.Annotations, v1alpha1.JournalAnnotation) })
}

func (s *sim) requestResend() {
	s.writeResolution(0, record.Read(s.server.current(0)).NextResolution(v1alpha1.ResolutionResend))
}

func (s *sim) forceRetry(id int) {
	request := record.Read(s.server.current(id)).NextRetryRequest()
	request.Force = true
	s.writeRetryRequest(id, request)
}

// reply answers the open question.
func (s *sim) reply(name string) int {
	job := s.server.current(0)
	question := job.Status.OpenQuestion()

	id := s.apply(name, func(_ *sim, spec *v1alpha1.DelegationSpec) {
		spec.Continues = &v1alpha1.QuestionReference{Name: job.Name, Digest: question.Digest}
	})
	s.facts[id].readQuestion = questionAsRead{Question: question, taskID: job.Status.TaskID, realNumber: int(question.Number)}
	return id
}
