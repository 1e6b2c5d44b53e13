// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package schedule

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

func TestBackfillAcceptsOnlyMissedRuns(t *testing.T) {
	b := hourly(t).cron("30 0 * * *", "Europe/Berlin").last("2026-03-03T00:30+01:00")
	b.s.Status = b.decide("2026-03-06T09:00Z").Status

	for when, want := range map[string]bool{
		"2026-03-01":           false, // before the schedule existed
		"2026-03-03":           false, // ran, and was deleted
		"2026-03-04":           true,
		"2026-03-04T23:30:00Z": true,
		"2026-03-04T23:31:00Z": false,
		"2026-03-06":           false, // the operator starts it
		"2026-03-07":           false,
		"yesterday":            false,
	} {
		if _, err := NewBackfill(b.s, when); (err == nil) != want {
			t.Errorf("%s: got error %v, want accepted = %t", when, err, want)
		}
	}
}

func TestBackfillExplainsThatNoRunWasMissed(t *testing.T) {
	_, err := NewBackfill(hourly(t).s, "2026-03-02")

	if want := "month has no missed run left to backfill"; !strings.Contains(fmt.Sprint(err), want) {
		t.Errorf("the error is %v, want it to contain %q", err, want)
	}
}

func TestRunIsNotBackfilledAfterItsDeletion(t *testing.T) {
	b := hourly(t).deadline(time.Minute)
	b.s.Status = b.decide("2026-03-02T08:30Z").Status
	if _, err := NewBackfill(b.s, "2026-03-02"); err == nil {
		t.Error("a date with two missed runs was accepted")
	}

	backfill, err := NewBackfill(b.s, "2026-03-02T07:00:00Z")
	if err != nil {
		t.Fatal(err)
	}
	if want := "books/month/2026-03-02T07:00Z"; backfill.Spec.MessageID != want {
		t.Errorf("messageId = %s, want %s", backfill.Spec.MessageID, want)
	}

	// The previous leader's create for 08:00 arrives late.
	b.s.Status = b.decide("2026-03-02T08:31Z", backfill, b.run("2026-03-02T08:00Z", v1alpha1.PhaseWorking)).Status
	if missed := b.decide("2026-03-02T08:40Z").Status.MissedTimes; len(missed) > 0 {
		t.Errorf("missedTimes = %v, want none", missed)
	}
}

func TestMissedTimesKeepsTheLatest(t *testing.T) {
	b := hourly(t).deadline(time.Minute)
	b.s.Status = b.decide("2027-03-02T08:30Z").Status

	missed := b.decide("2027-03-02T09:30Z").Status.MissedTimes
	if len(missed) != maxMissedTimes || !missed[0].Time.Equal(at(t, "2027-03-01T04:00Z")) {
		t.Errorf("missedTimes = %v, want the last 30 hours", missed)
	}
}
