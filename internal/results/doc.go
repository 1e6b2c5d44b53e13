// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package results stores what agents return. Each part of the results gets an entry in the Delegation's status. Short
// text is inlined in the entry, and all other content goes to ConfigMaps or a bucket. Content that can't be stored is
// marked as omitted, with an explanation for the user.
//
// [Store.Save] is the entry point for writing. It extracts the parts from a response with [Collect], lays them out
// with [Pack], and then writes the ConfigMaps and bucket objects. [Reader] reads the content back.
package results
