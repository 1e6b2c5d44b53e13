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

// The texts of these errors end with the remedy.
var (
	// ErrHeadersTooLarge is a response that exceeds MaxHeaderBytes.
	ErrHeadersTooLarge = fmt.Errorf("the response's headers exceed the limit of %d KiB. "+
		"Have the server or its gateway send smaller headers", MaxHeaderBytes>>10)
	// ErrHTTP2 is a response that has made the client close an HTTP/2 connection. net/http and grpc-go treat headers
	// well above MaxHeaderBytes like any malformed frame.
	ErrHTTP2 = fmt.Errorf("the response violates HTTP/2, or its headers exceed the limit of %d KiB. "+
		"Check the size of the headers that the server or its gateway sends", MaxHeaderBytes>>10)
)

// ExplainHeaderLimit converts a transport's error into ErrHeadersTooLarge or ErrHTTP2, and returns any other error
// unchanged. Neither net/http nor grpc-go exports these errors, so it matches their texts.
func ExplainHeaderLimit(err error) error {
	text := err.Error()

	switch {
	case strings.Contains(text, "server response headers exceeded"),
		strings.Contains(text, "response header list larger than"),
		strings.Contains(text, "peer header list size exceeded"):
		return ErrHeadersTooLarge
	case strings.Contains(text, "connection error: PROTOCOL_ERROR"),
		strings.Contains(text, "connection error: COMPRESSION_ERROR"):
		return ErrHTTP2
	default:
		return err
	}
}

func isCardRefusedForSize(resp *http.Response) bool {
	return resp.StatusCode == http.StatusBadGateway && resp.Header.Get(CardTooLargeHeader) != ""
}
