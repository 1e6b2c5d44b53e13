// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package httpserver

import (
	"fmt"
	"io"
	"net"
	"net/http"
)

// maxHeaderFields limits the header fields that reach a handler. A reverse proxy copies the header several times, which
// would multiply the cost of thousands of tiny fields.
const maxHeaderFields = 200

const (
	tooManyFields = "The request has more than %d header fields, which is this server's limit. Send fewer headers."
	tooManyBytes  = "The request's headers are larger than %d KiB, which is this server's limit. " +
		"Delete this site's cookies, or send a smaller token or fewer headers.\n"

	// bareRefusal is what net/http writes to a connection whose request exceeds MaxHeaderBytes.
	bareRefusal   = refusalHeader + "\r\n431 Request Header Fields Too Large"
	refusalHeader = "HTTP/1.1 431 Request Header Fields Too Large\r\n" +
		"Content-Type: text/plain; charset=utf-8\r\nConnection: close\r\n"
)

func limitHeaderFields(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fields := 0
		for _, values := range r.Header {
			fields += len(values)
		}
		if fields > maxHeaderFields {
			http.Error(w, fmt.Sprintf(tooManyFields, maxHeaderFields), http.StatusRequestHeaderFieldsTooLarge)
			return
		}

		next.ServeHTTP(w, r)
	})
}

// explainLargeHeaders returns a listener whose connections replace bareRefusal with a response that names the limit.
// net/http has no hook for that response, and parsing larger headers for a handler would defeat the limit.
func explainLargeHeaders(listener net.Listener, limit int) net.Listener {
	body := fmt.Sprintf(tooManyBytes, limit>>10)
	refusal := fmt.Sprintf("%sContent-Length: %d\r\n\r\n%s", refusalHeader, len(body), body)

	return &explainingListener{Listener: listener, refusal: refusal}
}

type explainingListener struct {
	net.Listener
	refusal string
}

// Accept implements net.Listener.
func (l *explainingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &explainingConn{Conn: conn, refusal: l.refusal}, nil
}

type explainingConn struct {
	net.Conn
	refusal string
}

// Write implements net.Conn.
func (c *explainingConn) Write(p []byte) (int, error) {
	if string(p) != bareRefusal {
		return c.Conn.Write(p)
	}

	if _, err := io.WriteString(c.Conn, c.refusal); err != nil {
		return 0, err
	}
	return len(p), nil
}
