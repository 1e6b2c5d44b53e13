// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/test/util/assert"
)

func TestCreateRefusesABadWindow(t *testing.T) {
	tests := map[string]struct{ flags, want string }{
		"a word isn't a time": {
			flags: "--agent finance --text a --not-before saturday",
			want:  `"--not-before" flag: specify a positive duration`,
		},
		"a time needs a zone": {
			flags: "--agent finance --text a --not-before 2130-01-01T02:00:00",
			want:  "a time with its zone",
		},
		"the window has to open before it closes": {
			flags: "--agent finance --text a --not-before 2h --not-after 1h",
			want:  "set --not-after to a time after --not-before",
		},
		"a fraction of a second is no window": {
			flags: "--agent finance --text a --not-before 2130-01-01T02:00:00.1Z --not-after 2130-01-01T02:00:00.9Z",
			want:  "the window closes before it opens",
		},
		"a run of a schedule has no start time": {
			flags: "--from-schedule nightly --not-before 1h",
			want:  "[from-schedule not-before]",
		},
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			runInEmptyCluster(t, nil, "create x --dry-run=client "+test.flags).expectError(t, test.want)
		})
	}
}

func TestCreateWarnsOfAStartThatHasPassed(t *testing.T) {
	got := runInEmptyCluster(t, nil, "create x --agent finance --text a --not-before 2020-01-01T02:00:00+01:00 --dry-run=client -o yaml")

	assert.Contains(t, "the manifest", got.stdout, `notBefore: "2020-01-01T01:00:00Z"`)
	assert.Contains(t, "the warnings", got.stderr, "starts at once")
}

func TestWindowOfACopy(t *testing.T) {
	// A window is in hours from now. Zero means unset.
	type window struct{ Opens, Closes int }

	tests := map[string]struct {
		source, flags, want window
		wantError           bool
	}{
		"a window that has opened is dropped":      {source: window{-1, 1}},
		"a window that is still ahead is kept":     {source: window{5, 6}, want: window{5, 6}},
		"--not-before replaces the whole window":   {source: window{5, 6}, flags: window{Opens: 8}, want: window{Opens: 8}},
		"--not-after keeps a start that is ahead":  {source: window{5, 6}, flags: window{Closes: 8}, want: window{5, 8}},
		"--not-after can't precede the kept start": {source: window{5, 6}, flags: window{Closes: 2}, want: window{5, 2}, wantError: true},
	}

	now := time.Now()
	inHours := func(hours int) *metav1.Time {
		if hours == 0 {
			return nil
		}
		return &metav1.Time{Time: now.Add(time.Duration(hours) * time.Hour)}
	}
	specOf := func(w window) v1alpha1.DelegationSpec {
		return v1alpha1.DelegationSpec{NotBefore: inHours(w.Opens), NotAfter: inHours(w.Closes)}
	}

	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			d := &draft{Delegation: v1alpha1.Delegation{Spec: specOf(test.flags)}}
			spec := specOf(test.source)

			err := d.setWindowOfCopy(&spec)

			assert.Equal(t, "failed", err != nil, test.wantError)
			assert.Equal(t, "the spec", spec, specOf(test.want))
		})
	}
}
