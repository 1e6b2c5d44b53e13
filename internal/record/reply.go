// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package record

import (
	"slices"
	"strings"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// maxReplyPreviewBytes is the API's limit for the preview of a reply.
const maxReplyPreviewBytes = 256

// NewReply returns a reply's entry for its job's status.questions, without a time. HasMore is set if the preview omits
// metadata or parts, since an agent may read an approval from those.
func NewReply(d *v1alpha1.Delegation) *v1alpha1.Reply {
	var previews []string
	hasMore := d.Spec.Message.Metadata != nil || d.Spec.RequestMetadata != nil

	for _, part := range d.Spec.Message.Parts {
		switch {
		case part.Text != nil:
			previews = append(previews, textutil.Truncate(*part.Text, maxReplyPreviewBytes))
		case part.Data != nil:
			previews = append(previews, textutil.Truncate(string(part.Data.Raw), maxReplyPreviewBytes))
		default:
			hasMore = true
		}

		if part.Metadata != nil {
			hasMore = true
		}
	}

	// A reply to a generic form repeats its data as text.
	previews = slices.Compact(previews)

	return &v1alpha1.Reply{
		Name:    d.Name,
		UID:     d.UID,
		Author:  d.Spec.Author,
		Preview: textutil.Truncate(strings.Join(previews, " "), maxReplyPreviewBytes),
		HasMore: hasMore,
	}
}
