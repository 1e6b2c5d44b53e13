// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package egress

import (
	"fmt"
	"net/http"
	"strings"
)

// CardTooLargeHeader marks the 502 with which the deduplicating proxy refuses an agent's card for its size.
const CardTooLargeHeader = "X-A2a-Card-Too-Large"

// ErrHeadersTooLarge is a response that exceeds MaxHeaderBytes. Its text ends with the remedy.
var ErrHeadersTooLarge = fmt.Errorf("the response's headers exceed the limit of %d KiB. "+
	"Have the server or its gateway send smaller headers", MaxHeaderBytes>>10)

// ExplainHeaderLimit names MaxHeaderBytes in a transport's error that it has caused, or may have caused. It returns any
// other error unchanged. Neither net/http nor grpc-go exports these errors, so it matches their texts.
func ExplainHeaderLimit(err error) error {
	text := err.Error()

	switch {
	case strings.Contains(text, "server response headers exceeded"),
		strings.Contains(text, "response header list larger than"),
		strings.Contains(text, "peer header list size exceeded"):
		return ErrHeadersTooLarge

	// Well above the limit, an HTTP/2 client closes the connection as it does for any malformed frame.
	case strings.Contains(text, "connection error: PROTOCOL_ERROR"),
		strings.Contains(text, "connection error: COMPRESSION_ERROR"):
		return fmt.Errorf("%w; check whether the response's headers exceed the limit of %d KiB", err, MaxHeaderBytes>>10)

	default:
		return err
	}
}

func isCardRefusedForSize(resp *http.Response) bool {
	return resp.StatusCode == http.StatusBadGateway && resp.Header.Get(CardTooLargeHeader) != ""
}
