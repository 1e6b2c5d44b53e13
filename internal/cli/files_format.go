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

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
	"github.com/delegation-dev/delegation-operator/internal/message"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// An agent may drop a binary part and still complete the task, as OpenClaw 2026.9.6 does. This file converts the text
// that would become such a part, and warns about the rest. It refuses nothing, because many agents read more formats
// than their cards declare.

// convertText returns the content of a text file as UTF-8, and any other file unchanged.
func convertText(mediaType, name string, content []byte) []byte {
	text := textutil.Decode(content)

	// UTF-32 and binary formats can begin like UTF-16.
	isText := wire.IsText(mediaType, name, text) && !bytes.ContainsAny(text, "\x00\uFFFD")
	if !isText || len(text) == 0 {
		return content
	}
	return text
}

func (p *plugin) warnOfEncoding(mediaType, name string, content []byte) {
	if warning := message.EncodingWarning(mediaType, name, content); warning != "" {
		p.note("warning: %s", warning)
	}
}

// warnOfConfigMapEncodings checks the user's own ConfigMaps. The operator does that too, but only in an Event.
func (d *draft) warnOfConfigMapEncodings(ctx context.Context, object *v1alpha1.Delegation) {
	for _, part := range object.Spec.Message.Parts {
		ref := ptr.Deref(part.ValueFrom, v1alpha1.ValueSource{}).ConfigMapKeyRef
		if ref == nil || fileDigestSuffix.MatchString(ref.Name) {
			continue
		}

		stored := &corev1.ConfigMap{}
		if err := d.client.Get(ctx, client.ObjectKey{Namespace: object.Namespace, Name: ref.Name}, stored); err != nil {
			continue // the job waits for a missing one
		}
		d.warnOfEncoding(part.MediaType, cmp.Or(part.Filename, ref.Key), storedContent(stored, ref.Key))
	}
}

// warnOfUnacceptedFiles warns about each binary file whose media type the agent's card doesn't list.
func (d *draft) warnOfUnacceptedFiles(ctx context.Context, object *v1alpha1.Delegation) {
	files := d.binaryParts(object)
	if len(files) == 0 {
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
