// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/view/state"
)

// phaseNames are the values of --phase: the phases, and the other values of the STATUS column.
var phaseNames = append([]string{"Pending", "Sending", "Submitted", "Working", "InputRequired", "AuthRequired",
	"Completed", "Canceled", "Failed", "Rejected", "Undelivered", "Unknown"}, state.Labels()...)

// listFilter selects Delegations by what a label selector can't express. Its zero value selects all.
type listFilter struct {
	phases []string
	// agent is NAME or NAMESPACE/NAME.
	agent                string
	olderThan, newerThan time.Duration
}

func (f *listFilter) bind(c *cobra.Command) {
	c.Flags().Func("phase", "only jobs with these `PHASES` or statuses, such as Failed,Stalled", f.addPhases)
	utilruntime.Must(c.RegisterFlagCompletionFunc("phase", cobra.FixedCompletions(phaseNames, noFiles)))
	c.Flags().Func("agent", "only jobs for the RemoteAgent `[NAMESPACE/]NAME`", f.setAgent)

	bindAge := func(to *time.Duration, name, usage string) {
		c.Flags().Func(name, usage, func(text string) (err error) {
			*to, err = parseAge(text)
			return err
		})
	}
	bindAge(&f.olderThan, "older-than", "only jobs older than `AGE`, such as 30d")
	bindAge(&f.newerThan, "newer-than", "only jobs newer than `AGE`, such as 12h")
}

func (f *listFilter) addPhases(list string) error {
	for given := range strings.SplitSeq(list, ",") {
		phase, err := parseChoice(given, phaseNames)
		if err != nil {
			return err
		}
		f.phases = append(f.phases, phase)
	}

	return nil
}

func (f *listFilter) setAgent(name string) error {
	f.agent = trimKind(name)
	if f.agent == "" { // an unset variable in a script must not select everything
		return errors.New("the name is empty")
	}

	return nil
}

// parseAge parses a positive Go duration, or a number of days such as 30d.
func parseAge(text string) (time.Duration, error) {
	age, err := time.ParseDuration(text)
	if number, ok := strings.CutSuffix(text, "d"); ok {
		var days uint64
		days, err = strconv.ParseUint(number, 10, 16)
		age = time.Duration(days) * 24 * time.Hour
	}

	if err != nil || age <= 0 {
		return 0, errors.New("specify a positive duration, such as 30d, 12h or 90m")
	}

	return age, nil
}

func (f *listFilter) matches(d *v1alpha1.Delegation) bool {
	return f.matchesPhase(d) && f.matchesAgent(d) && f.matchesTime(d.CreationTimestamp.Time)
}

func (f *listFilter) matchesPhase(d *v1alpha1.Delegation) bool {
	return len(f.phases) == 0 || slices.Contains(f.phases, state.Phase(d)) || slices.Contains(f.phases, state.Label(d))
}

func (f *listFilter) matchesAgent(d *v1alpha1.Delegation) bool {
	return f.agent == "" || f.agent == d.Spec.AgentRef.Name || f.agent == d.AgentKey().String()
}

func (f *listFilter) matchesTime(at time.Time) bool {
	age := time.Since(at)
	oldEnough := f.olderThan == 0 || age > f.olderThan
	newEnough := f.newerThan == 0 || age < f.newerThan

	return oldEnough && newEnough
}
