// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package egress

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
)

// ipv4MappedPrefixBits is the length of the ::ffff:0:0/96 prefix.
const ipv4MappedPrefixBits = 96

var (
	// namePattern matches a normalized host name with an optional leading wildcard.
	namePattern = regexp.MustCompile(`^(\*\.)?[a-z0-9_-]+(\.[a-z0-9_-]+)*$`)
	// numberPattern matches names that some resolvers interpret as an address, such as 2852039166 or 0xa9.254.43518.
	numberPattern = regexp.MustCompile(`(^|\.)([0-9]+|0x[0-9a-f]*)$`)
)

// rule allows or denies either an address range or a host name.
type rule struct {
	// prefix is set for an address rule.
	prefix netip.Prefix
	// name is set for a name rule. The wildcard *.example.com is stored as ".example.com".
	name string
	// denies is false for a rule from --egress-allow.
	denies bool
	// builtin describes a range that is denied by default. It is empty for a rule from a flag.
	builtin string
}

// defaultPolicy allows private ranges, since Services and pods use them. Metadata services are listed individually, so
// that allowing an enclosing range doesn't expose them.
var defaultPolicy = &Policy{rules: slices.Concat(
	denyRanges("an unspecified address", "0.0.0.0/8", "::/128"),
	denyRanges("the manager's own machine", "127.0.0.0/8", "::1/128"),
	denyRanges("a link-local address", "169.254.0.0/16", "fe80::/10"),
	denyRanges("a multicast address", "224.0.0.0/4", "ff00::/8"),
	denyRanges("the broadcast address", "255.255.255.255/32"),
	denyRanges("a cloud's metadata or node service",
		"169.254.169.254/32",     // most clouds
		"fd00:ec2::254/128",      // AWS EC2
		"169.254.170.2/32",       // AWS ECS
		"169.254.170.23/32",      // AWS EKS
		"fd00:ec2::23/128",       // AWS EKS
		"fd00:c1::a9fe:a9fe/128", // Oracle
		"192.0.0.192/32",         // Oracle
		"169.254.42.42/32",       // Scaleway
		"fd00:42::42/128",        // Scaleway
		"fd20:ce::254/128",       // Google
		"100.100.100.200/32",     // Alibaba
		"168.63.129.16/32",       // Azure
	),
)}

func denyRanges(description string, cidrs ...string) []rule {
	var rules []rule
	for _, cidr := range cidrs {
		rules = append(rules, rule{prefix: netip.MustParsePrefix(cidr), denies: true, builtin: description})
	}
	return rules
}

// parseRules parses the values of a flag, each of which may be a comma-separated list.
func parseRules(flag string, values []string, denies bool) ([]rule, error) {
	var rules []rule
	for entry := range strings.SplitSeq(strings.Join(values, ","), ",") {
		entry = strings.TrimSpace(entry)
		if entry == "" {
			continue
		}

		parsed, err := parseRule(entry, denies)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", flag, err)
		}
		rules = append(rules, parsed)
	}
	return rules, nil
}

func parseRule(entry string, denies bool) (rule, error) {
	if prefix, ok := parseRange(entry); ok {
		if prefix != prefix.Masked() {
			return rule{}, fmt.Errorf("%q has bits outside of its range: write %s", entry, prefix.Masked())
		}
		return rule{prefix: prefix, denies: denies}, nil
	}

	name := normalizeName(entry)
	if !namePattern.MatchString(name) || numberPattern.MatchString(name) {
		return rule{}, fmt.Errorf("%q is invalid: use the form 10.0.0.0/8, 10.0.0.7, example.com or *.example.com, "+
			"in ASCII and without scheme, port or zone; 0.0.0.0/0,::/0 is every address", entry)
	}
	return rule{name: strings.TrimPrefix(name, "*"), denies: denies}, nil
}

// parseRange parses a CIDR or a single address, and converts IPv4-mapped ranges to IPv4.
func parseRange(entry string) (netip.Prefix, bool) {
	prefix, _ := netip.ParsePrefix(entry) // On error, the entry may still be an address.
	if addr, err := netip.ParseAddr(entry); err == nil && addr.Zone() == "" {
		prefix = netip.PrefixFrom(addr, addr.BitLen())
	}

	if prefix.Addr().Is4In6() {
		prefix = netip.PrefixFrom(prefix.Addr().Unmap(), prefix.Bits()-ipv4MappedPrefixBits)
	}
	return prefix, prefix.IsValid()
}

func normalizeName(host string) string {
	return strings.TrimSuffix(strings.ToLower(host), ".")
}

// matchesName reports whether r is a name rule that covers a normalized host name.
func (r *rule) matchesName(name string) bool {
	if strings.HasPrefix(r.name, ".") {
		return strings.HasSuffix(name, r.name)
	}
	return r.name != "" && r.name == name
}

func (r *rule) moreSpecificThan(other *rule) bool {
	return r.prefix.Bits() > other.prefix.Bits() || len(r.name) > len(other.name)
}

// check returns a *Denial if r is a deny rule. r may be nil. The message must reveal neither the address that a name
// resolves to nor the flag's entries.
func (r *rule) check(host string) error {
	if r == nil || !r.denies {
		return nil
	}

	if r.builtin != "" {
		const reason = "leads to %s, which is denied by default; the manager's flag --egress-allow=%s allows it"
		return denyHost(host, fmt.Sprintf(reason, r.builtin, r.prefix))
	}

	// No exception can be more specific than an exact match.
	if r.prefix.IsSingleIP() || r.name == normalizeName(host) {
		return denyHost(host, "is denied by the manager's flag --egress-deny; remove it there")
	}
	return denyHost(host, "is denied by the manager's flag --egress-deny; --egress-allow="+host+" makes an exception")
}
