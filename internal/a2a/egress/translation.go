// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package egress

import (
	"net/netip"
	"slices"
)

// IPv6 ranges whose addresses embed an IPv4 address.
var (
	ipv4CompatibleRange = netip.MustParsePrefix("::/96")           // https://www.rfc-editor.org/rfc/rfc4291
	siitRange           = netip.MustParsePrefix("::ffff:0:0:0/96") // https://www.rfc-editor.org/rfc/rfc2765
	nat64Range          = netip.MustParsePrefix("64:ff9b::/96")    // https://www.rfc-editor.org/rfc/rfc6052
	localNAT64Range     = netip.MustParsePrefix("64:ff9b:1::/48")  // https://www.rfc-editor.org/rfc/rfc8215
	sixToFourRange      = netip.MustParsePrefix("2002::/16")       // https://www.rfc-editor.org/rfc/rfc3056
	teredoRange         = netip.MustParsePrefix("2001::/32")       // https://www.rfc-editor.org/rfc/rfc4380
)

// possibleTargets returns addr, followed by the IPv4 addresses that a translator on the network path may map it to.
func possibleTargets(addr netip.Addr) []netip.Addr {
	targets := []netip.Addr{addr}
	if !addr.Is6() || addr.IsUnspecified() || addr.IsLoopback() {
		return targets
	}

	octets := addr.AsSlice()
	switch {
	case ipv4CompatibleRange.Contains(addr), siitRange.Contains(addr), nat64Range.Contains(addr):
		targets = append(targets, ipv4At(octets, 12))
	case localNAT64Range.Contains(addr):
		targets = append(targets, localNAT64Targets(octets)...)
	case sixToFourRange.Contains(addr):
		targets = append(targets, ipv4At(octets, 2))
	case teredoRange.Contains(addr):
		server := ipv4At(octets, 4)
		client := netip.AddrFrom4([4]byte{^octets[12], ^octets[13], ^octets[14], ^octets[15]})
		targets = append(targets, server, client)
	}

	if isISATAP(octets) {
		targets = append(targets, ipv4At(octets, 12))
	}
	return targets
}

// localNAT64Targets returns the embedded address for each possible prefix length: 48, 56, 64 and 96 bits.
func localNAT64Targets(octets []byte) []netip.Addr {
	suffix := slices.Concat(octets[6:8], octets[9:]) // The embedding skips octet 8.

	var targets []netip.Addr
	for _, offset := range []int{0, 1, 2, 5} {
		// A leading zero is the padding of another prefix length.
		if suffix[offset] != 0 {
			targets = append(targets, ipv4At(suffix, offset))
		}
	}
	return targets
}

// isISATAP reports whether an address has an ISATAP interface identifier (https://www.rfc-editor.org/rfc/rfc5214).
func isISATAP(octets []byte) bool {
	const universalBit = 0x02
	return octets[8]&^universalBit == 0 && string(octets[9:12]) == "\x00\x5e\xfe"
}

func ipv4At(octets []byte, offset int) netip.Addr {
	return netip.AddrFrom4([4]byte(octets[offset:]))
}
