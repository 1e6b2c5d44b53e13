// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

// Package sse reads server-sent events, as defined in section 9.2.6 of the HTML standard. A2A uses only their data.
package sse

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"strings"
)

// ErrTooLarge is returned for a line or an event that exceeds the Reader's limit.
var ErrTooLarge = errors.New("the event is too large")

// Reader reads the events of one stream.
type Reader struct {
	stream *bufio.Reader
	// maxBytes limits each line, and the data of each event.
	maxBytes int
	// line is reused for every line.
	line bytes.Buffer
	// afterCR is true if the last byte was a CR. Peeking for its LF instead could block at the end of an event.
	afterCR bool
	// inLine is true if the last read has stopped inside a line.
	inLine bool
}

// NewReader returns a Reader that accepts lines and events of up to maxBytes. It buffers, so it may read past an event.
func NewReader(stream io.Reader, maxBytes int) *Reader {
	return &Reader{stream: bufio.NewReader(stream), maxBytes: maxBytes}
}

// Next returns the data of the next event that has a data field, without surrounding white space.
//
// At the end of the stream it returns io.EOF, together with the data of an unterminated last event, if any. The
// standard discards such an event, because it may be truncated. With ErrTooLarge it returns the beginning of the data.
func (r *Reader) Next() (string, error) {
	var data strings.Builder
	for {
		line, err := r.readLine()
		atEOF := errors.Is(err, io.EOF)
		if err != nil && !atEOF && !errors.Is(err, ErrTooLarge) {
			return "", err
		}

		if value, ok := bytes.CutPrefix(line, []byte("data:")); ok {
			data.Write(bytes.TrimPrefix(value, []byte(" ")))
			data.WriteByte('\n')
		}
		if data.Len() > r.maxBytes || r.inLine {
			return strings.TrimSpace(data.String()), ErrTooLarge
		}

		endsEvent := len(line) == 0 && data.Len() > 0
		if endsEvent || atEOF {
			return strings.TrimSpace(data.String()), err
		}
	}
}

// Skip discards the rest of the event for which Next has returned ErrTooLarge, and returns the size of that rest. It
// returns ErrTooLarge itself if the event continues beyond maxBytes.
func (r *Reader) Skip(maxBytes int) (int, error) {
	for skipped := 0; skipped <= maxBytes; {
		beginsLine := !r.inLine
		line, err := r.readLine()
		skipped += len(line) + 1

		if err != nil && !errors.Is(err, ErrTooLarge) {
			return skipped, err
		}
		if beginsLine && len(line) == 0 {
			return skipped, nil
		}
	}

	return maxBytes, ErrTooLarge
}

// readLine returns the bytes before the next LF, CR LF, CR or read error. They are valid until the next call.
func (r *Reader) readLine() ([]byte, error) {
	r.line.Reset()
	r.inLine = false

	for r.line.Len() <= r.maxBytes {
		first, err := r.stream.Peek(1)
		if err != nil {
			return r.line.Bytes(), err
		}

		endsCRLF := r.afterCR && first[0] == '\n'
		r.afterCR = false
		if endsCRLF {
			_, _ = r.stream.Discard(1) // buffered bytes are discarded and peeked at without an error
			continue
		}

		buffered, _ := r.stream.Peek(min(r.stream.Buffered(), r.maxBytes+1-r.line.Len()))
		text, _, _ := bytes.Cut(buffered, []byte("\n"))
		text, _, r.afterCR = bytes.Cut(text, []byte("\r"))
		r.line.Write(text)

		_, _ = r.stream.Discard(min(len(text)+1, len(buffered)))
		if len(text) < len(buffered) {
			return r.line.Bytes(), nil
		}
	}

	r.inLine = true
	return r.line.Bytes(), ErrTooLarge
}
