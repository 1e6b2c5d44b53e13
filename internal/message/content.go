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

// The digests of this file tell whether a task that has a messageId was made of this message, or of another one.

// DigestSpec returns the digest of spec.message, as sha256:<hex>. The order of keys and the spacing don't count.
func DigestSpec(d *v1alpha1.Delegation) string {
	text, _ := json.Marshal(d.Spec.Message) // it was decoded from JSON
	value, _ := decode[any](&apiextensionsv1.JSON{Raw: text}, "message")
	text, _ = json.Marshal(value)
	return fmt.Sprintf("sha256:%x", sha256.Sum256(text))
}

// digestInputs returns the digest of the parts that come from ConfigMaps and from results; empty without any. It leaves
// out Secrets, because a digest would let others guess them, and the query of a link, because signed URLs change.
func digestInputs(d *v1alpha1.Delegation, parts []*a2a.Part) string {
	hash, hasInputs := sha256.New(), false
	for i, p := range d.Spec.Message.Parts {
		if p.ValueFrom == nil || p.ValueFrom.SecretKeyRef != nil {
			continue
		}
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

// DigestInput returns the digest of one input's content, or of its URL if it is a link, as sha256:<hex>.
func DigestInput(content []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(content)) }

// digestEachInput returns Message.Inputs. It leaves out Secrets, because a digest would let others guess them.
func digestEachInput(d *v1alpha1.Delegation, parts []*a2a.Part) map[int]string {
	digests := map[int]string{}
	for i, p := range d.Spec.Message.Parts {
		if p.ValueFrom != nil && p.ValueFrom.SecretKeyRef == nil {
			digests[i] = DigestInput(append([]byte(parts[i].Text()+string(parts[i].URL())), parts[i].Raw()...))
		}
	}
	if len(digests) == 0 {
		return nil // as in a journal that was read
	}
	return digests
}

func digestTexts(parts []*a2a.Part) string {
	var texts []string
	for _, part := range parts {
		texts = append(texts, part.Text())
	}
	return wire.DigestText(texts)
}
