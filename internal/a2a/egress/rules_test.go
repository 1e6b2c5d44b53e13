// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package egress

import (
	"strconv"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/nameserver"
)

// The hosts are addresses in various spellings, so they need no DNS.
func TestEgressDefaults(t *testing.T) {
	tests := map[string]struct {
		wantAllowed []string
		wantDenied  []string
	}{
		"allows public and private addresses": {
			wantAllowed: []string{
				"8.8.8.8", "1.1.1.1", "10.96.0.1", "172.16.0.1", "192.168.1.1", "100.64.0.1", "169.253.0.1",
				"2606:4700::1", "fd00::1", "fd00:ec2::253",
			},
		},
		"denies unspecified addresses": {
			wantAllowed: []string{"1.0.0.0"},
			wantDenied:  []string{"0.0.0.0", "0.1.2.3", "::", "::ffff:0.0.0.0"},
		},
		"denies loopback": {
			wantAllowed: []string{"128.0.0.1", "::2:0:0"},
			wantDenied:  []string{"127.0.0.1", "127.255.255.255", "::1", "::ffff:127.0.0.1"},
		},
		"denies link-local addresses": {
			wantDenied: []string{"169.254.0.1", "169.254.255.255", "fe80::1", "febf::1", "fe80::1%eth0"},
		},
		"denies metadata services": {
			wantDenied: []string{
				"169.254.169.254", "169.254.170.2", "169.254.170.23", "169.254.42.42", "100.100.100.200", "168.63.129.16", "192.0.0.192",
				"fd00:ec2::254", "fd00:ec2::23", "fd20:ce::254", "fd00:c1::a9fe:a9fe", "fd00:42::42",
			},
		},
		"denies multicast and broadcast": {
			wantAllowed: []string{"223.255.255.255"},
			wantDenied:  []string{"224.0.0.1", "239.1.2.3", "ff02::1", "255.255.255.255"},
		},
		"checks the target of an IPv4-mapped address": {
			wantAllowed: []string{"::ffff:8.8.8.8", "::ffff:10.0.0.1"},
			wantDenied:  []string{"::ffff:169.254.169.254", "::ffff:a9fe:a9fe", "0:0:0:0:0:ffff:a9fe:a9fe"},
		},
		"checks the target of an IPv4-compatible address": {
			wantAllowed: []string{"::8.8.8.8"},
			wantDenied:  []string{"::169.254.169.254", "::a9fe:a9fe", "::127.0.0.1"},
		},
		"checks the target behind NAT64": {
			wantAllowed: []string{"64:ff9b::8.8.8.8", "64:ff9b:1::8.8.8.8"},
			wantDenied:  []string{"64:ff9b::169.254.169.254", "64:ff9b::7f00:1"},
		},
		"checks the target behind a local NAT64": {
			wantAllowed: []string{"64:ff9b:1:808:8:800::"},
			wantDenied: []string{
				"64:ff9b:1::169.254.169.254", "64:ff9b:1:a9fe:a9:fe00::", "64:ff9b:1:a9:fe:a9fe::", "64:ff9b:1:0:a9:fea9:fe00:0",
			},
		},
		"checks the target behind 6to4": {
			wantAllowed: []string{"2002:808:808::"},
			wantDenied:  []string{"2002:a9fe:a9fe::1"},
		},
		"checks the targets behind Teredo": {
			wantAllowed: []string{"2001:0:808:808::f7f7:f7f7"},
			wantDenied:  []string{"2001:0:808:808::5601:5601", "2001:0:a9fe:a9fe::f7f7:f7f7"},
		},
		"checks the target behind ISATAP": {
			wantAllowed: []string{"fd00::5efe:8.8.8.8"},
			wantDenied:  []string{"fd00::5efe:169.254.169.254", "fd00::200:5efe:7f00:1"},
		},
		"checks the target behind SIIT": {
			wantAllowed: []string{"::ffff:0:8.8.8.8"},
			wantDenied:  []string{"::ffff:0:169.254.169.254"},
		},
		"denies numbers that aren't dotted quads": {
			wantDenied: []string{
				"2852039166", "0xa9fea9fe", "0251.0376.0251.0376", "0xa9.0xfe.0xa9.0xfe", "169.254.43518", "169.16689662",
				"0xA9FEA9FE", "127.1", "0", "0x7f.1", "0251.254.169.254", "169.254.169.254.", "0x",
			},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			var defaults *Policy

			expectAllowed(t, defaults, tc.wantAllowed)
			expectDenied(t, defaults, tc.wantDenied)
		})
	}
}

// The rows include the examples of docs/security.md.
func TestEgressEntries(t *testing.T) {
	resolver := nameserver.Start(t, nameserver.Names{
		"agents.example.com.":   {{"192.0.2.7"}},
		"a.agents.example.com.": {{"192.0.2.7"}},
		"inside.example.com.":   {{"10.1.2.3"}},
		"local.example.com.":    {{"127.0.0.1"}},
		"cloud.example.com.":    {{"169.254.169.254"}},
		"both.example.com.":     {{"169.254.169.254", "192.0.2.7"}},
	}).Resolver()

	tests := map[string]struct {
		allow       []string
		deny        []string
		wantAllowed []string
		wantDenied  []string
	}{
		"the defaults apply without entries": {
			wantAllowed: []string{"8.8.8.8", "10.1.2.3", "inside.example.com", "agents.example.com", "both.example.com", "unknown.example.com"},
			wantDenied:  []string{"127.0.0.1", "169.254.169.254", "local.example.com", "cloud.example.com"},
		},
		"a range that is denied by default can be allowed": {
			allow:       []string{"127.0.0.0/8"},
			wantAllowed: []string{"127.0.0.1", "local.example.com", "::ffff:127.0.0.1"},
			wantDenied:  []string{"::1", "169.254.169.254"},
		},
		"one address of such a range can be allowed": {
			allow:       []string{"127.0.0.1"},
			wantAllowed: []string{"127.0.0.1"},
			wantDenied:  []string{"127.0.0.2"},
		},
		"allowing link-local addresses leaves metadata services denied": {
			allow:       []string{"169.254.0.0/16"},
			wantAllowed: []string{"169.254.20.10"},
			wantDenied:  []string{"169.254.169.254", "cloud.example.com"},
		},
		"a metadata service can be allowed by its address": {
			allow:       []string{"169.254.169.254"},
			wantAllowed: []string{"169.254.169.254", "cloud.example.com", "64:ff9b::169.254.169.254"},
			wantDenied:  []string{"169.254.0.1"},
		},
		"allowing everything opens nothing that is denied by default": {
			allow:       []string{"0.0.0.0/0,::/0"},
			wantAllowed: []string{"8.8.8.8"},
			wantDenied:  []string{"127.0.0.1", "::1", "169.254.169.254", "fe80::1"},
		},
		"allowing a name opens nothing that is denied by default": {
			allow:       []string{"*.example.com"},
			wantAllowed: []string{"agents.example.com"},
			wantDenied:  []string{"local.example.com", "cloud.example.com"},
		},
		"private ranges can be denied": {
			deny:        []string{"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "fc00::/7"},
			wantAllowed: []string{"8.8.8.8", "agents.example.com"},
			wantDenied:  []string{"10.1.2.3", "fd00::1", "inside.example.com"},
		},
		"the narrower range wins": {
			allow:       []string{"10.1.0.0/16"},
			deny:        []string{"10.0.0.0/8"},
			wantAllowed: []string{"10.1.2.3", "inside.example.com"},
			wantDenied:  []string{"10.2.0.1"},
		},
		"a range in both lists is denied": {
			allow:      []string{"10.0.0.0/8"},
			deny:       []string{"10.0.0.0/8"},
			wantDenied: []string{"10.1.2.3"},
		},
		"a range is an exception to denying everything": {
			allow:       []string{"10.1.0.0/16"},
			deny:        []string{"0.0.0.0/0,::/0"},
			wantAllowed: []string{"10.1.2.3", "inside.example.com"},
			wantDenied:  []string{"8.8.8.8", "2606:4700::1", "agents.example.com"},
		},
		"a name is an exception to denying everything": {
			allow:       []string{"*.example.com"},
			deny:        []string{"0.0.0.0/0,", "::/0"},
			wantAllowed: []string{"agents.example.com", "inside.example.com"},
			wantDenied:  []string{"8.8.8.8", "cloud.example.com", "10.1.2.3"},
		},
		"a name is denied in every spelling, without its subdomains and addresses": {
			deny:        []string{"agents.example.com"},
			wantAllowed: []string{"a.agents.example.com", "192.0.2.7"},
			wantDenied:  []string{"agents.example.com", "AGENTS.example.com", "agents.example.com."},
		},
		"a name wins over a wildcard": {
			allow:       []string{"agents.example.com"},
			deny:        []string{"*.example.com"},
			wantAllowed: []string{"agents.example.com", "example.com"},
			wantDenied:  []string{"a.agents.example.com", "inside.example.com"},
		},
		"the longer wildcard wins": {
			allow:       []string{"*.agents.example.com"},
			deny:        []string{"*.example.com"},
			wantAllowed: []string{"a.agents.example.com"},
			wantDenied:  []string{"agents.example.com"},
		},
		"a name in both lists is denied": {
			allow:      []string{"agents.example.com"},
			deny:       []string{"agents.example.com."},
			wantDenied: []string{"agents.example.com"},
		},
		"an IPv4-mapped entry applies to IPv4": {
			deny:        []string{"::ffff:10.0.0.0/104", "::ffff:8.8.8.8"},
			wantAllowed: []string{"11.0.0.1"},
			wantDenied:  []string{"10.1.2.3", "8.8.8.8"},
		},
		"a denied name is denied even if its address is allowed": {
			allow:       []string{"10.1.0.0/16"},
			deny:        []string{"inside.example.com"},
			wantAllowed: []string{"10.1.2.3"},
			wantDenied:  []string{"inside.example.com"},
		},
	}
	for name, tc := range tests {
		t.Run(name, func(t *testing.T) {
			policy := newTestPolicy(t, PolicyConfig{Allow: tc.allow, Deny: tc.deny, Resolver: resolver})

			expectAllowed(t, policy, tc.wantAllowed)
			expectDenied(t, policy, tc.wantDenied)
		})
	}
}

func TestInvalidEgressEntriesAreRejected(t *testing.T) {
	for _, entry := range []string{
		"*", "10.0.0.1/8", "10.0.0.0/33", "/", "https://example.com", "example.com/a", "example.com:443",
		"*example.com", "a.*.com", "*.", ".example.com", "a..b",
		"2852039166", "0x7f000001", "10.0.0", "010.0.0.1", "fe80::1%eth0", "[::1]", "b\u00fccher.example", "a b", "::ffff:0:0/95",
	} {
		for flag, config := range map[string]PolicyConfig{
			"--egress-allow": {Allow: []string{"10.0.0.0/8," + entry}},
			"--egress-deny":  {Deny: []string{entry}},
		} {
			t.Run(flag+"="+entry, func(t *testing.T) {
				policy, err := NewPolicy(config)

				want := flag + ": " + strconv.Quote(entry)
				if err == nil || !strings.Contains(err.Error(), want) {
					t.Errorf("error = %v, want it to contain %s", err, want)
				}
				if policy != nil {
					t.Errorf("policy = %+v, want nil", policy)
				}
			})
		}
	}
}

func TestEmptyEgressEntriesAreIgnored(t *testing.T) {
	_, err := NewPolicy(PolicyConfig{Allow: []string{"", " , "}})
	if err != nil {
		t.Errorf("NewPolicy() = %v, want no error", err)
	}
}
