// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package cli

import (
	"bytes"
	"cmp"
	"context"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"golang.org/x/text/encoding/unicode"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// An agent may drop a binary part and still complete the task, as OpenClaw 2026.9.6 does. This file converts the text
// that would become such a part, and warns about the rest. It refuses nothing, because many agents read more formats
// than their cards declare.

// decodeUTF16 converts UTF-16 text with a byte order mark, which Windows PowerShell writes, to UTF-8. It returns any
// other content unchanged.
func decodeUTF16(content []byte) []byte {
	text, err := unicode.UTF16(unicode.LittleEndian, unicode.ExpectBOM).NewDecoder().Bytes(content)
	if err != nil || len(text) == 0 {
		return content
	}

	// UTF-32 and binary formats can begin with the same two bytes.
	if bytes.ContainsAny(text, "\x00\uFFFD") {
		return content
	}
	return text
}

// convertText returns the content of a text file as UTF-8, and any other file unchanged. If the text's encoding is
// unknown, it warns instead, because a wrong guess would change the text.
func (p *plugin) convertText(mediaType, name string, content []byte) []byte {
	if !wire.IsText(mediaType, name, nil) {
		return content
	}
	content = decodeUTF16(content)

	// Like Git, take content of an unknown type for binary if it has a NUL byte.
	binary := mediaType == "" && bytes.ContainsRune(content, 0)
	if !binary && !utf8.Valid(content) {
		p.note("warning: %s isn't UTF-8, so it is sent as binary, which the agent may ignore. "+
			"If it is text, convert it with iconv.", cmp.Or(name, "standard input"))
	}
	return content
}

// warnOfUnacceptedFiles warns about each binary file whose media type the agent's card doesn't list.
func (d *draft) warnOfUnacceptedFiles(ctx context.Context, object *v1alpha1.Delegation) {
	files := d.binaryParts(object)
	if len(files) == 0 || d.dryRun == "client" {
		return
	}

	agent := &v1alpha1.RemoteAgent{}
	if err := d.client.Get(ctx, object.AgentKey(), agent); err != nil {
		return // users of a shared agent may not be allowed to read it
	}

	modes := inputModes(agent.Status.Card)
	for _, file := range files {
		mediaType := cmp.Or(file.MediaType, "application/octet-stream")
		if !acceptsMediaType(modes, mediaType) {
			d.note("warning: the agent may ignore %s (%s), because its card lists only %s.",
				cmp.Or(file.Filename, "a binary part"), mediaType, strings.Join(modes, ", "))
		}
	}
}

// binaryParts returns the parts that are known to be neither text nor data.
func (d *draft) binaryParts(object *v1alpha1.Delegation) []v1alpha1.Part {
	var parts []v1alpha1.Part
	for _, part := range object.Spec.Message.Parts {
		if part.Text != nil || part.Data != nil {
			continue
		}

		content := part.Raw
		if part.ValueFrom != nil {
			file, _ := d.readLargeFile(*part.ValueFrom) // it never fails
			content = file.Content
		}
		if !wire.IsText(part.MediaType, part.Filename, content) {
			parts = append(parts, part)
		}
	}
	return parts
}

// inputModes returns the media types that any skill accepts. card may be nil.
func inputModes(card *v1alpha1.CardStatus) []string {
	if card == nil {
		return nil
	}

	var modes []string
	for _, skill := range card.Skills {
		modes = append(modes, skill.InputModes...)
	}

	slices.Sort(modes)
	return slices.Compact(modes)
}

// acceptsMediaType reports whether one of the modes, such as image/*, covers a media type. No modes means no limit.
func acceptsMediaType(modes []string, mediaType string) bool {
	return len(modes) == 0 || slices.ContainsFunc(modes, func(mode string) bool {
		pattern, _, _ := strings.Cut(strings.ToLower(mode), ";")
		matches, _ := path.Match(pattern, mediaType) // a malformed mode matches nothing
		return matches
	})
}
