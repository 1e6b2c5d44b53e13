// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package web serves the web UI of kubectl delegation ui. It has no permissions of its own: every request to the API
// server uses the credentials of a signed-in user.
//
// Each page has a file that is named after its template. Lists come from indexes that all users share, within a
// memory budget. An index lists and watches with the token of its latest reader, and each request has to pass an access
// review with its own token before it reads one.
//
// An agent's output is untrusted. Only results are rendered as Markdown. Everything else, including questions, is
// displayed literally.
package web
