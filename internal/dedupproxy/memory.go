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

	"golang.org/x/sync/semaphore"
)

const (
	// smallBytes is the size up to which a body needs no reservation, so that large bodies never delay small ones.
	smallBytes = 32 << 10
	// maxValues bounds the digest's memory, which grows with each member of an object.
	maxValues    = 250_000
	maxCardBytes = 1 << 20
	// maxQueueTime is how long a large request waits for memory.
	maxQueueTime = 20 * time.Second
)

// memory has the budgets of a proxy. They grow with the largest request and response that the flags allow.
type memory struct {
	// Requests and responses are separate, because a call keeps its request while it waits for memory for its response.
	requests, responses *budget
	// Parsing takes several times the size of the JSON. These semaphores limit how many calls parse concurrently.
	smallParsers, largeParsers chan struct{}
}

func newMemory(config Config) *memory {
	return &memory{
		requests:     newBudget(3 * config.MaxRequest),
		responses:    newBudget(config.MaxResponse + config.MaxResponse/4),
		smallParsers: make(chan struct{}, 8), largeParsers: make(chan struct{}, 1),
	}
}

// budget is an amount of memory that calls share. Waiting calls are served in FIFO order.
type budget struct {
	capacity int64
	bytes    *semaphore.Weighted
}

func newBudget(capacity int64) *budget {
	return &budget{capacity: capacity, bytes: semaphore.NewWeighted(capacity)}
}

// reservation is the part of a budget that one call holds. It is not safe for concurrent use.
type reservation struct {
	budget *budget
	held   int64
}

// growTo blocks until the reservation holds at least the given size, or ctx is done. The size is capped at the budget's
// capacity, since more could never be acquired.
func (r *reservation) growTo(ctx context.Context, bytes int64) error {
	bytes = min(bytes, r.budget.capacity)
	if bytes <= r.held {
		return nil
	}

	// Waiting while holding memory could deadlock, because a call ahead in the queue may need that memory.
	r.shrinkTo(0)
	if err := r.budget.bytes.Acquire(ctx, bytes); err != nil {
		return context.Cause(ctx)
	}
	r.held = bytes
	return nil
}

// shrinkTo releases whatever the reservation holds above the given size.
func (r *reservation) shrinkTo(bytes int64) {
	if r.held > bytes {
		r.budget.bytes.Release(r.held - bytes)
		r.held = bytes
	}
}

func (c *call) releaseMemory() {
	c.requestMemory.shrinkTo(0)
	c.responseMemory.shrinkTo(0)
}

// startParsing waits for the turn to parse JSON of a size. Call finish without waiting for anything else.
func (m *memory) startParsing(bytes int) (finish func()) {
	parsers := m.smallParsers
	if bytes > smallBytes {
		parsers = m.largeParsers
	}
	parsers <- struct{}{}
	return func() { <-parsers }
}

// reservingReader calls reserve once, as soon as a body turns out not to be small.
type reservingReader struct {
	io.Reader
	reserve func() error
	count   int64
}

// Read implements io.Reader.
func (r *reservingReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	wasSmall := r.count <= smallBytes
	if r.count += int64(n); wasSmall && r.count > smallBytes {
		if err := r.reserve(); err != nil {
			return 0, err
		}
	}
	return n, err
}

// expectBytes returns the most that a body can have. length is negative if the body doesn't declare it.
func expectBytes(length, limit int64) int64 {
	if length < 0 {
		return limit
	}
	return min(length, limit)
}

// readAll reads a body. It reads on beyond smallBytes only after reserve has succeeded.
func readAll(body io.Reader, reserve func() error) (string, error) {
	data, err := io.ReadAll(&reservingReader{Reader: body, reserve: reserve})
	if err != nil {
		return string(data[:min(len(data), smallBytes)]), err // enough to find the id of a JSON-RPC call
	}
	return string(data), nil
}

// readRequestBody reads a POST. Only a verified sender gets memory for a large body.
func (c *call) readRequestBody(w http.ResponseWriter) (string, error) {
	body, err := readAll(http.MaxBytesReader(w, c.in.Body, c.MaxRequest), func() error {
		if _, err := c.identifySender(); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(c.in.Context(), maxQueueTime)
		defer cancel()
		if c.requestMemory.growTo(ctx, expectBytes(c.in.ContentLength, c.MaxRequest)) != nil {
			return errBusy
		}
		return nil
	})
	if _, isTooLarge := errors.AsType[*http.MaxBytesError](err); isTooLarge {
		err = fmt.Errorf("%w: send at most %d bytes", errTooLarge, c.MaxRequest)
	}
	c.requestMemory.shrinkTo(int64(len(body))) // a body without a declared length reserved the maximum
	return body, err
}

// reserveResponse waits for memory for a response. A call holds enough for its largest response.
func (c *call) reserveResponse(ctx context.Context, bytes int64) error {
	return c.responseMemory.growTo(ctx, bytes)
}

// keepResponse returns the memory that a response turned out not to need.
func (c *call) keepResponse(bytes int) {
	if bytes > smallBytes {
		c.responseBytes = max(c.responseBytes, int64(bytes))
		c.responseMemory.shrinkTo(c.responseBytes)
	}
}

// readResponse reads and closes a response of the agent.
func (c *call) readResponse(ctx context.Context, resp *http.Response) (*response, error) {
	defer func() { _ = resp.Body.Close() }()
	body, err := readAll(io.LimitReader(resp.Body, c.MaxResponse+1), func() error {
		return c.reserveResponse(ctx, expectBytes(resp.ContentLength, c.MaxResponse))
	})
	if int64(len(body)) > c.MaxResponse {
		err = errors.New("the response is larger than --max-response-bytes")
	}
	if err != nil {
		return nil, err
	}
	c.keepResponse(len(body))
	return &response{status: resp.StatusCode, header: resp.Header, body: body}, nil
}
