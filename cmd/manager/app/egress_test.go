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

// parse reads a command line.
func parse(t *testing.T, args string) *Options {
	t.Helper()
	o, f := &Options{}, flag.NewFlagSet("manager", flag.ContinueOnError)
	f.SetOutput(io.Discard)
	o.Bind(f)
	if err := f.Parse(strings.Fields(args)); err != nil {
		t.Fatal(err)
	}
	return o
}

// What entries mean is internal/a2a/auth's to test.
func TestEgressFlags(t *testing.T) {
	for _, c := range []struct {
		name, args  string
		allow, deny []string
	}{
		{"none", "", nil, nil},
		{"commas", "--egress-allow=127.0.0.0/8,::1", []string{"127.0.0.0/8,::1"}, nil},
		{
			"repeated",
			"--egress-allow=127.0.0.0/8 --egress-allow=::1 --egress-deny=10.0.0.0/8",
			[]string{"127.0.0.0/8", "::1"},
			[]string{"10.0.0.0/8"},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			o := parse(t, c.args).egress
			if _, err := egress.NewPolicy(o); err != nil || !slices.Equal(o.Allow, c.allow) || !slices.Equal(o.Deny, c.deny) {
				t.Errorf("%+v, %v", o, err)
			}
		})
	}
}

// The manager does not start with an entry that it can't read, and names the flag.
func TestUnusableEgressFlags(t *testing.T) {
	for _, name := range []string{"--egress-allow", "--egress-deny"} {
		_, err := egress.NewPolicy(parse(t, name+"=10.0.0.0/8,https://example.com").egress)
		if err == nil || !strings.HasPrefix(err.Error(), name) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
