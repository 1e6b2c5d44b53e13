// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package bucket

import (
	"slices"
	"sync/atomic"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func testCrashes(t *testing.T, s3 *s3Server) {
	tests := map[string]struct {
		upload   int32
		isStored bool
	}{
		"before upload 1": {upload: 1},
		"after upload 1":  {upload: 1, isStored: true},
		"before upload 2": {upload: 2},
		"after upload 2":  {upload: 2, isStored: true},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			texts := []string{fill("first", mib), "Second."}

			// The relay holds the chosen upload until the manager is dead.
			var uploads atomic.Int32
			reached := make(chan struct{})
			killed := make(chan struct{})
			flags := s3.flags(s3.startRelay(t, func(forward func()) {
				number := uploads.Add(1)
				if number != tc.upload {
					forward()
					return
				}

				if tc.isStored {
					forward()
				}
				close(reached)
				select {
				case <-killed:
				case <-t.Context().Done():
				}
			}))

			manager := f.StartManager(flags...)
			f.Create(f.job("report", inBucket, completed(texts...)).Build())
			harness.AwaitClosed(t, reached, "the upload reaches the relay")
			manager.Kill()
			close(killed)

			if d := f.Get("report"); d.Status.Phase.Finished() || len(d.Status.Artifacts) > 0 {
				t.Errorf("the status was written before the uploads ended: %s", harness.Describe(d))
			}

			f.StartManager(flags...)

			var want []string
			for _, artifact := range f.AwaitPhase("report", v1alpha1.PhaseCompleted).Status.Artifacts {
				want = append(want, artifact.Location)
			}
			slices.Sort(want)
			f.requireSaved("report", texts...)
			assert.Equal(t, "objects in the bucket", s3.list(t, f.Namespace+"/"), want)
		})
	}
}

func testOutages(t *testing.T, s3 *s3Server) {
	f := newFixture(t)
	f.StartManager(s3.flags(s3.url)...)
	f.Create(f.job("source", inBucket, completed("Paid.")).Build())
	f.AwaitPhase("source", v1alpha1.PhaseCompleted)

	outages := []struct {
		name      string
		begin     func()
		end       func()
		wantCause string
	}{
		{
			name:      "hangs",
			begin:     func() { s3.Pause() },
			end:       func() { s3.Resume() },
			wantCause: "doesn't respond in time",
		},
		{
			name:      "stopped",
			begin:     func() { s3.Kill() },
			end:       func() { s3.start(t) },
			wantCause: "can't be reached",
		},
	}
	for _, outage := range outages {
		// Responses of this size take the namespace's only reservation of memory.
		text := fill(outage.name, mib)
		waiting := []string{outage.name + "-1", outage.name + "-2", outage.name + "-3"}

		outage.begin()
		for _, name := range waiting {
			f.Create(f.job(name, inBucket, completed(text)).Build())
		}
		for _, name := range waiting {
			f.AwaitReason(name, v1alpha1.ReasonResultsNotStored, "the bucket results "+outage.wantCause)
		}

		// A job that reads from the bucket waits too, but one that doesn't need it completes.
		follower := outage.name + "-follower"
		other := outage.name + "-other"
		f.Create(f.follower(follower, "source"), f.job(other, inCluster, completed(text)).Build())
		f.AwaitReason(follower, v1alpha1.ReasonResultsNotStored, "can't be read: the bucket results")
		f.AwaitPhase(other, v1alpha1.PhaseCompleted)

		outage.end()
		for _, name := range waiting {
			f.AwaitPhase(name, v1alpha1.PhaseCompleted)
			f.requireSaved(name, text)
		}
		f.AwaitPhase(follower, v1alpha1.PhaseCompleted)
	}

	// A result outlives its Delegation.
	f.Delete(f.Get("source"))
	f.AwaitGone(f.Delegation("source").Build())
	assert.Equal(t, "number of objects of the deleted job", len(s3.list(t, f.Namespace+"/source/")), 1)
}
