// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

const (
	bindingRPC  = "JSONRPC"
	bindingREST = "HTTP+JSON"
)

// interfaceMembers are the card members that declare interfaces. A2A 1.0 uses the first, and A2A 0.3 the others.
var interfaceMembers = []string{"supportedInterfaces", "additionalInterfaces", "url", "preferredTransport"}

// cardInterface is an interface that a card declares.
type cardInterface struct {
	address string
	binding string
	version string
	// path is relative to the agent's base URL, if the address is under it.
	path string
	// served is true if clients can use the interface through the proxy.
	served bool
}

// rewriteInterfaces points a card's interfaces at the proxy. It removes those that would bypass it, and returns their
// descriptions.
func (c *call) rewriteInterfaces(card object) ([]string, error) {
	base := c.publicURL().String()

	var served []cardInterface
	var omitted []string
	c.filterInterfaces(card, func(entry object, iface cardInterface) bool {
		if !iface.served {
			omitted = append(omitted, iface.binding+" "+iface.version+" "+iface.address)
			return false
		}

		entry["url"] = base + iface.path
		served = append(served, iface)
		return true
	})
	if len(served) == 0 {
		return nil, fmt.Errorf("the card has no HTTP interface below --upstream or --agent-url, only %q", omitted)
	}

	// A2A 0.3 requires a main interface.
	if card["url"] == nil && card["supportedInterfaces"] == nil {
		card["url"] = base + served[0].path
		card["preferredTransport"] = served[0].binding
	}

	return omitted, nil
}

// filterInterfaces calls keep for each interface of a card, and removes those for which it returns false.
func (c *call) filterInterfaces(card object, keep func(entry object, iface cardInterface) bool) {
	filterList := func(name, defaultVersion string) {
		if list, ok := card[name].([]any); ok {
			card[name] = slices.DeleteFunc(list, func(value any) bool {
				entry, _ := value.(object)
				return !keep(entry, c.parseInterface(entry, defaultVersion))
			})
		}
	}
	filterList("supportedInterfaces", wire.CurrentVersion)
	filterList("additionalInterfaces", wire.LegacyVersion)

	if card["url"] == nil {
		return
	}

	// In A2A 0.3, the card itself declares the main interface.
	kept := keep(card, c.parseInterface(card, wire.LegacyVersion))
	if !kept {
		delete(card, "url")
		delete(card, "preferredTransport")
	}
}

func (c *call) parseInterface(entry object, defaultVersion string) cardInterface {
	address := stringMember(entry, "url")
	version := cmp.Or(stringMember(entry, "protocolVersion"), defaultVersion)
	binding := strings.ToUpper(cmp.Or(
		stringMember(entry, "protocolBinding"),
		stringMember(entry, "transport"),
		stringMember(entry, "preferredTransport"),
		bindingRPC,
	))

	path, isAgent := c.cutCardURL(address)
	isHTTP := binding == bindingRPC || binding == bindingREST

	return cardInterface{
		address: address,
		binding: binding,
		version: version,
		path:    path,
		served:  isAgent && isHTTP && agentclient.NormalizeVersion(version) != "",
	}
}
