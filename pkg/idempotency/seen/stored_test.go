// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package seen

import (
	"encoding/hex"
	"testing"
)

func TestStoredRowKey(t *testing.T) {
	const want = "72a90ea3da8b5dd01bde2f27314e02e217f935182ea573a7ff9b5f5060ef996b"

	if got := hex.EncodeToString(hash("order-17")); got != want {
		t.Errorf("the key is %q, want %q. This is a stored format: see docs/contributing/formats.md", got, want)
	}
}
