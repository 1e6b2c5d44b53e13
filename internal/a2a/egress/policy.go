// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package egress connects to user-supplied URLs, subject to a Policy that restricts the destinations.
package egress

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"
)

// ErrDenied is wrapped by every Denial.
var ErrDenied = errors.New("egress denied")

// Denial is the error for a connection that the Policy forbids. It guarantees that nothing was sent.
type Denial struct {
	// host is the destination as the user wrote it.
	host string
	// reason is worded to follow "it".
	reason string
}

func (d *Denial) Error() string {
	return "the manager does not connect to " + d.host + ": it " + d.reason
}

func (d *Denial) Unwrap() error { return ErrDenied }

func denyHost(host, reason string) error {
	return &Denial{host: host, reason: reason}
}

// Policy prevents server-side request forgery (CWE-918): a user-supplied URL must not reach endpoints that only the
// manager can reach, such as a cloud metadata service.
//
// The most specific matching rule wins, and a connection that matches no rule is allowed. A nil Policy applies the
// default rules.
type Policy struct {
	// rules are in tie-breaking order: --egress-deny, --egress-allow, then the defaults.
	rules []rule
	// resolver is nil for the system resolver.
	resolver *net.Resolver
	// proxy is nil if all connections are direct.
	proxy *proxy
}

// PolicyConfig holds the values of the --egress-* flags.
type PolicyConfig struct {
	// Allow lists CIDRs, addresses, host names and wildcards such as *.example.com. Each element may be a
	// comma-separated list.
	Allow []string
	// Deny has the same syntax as Allow.
	Deny []string
	// Proxy configures an optional HTTP proxy.
	Proxy ProxyConfig
	// Resolver defaults to the system resolver.
	Resolver *net.Resolver
}

// NewPolicy returns the Policy for config. Errors identify the invalid flag and entry.
func NewPolicy(config PolicyConfig) (*Policy, error) {
	denyRules, denyErr := parseRules("--egress-deny", config.Deny, true)
	allowRules, allowErr := parseRules("--egress-allow", config.Allow, false)
	httpProxy, proxyErr := newProxy(config.Proxy)
	if err := errors.Join(allowErr, denyErr, proxyErr); err != nil {
		return nil, err
	}

	return &Policy{
		rules:    slices.Concat(denyRules, allowRules, defaultPolicy.rules),
		resolver: config.Resolver,
		proxy:    httpProxy,
	}, nil
}

// DialContext is a DialFunc that enforces the policy. It returns a *Denial if the destination is forbidden.
func (p *Policy) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	p = cmp.Or(p, defaultPolicy)

	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}

	if p.proxy.isUsedFor(host, port) {
		return p.dialProxied(ctx, host, address)
	}
	return p.dialDirect(ctx, network, host, address)
}

// dialDirect checks the host name before resolving it, and then each address just before its socket connects, so that
// DNS rebinding can't bypass the policy.
func (p *Policy) dialDirect(ctx context.Context, network, host, address string) (net.Conn, error) {
	if err := p.checkHost(host); err != nil {
		return nil, err
	}

	dialer := net.Dialer{
		Timeout:  dialTimeout,
		Resolver: p.resolver,
		Control: func(_, resolved string, _ syscall.RawConn) error {
			target, err := netip.ParseAddrPort(resolved)
			if err != nil {
				// Without an address, the kernel would connect to the local machine.
				return denyHost(host, "resolves to no IP address; specify a host and a port")
			}
			return p.checkAddr(host, target.Addr())
		},
	}

	conn, err := dialer.DialContext(ctx, network, address)
	if denial, ok := errors.AsType[*Denial](err); ok {
		return nil, denial // The wrapping error would reveal the resolved address.
	}
	if dnsErr, ok := errors.AsType[*net.DNSError](err); ok {
		return nil, &net.OpError{Op: "dial", Net: network, Err: withoutAddresses(*dnsErr)}
	}
	return conn, err
}

// withoutAddresses removes the name server and the local port from the text of a failed lookup. They vary between
// lookups, so each retry would rewrite the status of the RemoteAgent and of every job that waits for it.
func withoutAddresses(err net.DNSError) *net.DNSError {
	parts := strings.Split(err.Err, ": ")
	err.Err = parts[len(parts)-1]
	err.Server = ""
	return &err
}

func (p *Policy) dialProxied(ctx context.Context, host, address string) (net.Conn, error) {
	if err := p.checkProxiedHost(ctx, host); err != nil {
		return nil, err
	}
	return p.proxy.openTunnel(ctx, address)
}

// DialTrusted connects to an address that an administrator configured, such as the bucket endpoint. It uses the proxy
// but skips the rules. Link-local addresses are never proxied, because they serve the pod's cloud identity.
func (p *Policy) DialTrusted(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	proxied := err == nil && p.proxy.isUsedFor(host, port) // The dialer below reports a malformed address.
	if proxied && !net.ParseIP(host).IsLinkLocalUnicast() {
		return p.proxy.openTunnel(ctx, address)
	}

	dialer := net.Dialer{Timeout: dialTimeout, Resolver: p.resolver}
	return dialer.DialContext(ctx, network, address)
}

// Check returns a *Denial if a connection to u would currently be denied. It only gives users early feedback;
// DialContext enforces the policy on each connection.
func (p *Policy) Check(ctx context.Context, u *url.URL) error {
	p = cmp.Or(p, defaultPolicy)

	host := u.Hostname()
	if p.proxy.isUsedFor(host, Port(u)) {
		return p.checkProxiedHost(ctx, host)
	}
	if err := p.checkHost(host); err != nil {
		return err
	}

	// One allowed address is enough, and a name that doesn't resolve isn't denied.
	addrs, _ := p.resolver.LookupNetIP(ctx, "ip", host)
	var denial error
	for _, addr := range addrs {
		denial = p.checkAddr(host, addr)
		if denial == nil {
			return nil
		}
	}
	return denial
}

// proxiedLookupTimeout is short, because name servers behind a proxy may never answer queries for external names.
const proxiedLookupTimeout = 2 * time.Second

// proxiedNamePattern excludes characters that a proxy might map to a denied name or address.
var proxiedNamePattern = regexp.MustCompile(`^[A-Za-z0-9_-]+(\.[A-Za-z0-9_-]+)*\.?$`)

// checkProxiedHost checks a host that the proxy will resolve again. The proxy may pick any of its addresses, so all of
// them must be allowed.
func (p *Policy) checkProxiedHost(ctx context.Context, host string) error {
	if err := p.checkHost(host); err != nil {
		return err
	}
	if net.ParseIP(host) == nil && !proxiedNamePattern.MatchString(host) {
		return denyHost(host, "can't be passed to the HTTP proxy; write a name in ASCII, or an address without a zone")
	}

	ctx, cancel := context.WithTimeout(ctx, proxiedLookupTimeout)
	defer cancel()
	addrs, _ := p.resolver.LookupNetIP(ctx, "ip", host) // The proxy may be able to resolve the name anyway.
	if len(addrs) == 0 {
		return p.checkUnresolvedName(host)
	}

	for _, addr := range addrs {
		if err := p.checkAddr(host, addr); err != nil {
			return err
		}
	}
	return nil
}

// checkUnresolvedName checks a name that only the proxy can resolve. Without a rule of its own, the name is allowed
// unless --egress-deny covers every address.
func (p *Policy) checkUnresolvedName(host string) error {
	if nameRule := p.ruleForName(host); nameRule != nil {
		return nameRule.check(host)
	}

	catchAll := p.mostSpecificRule(func(r rule) bool { return r.prefix.Bits() == 0 })
	return catchAll.check(host)
}

// checkHost checks a host name or IP literal without resolving it.
func (p *Policy) checkHost(host string) error {
	if addr, err := netip.ParseAddr(host); err == nil {
		return p.checkAddr(host, addr)
	}
	if numberPattern.MatchString(normalizeName(host)) {
		return denyHost(host, "is a number; write an IPv4 address as four decimal numbers, such as 10.0.0.7")
	}
	return p.ruleForName(host).check(host)
}

// checkAddr checks one of a host's addresses. An allowed name overrides --egress-deny but never the default rules,
// since the owner of a name controls what it resolves to.
func (p *Policy) checkAddr(host string, addr netip.Addr) error {
	nameRule := p.ruleForName(host)
	nameAllowed := nameRule != nil && !nameRule.denies

	for _, target := range possibleTargets(addr.WithZone("").Unmap()) {
		addrRule := p.mostSpecificRule(func(r rule) bool {
			overridden := nameAllowed && r.denies && r.builtin == ""
			return r.prefix.Contains(target) && !overridden
		})
		if err := addrRule.check(host); err != nil {
			return err
		}
	}
	return nil
}

func (p *Policy) ruleForName(host string) *rule {
	name := normalizeName(host)
	return p.mostSpecificRule(func(r rule) bool { return r.matchesName(name) })
}

// mostSpecificRule returns the most specific matching rule, or nil if none matches.
func (p *Policy) mostSpecificRule(matches func(rule) bool) *rule {
	var best *rule
	for i, candidate := range p.rules {
		if !matches(candidate) {
			continue
		}
		if best == nil || candidate.moreSpecificThan(best) {
			best = &p.rules[i]
		}
	}
	return best
}
