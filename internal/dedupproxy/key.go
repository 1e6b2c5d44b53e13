// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/delegation-dev/delegation-operator/internal/a2a/agentclient"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

// maxKeyBytes limits a messageId and a scope, both of which the table stores.
const maxKeyBytes = 1024

// messageKey returns the key under which the table stores the message.
func (c *call) messageKey(ctx context.Context, principal string) (dedup.Key, error) {
	scope, err := c.resolveScope(ctx)
	if err != nil {
		c.log().Warn("Can't read the agent card; set --rest-path", "error", err)
		return dedup.Key{}, errTenant
	}
	if len(scope) > maxKeyBytes {
		return dedup.Key{}, fmt.Errorf("%w: the path and the tenant must have at most %d bytes", errParams, maxKeyBytes)
	}

	// The key outlives the call, and a substring would keep the request body in memory.
	return dedup.Key{Tenant: strings.Clone(scope), Principal: principal, MessageID: strings.Clone(c.messageID)}, nil
}

// resolveScope returns the namespace of the messageId: one of the server's agents, and one of that agent's tenants.
//
// An agent is identified by the path of its JSON-RPC interface, so a JSON-RPC key never depends on a card. HTTP+JSON
// shares the scope of the JSON-RPC interface in its card. It may have a tenant between the interface's path and the
// operation, which takes precedence over the one in the body, as in the Go SDK.
func (c *call) resolveScope(ctx context.Context) (string, error) {
	if c.jsonRPC && c.RESTPaths != nil { // --rest-path implies a single agent
		return formatScope("", c.tenant), nil
	}
	if c.jsonRPC {
		return formatScope(c.in.URL.Path, c.tenant), nil
	}

	paths, err := c.loadPaths(ctx)
	if err != nil {
		return "", err
	}

	endpoint := normalizePath(trimOperation(c.in.URL.Path))
	tenant, found := paths.tenantOf(endpoint)
	if !found {
		return formatScope(endpoint, c.tenant), nil
	}
	return formatScope(paths.rpc, cmp.Or(tenant, c.tenant)), nil
}

// formatScope ignores case, because routers such as Express do.
func formatScope(path, tenant string) string {
	return strings.ToLower(strconv.Quote(strings.Trim(path, "/")) + tenant)
}

func normalizePath(path string) string {
	return strings.ToLower(strings.Trim(path, "/"))
}

// interfacePaths are the paths of an agent's first JSON-RPC interface and of its HTTP+JSON interfaces.
type interfacePaths struct {
	rpc  string
	rest []string
}

func (p *interfacePaths) add(iface cardInterface) {
	u, err := url.Parse(iface.path)
	if err != nil {
		return
	}

	legacy := agentclient.NormalizeVersion(iface.version) == wire.LegacyVersion
	switch {
	case iface.binding == bindingRPC:
		p.rpc = cmp.Or(p.rpc, u.Path+"/")
	case iface.binding == bindingREST && legacy: // A2A 0.3 operations begin with /v1
		p.rest = append(p.rest, strings.TrimRight(u.Path, "/")+"/v1")
	case iface.binding == bindingREST:
		p.rest = append(p.rest, u.Path)
	}
}

// tenantOf returns what follows the longest HTTP+JSON path that is a prefix of the normalized endpoint.
func (p *interfacePaths) tenantOf(endpoint string) (tenant string, found bool) {
	for _, base := range p.rest {
		prefix := strings.TrimLeft(normalizePath(base)+"/", "/")
		suffix, ok := strings.CutPrefix(endpoint+"/", prefix)
		if !ok {
			continue
		}

		suffix = strings.Trim(suffix, "/")
		if !found || len(suffix) < len(tenant) {
			tenant = suffix
			found = true
		}
	}
	return tenant, found
}

// loadPaths returns the agent's interface paths. Every client's keys depend on them, so the proxy reads the card only
// once, and without any client's headers.
func (p *Proxy) loadPaths(ctx context.Context) (*interfacePaths, error) {
	if p.RESTPaths != nil {
		return &interfacePaths{rest: p.RESTPaths}, nil
	}
	if cached := p.cardPaths.Load(); cached != nil {
		return cached, nil
	}

	anonymous := &http.Request{Host: p.Upstream.Host, Header: http.Header{"Accept": {typeA2A + ", " + typeJSON}}}
	c := p.newCall(anonymous)
	c.out = anonymous
	defer c.releaseMemory()

	resp, err := c.callAgent(ctx, http.MethodGet, p.Upstream.String()+cardPath, "")
	if err != nil {
		return nil, err
	}

	card, err := decodeCard(c.unwrapResult(resp))
	if err != nil {
		return nil, fmt.Errorf("HTTP %d: %w", resp.status, err)
	}

	paths := &interfacePaths{}
	c.filterInterfaces(card, func(_ object, iface cardInterface) bool {
		paths.add(iface)
		return true
	})

	p.cardPaths.Store(paths)
	return paths, nil
}
