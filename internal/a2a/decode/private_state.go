// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package decode

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// Some frameworks send their private state along with a task. Everyone who may read a job would see it, so it is
// removed from each response before anything is decoded.

// privateMembers are the names of the JSON members that hold such state. Don't add general words such as "password":
// a credential may be the very result that the user has asked for.
var privateMembers = []string{
	// ADK for Python 2.17 sends each change to its session, which includes its client secret and its users' tokens.
	"adk_actions",
	// ADK's request for a credential includes the agent's own.
	"rawAuthCredential", "raw_auth_credential", "exchangedAuthCredential", "exchanged_auth_credential",
	// AG2 1.2 sends the agent's variables.
	"ag2.context_update",
}

// WithoutPrivateState empties the privateMembers in a JSON text or an event stream, which may be truncated.
func WithoutPrivateState(text string) string {
	if !slices.ContainsFunc(privateMembers, func(name string) bool { return strings.Contains(text, name) }) {
		return text
	}

	var out strings.Builder
	out.Grow(len(text))

	copied := 0
	for start, end := range ScanStrings(text) {
		if start < copied || !slices.Contains(privateMembers, text[start:end]) {
			continue
		}

		valueStart, valueEnd, found := objectAfterName(text, end)
		if !found {
			continue
		}

		out.WriteString(text[copied:valueStart])
		out.WriteString(publicMembers(text[valueStart:valueEnd]))
		copied = valueEnd
	}

	out.WriteString(text[copied:])
	return out.String()
}

// publicMembers reduces a private object to what a user needs to sign in: the type and the link of an ADK credential.
func publicMembers(private string) string {
	credential := AsObject(gjson.Parse(private))

	var members []string
	if authType := credential.Get("authType"); authType.Type == gjson.String {
		members = append(members, `"authType":`+authType.Raw)
	}
	if link := credential.Object("oauth2").Get("authUri"); link.Type == gjson.String {
		members = append(members, `"oauth2":{"authUri":`+link.Raw+"}")
	}

	return "{" + strings.Join(members, ",") + "}"
}
