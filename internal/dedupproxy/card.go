// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"bufio"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// serveCard responds with the agent's public or extended card, changed so that it describes the proxy.
func (c *call) serveCard(ctx context.Context) (*response, error) {
	verb := http.MethodGet // also for HEAD, whose ETag depends on the card
	if c.isRPC {
		verb = http.MethodPost
	}
	resp, err := c.callAgent(ctx, verb, c.out.URL.String(), c.body)
	if err != nil || resp.status != http.StatusOK || gjson.Get(resp.body, "error").IsObject() {
		return resp, err
	}
	return c.presentCard(resp)
}

// fetchPossibleCard passes a GET on. A card may be at any path, so its content decides whether the response is one.
func (c *call) fetchPossibleCard(out *http.Request) (*http.Response, error) {
	out.Header.Set("Accept-Encoding", "identity")
	resp, err := c.Transport.RoundTrip(out)
	if err != nil || resp.StatusCode != http.StatusOK || resp.ContentLength > maxCardBytes ||
		strings.HasPrefix(strings.ToLower(resp.Header.Get("Content-Type")), typeStream) {
		return resp, err
	}
	var head strings.Builder
	start := &reservingReader{
		Reader:  io.TeeReader(io.LimitReader(resp.Body, maxCardBytes), &head),
		reserve: func() error { return c.reserveResponse(out.Context(), maxCardBytes) },
	}
	// The decoder stops after the first value or at the first byte that isn't JSON, so it delays no other stream.
	_ = json.NewDecoder(skipByteOrderMark(start)).Decode(new(json.RawMessage))
	if !hasCardShape(strings.TrimPrefix(head.String(), "\uFEFF")) {
		resp.Body = readCloser{io.MultiReader(strings.NewReader(head.String()), resp.Body), resp.Body.Close}
		return resp, nil
	}
	_ = resp.Body.Close()
	card, err := c.presentCard(&response{status: resp.StatusCode, header: resp.Header, body: head.String()})
	if err != nil {
		return nil, err
	}
	return card.toHTTP(), nil
}

func skipByteOrderMark(body io.Reader) io.Reader {
	buffered := bufio.NewReader(body)
	if first, _, err := buffered.ReadRune(); err == nil && first != '\uFEFF' {
		_ = buffered.UnreadRune() // it follows ReadRune
	}
	return buffered
}

// hasCardShape reports whether JSON names an endpoint and describes an agent.
func hasCardShape(text string) bool {
	value := gjson.Parse(text)
	get := func(name string) gjson.Result { return new(memberReader).get(value, name) }
	return value.IsObject() && (get("supportedInterfaces").IsArray() ||
		get("url").Str != "" && (get("skills").IsArray() || get("capabilities").IsObject()))
}

// presentCard changes a successful response with a card.
func (c *call) presentCard(resp *response) (*response, error) {
	original := c.readResult(resp)
	card, err := c.rewriteCard(original)
	if err != nil {
		return nil, err
	}
	if c.method == methodCard && resp.header.Get("Cache-Control") == "" {
		resp.header.Set("Cache-Control", "public, max-age=60")
	}
	if gjson.Get(original, "signatures.0").Exists() {
		resp.header.Set("A2A-Dedup-Proxy-Signatures", "dropped")
	}
	resp.body = c.makeResponse(http.StatusOK, "result", card).body
	// The card also changes with the proxy's flags, which the agent's validators don't cover.
	tag := fmt.Sprintf(`"%.16x"`, sha256.Sum256([]byte(card)))
	resp.header.Set("ETag", tag)
	resp.header.Del("Last-Modified")
	resp.header.Del("Content-Digest")
	if cached := c.in.Header.Get("If-None-Match"); !c.isRPC && (cached == "*" || strings.Contains(cached, tag)) {
		resp.status, resp.body = http.StatusNotModified, ""
	}
	return resp, nil
}

// rewriteCard keeps the interfaces that the proxy serves, adds the extension and removes the invalidated signatures.
func (c *call) rewriteCard(original string) (string, error) {
	defer c.memory.startParsing(len(original))()
	card, err := decodeCard(original)
	if err != nil {
		return "", err
	}
	for key, value := range card {
		if key != "url" && !slices.Contains(cardLists, key) {
			card[key] = c.rewriteURLs(value)
		}
	}
	omitted, err := c.keepServedInterfaces(card)
	if err != nil {
		return "", err
	}
	if card["signatures"] != nil {
		omitted = append(omitted, "signatures")
	}
	delete(card, "signatures")
	if list := strings.Join(omitted, ", "); list != "" && c.loggedOmissions.Swap(list) != list {
		slog.Warn("The proxy omits parts of the agent card", "omitted", list)
	}
	capabilities, ok := card["capabilities"].(object)
	if !ok {
		capabilities = object{}
		card["capabilities"] = capabilities
	}
	extensions, _ := capabilities["extensions"].([]any)
	extensions = slices.DeleteFunc(extensions, func(value any) bool {
		extension, _ := value.(object)
		return extension["uri"] == dedup.ExtensionURI
	})
	capabilities["extensions"] = append(extensions, c.Table.Extension())
	return marshal(card), nil
}

// cardLists are the members of a card that list interfaces: that of A2A 1.0, and that of A2A 0.3.
var cardLists = []string{"supportedInterfaces", "additionalInterfaces"}

// decodeCard also corrects the spelling of the members that hold addresses, since tolerant clients read any spelling.
func decodeCard(text string) (card object, _ error) {
	if len(text) > maxCardBytes {
		return nil, fmt.Errorf("the agent card is larger than %d bytes", maxCardBytes)
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&card) != nil || card == nil {
		return nil, errors.New("the agent card is not a JSON object")
	}
	for _, name := range append([]string{"url", "preferredTransport"}, cardLists...) {
		for key, value := range card {
			if key != name && isSpelling(key, name) {
				card[name] = value
				delete(card, key)
			}
		}
	}
	return card, nil
}

// cardInterface is an interface in a card.
type cardInterface struct {
	address, binding, version string
	// path follows the agent's base URL. It is valid only if isServed.
	path     string
	isServed bool
}

// servedVersion matches A2A 1.x and 0.x. Every 0.x means 0.3: BeeAI 0.1.30 speaks 0.3, but advertises 0.1.0.
var servedVersion = regexp.MustCompile(`^v?[01](\.|$)`)

// readInterface reads an entry of one of cardLists, or the card itself, whose url is an interface in A2A 0.3.
func (c *call) readInterface(entry object, defaultVersion string) cardInterface {
	text := func(name string) string {
		for key, value := range entry {
			if s, ok := value.(string); ok && isSpelling(key, name) {
				return s
			}
		}
		return ""
	}
	i := cardInterface{
		address: text("url"), version: cmp.Or(text("protocolVersion"), defaultVersion),
		binding: strings.ToUpper(cmp.Or(text("protocolBinding"), text("transport"), text("preferredTransport"), bindingRPC)),
	}
	i.path, i.isServed = c.cutCardURL(i.address)
	isHTTP := i.binding == bindingRPC || i.binding == bindingREST
	i.isServed = i.isServed && isHTTP && servedVersion.MatchString(i.version)
	return i
}

// visitInterfaces calls keep for each interface of a card, and removes those for which it returns false.
func (c *call) visitInterfaces(card object, keep func(entry object, i cardInterface) bool) {
	for index, name := range cardLists {
		if list, ok := card[name].([]any); ok {
			card[name] = slices.DeleteFunc(list, func(value any) bool {
				entry, _ := value.(object)
				return !keep(entry, c.readInterface(entry, dialect{isLegacy: index > 0}.version()))
			})
		}
	}
	if card["url"] != nil && !keep(card, c.readInterface(card, dialect{isLegacy: true}.version())) {
		delete(card, "url")
		delete(card, "preferredTransport")
	}
}

// keepServedInterfaces points interfaces at the proxy, and removes those that would lead past it.
func (c *call) keepServedInterfaces(card object) (omitted []string, _ error) {
	var served []cardInterface
	c.visitInterfaces(card, func(entry object, i cardInterface) bool {
		if i.isServed {
			entry["url"] = c.publicURL().String() + i.path
			served = append(served, i)
		} else {
			omitted = append(omitted, i.binding+" "+i.version+" "+i.address)
		}
		return i.isServed
	})
	if served == nil {
		return nil, fmt.Errorf("the card has no HTTP interface below --upstream or --agent-url, only %q", omitted)
	}
	if card["url"] == nil && card["supportedInterfaces"] == nil { // A2A 0.3 requires a main interface
		card["url"], card["preferredTransport"] = c.publicURL().String()+served[0].path, served[0].binding
	}
	return omitted, nil
}

var absoluteURL = regexp.MustCompile(`^https?://\S+$`)

// rewriteURLs points the agent's other absolute URLs, such as documentationUrl, at the proxy.
func (c *call) rewriteURLs(value any) any {
	switch v := value.(type) {
	case object:
		for key, member := range v {
			v[key] = c.rewriteURLs(member)
		}
	case []any:
		for i, element := range v {
			v[i] = c.rewriteURLs(element)
		}
	case string:
		address, _, _ := strings.Cut(v, "#")
		if path, isAgent := c.cutCardURL(address); isAgent && absoluteURL.MatchString(v) {
			return c.publicURL().String() + path + v[len(address):]
		}
	}
	return value
}

// rewriteRedirect points the agent's redirects at the proxy. It refuses one that would lead a message past the table.
func (c *call) rewriteRedirect(resp *http.Response) error {
	location := resp.Header.Get("Location")
	if location == "" {
		return nil
	}
	target, err := c.out.URL.Parse(location)
	if err != nil {
		return errRedirect
	}
	path, isAgent := c.cutAgentURL(target)
	isDeduplicated := isAgent && (c.isRPC || nameRESTMethod(http.MethodPost, target.Path) != "")
	if c.isSend() && resp.StatusCode/100 == 3 && !isDeduplicated {
		c.log().Warn("The agent redirects a message past the proxy", "host", target.Host, "path", target.Path)
		return errRedirect
	}
	if isAgent {
		resp.Header.Set("Location", c.publicURL().String()+path+(&url.URL{Fragment: target.Fragment}).String())
	}
	return nil
}

// publicURL returns the base URL by which the client knows the proxy.
func (c *call) publicURL() *url.URL {
	u := &url.URL{Scheme: "http", Host: c.in.Host}
	if c.in.TLS != nil {
		u.Scheme = "https"
	}
	if c.IsTrusted(c.in) {
		if scheme := c.in.Header.Get("X-Forwarded-Proto"); scheme == "http" || scheme == "https" {
			u.Scheme = scheme
		}
		if host := c.in.Header.Get("X-Forwarded-Host"); host != "" && !strings.ContainsAny(host, "/,@ ") {
			u.Host = host
		}
	}
	return cmp.Or(c.PublicURL, u)
}

// cutCardURL is cutAgentURL for an address in a card. Agents write what they know of themselves: a relative URL, the
// address that they listen on, or the host in X-Forwarded-Host with a guessed scheme.
func (c *call) cutCardURL(address string) (rest string, isAgent bool) {
	if hostWithoutScheme.MatchString(address) {
		address = "//" + address
	}
	u, err := c.Upstream.JoinPath("/").Parse(address)
	if err != nil || address == "" {
		return "", false
	}
	if rest, isAgent = c.cutAgentURL(u); isAgent {
		return rest, true
	}
	ip := net.ParseIP(u.Hostname())
	isLocal := strings.EqualFold(u.Hostname(), "localhost") || ip.IsLoopback() || ip.IsUnspecified()
	if isLocal && u.Port() == c.Upstream.Port() || strings.EqualFold(u.Host, c.in.Host) {
		u.Scheme, u.Host = c.Upstream.Scheme, c.Upstream.Host
	}
	return c.cutAgentURL(u)
}

// hostWithoutScheme matches an address such as localhost:8080/a2a or agent.example.com.
var hostWithoutScheme = regexp.MustCompile(`^([^/]+:\d+|[^/:.]+\.[^/:]+)(/|$)`)

// cutAgentURL returns the escaped path and query that follow one of the agent's base URLs, or else the URL's own.
func (c *call) cutAgentURL(u *url.URL) (rest string, isAgent bool) {
	whole := strings.TrimSuffix(u.EscapedPath()+"?"+u.RawQuery, "?")
	for _, base := range append([]*url.URL{c.Upstream, c.publicURL()}, c.AgentURLs...) {
		if formatOrigin(u) == formatOrigin(base) && strings.HasPrefix(u.EscapedPath()+"/", base.EscapedPath()+"/") {
			return strings.TrimPrefix(whole, base.EscapedPath()), true
		}
	}
	return whole, false
}

func formatOrigin(u *url.URL) string {
	defaultPort := map[string]string{"http": ":80", "https": ":443"}[u.Scheme]
	return u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), defaultPort)
}

// findScope returns what separates a message from the same messageId at the server's other agents and tenants.
//
// An agent is known by the path of its JSON-RPC interface, so that such a key never depends on a card. HTTP+JSON shares
// the scope of the JSON-RPC interface in its card. It may have a tenant between the interface's path and the operation.
// That tenant wins over the body's, as in the Go SDK.
func (c *call) findScope(ctx context.Context) (string, error) {
	if c.isRPC && c.RESTPaths != nil { // the flag stands for the card of one agent
		return formatScope("", c.tenant), nil
	}
	if c.isRPC {
		return formatScope(c.in.URL.Path, c.tenant), nil
	}
	endpoint := strings.ToLower(strings.Trim(cutOperation(c.in.URL.Path), "/"))
	paths, err := c.loadPaths(ctx)
	tenant, isKnownPath := endpoint, false
	for _, base := range paths.rest {
		rest, ok := strings.CutPrefix(endpoint+"/", strings.TrimLeft(strings.ToLower(strings.Trim(base, "/"))+"/", "/"))
		if rest = strings.Trim(rest, "/"); ok && len(rest) <= len(tenant) {
			tenant, isKnownPath = rest, true
		}
	}
	if !isKnownPath {
		return formatScope(endpoint, c.tenant), err
	}
	return formatScope(paths.rpc, cmp.Or(tenant, c.tenant)), nil
}

// formatScope ignores case, because routers such as Express do.
func formatScope(path, tenant string) string {
	return strings.ToLower(strconv.Quote(strings.Trim(path, "/")) + tenant)
}

// interfacePaths are the paths of an agent's first JSON-RPC interface and of its HTTP+JSON interfaces.
type interfacePaths struct {
	rpc  string
	rest []string
}

// loadPaths returns the paths in the agent's card. All clients share them, and the table's keys depend on them.
// Therefore the proxy reads the card once, and without any header of a client.
func (p *Proxy) loadPaths(ctx context.Context) (paths interfacePaths, _ error) {
	if p.RESTPaths != nil {
		return interfacePaths{rest: p.RESTPaths}, nil
	}
	if paths := p.cardPaths.Load(); paths != nil {
		return *paths, nil
	}
	own := &http.Request{Host: p.Upstream.Host, Header: http.Header{"Accept": {typeA2A + ", " + typeJSON}}}
	c := p.newCall(own)
	defer c.releaseMemory()
	c.out = own
	resp, err := c.callAgent(ctx, http.MethodGet, p.Upstream.String()+cardPath, "")
	if err != nil {
		return paths, err
	}
	card, err := decodeCard(c.readResult(resp))
	if err != nil {
		return paths, fmt.Errorf("HTTP %d: %w", resp.status, err)
	}
	c.visitInterfaces(card, func(_ object, i cardInterface) bool {
		switch u, err := url.Parse(i.path); {
		case err != nil:
		case i.binding == bindingRPC:
			paths.rpc = cmp.Or(paths.rpc, u.Path+"/")
		case i.binding == bindingREST && strings.HasPrefix(i.version, "0."): // its operations begin with /v1
			paths.rest = append(paths.rest, strings.TrimRight(u.Path, "/")+"/v1")
		case i.binding == bindingREST:
			paths.rest = append(paths.rest, u.Path)
		}
		return true
	})
	p.cardPaths.Store(&paths)
	return paths, nil
}
