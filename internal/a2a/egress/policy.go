// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package egress makes the connections to URLs that users chose. Its Policy says where they may go.
package egress

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// ErrDenied is the cause of every Denial.
var ErrDenied = errors.New("egress denied")

// Denial is the error for a connection that the Policy forbids. Nothing was sent.
type Denial struct{ host, why string }

func (d *Denial) Error() string { return "the manager does not connect to " + d.host + ": it " + d.why }
func (d *Denial) Unwrap() error { return ErrDenied }

// Policy keeps a URL in a user's object from reaching what only the manager can reach, such as a cloud's metadata
// service (CWE-918). The most specific rule decides, and without a rule a connection is allowed. A nil Policy has the
// default denials.
type Policy struct {
	// rules are in the order that breaks ties: --egress-deny, --egress-allow, the defaults.
	rules    []rule
	resolver *net.Resolver
	// proxy is nil if all connections are direct.
	proxy *proxy
}

// rule is about either a range of addresses or a name. The name of *.example.com is ".example.com".
type rule struct {
	prefix netip.Prefix
	name   string
	denies bool
	// builtin describes a range that is denied by default; empty for the entry of a flag.
	builtin string
}

// defaultPolicy allows private ranges, since Services and pods are there. It lists metadata services singly, so that
// allowing the range around one doesn't open it.
var defaultPolicy = &Policy{rules: slices.Concat(
	denyRanges("an unspecified address", "0.0.0.0/8", "::/128"),
	denyRanges("the manager's own machine", "127.0.0.0/8", "::1/128"),
	denyRanges("a link-local address", "169.254.0.0/16", "fe80::/10"),
	denyRanges("a multicast address", "224.0.0.0/4", "ff00::/8"),
	denyRanges("the broadcast address", "255.255.255.255/32"),
	denyRanges("a cloud's metadata or node service",
		"169.254.169.254/32",                                                             // most clouds
		"fd00:ec2::254/128", "169.254.170.2/32", "169.254.170.23/32", "fd00:ec2::23/128", // AWS: EC2, ECS, EKS
		"fd00:c1::a9fe:a9fe/128", "192.0.0.192/32", // Oracle
		"169.254.42.42/32", "fd00:42::42/128", // Scaleway
		"fd20:ce::254/128",   // Google
		"100.100.100.200/32", // Alibaba
		"168.63.129.16/32",   // Azure
	),
)}

func denyRanges(description string, ranges ...string) []rule {
	var rules []rule
	for _, r := range ranges {
		rules = append(rules, rule{prefix: netip.MustParsePrefix(r), denies: true, builtin: description})
	}
	return rules
}

// PolicyConfig has the values of the flags --egress-*.
type PolicyConfig struct {
	// Allow and Deny hold CIDRs, addresses, host names and wildcards such as *.example.com, also separated by commas.
	Allow, Deny []string
	Proxy       ProxyConfig
	// Resolver is nil for the system's.
	Resolver *net.Resolver
}

// NewPolicy parses the entries. An error names the flag and the entry.
func NewPolicy(c PolicyConfig) (*Policy, error) {
	denials, denyErr := parseRules("--egress-deny", c.Deny, true)
	exceptions, allowErr := parseRules("--egress-allow", c.Allow, false)
	via, proxyErr := newProxy(c.Proxy)
	if err := errors.Join(allowErr, denyErr, proxyErr); err != nil {
		return nil, err
	}
	return &Policy{rules: slices.Concat(denials, exceptions, defaultPolicy.rules), resolver: c.Resolver, proxy: via}, nil
}

var (
	namePattern = regexp.MustCompile(`^(\*\.)?[a-z0-9_-]+(\.[a-z0-9_-]+)*$`)
	// numberPattern matches names that some resolvers take for an address, such as 2852039166 or 0xa9.254.43518.
	numberPattern = regexp.MustCompile(`(^|\.)([0-9]+|0x[0-9a-f]*)$`)
)

func normalizeName(host string) string { return strings.TrimSuffix(strings.ToLower(host), ".") }

func parseRules(flag string, values []string, denies bool) ([]rule, error) {
	var rules []rule
	for entry := range strings.SplitSeq(strings.Join(values, ","), ",") {
		entry = strings.TrimSpace(entry)
		prefix, _ := netip.ParsePrefix(entry) // an invalid prefix may be an address or a name
		if addr, err := netip.ParseAddr(entry); err == nil && addr.Zone() == "" {
			prefix = netip.PrefixFrom(addr, addr.BitLen())
		}
		if prefix.Addr().Is4In6() {
			prefix = netip.PrefixFrom(prefix.Addr().Unmap(), prefix.Bits()-96)
		}
		switch name := normalizeName(entry); {
		case prefix.IsValid() && prefix != prefix.Masked():
			return nil, fmt.Errorf("%s: %q has bits outside of its range: write %s", flag, entry, prefix.Masked())
		case prefix.IsValid():
			rules = append(rules, rule{prefix: prefix, denies: denies})
		case namePattern.MatchString(name) && !numberPattern.MatchString(name):
			rules = append(rules, rule{name: strings.TrimPrefix(name, "*"), denies: denies})
		case entry != "":
			return nil, fmt.Errorf("%s: %q is invalid: write it like 10.0.0.0/8, 10.0.0.7, example.com or *.example.com, "+
				"in ASCII and without scheme, port or zone; 0.0.0.0/0,::/0 is every address", flag, entry)
		}
	}
	return rules, nil
}

// DialContext is a DialFunc. It checks the name before resolving it, and each address on the socket that is about to
// connect, so a DNS response that changes can't get around the check. For a proxy, see checkProxiedHost.
func (p *Policy) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	p = cmp.Or(p, defaultPolicy)
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if p.proxy.isUsedFor(host, port) {
		if err := p.checkProxiedHost(ctx, host); err != nil {
			return nil, err
		}
		return p.proxy.openTunnel(ctx, address)
	}
	if err := p.checkHost(host); err != nil {
		return nil, err
	}
	control := func(_, address string, _ syscall.RawConn) error {
		to, err := netip.ParseAddrPort(address)
		if err != nil { // without an address the kernel connects to this machine
			return denyHost(host, "leads to no IP address; name a host and a port")
		}
		return p.checkAddr(host, to.Addr())
	}
	dialer := net.Dialer{Timeout: dialTimeout, Resolver: p.resolver, Control: control}
	conn, err := dialer.DialContext(ctx, network, address)
	if denial, ok := errors.AsType[*Denial](err); ok {
		return nil, denial // the error around it shows the address
	}
	return conn, err
}

// DialTrusted connects to an address that the administrator chose, such as the bucket's. The proxy applies, and the
// rules don't. A link-local address is never proxied, because the pod's cloud identity comes from there.
func (p *Policy) DialTrusted(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err == nil && p.proxy.isUsedFor(host, port) && !net.ParseIP(host).IsLinkLocalUnicast() {
		return p.proxy.openTunnel(ctx, address)
	}
	return (&net.Dialer{Timeout: dialTimeout, Resolver: p.resolver}).DialContext(ctx, network, address)
}

// Check returns the denial that a connection to a URL would get now. It only informs users early: DialContext decides
// on each connection.
func (p *Policy) Check(ctx context.Context, u *url.URL) error {
	p = cmp.Or(p, defaultPolicy)
	host := u.Hostname()
	if p.proxy.isUsedFor(host, FindPort(u)) {
		return p.checkProxiedHost(ctx, host)
	}
	err := p.checkHost(host)
	if err != nil {
		return err
	}
	addrs, _ := p.resolver.LookupNetIP(ctx, "ip", host) // a name without addresses isn't denied
	for _, addr := range addrs {
		if err = p.checkAddr(host, addr); err == nil {
			break
		}
	}
	return err
}

// proxiedLookupTimeout is short, because the name servers behind a proxy may never respond about outside names.
const proxiedLookupTimeout = 2 * time.Second

// proxiedNamePattern excludes characters that a proxy might map to a denied name or address.
var proxiedNamePattern = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*\.?$`)

// checkProxiedHost checks a host that the proxy will resolve again. The proxy may choose any address, so all have to be
// allowed. A name that only the proxy can resolve is allowed, unless --egress-deny denies every address.
func (p *Policy) checkProxiedHost(ctx context.Context, host string) error {
	if err := p.checkHost(host); err != nil {
		return err
	}
	if net.ParseIP(host) == nil && !proxiedNamePattern.MatchString(host) {
		return denyHost(host, "can't be passed to the HTTP proxy; write a name in ASCII, or an address without a zone")
	}
	ctx, cancel := context.WithTimeout(ctx, proxiedLookupTimeout)
	defer cancel()
	addrs, _ := p.resolver.LookupNetIP(ctx, "ip", host) // the proxy may know the name anyway
	for _, addr := range addrs {
		if err := p.checkAddr(host, addr); err != nil {
			return err
		}
	}
	if len(addrs) > 0 || p.findNameRule(host) != nil { // checkHost has shown that this rule allows the name
		return nil
	}
	return p.findRule(func(r rule) bool { return r.prefix.Bits() == 0 }).check(host)
}

func (p *Policy) checkHost(host string) error {
	if addr, err := netip.ParseAddr(host); err == nil {
		return p.checkAddr(host, addr)
	}
	if numberPattern.MatchString(normalizeName(host)) {
		return denyHost(host, "is a number; write an IPv4 address as four decimal numbers, such as 10.0.0.7")
	}
	return p.findNameRule(host).check(host)
}

// checkAddr treats an allowed name as an exception to --egress-deny. It isn't one to the defaults, since the owner of a
// name chooses its addresses.
func (p *Policy) checkAddr(host string, addr netip.Addr) error {
	named := p.findNameRule(host)
	isNameAllowed := named != nil && !named.denies
	for _, target := range listTargets(addr.WithZone("").Unmap()) {
		found := p.findRule(func(r rule) bool {
			isOverridden := isNameAllowed && r.denies && r.builtin == ""
			return r.prefix.Contains(target) && !isOverridden
		})
		if err := found.check(host); err != nil {
			return err
		}
	}
	return nil
}

func (p *Policy) findNameRule(host string) *rule {
	host = normalizeName(host)
	return p.findRule(func(r rule) bool {
		return r.name != "" && (host == r.name || r.name[0] == '.' && strings.HasSuffix(host, r.name))
	})
}

// findRule returns the most specific rule that matches; nil for none.
func (p *Policy) findRule(matches func(rule) bool) *rule {
	var best *rule
	for i, r := range p.rules {
		if matches(r) && (best == nil || r.prefix.Bits() > best.prefix.Bits() || len(r.name) > len(best.name)) {
			best = &p.rules[i]
		}
	}
	return best
}

// check returns the rule's denial, if any. Users must learn neither the address behind a name nor the flag's entries.
func (r *rule) check(host string) error {
	switch {
	case r == nil || !r.denies:
		return nil
	case r.builtin != "":
		return denyHost(host, fmt.Sprintf(
			"leads to %s, which is denied by default; the manager's flag --egress-allow=%s allows it", r.builtin, r.prefix))
	case r.prefix.IsSingleIP() || r.name == normalizeName(host):
		return denyHost(host, "is denied by the manager's flag --egress-deny; remove it there")
	}
	return denyHost(host, "is denied by the manager's flag --egress-deny; --egress-allow="+host+" makes an exception")
}

func denyHost(host, why string) error { return &Denial{host, why} }

// listTargets returns an address, and the IPv4 addresses that a translator on the path may turn it into.
func listTargets(addr netip.Addr) []netip.Addr {
	targets := []netip.Addr{addr}
	if !addr.Is6() || addr.IsUnspecified() || addr.IsLoopback() {
		return targets
	}
	b := addr.AsSlice()
	add := func(v4 ...byte) { targets = append(targets, netip.AddrFrom4([4]byte(v4))) }
	isIn := func(prefix string) bool { return netip.MustParsePrefix(prefix).Contains(addr) }
	switch {
	case isIn("::/96"), isIn("::ffff:0:0:0/96"), isIn("64:ff9b::/96"): // RFC 4291; SIIT, RFC 2765; NAT64, RFC 6052
		add(b[12:]...)
	case isIn("64:ff9b:1::/48"): // local NAT64, RFC 8215: the prefix has 48, 56, 64 or 96 bits, and byte 8 is skipped
		rest := slices.Concat(b[6:8], b[9:])
		for _, start := range []int{0, 1, 2, 5} {
			if rest[start] != 0 { // zero is the padding of another length
				add(rest[start:]...)
			}
		}
	case isIn("2002::/16"): // 6to4, RFC 3056
		add(b[2:6]...)
	case isIn("2001::/32"): // Teredo, RFC 4380: the server and the client
		add(b[4:8]...)
		add(^b[12], ^b[13], ^b[14], ^b[15])
	}
	if b[8]&^0x02 == 0 && string(b[9:12]) == "\x00\x5e\xfe" { // ISATAP, RFC 5214
		add(b[12:]...)
	}
	return targets
}
