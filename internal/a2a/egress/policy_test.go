// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package egress

import (
	"context"
	"errors"
	"net"
	"net/url"
	"strconv"
	"strings"
	"testing"

	"github.com/delegation-dev/delegation-operator/test/util/nameserver"
)

func policy(t *testing.T, c PolicyConfig) *Policy {
	t.Helper()
	p, err := NewPolicy(c)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func urlOf(host string) *url.URL {
	return &url.URL{Scheme: "https", Host: net.JoinHostPort(host, "443")}
}

func lists(s string) []string { return strings.Fields(s) }

// holds requires of a policy which hosts it allows and denies.
func holds(t *testing.T, p *Policy, allowed, denied string) {
	t.Helper()
	for _, host := range strings.Fields(allowed) {
		if err := p.Check(t.Context(), urlOf(host)); err != nil {
			t.Errorf("%s: %v", host, err)
		}
	}
	for _, host := range strings.Fields(denied) {
		if err := p.Check(t.Context(), urlOf(host)); !errors.Is(err, ErrDenied) {
			t.Errorf("%s is not denied: %v", host, err)
		}
	}
}

// The hosts are addresses in various spellings, so they need no DNS.
func TestEgressDefaults(t *testing.T) {
	for _, c := range []struct {
		name, allowed, denied string
	}{
		{
			"public and private addresses",
			"8.8.8.8 1.1.1.1 10.96.0.1 172.16.0.1 192.168.1.1 100.64.0.1 169.253.0.1 2606:4700::1 fd00::1 fd00:ec2::253",
			"",
		},
		{"unspecified", "1.0.0.0", "0.0.0.0 0.1.2.3 :: ::ffff:0.0.0.0"},
		{"loopback", "128.0.0.1 ::2:0:0", "127.0.0.1 127.255.255.255 ::1 ::ffff:127.0.0.1"},
		{"link-local", "", "169.254.0.1 169.254.255.255 fe80::1 febf::1 fe80::1%eth0"},
		{"metadata", "", "169.254.169.254 169.254.170.2 169.254.170.23 fd00:ec2::254 fd00:ec2::23 " +
			"fd20:ce::254 fd00:c1::a9fe:a9fe 169.254.42.42 " +
			"fd00:42::42 100.100.100.200 168.63.129.16 192.0.0.192"},
		{"multicast and broadcast", "223.255.255.255", "224.0.0.1 239.1.2.3 ff02::1 255.255.255.255"},
		{"mapped to IPv6", "::ffff:8.8.8.8 ::ffff:10.0.0.1", "::ffff:169.254.169.254 ::ffff:a9fe:a9fe 0:0:0:0:0:ffff:a9fe:a9fe"},
		{"compatible with IPv6", "::8.8.8.8", "::169.254.169.254 ::a9fe:a9fe ::127.0.0.1"},
		{"behind NAT64", "64:ff9b::8.8.8.8 64:ff9b:1::8.8.8.8", "64:ff9b::169.254.169.254 64:ff9b::7f00:1"},
		{"behind a NAT64 of the network's own", "64:ff9b:1:808:8:800::",
			"64:ff9b:1::169.254.169.254 64:ff9b:1:a9fe:a9:fe00:: 64:ff9b:1:a9:fe:a9fe:: 64:ff9b:1:0:a9:fea9:fe00:0"},
		{"behind 6to4, Teredo, ISATAP and SIIT", "2002:808:808:: 2001:0:808:808::f7f7:f7f7 fd00::5efe:8.8.8.8 ::ffff:0:8.8.8.8",
			"2002:a9fe:a9fe::1 2001:0:808:808::5601:5601 2001:0:a9fe:a9fe::f7f7:f7f7 " +
				"fd00::5efe:169.254.169.254 fd00::200:5efe:7f00:1 ::ffff:0:169.254.169.254"},
		{"numbers that are no dotted quads", "",
			"2852039166 0xa9fea9fe 0251.0376.0251.0376 0xa9.0xfe.0xa9.0xfe 169.254.43518 169.16689662 0xA9FEA9FE 127.1 0 0x7f.1 " +
				"0251.254.169.254 169.254.169.254. 0x"},
	} {
		t.Run(c.name, func(t *testing.T) {
			holds(t, nil, c.allowed, c.denied)
		})
	}
}

// The examples of docs/security.md, and what decides between entries.
func TestEgressEntries(t *testing.T) {
	agents := nameserver.Start(t, nameserver.Names{
		"agents.example.com.": {{"192.0.2.7"}}, "a.agents.example.com.": {{"192.0.2.7"}}, "inside.example.com.": {{"10.1.2.3"}},
		"local.example.com.": {{"127.0.0.1"}},
		"cloud.example.com.": {{"169.254.169.254"}},
		"both.example.com.":  {{"169.254.169.254", "192.0.2.7"}},
	}).Resolver()
	for _, c := range []struct{ name, allow, deny, allowed, denied string }{
		{"no flag", "", "", "8.8.8.8 10.1.2.3 inside.example.com agents.example.com both.example.com unknown.example.com",
			"127.0.0.1 169.254.169.254 local.example.com cloud.example.com"},
		{"a range that is denied by default", "127.0.0.0/8", "", "127.0.0.1 local.example.com ::ffff:127.0.0.1", "::1 169.254.169.254"},
		{"one address of it", "127.0.0.1", "", "127.0.0.1", "127.0.0.2"},
		{"link-local, which leaves metadata denied", "169.254.0.0/16", "", "169.254.20.10", "169.254.169.254 cloud.example.com"},
		{
			"a metadata service by its address",
			"169.254.169.254",
			"",
			"169.254.169.254 cloud.example.com 64:ff9b::169.254.169.254",
			"169.254.0.1",
		},
		{"everything opens nothing that is denied by default", "0.0.0.0/0,::/0", "", "8.8.8.8", "127.0.0.1 ::1 169.254.169.254 fe80::1"},
		{
			"a name opens nothing that is denied by default",
			"*.example.com",
			"",
			"agents.example.com",
			"local.example.com cloud.example.com",
		},
		{
			"private ranges denied",
			"",
			"10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 fc00::/7",
			"8.8.8.8 agents.example.com",
			"10.1.2.3 fd00::1 inside.example.com",
		},
		{"and one of their ranges allowed", "10.1.0.0/16", "10.0.0.0/8", "10.1.2.3 inside.example.com", "10.2.0.1"},
		{"the same range twice", "10.0.0.0/8", "10.0.0.0/8", "", "10.1.2.3"},
		{
			"only what is allowed, by address",
			"10.1.0.0/16",
			"0.0.0.0/0,::/0",
			"10.1.2.3 inside.example.com",
			"8.8.8.8 2606:4700::1 agents.example.com",
		},
		{
			"only what is allowed, by name",
			"*.example.com",
			"0.0.0.0/0, ::/0",
			"agents.example.com inside.example.com",
			"8.8.8.8 cloud.example.com 10.1.2.3",
		},
		{
			"a name denied",
			"",
			"agents.example.com",
			"a.agents.example.com 192.0.2.7",
			"agents.example.com AGENTS.example.com agents.example.com.",
		},
		{
			"names denied by a wildcard, but for one",
			"agents.example.com",
			"*.example.com",
			"agents.example.com example.com",
			"a.agents.example.com inside.example.com",
		},
		{"the longer wildcard", "*.agents.example.com", "*.example.com", "a.agents.example.com", "agents.example.com"},
		{"the same name twice", "agents.example.com", "agents.example.com.", "", "agents.example.com"},
		{"an entry in another spelling", "", "::ffff:10.0.0.0/104 ::ffff:8.8.8.8", "11.0.0.1", "10.1.2.3 8.8.8.8"},
		{
			"a denied name is denied also where its address is allowed",
			"10.1.0.0/16",
			"inside.example.com",
			"10.1.2.3",
			"inside.example.com",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			holds(t, policy(t, PolicyConfig{Allow: lists(c.allow), Deny: lists(c.deny), Resolver: agents}), c.allowed, c.denied)
		})
	}
}

func TestInvalidEgressEntriesAreRejected(t *testing.T) {
	for _, entry := range []string{
		"*", "10.0.0.1/8", "10.0.0.0/33", "/", "https://example.com", "example.com/a", "example.com:443",
		"*example.com", "a.*.com", "*.", ".example.com", "a..b",
		"2852039166", "0x7f000001", "10.0.0", "010.0.0.1", "fe80::1%eth0", "[::1]", "b\u00fccher.example", "a b", "::ffff:0:0/95",
	} {
		for name, c := range map[string]PolicyConfig{"allow": {Allow: []string{"10.0.0.0/8," + entry}}, "deny": {Deny: []string{entry}}} {
			p, err := NewPolicy(c)
			if err == nil || p != nil || !strings.Contains(err.Error(), "--egress-"+name+": "+strconv.Quote(entry)) {
				t.Errorf("%s %q: %v", name, entry, err)
			}
		}
	}
	if _, err := NewPolicy(PolicyConfig{Allow: []string{"", " , "}}); err != nil {
		t.Errorf("no entry at all: %v", err)
	}
}

// A denial names the host and the flag, but neither the resolved address nor other entries.
func TestEgressDenialNamesTheRemedy(t *testing.T) {
	names := nameserver.Start(t, nameserver.Names{"inside.example.com.": {{"10.1.2.3"}}, "local.example.com.": {{"127.9.8.7"}}}).Resolver()
	const byFlag = "is denied by the manager's flag --egress-deny; "
	for _, c := range []struct{ name, host, deny, want string }{
		{
			"by default",
			"local.example.com",
			"",
			"leads to the manager's own machine, which is denied by default; the manager's flag --egress-allow=127.0.0.0/8 allows it",
		},
		{"by a range", "inside.example.com", "10.1.2.0/24", byFlag + "--egress-allow=inside.example.com makes an exception"},
		{"by its address", "10.1.2.3", "10.1.2.3", byFlag + "remove it there"},
		{"by its name", "inside.example.com", "inside.example.com", byFlag + "remove it there"},
		{"by a wildcard", "inside.example.com", "*.com", byFlag + "--egress-allow=inside.example.com makes an exception"},
	} {
		t.Run(c.name, func(t *testing.T) {
			err := policy(t, PolicyConfig{Deny: lists(c.deny), Resolver: names}).Check(t.Context(), urlOf(c.host))
			if !errors.Is(err, ErrDenied) || err.Error() != "the manager does not connect to "+c.host+": it "+c.want {
				t.Errorf("%+v", err)
			}
		})
	}
}

// Check reports denials early. It leaves a name that it can't resolve to the dialer.
func TestCheckEndsWithItsContext(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := policy(t, PolicyConfig{}).Check(ctx, urlOf("agents.example.com")); err != nil {
		t.Error(err)
	}
}

// listener takes connections on loopback.
type listener struct {
	net.Listener
	port string
}

func listen(t *testing.T, host string) listener {
	t.Helper()
	l, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	_, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	return listener{l, port}
}

// untouched requires that no client connected before this call: connections are accepted in the order in which they were made.
func (l listener) untouched(t *testing.T) {
	t.Helper()
	mine, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = mine.Close() }()
	first, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = first.Close() }()
	if first.RemoteAddr().String() != mine.LocalAddr().String() {
		t.Error("a connection was made")
	}
}

// dial connects to a host and returns the remote address, or "" if the connection was denied.
func dial(t *testing.T, p *Policy, host, port string) string {
	t.Helper()
	conn, err := p.DialContext(t.Context(), "tcp", net.JoinHostPort(host, port))
	switch {
	case errors.Is(err, ErrDenied):
		if strings.Contains(err.Error(), "127.0.0.2") || strings.Contains(err.Error(), "dial tcp") {
			t.Errorf("the error shows the address: %v", err)
		}
		return ""
	case err != nil:
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	reached, _, err := net.SplitHostPort(conn.RemoteAddr().String())
	if err != nil {
		t.Fatal(err)
	}
	return reached
}

// A name that has an allowed address when it is checked, and a denied one when it is connected to, gets no connection. In
// the end it does, which shows that the name server was asked each time.
func TestRebinding(t *testing.T) {
	const name = "rebinding.example.com"
	allowed, denied := listen(t, "127.0.0.1"), listen(t, "127.0.0.2")
	names := nameserver.Start(t, nameserver.Names{
		name + ".": {{"127.0.0.1"}, {"127.0.0.1"}, {"127.0.0.2"}, {"169.254.169.254"}, {"127.0.0.1"}},
	})
	p := policy(t, PolicyConfig{Allow: lists("127.0.0.1"), Resolver: names.Resolver()})
	if err := p.Check(t.Context(), urlOf(name)); err != nil {
		t.Error(err)
	}
	for n, want := range []string{"127.0.0.1", "", "", "127.0.0.1"} {
		port := allowed.port
		if want == "" {
			port = denied.port
		}
		if got := dial(t, p, name, port); got != want {
			t.Errorf("connection %d reached %q, want %q", n, got, want)
		}
	}
	denied.untouched(t)
	if n := names.Lookups(name + "."); n != 5 {
		t.Errorf("the name was looked up %d times", n)
	}
}

// Each address that is tried is decided on: a name with a denied one and an allowed one leads to the allowed one.
func TestEgressChecksEachAddressOfAName(t *testing.T) {
	names := nameserver.Start(t, nameserver.Names{
		"first.example.com.": {{"127.0.0.2", "127.0.0.1"}},
		"last.example.com.":  {{"127.0.0.1", "127.0.0.2"}},
		"none.example.com.":  {{"127.0.0.2", "127.0.0.3"}},
		"six.example.com.":   {{"::1", "127.0.0.1"}}, "mapped.example.com.": {{"::ffff:127.0.0.2"}},
	})
	p := policy(t, PolicyConfig{Allow: lists("127.0.0.1"), Resolver: names.Resolver()})
	allowed, denied := listen(t, "127.0.0.1"), listen(t, "127.0.0.2")
	for host, want := range map[string]string{"first": "127.0.0.1", "last": "127.0.0.1", "six": "127.0.0.1", "none": "", "mapped": ""} {
		port := allowed.port
		if want == "" {
			port = denied.port
		}
		if got := dial(t, p, host+".example.com", port); got != want {
			t.Errorf("%s reached %q, want %q", host, got, want)
		}
	}
	denied.untouched(t)
}

// A name that resolvers take for a number is denied before one is asked.
func TestNumbersAreNotResolved(t *testing.T) {
	names := nameserver.Start(t, nameserver.Names{"0xa9fea9fe.": {{"127.0.0.1"}}, "denied.example.com.": {{"127.0.0.1"}}})
	l := listen(t, "127.0.0.1")
	p := policy(t, PolicyConfig{Allow: lists("127.0.0.1"), Deny: lists("denied.example.com"), Resolver: names.Resolver()})
	for _, host := range []string{"0xa9fea9fe", "denied.example.com", "denied.example.com."} {
		if got := dial(t, p, host, l.port); got != "" {
			t.Errorf("%s reached %q", host, got)
		}
		if n := names.Lookups(strings.TrimSuffix(host, ".") + "."); n != 0 {
			t.Errorf("%s was looked up", host)
		}
	}
	l.untouched(t)
}

// No spelling of an address, and nothing that is no TCP address, gets around the decision.
func TestEgressDeniesEverySpellingOfLoopback(t *testing.T) {
	l := listen(t, "127.0.0.1")
	for _, c := range []struct{ network, host string }{
		{"tcp", "127.0.0.1"}, {"tcp", "127.1"}, {"tcp", "2130706433"}, {"tcp", "0x7f.1"},
		{"tcp", "::ffff:127.0.0.1"}, {"tcp6", "::ffff:7f00:1"}, {"tcp", "0.0.0.0"},
		{"tcp", "::"}, {"tcp", ""}, {"tcp", "localhost"}, {"tcp4", "localhost"},
		{"udp", "127.0.0.1"}, {"tcp", "::1"}, {"tcp", "::127.0.0.1"},
	} {
		var p *Policy
		conn, err := p.DialContext(t.Context(), c.network, net.JoinHostPort(c.host, l.port))
		if !errors.Is(err, ErrDenied) || conn != nil {
			t.Errorf("%s %q: %v", c.network, c.host, err)
		}
	}
	l.untouched(t)
}

// Other network errors are returned unchanged.
func TestNetworkErrorsAreNotDenials(t *testing.T) {
	names := nameserver.Start(t, nil)
	p := policy(t, PolicyConfig{Allow: lists("127.0.0.0/8"), Resolver: names.Resolver()})
	l := listen(t, "127.0.0.1")
	_ = l.Close()
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	var unknown *net.DNSError
	if _, err := p.DialContext(t.Context(), "tcp", "unknown.example.com:80"); errors.Is(err, ErrDenied) ||
		!errors.As(err, &unknown) || !unknown.IsNotFound {
		t.Errorf("a name that does not exist: %v", err)
	}
	var refused *net.OpError
	if _, err := p.DialContext(t.Context(), "tcp", "127.0.0.1:"+l.port); errors.Is(err, ErrDenied) || !errors.As(err, &refused) {
		t.Errorf("a port where nothing listens: %v", err)
	}
	if _, err := p.DialContext(canceled, "tcp", "127.0.0.1:"+l.port); errors.Is(err, ErrDenied) || err == nil {
		t.Errorf("canceled: %v", err)
	}
	var malformed *net.AddrError
	if _, err := p.DialContext(t.Context(), "tcp", "127.0.0.1"); !errors.As(err, &malformed) {
		t.Errorf("no port: %v", err)
	}
}
