// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package app

import (
	"flag"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
)

func TestEgressFlags(t *testing.T) {
	cases := map[string]struct {
		args      string
		wantAllow []string
		wantDeny  []string
	}{
		"are empty by default": {},
		"accept a comma-separated list": {
			args:      "--egress-allow=127.0.0.0/8,::1",
			wantAllow: []string{"127.0.0.0/8,::1"},
		},
		"can be repeated": {
			args:      "--egress-allow=127.0.0.0/8 --egress-allow=::1 --egress-deny=10.0.0.0/8",
			wantAllow: []string{"127.0.0.0/8", "::1"},
			wantDeny:  []string{"10.0.0.0/8"},
		},
	}
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			config := parseFlags(t, tc.args).egress

			if !slices.Equal(config.Allow, tc.wantAllow) {
				t.Errorf("Allow = %q, want %q", config.Allow, tc.wantAllow)
			}
			if !slices.Equal(config.Deny, tc.wantDeny) {
				t.Errorf("Deny = %q, want %q", config.Deny, tc.wantDeny)
			}
			if _, err := egress.NewPolicy(config); err != nil {
				t.Errorf("the flags give no valid policy: %v", err)
			}
		})
	}
}

func TestInvalidEgressEntryIsReportedWithItsFlag(t *testing.T) {
	for _, name := range []string{"--egress-allow", "--egress-deny"} {
		t.Run(name, func(t *testing.T) {
			config := parseFlags(t, name+"=10.0.0.0/8,https://example.com").egress

			_, err := egress.NewPolicy(config)

			if err == nil || !strings.HasPrefix(err.Error(), name) {
				t.Errorf("got the error %v, want one that begins with %s", err, name)
			}
		})
	}
}

func parseFlags(t *testing.T, args string) *Options {
	t.Helper()

	flags := flag.NewFlagSet("manager", flag.ContinueOnError)
	flags.SetOutput(io.Discard)
	options := &Options{}
	options.Bind(flags)

	if err := flags.Parse(strings.Fields(args)); err != nil {
		t.Fatal(err)
	}
	return options
}
