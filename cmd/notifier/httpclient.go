// Copyright The Delegation Operator Authors.
// SPDX-License-Identifier: Apache-2.0

package main

import (
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/delegation-dev/delegation-operator/internal/flowcontrol/backoff"
)

// maxResponseBytes limits how much of a response is searched for a refusal.
const maxResponseBytes = 16 << 10

// httpClient sends the requests of the services that the notifier implements itself.
type httpClient struct{ insecureSkipVerify bool }

// Do sends a request once, and returns an error unless the response has a 2xx status.
func (c httpClient) Do(request *http.Request) (*http.Response, error) {
	transport := &http.Transport{
		Proxy:             http.ProxyFromEnvironment,
		DisableKeepAlives: true,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: c.insecureSkipVerify},
	}
	response, err := transport.RoundTrip(request) // unlike http.Client, this doesn't follow redirects
	if err != nil {
		return nil, err
	}
	if response.StatusCode/100 == 2 {
		return response, nil
	}

	return nil, newRefusal(response, readBody(response))
}

// readBody returns the start of a response's body, and closes it.
func readBody(response *http.Response) []byte {
	defer func() { _ = response.Body.Close() }()

	body, _ := io.ReadAll(io.LimitReader(response.Body, maxResponseBytes)) // without a body, the status decides
	return body
}

// newRefusal returns the error for a response that doesn't accept a notification.
func newRefusal(response *http.Response, body []byte) error {
	if response.StatusCode/100 == 3 {
		return fmt.Errorf("the receiver redirects with HTTP %d; check the service's url and credentials", response.StatusCode)
	}

	err := fmt.Errorf("the receiver refused it with HTTP %d: %.1000s", response.StatusCode, body)
	delay := backoff.ParseRetryAfter(response.Header, time.Now())
	if delay <= 0 {
		return err
	}
	return &retryAfterError{refusal: err, delay: delay}
}
