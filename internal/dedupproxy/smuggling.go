// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"cmp"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/tidwall/gjson"
)

// Agents parse requests more leniently than the proxy does. If an agent found a message where the proxy sees none, that
// message would bypass authentication and deduplication. The checks in this file detect such requests.

var (
	// dotSegment matches "." and "..", with which a path could escape --upstream or disguise its tenant.
	dotSegment = regexp.MustCompile(`[/\\]\.\.?([/\\;]|$)`)
	// lenientSendPath matches the paths that a router may treat as a send: Express ignores case, and servlets ignore
	// ";x". The second alternative covers gRPC-Web and Connect.
	lenientSendPath = regexp.MustCompile(`(?i)/message:(send|stream)|Service/Send(Streaming)?Message`)
	// callField matches the names of form fields that become a call's params or message, such as params[message].
	callField = regexp.MustCompile(`(?i)^\[?(params($|[\[\].])|message[\[\].])`)
	// asciiCharset matches the declaration of an ASCII-compatible charset.
	asciiCharset = regexp.MustCompile(`charset="?(utf-?8|us-ascii|iso-8859-)`)
)

// mayEscapeUpstream reports whether the agent may resolve a request target to a different path than the proxy does.
func mayEscapeUpstream(target *url.URL) bool {
	// An opaque target, such as "x:http://agent/message:send", has no Path and would reach the agent verbatim.
	return target.Opaque != "" || dotSegment.MatchString(target.Path)
}

func isCompressed(header http.Header) bool {
	coding := header.Get("Content-Encoding")
	return coding != "" && !strings.EqualFold(coding, "identity")
}

// hasUnsupportedCharset reports whether an agent may decode JSON that the proxy can't read.
func hasUnsupportedCharset(header http.Header, body string) bool {
	// Express honors the declared charset, even UTF-7.
	if strings.Contains(asciiCharset.ReplaceAllString(contentTypes(header), ""), "charset") {
		return true
	}

	// Python detects UTF-16 and UTF-32 by their zero bytes.
	isWide := strings.Contains(body[:min(len(body), 4)], "\x00")
	start := strings.TrimLeft(body, "\uFFFD\x00 \t\r\n") // U+FFFD matches the bytes of their byte order marks
	return isWide && strings.IndexAny(start, "{[") == 0
}

// mayHaveFormCall reports whether an agent may read a call from form fields or the query. Some web frameworks pass
// those to a handler as if they were JSON.
func mayHaveFormCall(r *http.Request, body string) bool {
	declared := contentTypes(r.Header)
	if strings.Contains(declared, "multipart/") {
		return true
	}

	fields := r.URL.RawQuery
	if strings.Contains(declared, "urlencoded") {
		fields += "&" + body
	}

	for field := range strings.SplitSeq(fields, "&") {
		name, _, _ := strings.Cut(field, "=")
		decoded, _ := url.QueryUnescape(name)
		if callField.MatchString(cmp.Or(decoded, name)) {
			return true
		}
	}
	return false
}

// contentTypes joins all Content-Type fields in lowercase, since an agent may use any of them.
func contentTypes(header http.Header) string {
	return strings.ToLower(strings.Join(header.Values("Content-Type"), ","))
}

// hasMessage reports whether named or positional params have the shape of a send.
func hasMessage(params gjson.Result) bool {
	if params.IsArray() {
		return hasElementWith(params, "message") || hasElementWith(params, "parts")
	}

	for key, value := range params.ForEach {
		if strings.EqualFold(key.Str, "message") && value.IsObject() {
			return true
		}
	}
	return false
}

// isBatch distinguishes a JSON-RPC batch from other arrays.
func isBatch(body gjson.Result) bool {
	return body.IsArray() && hasElementWith(body, "method")
}

// hasElementWith reports whether any element of an array has the named member.
func hasElementWith(array gjson.Result, name string) bool {
	for _, element := range array.ForEach {
		if member(element, name).Exists() {
			return true
		}
	}
	return false
}
