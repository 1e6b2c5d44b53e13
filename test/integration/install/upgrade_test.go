// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package install

import (
	"context"
	"flag"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

var upgradeFrom = flag.String("upgrade-from", "", "the commits in bin/formats, separated by spaces")

// TestUpgrade plays each story twice: across an upgrade, and as a twin that only the new version handles.
// The manager is killed at the same point of both.
func TestUpgrade(t *testing.T) {
	if *upgradeFrom == "" {
		t.Skip("run make test-upgrade")
	}

	for commit := range strings.FieldsSeq(*upgradeFrom) {
		// The stories of one format run in parallel. With those of further formats, calls would time out on two cores.
		t.Run(commit, func(t *testing.T) { testUpgrade(t, commit) })
	}
}

func testUpgrade(t *testing.T, commit string) {
	earlier := version{programs: filepath.Join(harness.Root(t), "bin", "formats", commit)}
	current := version{programs: filepath.Join(harness.Root(t), "bin")}
	all := slices.Concat(finishedStories, unfinishedStories)

	op := installOperator(t, earlier)
	upgraded := op.newTeam()
	op.start(earlier)
	upgraded.createSchedule() // first, because its run may be more than a minute away
	upgraded.beginLastingStories(all)
	storedSchedule := upgraded.awaitScheduledRun()
	hasSummaries := op.hasField("resultsOf")
	if hasSummaries {
		upgraded.beginSummaries()
	}
	upgraded.crashDuringBriefStories(all)
	upgraded.shell(readCommands(t, "docs/operate/backup.md", "Back up a namespace")[0])
	stored := upgraded.Delegations()

	op.upgrade(upgraded)
	upgraded.play("while down", all, func(s story) []step { return s.whileDown })
	op.start(current)
	upgraded.shell(readSubsection(t, "CHANGELOG.md", "#### Add notAfter to tracked jobs"))

	twin := op.newTeam()
	twin.beginLastingStories(all)
	twin.crashDuringBriefStories(all)
	twin.play("while down", all, func(s story) []step { return s.whileDown })
	op.start(current)

	t.Run("a stored job stays whole", func(t *testing.T) {
		for _, d := range stored {
			expectWhole(t, &d, upgraded.In(t).Get(d.Name))
		}
	})

	upgraded.each("a finished job keeps its outcome", finishedStories, func(p *player) {
		keepsOutcome(p)
		isAsGuardedAs(p, twin.player(p.t, p.story))
	})

	upgraded.each("an unfinished job ends like its twin", unfinishedStories, func(p *player) {
		other := twin.player(p.t, p.story)
		p.take(p.after)
		other.take(p.after)
		ends(p)
		ends(other)

		assert.Equal(p.t, "the outcome", p.outcome, other.outcome)
		assert.Equal(p.t, "the reason", p.Get(p.name).Status.Reason(), other.Get(p.name).Status.Reason())
		assert.Equal(p.t, "the ledger", p.payer.entry(p.name), other.payer.entry(p.name))
	})

	if hasSummaries {
		t.Run("a summary keeps the bytes that it was sent with", upgraded.expectSameSummaries)
	}

	t.Run("a schedule repeats no run, and keeps its template", func(t *testing.T) {
		s := upgraded.In(t)
		schedule := s.AwaitSchedule("nightly", "to exist", func(*v1alpha1.DelegationSchedule) bool { return true })

		assert.Equal(t, "the runs", len(s.Runs()["nightly"]), 1)
		assert.Equal(t, "the ledger", upgraded.payer.entry("nightly"), ledgerEntry{Starts: 1, Payments: 1})
		assert.Equal(t, "safeToRepeat", schedule.Spec.Template.Spec.SafeToRepeat, true)
		assert.Equal(t, "the store", schedule.Spec.Template.Spec.Output.Store, storedSchedule.Spec.Template.Spec.Output.Store)
	})

	upgraded.each("a manifest still applies", unfinishedStories, func(p *player) {
		if p.name != "forced-and-unsent" { // a user has changed it since
			applied(p)
		}
	})

	op.manager.Kill()
	upgraded.loseAllObjects()
	upgraded.shell(readCommands(t, "docs/operate/backup.md", "Restore a backup")[0])
	op.start(current)
	upgraded.each("a finished job keeps its outcome after a restore of an earlier backup", finishedStories, keepsOutcome)

	if allowsRollback(t, commit) {
		twin.play("before the rollback", finishedStories, func(story) []step { return steps(applied, ends, deleted) })
		op.manager.Kill()
		op.start(earlier)
		twin.each("the earlier image finds the new receipts", finishedStories, func(p *player) {
			p.take(steps(applied, ends))
			assert.Equal(p.t, "the ledger", p.payer.entry(p.name), p.ledgerAtCrash[p.name])
		})
	}
}

// outcome is what a finished job keeps in every later version.
type outcome struct {
	Phase     v1alpha1.Phase
	Succeeded metav1.ConditionStatus
}

func outcomeOf(d *v1alpha1.Delegation) outcome {
	return outcome{Phase: d.Status.Phase, Succeeded: harness.Condition(d, v1alpha1.ConditionSucceeded).Status}
}

// expectWhole compares what the user has written, and what a finished job has returned. A job that a story has restored
// is another object.
func expectWhole(t *testing.T, stored, d *v1alpha1.Delegation) {
	t.Helper()

	want := stored.Spec.DeepCopy()
	want.SafeToRepeat = d.Spec.SafeToRepeat // the stories show the effect of onUnknown
	assert.Equal(t, "the spec of "+d.Name, &d.Spec, want)

	// A reply may have been written before the upgrade.
	isSameTask := stored.UID == d.UID && stored.Status.TaskID == d.Status.TaskID
	if isSameTask && len(stored.Status.Questions) > 0 && len(d.Status.Questions) > 0 {
		assert.Same(t, "the digest of "+d.Name, d.Status.Questions[0].Digest, stored.Status.Questions[0].Digest)
	}

	if stored.Status.Phase.Finished() && stored.UID == d.UID {
		assert.Equal(t, "the results of "+d.Name, d.Status.Results, stored.Status.Results)
		assert.Equal(t, "the questions of "+d.Name, d.Status.Questions, stored.Status.Questions)
		assert.Equal(t, "the conditions of "+d.Name, harness.Ready(d).Message, harness.Ready(stored).Message)
	}
}

func keepsOutcome(p *player) {
	p.take(p.after)
	ends(p)

	assert.Equal(p.t, "the outcome", p.outcome, p.outcomeAtCrash[p.name])
	assert.Equal(p.t, "the ledger", p.payer.entry(p.name), p.ledgerAtCrash[p.name])
}

// isAsGuardedAs requires that a failure of an earlier version looks no safer than that of its twin.
func isAsGuardedAs(p, twin *player) {
	twin.take(p.after)
	ends(twin)
	if p.outcome.Phase != v1alpha1.PhaseFailed {
		return
	}

	want := twin.Get(p.name).Status
	harness.Eventually(p.t, harness.Patience, "the guards of the twin", func(context.Context) (bool, string) {
		d := p.Get(p.name)
		got := d.Status

		lacksForce := want.RetryNeedsForce && !got.RetryNeedsForce
		isGuard := want.Verdict.Outcome != "" && want.Verdict.Outcome != v1alpha1.VerdictNoCall
		lacksVerdict := isGuard && got.Verdict.Outcome == ""
		lacksRejection := want.Verdict.AfterRejection && !got.Verdict.AfterRejection
		return !lacksForce && !lacksVerdict && !lacksRejection, harness.Describe(d)
	})
}

// allowsRollback reports whether the changelog permits a rollback to a commit.
func allowsRollback(t *testing.T, commit string) bool {
	t.Helper()

	match := regexp.MustCompile("roll the image back to commit `(\\w+)`").FindSubmatch(readChartFile(t, "../../CHANGELOG.md"))
	if match == nil {
		t.Fatal("CHANGELOG.md doesn't say how far an image can be rolled back")
	}
	return exec.CommandContext(t.Context(), "git", "merge-base", "--is-ancestor", string(match[1]), commit).Run() == nil
}
