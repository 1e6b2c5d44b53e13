// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/pkg/idempotency/dedup"
)

const (
	cardPath     = "/.well-known/agent-card.json"
	maxCardBytes = 1 << 20
)

// serveCard responds with the agent's public or extended card, rewritten to describe the proxy.
func (c *call) serveCard(ctx context.Context) (*response, error) {
	verb := http.MethodGet // also for HEAD, whose ETag depends on the card
	if c.jsonRPC {
		verb = http.MethodPost
	}

	resp, err := c.callAgent(ctx, verb, c.out.URL.String(), c.body)
	if err != nil {
		return nil, err
	}
	if resp.status != http.StatusOK || hasError(resp.body) {
		return resp, nil
	}

	return c.rewriteCardResponse(ctx, resp)
}

// fetchPossibleCard forwards a GET. A card can be served at any path, so the proxy recognizes it by its content.
func (c *call) fetchPossibleCard(out *http.Request) (*http.Response, error) {
	out.Header.Set("Accept-Encoding", "identity")
	resp, err := c.Transport.RoundTrip(out)
	if err != nil {
		return nil, err
	}

	mayBeCard := resp.StatusCode == http.StatusOK && resp.ContentLength <= maxCardBytes && !isEventStream(resp.Header)
	if !mayBeCard {
		return resp, nil
	}

	head := c.sniffJSON(out.Context(), resp.Body)
	if !looksLikeCard(head) {
		resp.Body = prepend(head, resp.Body)
		return resp, nil
	}
	_ = resp.Body.Close()

	original := &response{status: resp.StatusCode, header: resp.Header, body: head}
	card, err := c.rewriteCardResponse(out.Context(), original)
	if err != nil {
		return nil, err
	}
	return card.toHTTP(), nil
}

// sniffJSON returns the start of a body. It stops reading after the first JSON value or at the first byte that isn't
// JSON, so it doesn't delay other kinds of streams.
func (c *call) sniffJSON(ctx context.Context, body io.Reader) string {
	var head strings.Builder
	reserving := &reservingReader{
		Reader:  io.TeeReader(io.LimitReader(body, maxCardBytes), &head),
		reserve: func() error { return c.responseMemory.growTo(ctx, maxCardBytes) },
	}

	_ = json.NewDecoder(skipByteOrderMark(reserving)).Decode(new(json.RawMessage))
	return head.String()
}

// looksLikeCard reports whether text is a JSON object that advertises an agent's endpoint.
func looksLikeCard(text string) bool {
	value := gjson.Parse(trimByteOrderMark(text))
	if !value.IsObject() {
		return false
	}
	if member(value, "supportedInterfaces").IsArray() {
		return true
	}

	describesAgent := member(value, "skills").IsArray() || member(value, "capabilities").IsObject()
	return describesAgent && member(value, "url").Str != ""
}

// rewriteCardResponse rewrites the card in a successful response, and adjusts the headers to match.
func (c *call) rewriteCardResponse(ctx context.Context, resp *response) (*response, error) {
	extension, err := c.Table.Extension(ctx)
	if err != nil {
		c.log().Error("The deduplication table failed", "error", err)
		return nil, errStoreID
	}

	original := c.unwrapResult(resp)
	card, err := c.rewriteCard(original, extension)
	if err != nil {
		return nil, err
	}
	resp.body = c.resultResponse(card).body

	if c.method == methodCard && resp.header.Get("Cache-Control") == "" {
		resp.header.Set("Cache-Control", "public, max-age=60")
	}
	if gjson.Get(original, "signatures.0").Exists() {
		resp.header.Set("A2A-Dedup-Proxy-Signatures", "dropped")
	}

	// The card also depends on the proxy's flags, which the agent's validators don't cover.
	etag := fmt.Sprintf(`"%.16x"`, sha256.Sum256([]byte(card)))
	resp.header.Set("ETag", etag)
	resp.header.Del("Last-Modified")
	resp.header.Del("Content-Digest")

	cached := c.in.Header.Get("If-None-Match")
	notModified := cached == "*" || strings.Contains(cached, etag)
	if notModified && !c.jsonRPC {
		resp.status = http.StatusNotModified
		resp.body = ""
	}

	return resp, nil
}

// rewriteCard points a card at the proxy, advertises deduplication, and removes the signatures that this invalidates.
func (c *call) rewriteCard(original string, extension a2a.AgentExtension) (string, error) {
	release := c.memory.acquireParser(len(original))
	defer release()

	card, err := decodeCard(original)
	if err != nil {
		return "", err
	}

	for key, value := range card {
		if !slices.Contains(interfaceMembers, key) {
			card[key] = c.rewriteURLs(value)
		}
	}

	omitted, err := c.rewriteInterfaces(card)
	if err != nil {
		return "", err
	}

	if card["signatures"] != nil {
		omitted = append(omitted, "signatures")
	}
	delete(card, "signatures")
	c.logOmissions(omitted)

	advertiseDeduplication(card, extension)
	return marshal(card), nil
}

// decodeCard parses a card. It normalizes the spelling of interfaceMembers, since lenient clients accept any spelling.
func decodeCard(text string) (object, error) {
	if len(text) > maxCardBytes {
		return nil, errCardTooLarge
	}

	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.UseNumber()

	var card object
	err := decoder.Decode(&card)
	if err != nil || card == nil {
		return nil, errors.New("the agent card is not a JSON object")
	}

	for _, name := range interfaceMembers {
		for key, value := range card {
			if key != name && isSpelling(key, name) {
				card[name] = value
				delete(card, key)
			}
		}
	}
	return card, nil
}

// advertiseDeduplication adds the proxy's extension to a card, replacing the agent's own declaration of it.
func advertiseDeduplication(card object, own a2a.AgentExtension) {
	capabilities, ok := card["capabilities"].(object)
	if !ok {
		capabilities = object{}
		card["capabilities"] = capabilities
	}

	extensions, _ := capabilities["extensions"].([]any)
	if agentID := declaredStoreID(extensions); agentID != "" {
		ownID, _ := own.Params[dedup.StoreIDParam].(string)
		own.Params[dedup.StoreIDParam] = joinStoreIDs(ownID, agentID)
	}

	capabilities["extensions"] = append(slices.DeleteFunc(extensions, isDeduplication), own)
}

func isDeduplication(extension any) bool {
	entry, _ := extension.(object)
	return entry["uri"] == dedup.ExtensionURI
}

// declaredStoreID returns the id of the store that a card's extensions name, or "".
func declaredStoreID(extensions []any) string {
	i := slices.IndexFunc(extensions, isDeduplication)
	if i < 0 {
		return ""
	}

	params, _ := extensions[i].(object)["params"].(object)
	id, _ := params[dedup.StoreIDParam].(string)
	return id
}

// joinStoreIDs returns an id that changes if either store is lost. The proxy's table isn't enough, because replays and
// lookups are answered from the agent's tasks.
func joinStoreIDs(proxyID, agentID string) string {
	return fmt.Sprintf("%.16x", sha256.Sum256([]byte(proxyID+"/"+agentID)))
}

func (p *Proxy) logOmissions(omitted []string) {
	if len(omitted) == 0 {
		return
	}

	list := strings.Join(omitted, ", ")
	previous := p.loggedOmissions.Swap(list)
	if previous != list {
		slog.Warn("The proxy omits parts of the agent card", "omitted", list)
	}
}
