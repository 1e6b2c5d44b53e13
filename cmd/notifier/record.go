// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"strings"

	"k8s.io/apimachinery/pkg/types"

	"github.com/delegation-dev/delegation-operator/api/v1alpha1"
	"github.com/delegation-dev/delegation-operator/internal/textutil"
)

// maxRecorded limits the entries per recipient. It leaves room for the 20 questions that a status holds, their replies,
// and every stall reason.
const maxRecorded = 72

// readRecord parses the annotation that records which notifications were sent, and returns its entries by recordKey. An
// invalid annotation is treated as empty.
func readRecord(d *v1alpha1.Delegation) map[string][]string {
	var recorded map[string][]string
	err := json.Unmarshal([]byte(d.Annotations[v1alpha1.NotifiedAnnotation]), &recorded)
	if err != nil || recorded == nil {
		return map[string][]string{}
	}
	return recorded
}

// writeRecord adds a notification to the annotation. It returns a conflict error if the Delegation changes meanwhile.
func (n *notifier) writeRecord(ctx context.Context, m *notification) error {
	d, err := n.getDelegation(ctx, m.delegation.Namespace, m.delegation.Name)
	if err != nil {
		return err
	}
	if d.UID != m.delegation.UID {
		return nil // the Delegation was deleted and recreated
	}

	recorded := readRecord(d)
	key := recordKey(d, m.recipient)
	entries := append(recorded[key], n.signedEntry(m))
	recorded[key] = entries[max(0, len(entries)-maxRecorded):]

	annotation, err := json.Marshal(recorded)
	if err != nil {
		return err
	}

	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{
		"resourceVersion": d.ResourceVersion,
		"annotations":     map[string]string{v1alpha1.NotifiedAnnotation: string(annotation)},
	}})
	if err != nil {
		return err
	}

	request := n.client.Patch(types.MergePatchType).Namespace(d.Namespace).Resource(resource).Name(d.Name)
	return request.Body(patch).Do(ctx).Error()
}

// signedEntry returns the record entry for a notification, which consists of the event's key and a signature.
func (n *notifier) signedEntry(m *notification) string {
	mac := hmac.New(sha256.New, n.signingKey)
	_, _ = fmt.Fprint(mac, joinQuoted(string(m.delegation.UID), m.recipient, m.key))
	return fmt.Sprintf("%s.%.8x", m.key, mac.Sum(nil))
}

// recordKey identifies a recipient without revealing its address to tenants.
func recordKey(d *v1alpha1.Delegation, recipient string) string {
	return hashKey(string(d.UID), recipient)
}

func hashKey(parts ...string) string {
	return fmt.Sprintf("%.6x", sha256.Sum256([]byte("["+joinQuoted(parts...)+"]")))
}

// joinQuoted returns the input of a stored digest.
func joinQuoted(parts ...string) string {
	var quoted []string
	for _, part := range parts {
		quoted = append(quoted, textutil.StableQuote(part))
	}
	return strings.Join(quoted, " ")
}
