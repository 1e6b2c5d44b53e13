// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"flag"

	"github.com/delegation-dev/delegation-operator/internal/auth"
)

// bindEgress binds the flags that say where the manager may connect for its users.
func bindEgress(f *flag.FlagSet, c *auth.PolicyConfig) {
	addTo := func(entries *[]string) func(string) error {
		return func(value string) error {
			*entries = append(*entries, value)
			return nil
		}
	}
	f.Func("egress-allow", "CIDR, IP address, host name or wildcard such as *.example.com that agents may be at: "+
		"an exception to what is denied by default, which is loopback, link-local, metadata services, multicast and "+
		"unspecified addresses, or to --egress-deny. The most specific entry decides. "+
		"Separated by commas, or the flag repeated.", addTo(&c.Allow))
	f.Func("egress-deny", "The same, for where agents may not be; 0.0.0.0/0,::/0 for everywhere but --egress-allow.",
		addTo(&c.Deny))
}
