// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedup

import (
	"encoding/hex"
	"testing"
)

func TestStoredRowKey(t *testing.T) {
	key := hashKey(Key{Tenant: "acme", Principal: "alice", MessageID: "order-17"})

	wantStored(t, "the key", hex.EncodeToString(key), "708251073f4b3c52595f67bf3a3875253e08a0634ac365f263926466af1f28c4")
}

func TestStoredNamesOfTheStoreID(t *testing.T) {
	wantStored(t, "the key of the row", idRow, "store-id")
	wantStored(t, "the card's parameter", StoreIDParam, "storeId")
}

func TestStoredDigest(t *testing.T) {
	digest, err := DigestJSON([]byte(`{"messageId": "order-17", "taskId": "t-2", "contextId": "c-1", "referenceTaskIds": ["t-1"],
		"metadata": {"a": 1}, "parts": [{"text": "<pay> €", "filename": ""}, {"data": {"to": null, "sum": 1.10}, "metadata": {"n": 1}},
		{"url": "https://example.com/a.pdf", "filename": "a.pdf", "mediaType": "application/pdf"}, {"raw": "AP8="}]}`))
	if err != nil {
		t.Fatal(err)
	}

	wantStored(t, "the digest", digest, "sha256:6952510201918020c22103e6188ae12bffd545a3876d1d7268a86ddd15fdf821")
}

func TestStoredNameOfSingleCaller(t *testing.T) {
	name, _ := SingleCaller(t.Context())

	wantStored(t, "the principal", name, "single-caller")
}

func wantStored(t *testing.T, what, got, want string) {
	t.Helper()

	if got != want {
		t.Errorf("%s is %q, want %q. This is a stored format: see docs/contributing/formats.md", what, got, want)
	}
}
