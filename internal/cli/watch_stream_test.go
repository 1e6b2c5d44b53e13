// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func jobInPhase(name string, phase v1alpha1.Phase, version int) *v1alpha1.Delegation {
	d := &v1alpha1.Delegation{}
	d.Name = name
	d.ResourceVersion = strconv.Itoa(version)
	d.Status.Phase = phase
	return d
}

// followEvents follows the jobs through a stream that has the changes, and returns the progress lines.
func followEvents(t *testing.T, jobs, changes []*v1alpha1.Delegation) string {
	t.Helper()

	var progress strings.Builder
	synctest.Test(t, func(t *testing.T) {
		stream := watch.NewFakeWithOptions(watch.FakeOptions{ChannelSize: len(changes)})
		for _, d := range changes {
			stream.Modify(d)
		}

		w := newPlugin(NewConfigFlags(), genericiooptions.NewTestIOStreamsDiscard()).newWatcher(&progress)
		w.replace(jobs)
		w.assess()

		if !w.followStream(t.Context(), stream, scopeLabels) {
			t.Error("the watch has ended before the jobs")
		}
	})
	return progress.String()
}

func TestWatchAssessesABatchOnceForManyChanges(t *testing.T) {
	var jobs, changes []*v1alpha1.Delegation
	for i := range 1000 {
		name := fmt.Sprint("job-", i)
		jobs = append(jobs, jobInPhase(name, v1alpha1.PhaseWorking, 1))
		changes = append(changes, jobInPhase(name, v1alpha1.PhaseCompleted, 2))
	}

	progress := followEvents(t, jobs, changes)

	if strings.Count(progress, "\n") != 1 || !strings.Contains(progress, "1000 of 1000 finished") {
		t.Errorf("want one line with 1000 finished jobs, got:\n%s", progress)
	}
}

func TestWatchIgnoresAnEventFromBeforeItReadTheJob(t *testing.T) {
	retried := jobInPhase("pay", v1alpha1.PhaseWorking, 10)

	progress := followEvents(t, []*v1alpha1.Delegation{retried}, []*v1alpha1.Delegation{
		jobInPhase("pay", v1alpha1.PhaseFailed, 9),
		jobInPhase("pay", v1alpha1.PhaseCompleted, 11),
	})

	if strings.Contains(progress, "Failed") || !strings.Contains(progress, "Completed") {
		t.Errorf("want Completed and not Failed, got:\n%s", progress)
	}
}
