// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	bindingJSONRPC = string(a2a.TransportProtocolJSONRPC)
	bindingREST    = string(a2a.TransportProtocolHTTPJSON)
	bindingGRPC    = string(a2a.TransportProtocolGRPC)
	// legacyVersion is the version of the protocol before 1.0.
	legacyVersion = "0.3"
)

// protocols are what the operator speaks, best first. Most agents implement JSONRPC. A2A 0.3 has no ListTasks.
var protocols = [][2]string{
	{bindingJSONRPC, "1.0"}, {bindingREST, "1.0"}, {bindingGRPC, "1.0"}, {bindingJSONRPC, "0.3"},
}

func rankProtocol(i v1alpha1.AgentInterface) int {
	return slices.Index(protocols, [2]string{i.ProtocolBinding, i.ProtocolVersion})
}

// SelectInterface returns the best interface of a card that was read for a RemoteAgent, with an absolute URL and the
// names that the API uses. If there is none, the error says why for each interface, and what to do.
func SelectInterface(card *Card, ra *v1alpha1.RemoteAgent) (v1alpha1.AgentInterface, error) {
	source, err := url.Parse(card.Status.URL)
	if err != nil {
		return v1alpha1.AgentInterface{}, err
	}
	// Where credentials go is for the RemoteAgent to say, not for a card.
	hasCredentials := ra.Spec.Authentication != nil || ra.Spec.TLS != nil ||
		slices.ContainsFunc(ra.Spec.Headers, func(h v1alpha1.Header) bool { return h.SecretRef != nil })
	var usable []v1alpha1.AgentInterface
	var problems []string
	for _, i := range card.Interfaces {
		normalized, u, err := normalizeInterface(i, source)
		if err == nil && hasCredentials && !isSameOrigin(u, source) {
			err = errors.New("credentials go to the card's own origin only, and this is another")
		}
		if err != nil {
			problems = append(problems, fmt.Sprintf("%s: %v", describeInterface(i), err))
			continue
		}
		usable = append(usable, normalized)
	}
	if usable != nil {
		byRank := func(a, b v1alpha1.AgentInterface) int { return rankProtocol(a) - rankProtocol(b) }
		return slices.MinFunc(usable, byRank), nil
	}
	return v1alpha1.AgentInterface{}, fmt.Errorf("the agent card offers no usable interface: %s; correct the card, "+
		"or set spec.interfaces, which wins over it, such as "+
		`[{url: https://finance.example.com/a2a, protocolBinding: JSONRPC, protocolVersion: "1.0"}]`,
		textutil.Truncate(cmp.Or(strings.Join(problems, "; "), "it lists none"), textutil.MaxLineBytes/2))
}

// describeInterface names an interface in an error, without secrets that its URL may have.
func describeInterface(i v1alpha1.AgentInterface) string {
	address := i.URL
	if strings.ContainsAny(address, "@?#") {
		address = egress.PublicURL(address)
	}
	return textutil.CleanLine(fmt.Sprintf("%.32s %.32s at %.256s", i.ProtocolBinding, i.ProtocolVersion, address))
}

// normalizeEndpoint returns an interface of a RemoteAgent with the names that the API uses, and its URL.
func normalizeEndpoint(i v1alpha1.AgentInterface) (v1alpha1.AgentInterface, *url.URL, error) {
	u, err := url.Parse(i.URL)
	if err != nil || u.Host == "" {
		return i, nil, errors.New("its URL isn't absolute")
	}
	i.ProtocolVersion = cmp.Or(i.ProtocolVersion, "1.0")
	return normalizeInterface(i, u)
}

// CanListTasks reports whether a protocol has ListTasks, which lookups need. A2A 0.3 over JSON-RPC doesn't.
func CanListTasks(i v1alpha1.AgentInterface) bool {
	i, _, err := normalizeEndpoint(i)
	return err == nil && i.ProtocolVersion != legacyVersion
}

// normalizeInterface returns a usable interface in the API's spelling, and its URL. source is the card's URL.
func normalizeInterface(i v1alpha1.AgentInterface, source *url.URL) (v1alpha1.AgentInterface, *url.URL, error) {
	i.ProtocolBinding, i.ProtocolVersion = normalizeBinding(i.ProtocolBinding), normalizeVersion(i.ProtocolVersion)
	switch {
	case rankProtocol(i) < 0:
		return i, nil, errors.New(
			"the operator speaks JSONRPC, HTTP+JSON and GRPC of version 1.x, and JSONRPC of 0.2 and 0.3")
	case i.Tenant != "" && i.ProtocolVersion == legacyVersion:
		return i, nil, errors.New("A2A 0.3 has no tenants")
	case strings.Contains(i.URL+i.Tenant, redacted):
		return i, nil, errors.New("it has a credential, which the status would show")
	case len(i.Tenant) > maxName:
		return i, nil, fmt.Errorf("its tenant is longer than %d bytes", maxName)
	}
	u, err := resolveURL(i.URL, i.ProtocolBinding, source)
	if err != nil {
		return i, nil, err
	}
	if i.URL = u.String(); len(i.URL) > maxURL {
		return i, nil, fmt.Errorf("its URL is longer than %d bytes", maxURL)
	}
	return i, u, nil
}

// maxURL is the limit of a URL in the API, in bytes.
const maxURL = 2048

// normalizeBinding returns the API's name of a binding, or "" if unknown. An empty name is JSONRPC, as in A2A 0.3.
func normalizeBinding(name string) string {
	switch strings.ReplaceAll(normalizeName(name), " ", "") {
	case "", "jsonrpc", "jsonrpc2.0":
		return bindingJSONRPC
	case "http+json", "http/json", "httpjson", "rest":
		return bindingREST
	case "grpc":
		return bindingGRPC
	}
	return ""
}

// normalizeVersion returns the version to speak: "1.0", "0.3", or "" for none. A2A 0.2 has the methods of 0.3.
func normalizeVersion(version string) string {
	numbers := strings.Split(strings.TrimPrefix(strings.ToLower(strings.TrimSpace(version)), "v"), ".")
	switch {
	case numbers[0] == "1":
		return "1.0"
	case numbers[0] == "0" && len(numbers) > 1 && (numbers[1] == "2" || numbers[1] == "3"):
		return "0.3"
	}
	return ""
}

// grpcTargets replaces the schemes of gRPC, which name the same addresses.
var grpcTargets = strings.NewReplacer("dns:///", "", "grpcs://", "https://", "grpc://", "http://")

// resolveURL returns the absolute URL of an interface. source is the card's URL.
func resolveURL(address, binding string, source *url.URL) (*url.URL, error) {
	address = strings.TrimSpace(address)
	if binding == bindingGRPC {
		address = grpcTargets.Replace(address)
	}
	if startsWithHost(address) {
		address = "//" + address
		if binding == bindingGRPC {
			address = "https:" + address // gRPC's host:port says nothing of TLS; a card must not switch it off
		}
	}
	u, err := source.Parse(address)
	switch {
	case err != nil:
		return nil, errors.New("its URL can't be parsed")
	case u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "":
		return nil, errors.New("its URL is not an http or https URL")
	case u.User != nil:
		return nil, errors.New("its URL has credentials")
	case isLoopback(u) && !isLoopback(source):
		return nil, errors.New("its URL is of the agent's own machine, which others can't reach")
	}
	u.Fragment, u.RawFragment = "", "" // no request carries it, and the API server refuses it in the status
	if source.Scheme == "https" && u.Scheme == "http" {
		// Agents behind a TLS proxy write the URL that they see themselves.
		if port := u.Port(); port != "" && port != "80" {
			return nil, errors.New("its URL has no TLS, but the card's URL has")
		}
		u.Scheme, u.Host = "https", strings.TrimSuffix(u.Host, ":80")
	}
	return u, nil
}

// startsWithHost reports whether a URL lacks only the scheme, such as finance.example.com/a2a and localhost:8080.
func startsWithHost(address string) bool {
	host, _, _ := strings.Cut(address, "/")
	return !strings.Contains(address, "://") && !strings.HasPrefix(host, ".") && strings.ContainsAny(host, ".:")
}

func isLoopback(u *url.URL) bool {
	ip := net.ParseIP(u.Hostname())
	return strings.EqualFold(u.Hostname(), "localhost") || ip != nil && (ip.IsLoopback() || ip.IsUnspecified())
}

// isSameOrigin compares scheme, host and port (RFC 6454).
func isSameOrigin(a, b *url.URL) bool {
	return a.Scheme == b.Scheme && strings.EqualFold(a.Hostname(), b.Hostname()) &&
		egress.FindPort(a) == egress.FindPort(b)
}
