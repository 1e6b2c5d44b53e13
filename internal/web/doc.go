// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package web serves the web UI of kubectl delegation ui. It has no permissions of its own: every request to the API
// server uses the credentials of the signed-in user.
//
// A request enters in server.go and is authorized in visit.go. Each page has a file that is named after its template.
// Lists come from a per-user cache (index.go) with a memory budget (memory.go).
//
// An agent's output is untrusted. files.go loads it, markdown.go renders results, and links.go displays everything
// else literally, including questions.
package web
