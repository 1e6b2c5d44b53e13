// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strings"
)

var (
	absoluteURL = regexp.MustCompile(`^https?://\S+$`)
	// hostWithoutScheme matches an address such as localhost:8080/a2a or agent.example.com.
	hostWithoutScheme = regexp.MustCompile(`^([^/]+:\d+|[^/:.]+\.[^/:]+)(/|$)`)

	defaultPorts = map[string]string{"http": ":80", "https": ":443"}
)

// rewriteRedirect points the agent's redirects at the proxy. It rejects one that would let a message bypass the table.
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

	redirectsMessage := c.isSend() && resp.StatusCode/100 == 3
	deduplicated := isAgent && (c.jsonRPC || restMethod(http.MethodPost, target.Path) != "")
	if redirectsMessage && !deduplicated {
		c.log().Warn("The agent redirects a message past the proxy", "host", target.Host, "path", target.Path)
		return errRedirect
	}

	if isAgent {
		fragment := url.URL{Fragment: target.Fragment}
		resp.Header.Set("Location", c.publicURL().String()+path+fragment.String())
	}
	return nil
}

// rewriteURLs points the agent's absolute URLs in decoded JSON, such as a card's documentationUrl, at the proxy.
func (c *call) rewriteURLs(value any) any {
	switch v := value.(type) {
	case object:
		for key, child := range v {
			v[key] = c.rewriteURLs(child)
		}
	case []any:
		for i, element := range v {
			v[i] = c.rewriteURLs(element)
		}
	case string:
		address, _, _ := strings.Cut(v, "#")
		fragment := v[len(address):]

		path, isAgent := c.cutCardURL(address)
		if isAgent && absoluteURL.MatchString(v) {
			return c.publicURL().String() + path + fragment
		}
	}

	return value
}

// publicURL returns the base URL at which the client reaches the proxy.
func (c *call) publicURL() *url.URL {
	if c.PublicURL != nil {
		return c.PublicURL
	}

	u := &url.URL{Scheme: "http", Host: c.in.Host}
	if c.in.TLS != nil {
		u.Scheme = "https"
	}
	if !c.IsTrusted(c.in) {
		return u
	}

	if scheme := c.in.Header.Get("X-Forwarded-Proto"); scheme == "http" || scheme == "https" {
		u.Scheme = scheme
	}
	if host := c.in.Header.Get("X-Forwarded-Host"); host != "" && !strings.ContainsAny(host, "/,@ ") {
		u.Host = host
	}
	return u
}

// cutAgentURL returns the escaped path and query that follow one of the agent's base URLs. If u is under none of them,
// it returns the full path and query, and false.
func (c *call) cutAgentURL(u *url.URL) (rest string, isAgent bool) {
	full := strings.TrimSuffix(u.EscapedPath()+"?"+u.RawQuery, "?")

	bases := append([]*url.URL{c.Upstream, c.publicURL()}, c.AgentURLs...)
	for _, base := range bases {
		if isUnder(u, base) {
			return strings.TrimPrefix(full, base.EscapedPath()), true
		}
	}
	return full, false
}

// cutCardURL is like cutAgentURL, but also accepts the other ways in which cards refer to their agent: a relative URL,
// the listen address, or the X-Forwarded-Host with a guessed scheme.
func (c *call) cutCardURL(address string) (rest string, isAgent bool) {
	if address == "" {
		return "", false
	}
	if hostWithoutScheme.MatchString(address) {
		address = "//" + address
	}

	u, err := c.Upstream.JoinPath("/").Parse(address)
	if err != nil {
		return "", false
	}
	if rest, ok := c.cutAgentURL(u); ok {
		return rest, true
	}

	isListenAddress := isLocalHost(u.Hostname()) && u.Port() == c.Upstream.Port()
	isForwardedHost := strings.EqualFold(u.Host, c.in.Host)
	if isListenAddress || isForwardedHost {
		u.Scheme = c.Upstream.Scheme
		u.Host = c.Upstream.Host
	}
	return c.cutAgentURL(u)
}

func isLocalHost(host string) bool {
	ip := net.ParseIP(host)
	return strings.EqualFold(host, "localhost") || ip.IsLoopback() || ip.IsUnspecified()
}

func isUnder(u, base *url.URL) bool {
	return origin(u) == origin(base) && strings.HasPrefix(u.EscapedPath()+"/", base.EscapedPath()+"/")
}

func origin(u *url.URL) string {
	return u.Scheme + "://" + strings.TrimSuffix(strings.ToLower(u.Host), defaultPorts[u.Scheme])
}
