// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package message

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/a2aproject/a2a-go/v2/a2a"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/a2a/wire"
)

// The digests in this file determine whether a task was created from this message, or from a different message with the
// same messageId.

// DigestSpec returns the digest of spec.message and spec.requestMetadata in the format sha256:<hex>. It ignores key
// order and whitespace.
func DigestSpec(d *v1alpha1.Delegation) string {
	// The round trip sorts the keys of embedded JSON. Marshaling can't fail, because the spec was decoded from JSON.
	encoded, _ := MarshalSpec(d)
	value, _ := decode[any](&apiextensionsv1.JSON{Raw: encoded}, "message")
	sorted, _ := json.Marshal(value)

	return sha256Digest(sorted)
}

// DigestInput returns the digest of one input in the format sha256:<hex>. For a link, pass the URL as the content.
func DigestInput(content []byte) string {
	return sha256Digest(content)
}

// digestInputs returns the combined digest of the non-secret inputs, or "" if there are none.
func digestInputs(d *v1alpha1.Delegation, parts []*a2a.Part) string {
	hash := sha256.New()
	hasInputs := false

	for i, spec := range d.Spec.Message.Parts {
		if !isNonSecretInput(spec) {
			continue
		}

		// Ignore the query, which changes whenever a URL is signed again.
		url, _, _ := strings.Cut(string(parts[i].URL()), "?")
		content := parts[i].Text() + string(parts[i].Raw()) + url
		_, _ = fmt.Fprintf(hash, "%d %d\n%s", i, len(content), content)
		hasInputs = true
	}

	if !hasInputs {
		return ""
	}
	return fmt.Sprintf("sha256:%x", hash.Sum(nil))
}

// digestEachInput computes Message.Inputs.
func digestEachInput(d *v1alpha1.Delegation, parts []*a2a.Part) map[int]string {
	digests := map[int]string{}
	for i, spec := range d.Spec.Message.Parts {
		if !isNonSecretInput(spec) {
			continue
		}

		content := append([]byte(parts[i].Text()+string(parts[i].URL())), parts[i].Raw()...)
		digests[i] = DigestInput(content)
	}

	// Return nil rather than an empty map, to match a decoded journal.
	if len(digests) == 0 {
		return nil
	}
	return digests
}

// isNonSecretInput reports whether a part comes from a ConfigMap or a result. Secrets are excluded from input digests,
// which could be used to guess them.
func isNonSecretInput(spec v1alpha1.Part) bool {
	return spec.ValueFrom != nil && spec.ValueFrom.SecretKeyRef == nil
}

func digestTexts(parts []*a2a.Part) string {
	var texts []string
	for _, part := range parts {
		texts = append(texts, part.Text())
	}
	return wire.DigestText(texts)
}
