// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package plugin

import (
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/harness"
)

func TestManualRunOfSchedule(t *testing.T) {
	t.Parallel()
	s := cluster.Space(t)
	s.StartManager()
	nightly := s.Schedule("@daily", s.Question("nightly").Build())
	zone := "Asia/Kolkata"
	nightly.Spec.Suspend, nightly.Spec.TimeZone = true, &zone
	*nightly.Spec.Template.Spec.Message.Parts[0].Text += ` {{ .ScheduledTime.Format "MST .000000" }}`
	s.Create(s.RemoteAgent(harness.StartAgent(t).URL).Build(), nightly, s.Question("plain").Build())
	for _, c := range []struct {
		args string
		code int
		want string
	}{
		{"now --from-schedule weekly", 1, `"weekly" not found`},
		{"now --from-schedule nightly --text other", 1, "[from-schedule text]"},
		{"nightly-20991224-0130z --from-schedule nightly", 1, "reserved for a scheduled run"},
		{"now --from-schedule nightly --dry-run=client -o yaml", 0, " IST"},
		{"now --from-schedule nightly", 0, "now created"},
		{"now --from-schedule nightly --wait", 3, "now unchanged"},
		{"plain --from-schedule nightly --wait", 1, "different spec.message"},
	} {
		if ran := s.Plugin("", strings.Fields("create "+c.args)...); ran.Code != c.code || !strings.Contains(ran.Output, c.want) {
			t.Fatalf("create %s: exit code %d, want %d and %q\n%s", c.args, ran.Code, c.code, c.want, ran.Output)
		}
	}
	s.AwaitPhase("now", v1alpha1.PhaseInputRequired)
	s.AwaitSchedule("nightly", "to count the run", func(o *v1alpha1.DelegationSchedule) bool { return len(o.Status.Active) == 1 })

	s.Kubectl("patch", "delegation", "now", "--type=merge", "-p", `{"spec":{"cancel":true}}`)
	s.AwaitSchedule("nightly", "to have no active run", func(o *v1alpha1.DelegationSchedule) bool { return len(o.Status.Active) == 0 })
	s.Kubectl("patch", "dls", "nightly", "--type=merge", "-p", `{"spec":{"suspend":false,"schedule":"0 0 29 2 *"}}`)
	s.AwaitSchedule("nightly", "to see the edit", func(o *v1alpha1.DelegationSchedule) bool {
		return o.Status.ObservedGeneration == o.Generation
	})
	if table := s.Kubectl("get", "dls", "-o", "wide"); !strings.Contains(table, "-02-29T00:00:00+05:30") {
		t.Errorf("NEXT isn't in the schedule's time zone:\n%s", table)
	}
}
