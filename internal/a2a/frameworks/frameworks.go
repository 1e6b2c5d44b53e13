// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package frameworks lists the dialects of agent frameworks, and combines them. No other package imports a dialect.
package frameworks

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/adk"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/ag2"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/kagent"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/langgraph"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/mastra"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/native"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/strands"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/structuredinput"
	"github.com/delegation-dev/delegation-operator/internal/a2a/dialect/voltagent"
	"github.com/delegation-dev/delegation-operator/internal/a2a/rawjson"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// dialects has the general ones first. A later one corrects what the earlier ones have read, and its forms are tried
// before theirs.
var dialects = []dialect.Dialect{
	native.Dialect{},
	langgraph.Dialect{},
	strands.Dialect{},
	mastra.Dialect{},
	adk.Dialect{},
	structuredinput.Dialect{},
	kagent.Dialect{},
	ag2.Dialect{},
	voltagent.Dialect{},
}

// Vocabulary is the union of the dialects' vocabularies.
var Vocabulary = mergeVocabularies()

func mergeVocabularies() dialect.Vocabulary {
	all := dialect.Vocabulary{PartTypes: map[string]wire.PartKind{}, CallUsage: map[string][]string{}}

	for _, d := range slices.Backward(dialects) {
		own := d.Vocabulary()

		all.Forms = append(all.Forms, own.Forms...)
		all.Extensions = append(all.Extensions, own.Extensions...)
		all.SingleTextExtensions = append(all.SingleTextExtensions, own.SingleTextExtensions...)
		all.AnswerKeys = append(all.AnswerKeys, own.AnswerKeys...)
		all.MarkPrefixes = append(all.MarkPrefixes, own.MarkPrefixes...)
		all.PrivateMembers = append(all.PrivateMembers, own.PrivateMembers...)
		all.PublicPaths = append(all.PublicPaths, own.PublicPaths...)
		all.Bookkeeping = append(all.Bookkeeping, own.Bookkeeping...)
		maps.Copy(all.PartTypes, own.PartTypes)
		maps.Copy(all.CallUsage, own.CallUsage)
	}
	return all
}

// ReadTask returns the quirks of a task whose IDs, state and message text are decoded.
func ReadTask(task *wire.Task, metadata gjson.Result) dialect.Quirks {
	var quirks dialect.Quirks
	for _, d := range dialects {
		d.ReadTask(task, metadata, &quirks)
	}
	return quirks
}

// ReadRefusal returns what the text of an InvalidParams error for a message proves.
func ReadRefusal(text string) dialect.Refusal {
	var refusal dialect.Refusal
	for _, d := range dialects {
		d.ReadRefusal(text, &refusal)
	}
	return refusal
}

// ReadReport reads a part of the kind PartToolCall or PartToolResult.
func ReadReport(kind wire.PartKind, data, metadata gjson.Result) dialect.Report {
	report := dialect.Report{IsResult: kind == wire.PartToolResult, Data: rawjson.AsObject(data), Metadata: metadata}
	if report.IsResult {
		report.Stage = wire.CallReturned
	}

	for _, d := range dialects {
		d.ReadReport(&report)
	}
	return report
}

// PartKind derives a part's kind from its metadata. A2A has no field that distinguishes a model's thoughts and tool
// calls from its answer.
func PartKind(metadata gjson.Result) wire.PartKind {
	const maxTypeBytes = 64

	if mark := native.FunctionMark(metadata); mark != "" {
		return Vocabulary.PartTypes[rawjson.NormalizeName(mark)]
	}

	var kind wire.PartKind
	metadata.ForEach(func(key, value gjson.Result) bool {
		name := key.Str
		for _, prefix := range Vocabulary.MarkPrefixes {
			name = strings.TrimPrefix(name, prefix)
		}

		switch {
		case name == "thought" && value.Type == gjson.True:
			kind = wire.PartThought
		case name == "type" && len(value.Str) <= maxTypeBytes:
			kind = Vocabulary.PartTypes[rawjson.NormalizeName(value.Str)]
		}
		return kind == ""
	})

	return kind
}

// ModelCallUsageKeys returns the keys under which a task's metadata may have the token counts of a single model call.
// Frameworks leave those of the last call there, where they would pass for the task's total.
func ModelCallUsageKeys(metadata gjson.Result) []string {
	isMissing := func(path string) bool { return !metadata.Get(path).Exists() }

	var keys []string
	for key, required := range Vocabulary.CallUsage {
		if !slices.ContainsFunc(required, isMissing) {
			keys = append(keys, key)
		}
	}
	return keys
}

// IsBookkeeping reports whether a framework attaches a key to the metadata of every task, for its own use.
func IsBookkeeping(key string) bool {
	return slices.ContainsFunc(Vocabulary.Bookkeeping, func(keys *regexp.Regexp) bool { return keys.MatchString(key) })
}
