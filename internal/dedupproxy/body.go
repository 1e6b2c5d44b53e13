// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package dedupproxy

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"
)

// maxQueueTime is how long a large request waits for memory.
const maxQueueTime = 20 * time.Second

// readRequestBody buffers the request body. On failure, it returns the start of the body and an error for the client.
func (c *call) readRequestBody(w http.ResponseWriter) (string, error) {
	body, err := readAll(http.MaxBytesReader(w, c.in.Body, c.MaxRequest), c.reserveRequestMemory)
	c.requestMemory.shrinkTo(int64(len(body))) // a body without a declared length reserved the maximum
	if err == nil {
		return body, nil
	}

	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return body, fmt.Errorf("%w: send at most %d bytes", errTooLarge, c.MaxRequest)
	}
	if _, rejected := errors.AsType[*proxyError](err); rejected {
		return body, err
	}
	return body, errNotJSON
}

// reserveRequestMemory waits for memory for a large body, which only an authenticated sender may use.
func (c *call) reserveRequestMemory() error {
	if _, err := c.authenticate(); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(c.in.Context(), maxQueueTime)
	defer cancel()

	if err := c.requestMemory.growTo(ctx, maxBodySize(c.in.ContentLength, c.MaxRequest)); err != nil {
		return errBusy
	}
	return nil
}

// readResponse buffers and closes a response from the agent.
func (c *call) readResponse(ctx context.Context, resp *http.Response) (*response, error) {
	defer func() { _ = resp.Body.Close() }()

	body, err := readAll(io.LimitReader(resp.Body, c.MaxResponse+1), func() error {
		return c.responseMemory.growTo(ctx, maxBodySize(resp.ContentLength, c.MaxResponse))
	})
	if int64(len(body)) > c.MaxResponse {
		return nil, errors.New("the response is larger than --max-response-bytes")
	}
	if err != nil {
		return nil, err
	}

	c.trimResponseMemory(len(body))
	return &response{status: resp.StatusCode, header: resp.Header, body: body}, nil
}

// trimResponseMemory releases the excess once a response's size is known. A call keeps enough for its largest response.
func (c *call) trimResponseMemory(bytes int) {
	if bytes > smallBytes {
		c.responseBytes = max(c.responseBytes, int64(bytes))
		c.responseMemory.shrinkTo(c.responseBytes)
	}
}

func (c *call) releaseMemory() {
	c.requestMemory.shrinkTo(0)
	c.responseMemory.shrinkTo(0)
}

// maxBodySize returns an upper bound on a body's size. contentLength is negative if it is unknown.
func maxBodySize(contentLength, limit int64) int64 {
	if contentLength < 0 {
		return limit
	}
	return min(contentLength, limit)
}

// readAll reads a body, and continues past smallBytes only if reserve succeeds.
func readAll(body io.Reader, reserve func() error) (string, error) {
	data, err := io.ReadAll(&reservingReader{Reader: body, reserve: reserve})
	if err != nil {
		return string(data[:min(len(data), smallBytes)]), err // enough to find the id of a JSON-RPC call
	}
	return string(data), nil
}

// reservingReader calls reserve once, as soon as a body exceeds smallBytes.
type reservingReader struct {
	io.Reader
	reserve func() error
	count   int64
}

// Read implements io.Reader.
func (r *reservingReader) Read(p []byte) (int, error) {
	wasSmall := r.count <= smallBytes
	n, err := r.Reader.Read(p)
	r.count += int64(n)

	if wasSmall && r.count > smallBytes {
		if err := r.reserve(); err != nil {
			return 0, err
		}
	}
	return n, err
}
