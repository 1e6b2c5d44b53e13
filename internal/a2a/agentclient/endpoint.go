// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package agentclient

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/decode"
	"github.com/delegation-dev/delegation-operator/internal/a2a/egress"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

const (
	bindingJSONRPC = string(a2a.TransportProtocolJSONRPC)
	bindingREST    = string(a2a.TransportProtocolHTTPJSON)
	bindingGRPC    = string(a2a.TransportProtocolGRPC)

	// maxURL is the API's length limit for a URL, in bytes.
	maxURL = 2048
)

// versionedBinding is a protocol binding at one A2A version.
type versionedBinding struct {
	binding string
	version string
}

var supportedProtocols = []versionedBinding{
	{bindingJSONRPC, wire.CurrentVersion},
	{bindingREST, wire.CurrentVersion},
	{bindingGRPC, wire.CurrentVersion},
	{bindingJSONRPC, wire.LegacyVersion},
}

// SelectInterface returns the preferred usable interface of a RemoteAgent's card, with an absolute URL and the API's
// spelling of binding and version. If none is usable, the error gives the reason for each and suggests a fix.
func SelectInterface(card *Card, ra *v1alpha1.RemoteAgent) (v1alpha1.AgentInterface, error) {
	cardURL, err := url.Parse(card.Status.URL)
	if err != nil {
		return v1alpha1.AgentInterface{}, err
	}

	var usable []v1alpha1.AgentInterface
	var problems []string
	for _, advertised := range card.Interfaces {
		iface, err := usableInterface(advertised, cardURL, ra)
		if err != nil {
			problems = append(problems, fmt.Sprintf("%s: %v", interfaceLabel(advertised), err))
			continue
		}
		usable = append(usable, iface)
	}

	if len(usable) == 0 {
		return v1alpha1.AgentInterface{}, noUsableInterfaceError(problems)
	}

	return preferredInterface(usable, ra.Status.Endpoint), nil
}

// preferredInterface returns the first of a card's usable interfaces (A2A 1.0, section 8.3.2), with two exceptions.
// A2A 0.3 comes last, because it lacks ListTasks. And the endpoint in use, which may be nil, stays for as long as the
// card lists it, because journals and receipts would take another one for a move of the agent.
func preferredInterface(usable []v1alpha1.AgentInterface, inUse *v1alpha1.AgentInterface) v1alpha1.AgentInterface {
	if slices.ContainsFunc(usable, usesCurrentVersion) {
		usable = slices.DeleteFunc(usable, func(iface v1alpha1.AgentInterface) bool { return !usesCurrentVersion(iface) })
	}

	for _, iface := range usable {
		if inUse != nil && isSameEndpoint(iface, *inUse) {
			return iface
		}
	}
	return usable[0]
}

// isSameEndpoint compares what journals and receipts record of an endpoint, which is all but its version.
func isSameEndpoint(a, b v1alpha1.AgentInterface) bool {
	return a.URL == b.URL && a.ProtocolBinding == b.ProtocolBinding && a.Tenant == b.Tenant
}

// usableInterface normalizes an advertised interface, or returns the reason why the RemoteAgent can't use it.
func usableInterface(
	advertised v1alpha1.AgentInterface, cardURL *url.URL, ra *v1alpha1.RemoteAgent,
) (v1alpha1.AgentInterface, error) {
	// The signature of a verified card doesn't cover the origin that served it, so its addresses are taken literally.
	if ra.Spec.Verification == nil {
		advertised.URL = replaceLoopback(advertised, cardURL)
	}

	iface, endpoint, err := normalizeInterface(advertised, cardURL)
	if err != nil {
		return iface, err
	}

	// Only the RemoteAgent decides where credentials are sent. A card must not redirect them.
	if usesCredentials(ra) && !isSameOrigin(endpoint, cardURL) {
		return iface, errors.New("it has a different origin, and credentials are sent only to the card's own origin")
	}

	return iface, nil
}

// replaceLoopback returns the address of an interface, with the card's origin in place of a loopback or unspecified
// host. Deployed agents often advertise their listen address. See https://github.com/google/adk-python/issues/2405.
func replaceLoopback(iface v1alpha1.AgentInterface, cardURL *url.URL) string {
	// gRPC usually has a port of its own, which the card's origin doesn't reveal.
	binding := normalizeBinding(iface.ProtocolBinding)
	if binding == bindingGRPC {
		return iface.URL
	}

	endpoint, err := cardURL.Parse(urlReference(iface.URL, binding))
	if err != nil || !hasHTTPScheme(endpoint) || !isLoopback(endpoint) {
		return iface.URL
	}

	// On the agent's own machine a loopback address works as it is, but the unspecified one is no destination.
	if isLoopback(cardURL) && !net.ParseIP(endpoint.Hostname()).IsUnspecified() {
		return iface.URL
	}

	endpoint.Scheme = cardURL.Scheme
	endpoint.Host = cardURL.Host
	if !isUnderBaseURL(endpoint, cardURL) {
		return iface.URL
	}

	return endpoint.String()
}

// Describes reports whether a card's promises apply to an endpoint from spec.interfaces. Outside the card's base URL,
// an endpoint may be another agent, or bypass the proxy that made them.
func Describes(card *Card, iface v1alpha1.AgentInterface) bool {
	cardURL, err := url.Parse(card.Status.URL)
	if err != nil {
		return false
	}

	endpoint, err := url.Parse(iface.URL)
	return err == nil && isUnderBaseURL(endpoint, cardURL)
}

// isUnderBaseURL reports whether an endpoint is at or below the base URL of a card. Behind a gateway, the other paths
// of the same origin may belong to other agents.
func isUnderBaseURL(endpoint, cardURL *url.URL) bool {
	prefix := strings.TrimSuffix(basePath(cardURL), "/") + "/"
	endpointPath := path.Clean("/"+endpoint.Path) + "/"

	return isSameOrigin(endpoint, cardURL) && strings.HasPrefix(endpointPath, prefix)
}

// basePath returns the path of a card's URL without the well-known suffix or the filename.
func basePath(cardURL *url.URL) string {
	if base, _, found := strings.Cut(cardURL.Path, "/.well-known/"); found {
		return base
	}
	if strings.HasSuffix(cardURL.Path, ".json") {
		return path.Dir(cardURL.Path)
	}
	return cardURL.Path
}

func usesCredentials(ra *v1alpha1.RemoteAgent) bool {
	if ra.Spec.Authentication != nil || ra.Spec.TLS != nil {
		return true
	}
	return slices.ContainsFunc(ra.Spec.Headers, func(h v1alpha1.Header) bool { return h.SecretRef != nil })
}

func noUsableInterfaceError(problems []string) error {
	reasons := cmp.Or(strings.Join(problems, "; "), "the card lists none")

	return fmt.Errorf("no usable interface: %s; correct the agent card, "+
		"or set spec.interfaces to the agent's url, protocolBinding and protocolVersion",
		textutil.Truncate(reasons, textutil.MaxLineBytes/2))
}

// interfaceLabel identifies an interface in an error message, omitting the URL components that may hold secrets.
func interfaceLabel(iface v1alpha1.AgentInterface) string {
	address := iface.URL
	if strings.ContainsAny(address, "@?#") {
		address = egress.PublicURL(address)
	}

	label := fmt.Sprintf("%.32s %.32s at %.256s", iface.ProtocolBinding, iface.ProtocolVersion, address)
	return textutil.CleanLine(label)
}

// CanListTasks reports whether an interface supports ListTasks, which lookups require. A2A 0.3 over JSON-RPC doesn't.
func CanListTasks(iface v1alpha1.AgentInterface) bool {
	return usesCurrentVersion(iface)
}

// HasSafeStreams reports whether a subscription leaves an interface's tasks unharmed. Over A2A 0.3 it may not: the
// Python SDK 0.3 stores each event twice, and hangs the task if the subscriber leaves. Five streams can freeze the Java
// SDK 0.3.3.
//
// The same holds for every interface of a card that prefers A2A 0.3, because it may belong to a gateway to such an
// agent. Behind the controller of kagent 0.10, a subscription can make the Python runtime lose the end of a task.
// card is nil if none has been read.
func HasSafeStreams(iface v1alpha1.AgentInterface, card *v1alpha1.CardStatus) bool {
	return usesCurrentVersion(iface) && !prefersLegacyVersion(card)
}

func prefersLegacyVersion(card *v1alpha1.CardStatus) bool {
	if card == nil || len(card.Interfaces) == 0 {
		return false
	}
	return NormalizeVersion(card.Interfaces[0].ProtocolVersion) == wire.LegacyVersion
}

func usesCurrentVersion(iface v1alpha1.AgentInterface) bool {
	normalized, _, err := normalizeEndpoint(iface)
	if err != nil {
		return false
	}
	return normalized.ProtocolVersion != wire.LegacyVersion
}

// normalizeEndpoint is normalizeInterface for an interface stored in a RemoteAgent, whose URL must be absolute.
func normalizeEndpoint(iface v1alpha1.AgentInterface) (v1alpha1.AgentInterface, *url.URL, error) {
	endpoint, err := url.Parse(iface.URL)
	if err != nil || endpoint.Host == "" {
		return iface, nil, errors.New("its URL isn't absolute")
	}

	iface.ProtocolVersion = cmp.Or(iface.ProtocolVersion, wire.CurrentVersion)
	return normalizeInterface(iface, endpoint)
}

// normalizeInterface validates an interface and returns it in the API's spelling, along with its resolved URL.
func normalizeInterface(iface v1alpha1.AgentInterface, cardURL *url.URL) (v1alpha1.AgentInterface, *url.URL, error) {
	iface.ProtocolBinding = normalizeBinding(iface.ProtocolBinding)
	iface.ProtocolVersion = NormalizeVersion(iface.ProtocolVersion)
	if err := validateInterface(iface); err != nil {
		return iface, nil, err
	}

	endpoint, err := resolveURL(iface.URL, iface.ProtocolBinding, cardURL)
	if err != nil {
		return iface, nil, err
	}

	iface.URL = endpoint.String()
	if len(iface.URL) > maxURL {
		return iface, nil, fmt.Errorf("its URL is longer than %d bytes", maxURL)
	}

	return iface, endpoint, nil
}

func validateInterface(iface v1alpha1.AgentInterface) error {
	switch {
	case !slices.Contains(supportedProtocols, versionedBinding{iface.ProtocolBinding, iface.ProtocolVersion}):
		return errors.New("the operator speaks JSONRPC, HTTP+JSON and GRPC of version 1.x, and JSONRPC of 0.x")
	case iface.Tenant != "" && iface.ProtocolVersion == wire.LegacyVersion:
		return errors.New("A2A 0.3 has no tenants")
	case strings.Contains(iface.URL+iface.Tenant, redacted), strings.Contains(iface.URL, url.PathEscape(redacted)):
		return errors.New("it contains a credential, which the status would expose")
	case len(iface.Tenant) > decode.MaxName:
		return fmt.Errorf("its tenant is longer than %d bytes", decode.MaxName)
	default:
		return nil
	}
}

// normalizeBinding returns the API's name for a binding, or "" if it is unknown. An empty name defaults to JSONRPC,
// as in A2A 0.3.
func normalizeBinding(name string) string {
	switch strings.ReplaceAll(rawjson.NormalizeName(name), " ", "") {
	case "", "jsonrpc", "jsonrpc2.0":
		return bindingJSONRPC
	case "http+json", "http/json", "httpjson", "rest":
		return bindingREST
	case "grpc":
		return bindingGRPC
	default:
		return ""
	}
}

// NormalizeVersion maps an advertised version to the one that the operator uses, or to "" if it is unsupported.
func NormalizeVersion(version string) string {
	version = strings.TrimPrefix(strings.ToLower(strings.TrimSpace(version)), "v")
	major, _, _ := strings.Cut(version, ".")

	switch major {
	case "1":
		return wire.CurrentVersion
	case "0": // A2A 0.2 has the same methods as 0.3, and BeeAI 0.1.30 speaks 0.3 but advertises 0.1.0
		return wire.LegacyVersion
	default:
		return ""
	}
}

// resolveURL resolves the address of an interface against the card's URL, and validates the result.
func resolveURL(address, binding string, cardURL *url.URL) (*url.URL, error) {
	endpoint, err := cardURL.Parse(urlReference(address, binding))
	if err != nil {
		return nil, errors.New("its URL can't be parsed")
	}

	if !hasHTTPScheme(endpoint) || endpoint.Hostname() == "" {
		return nil, errors.New("its URL is not an http or https URL")
	}
	if endpoint.User != nil {
		return nil, errors.New("its URL has credentials")
	}
	if isLoopback(endpoint) && !isLoopback(cardURL) {
		return nil, errors.New("its URL points to the agent's own machine, which others can't reach")
	}

	// A fragment is never sent, and the API server would reject it in the status.
	endpoint.Fragment = ""
	endpoint.RawFragment = ""

	// An agent behind a TLS-terminating proxy advertises the plain HTTP URL that it sees. Never downgrade to it. See
	// TestSelectInterfaceBehindATLSProxy.
	if cardURL.Scheme == "https" && endpoint.Scheme == "http" {
		if port := endpoint.Port(); port != "" && port != "80" {
			return nil, errors.New("its URL has no TLS, unlike the card's URL")
		}
		endpoint.Scheme = "https"
		endpoint.Host = strings.TrimSuffix(endpoint.Host, ":80")
	}

	return endpoint, nil
}

// grpcSchemes rewrites gRPC target schemes to their HTTP equivalents.
var grpcSchemes = strings.NewReplacer("dns:///", "", "grpcs://", "https://", "grpc://", "http://")

// urlReference converts an address, which may be a gRPC target or lack a scheme, to a reference that net/url resolves.
func urlReference(address, binding string) string {
	address = strings.TrimSpace(address)
	if binding == bindingGRPC {
		address = grpcSchemes.Replace(address)
	}

	if !startsWithHost(address) {
		return address
	}

	// A gRPC host:port doesn't specify whether to use TLS, and a card must not disable it by omission.
	if binding == bindingGRPC {
		return "https://" + address
	}
	return "//" + address
}

// startsWithHost reports whether an address lacks only the scheme, such as finance.example.com/a2a or localhost:8080.
func startsWithHost(address string) bool {
	if strings.Contains(address, "://") {
		return false
	}

	host, _, _ := strings.Cut(address, "/")
	return !strings.HasPrefix(host, ".") && strings.ContainsAny(host, ".:")
}

func hasHTTPScheme(u *url.URL) bool {
	return u.Scheme == "http" || u.Scheme == "https"
}

func isLoopback(u *url.URL) bool {
	if ip := net.ParseIP(u.Hostname()); ip != nil {
		return ip.IsLoopback() || ip.IsUnspecified()
	}
	return strings.EqualFold(u.Hostname(), "localhost")
}

// isSameOrigin compares scheme, host and port, as defined in https://www.rfc-editor.org/rfc/rfc6454.
func isSameOrigin(a, b *url.URL) bool {
	return a.Scheme == b.Scheme &&
		strings.EqualFold(a.Hostname(), b.Hostname()) &&
		egress.Port(a) == egress.Port(b)
}
