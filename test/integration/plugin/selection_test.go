// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"strings"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestCommandsShareSelectionFlags(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.Create(s.RemoteAgent(unusedURL).Named("other").Build())
	createBatch(t, s, failedAgo(48*time.Hour), failedAgo(time.Hour))
	createWithStatus(t, s, s.ReplyTo("reply", "job-1", harness.AnyDigest, "Yes").Build(), inPhase(v1alpha1.PhaseRejected))

	selections := map[string]string{
		"--all":                           "job-1 job-2",
		"--failed":                        "job-1 job-2",
		"--agent finance --older-than 1d": "job-1",
		"-l batch=7 --newer-than 1d":      "job-2",
		"--agent other":                   "",
		"--phase Rejected":                "",
	}
	for flags, want := range selections {
		for _, command := range []string{"cancel --failed", "retry --force", "prune"} {
			t.Run(command+" "+flags, func(t *testing.T) {
				ran := expectOutput(t, s.In(t), command+" --dry-run=client -o name "+flags, exitSuccess)

				assert.Equal(t, "selected jobs", printedNames(ran), want)
			})
		}
	}
}

func TestResolveAndCancelSkipTheSelectedJobsThatTheyDoNotFit(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	working := v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseWorking, Attempts: 1, TaskID: "t-1"}
	overdue := working
	overdue.Conditions = notReady(v1alpha1.ReasonOverdue)
	createBatch(t, s, inPhase(v1alpha1.PhaseCompleted), working, overdue, unknownAfter(2), inPhase(v1alpha1.PhasePending))
	createWithStatus(t, s, s.Delegation("other").Build(), unknownAfter(1))

	ran := expectOutput(t, s, "cancel -l batch=7", exitSuccess, "kubectl delegation resolve job-4")
	expectPrefix(t, ran.Stdout, namePrefix+"job-5 ") // the job that hasn't been sent is canceled first

	expectOutput(t, s, "resolve -l batch=7 --done --dry-run=server", exitSuccess, "Skipped 4 of 5", "job-4 resolving")
	expectOutput(t, s, "resolve -l batch=7 --resend --wait=false", exitSuccess, "Skipped 4 of 5")
	expectOutput(t, s, "resolve -l batch=7 --abandon --wait=false", exitSuccess, "Skipped 3 of 5")

	const columns = "jsonpath={range .items[*]}{.metadata.name},{.spec.resolution.attempt},{.spec.resolution.taskId},{.spec.cancel} {end}"
	want := []string{
		"job-1,,,",
		"job-2,,,true",
		"job-3,1,t-1,true",
		"job-4,2,,true",
		"job-5,,,true",
		"other,,,",
	}
	assert.Equal(t, "resolutions and cancellations", strings.Fields(s.Kubectl("get", "dlg", "-o", columns)), want)
}

func TestPruneDeletesOnlyOldJobsThatAreNotFromGit(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	createBatch(t, s, failedAgo(48*time.Hour), failedAgo(time.Hour), asking(), failedAgo(48*time.Hour))
	s.Kubectl("label", "dlg", "job-4", "kustomize.toolkit.fluxcd.io/name=books")

	expectOutput(t, s, "prune", exitError, "older-than")
	expectOutput(t, s, "prune --older-than 1d --dry-run=server", exitSuccess, "job-1 deleted")
	expectOutput(t, s, "prune --older-than 1d", exitSuccess, "job-1 deleted", "job-4 is kept")

	assert.Equal(t, "remaining jobs", s.Kubectl("get", "dlg", "-o", "jsonpath={.items[*].metadata.name}"), "job-2 job-3 job-4")
}

func failedAgo(age time.Duration) v1alpha1.DelegationStatus {
	return v1alpha1.DelegationStatus{Phase: v1alpha1.PhaseFailed, CompletionTime: new(metav1.NewTime(time.Now().Add(-age)))}
}
