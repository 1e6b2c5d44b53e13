// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/pflag"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
)

// This file has the flags --not-before and --not-after, which limit when a job may start.

// startLayout has the weekday, so that the user notices a wrong date.
const startLayout = "Monday 2006-01-02 15:04:05 MST"

func (d *draft) bindWindow(f *pflag.FlagSet) {
	f.Func("not-before", "start no work before `TIME`: RFC 3339, or a duration from now, such as 8h",
		setTime(&d.Spec.NotBefore))
	f.Func("not-after", "start no work after `TIME`: RFC 3339, or a duration from now, such as 7d",
		setTime(&d.Spec.NotAfter))
}

// setTime returns the parser of a flag. It turns a duration into a fixed time, which doesn't move when the manifest is
// applied again. The time has whole seconds, as in the manifest.
func setTime(field **metav1.Time) func(string) error {
	return func(text string) error {
		at, err := parseTime(text)
		*field = &metav1.Time{Time: at.Truncate(time.Second)}
		return err
	}
}

func parseTime(text string) (time.Time, error) {
	if delay, err := parseAge(text); err == nil {
		return time.Now().Add(delay), nil
	}

	at, err := time.Parse(time.RFC3339, text)
	if err != nil || at.Truncate(time.Second).IsZero() { // the zero time would be encoded as no limit
		return time.Time{}, errors.New("specify a positive duration, such as 12h or 7d, " +
			"or a time with its zone, as YYYY-MM-DDThh:mm:ssZ or YYYY-MM-DDThh:mm:ss+01:00")
	}
	return at, nil
}

// checkWindow refuses an empty window. A time in the past only causes a warning, because the command may be a
// repetition that finds its job.
func (d *draft) checkWindow() error {
	if isEmptyWindow(&d.Spec) {
		return fmt.Errorf("the window closes before it opens: set --not-after to a time after --not-before, "+
			"which is %s. Both durations count from now", formatStart(d.Spec.NotBefore))
	}

	now := metav1.Now()
	switch {
	case d.Spec.NotAfter.Before(&now):
		d.note("warning: --not-after has passed, so a new job won't be sent")
	case d.Spec.NotBefore.Before(&now):
		d.note("warning: --not-before has passed, so a new job starts at once")
	}
	return nil
}

// setWindowOfCopy applies the flags to a copied spec. The source's window stays only if it has yet to open, because the
// copy would otherwise do at once what was planned for later.
func (d *draft) setWindowOfCopy(spec *v1alpha1.DelegationSpec) error {
	if d.Spec.NotBefore != nil || !startsLater(spec) {
		spec.NotBefore = d.Spec.NotBefore
		spec.NotAfter = d.Spec.NotAfter
		return nil
	}

	spec.NotAfter = cmp.Or(d.Spec.NotAfter, spec.NotAfter)
	if isEmptyWindow(spec) {
		return fmt.Errorf("--not-after precedes the start of %s, which is %s: add an earlier --not-before",
			d.from, formatStart(spec.NotBefore))
	}
	return nil
}

// noteStart tells the user when a new job starts.
func (d *draft) noteStart(job *v1alpha1.Delegation) {
	if startsLater(&job.Spec) && !d.isDryRun() {
		d.note("%s starts on %s.", job.Name, formatStart(job.Spec.NotBefore))
	}
}

// warnOfOtherStart keeps the user from believing that a repeated command has moved a job.
func (d *draft) warnOfOtherStart(existing *v1alpha1.Delegation) {
	if d.Spec.NotBefore != nil && !d.Spec.NotBefore.Equal(existing.Spec.NotBefore) {
		d.note("warning: %s already exists, and keeps its start time. To move an unsent job, change spec.notBefore: %s",
			existing.Name, d.prompt.Kubectl("edit delegation", existing.Namespace, existing.Name))
	}
}

func isEmptyWindow(spec *v1alpha1.DelegationSpec) bool {
	return spec.NotBefore != nil && spec.NotAfter != nil && !spec.NotBefore.Before(spec.NotAfter)
}

func startsLater(spec *v1alpha1.DelegationSpec) bool {
	return spec.NotBefore != nil && spec.NotBefore.After(time.Now())
}

func formatStart(start *metav1.Time) string {
	return start.Local().Format(startLayout)
}
