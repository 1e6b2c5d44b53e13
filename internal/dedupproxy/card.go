// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"slices"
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
	if len(original) > maxCardBytes {
		return "", fmt.Errorf("the agent card is larger than %d bytes", maxCardBytes)
	}
	defer c.memory.startParsing(len(original))()
	var card object
	decoder := json.NewDecoder(strings.NewReader(original))
	decoder.UseNumber()
	if decoder.Decode(&card) != nil {
		return "", errors.New("the agent card is not a JSON object")
	}
	var served []object
	var omitted []string
	interfaces, _ := card["supportedInterfaces"].([]any)
	for _, value := range interfaces {
		entry, _ := value.(object)
		address, _ := entry["url"].(string)
		version, _ := entry["protocolVersion"].(string)
		binding := entry["protocolBinding"]
		isServed := (binding == "JSONRPC" || binding == "HTTP+JSON") && strings.HasPrefix(cmp.Or(version, "1")+".", "1.")
		if path, isAgent := c.cutAgentURL(c.resolveCardURL(address)); isServed && isAgent {
			entry["url"] = c.publicURL().String() + path
			served = append(served, entry)
		} else {
			omitted = append(omitted, fmt.Sprintf("%v %s %s", binding, version, address))
		}
	}
	if served == nil {
		return "", fmt.Errorf("the card has no HTTP interface of A2A 1.x below --upstream or --agent-url, only %q", omitted)
	}
	card["supportedInterfaces"] = served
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

// resolveCardURL returns an interface's absolute URL, which is empty if the address is invalid.
func (c *call) resolveCardURL(address string) *url.URL {
	u, _ := c.Upstream.JoinPath("/").Parse(address)
	return cmp.Or(u, &url.URL{})
}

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

// findTenant returns the tenant of a message. HTTP+JSON may have it between the interface's path and the operation.
// That tenant wins over the body's, as in the Go SDK.
func (c *call) findTenant(ctx context.Context) (string, error) {
	endpoint := strings.Trim(cutOperation(c.in.URL.Path), "/")
	if c.isRPC || endpoint == "" {
		return c.tenant, nil
	}
	bases, err := c.loadRESTPaths(ctx)
	tenant, isKnownPath := endpoint, false
	for _, base := range bases {
		rest, ok := strings.CutPrefix(endpoint+"/", strings.TrimLeft(strings.Trim(base, "/")+"/", "/"))
		if rest = strings.Trim(rest, "/"); ok && len(rest) <= len(tenant) {
			tenant, isKnownPath = rest, true
		}
	}
	if !isKnownPath {
		return cmp.Or(c.tenant, endpoint), err
	}
	return cmp.Or(tenant, c.tenant), nil
}

// loadRESTPaths returns the paths of the agent's HTTP+JSON interfaces. All clients share them, and the table's keys
// depend on them. Therefore the proxy reads the card once, and without any header of a client.
func (p *Proxy) loadRESTPaths(ctx context.Context) ([]string, error) {
	if p.RESTPaths != nil {
		return p.RESTPaths, nil
	}
	if paths := p.cardPaths.Load(); paths != nil {
		return *paths, nil
	}
	own := &http.Request{Host: p.Upstream.Host, Header: http.Header{"Accept": {typeA2A + ", " + typeJSON}}}
	c := &call{Proxy: p, in: own, out: own}
	resp, err := c.callAgent(ctx, http.MethodGet, p.Upstream.String()+cardPath, "")
	if err != nil {
		return nil, err
	}
	card := c.readResult(resp)
	if card == "" {
		return nil, fmt.Errorf("HTTP %d without a card", resp.status)
	}
	var paths []string
	for _, address := range gjson.Get(card, `supportedInterfaces.#(protocolBinding=="HTTP+JSON")#.url`).Array() {
		rest, _ := c.cutAgentURL(c.resolveCardURL(address.Str))
		if u, err := url.Parse(rest); err == nil {
			paths = append(paths, u.Path)
		}
	}
	p.cardPaths.Store(&paths)
	return paths, nil
}
